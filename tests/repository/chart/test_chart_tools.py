"""Every deployment tool applies both webhook configurations of the rendered chart, with their webhooks.

The functions below imitate how deployment tools choose among the rendered documents. All of them start from the
output of `helm template`, in which hooks follow the ordinary objects.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import pytest

from tests.support.drivers import argo_cd, chart
from tests.support.scenes.chart import SETS

Documents = Sequence[chart.Document]
Identity = tuple[str, str, str, str]
"""API group, kind, namespace and name."""

_CLUSTER_SCOPED: Final = {
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "MutatingWebhookConfiguration",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
}


def helm_template(values: dict[str, Any], kube: str = chart.NEWEST) -> Documents:
    """Return every rendered document, hooks last."""
    return sorted([*chart.documents(values, kube), *chart.definitions(values)], key=lambda each: bool(chart.hook(each)))


def identity(document: chart.Document) -> Identity:
    """Return the fields by which tools identify an object."""
    group = document["apiVersion"].rpartition("/")[0]
    metadata = document["metadata"]
    scoped = document["kind"] in _CLUSTER_SCOPED
    return group, document["kind"], "" if scoped else metadata.get("namespace", chart.NAMESPACE), metadata["name"]


def by_helm(documents: Documents) -> Documents:
    """Helm installs every object that is not a hook: https://helm.sh/docs/topics/charts_hooks/."""
    return [each for each in documents if not chart.hook(each)]


def by_argo_cd(documents: Documents) -> Documents:
    """Argo CD keeps the last document per identity, hooks included, and syncs the waves and then the hooks.

    `NormalizeTargetObjects` in https://github.com/argoproj/argo-cd/blob/master/controller/state.go; older versions call it
    `DeduplicateTargetObjects`.
    """
    steps = argo_cd.sync_steps({identity(each): each for each in documents}.values())
    return [each for step in steps.values() for each in step]


def by_kustomize(documents: Documents) -> Documents:
    """Kustomize (`helmCharts`) applies hooks like ordinary objects, and refuses two documents with the same identity.

    `Append` in https://github.com/kubernetes-sigs/kustomize/blob/master/api/resmap/reswrangler.go.
    """
    seen = set()
    for each in documents:
        assert identity(each) not in seen, f"may not add resource with an already registered id: {identity(each)}"
        seen.add(identity(each))
    return documents


def by_flux(documents: Documents) -> Documents:
    """Flux installs by Helm's own code. Its `postRenderers` are Kustomize, which Helm 4 hands the hooks, too.

    `PostRenderStrategyCombined` in https://github.com/helm/helm/blob/main/pkg/action/action.go.
    """
    return by_helm(by_kustomize(documents))


TOOLS: Final = (by_helm, by_argo_cd, by_flux, by_kustomize)


def webhooks(documents: Documents) -> dict[str, list[str]]:
    """Return the names of the webhooks by the kind of their configuration."""
    found = [each for each in documents if each["kind"].endswith("WebhookConfiguration")]
    return {each["kind"]: [webhook["name"] for webhook in each["webhooks"]] for each in found}


@pytest.mark.slow
@pytest.mark.parametrize("name", SETS)
@pytest.mark.parametrize("tool", TOOLS)
def test_each_tool_applies_both_configurations_with_their_webhooks(
    tool: Callable[[Documents], Documents], name: str
) -> None:
    values, kube = SETS[name]
    pins = values.get("pinning", {}).get("enabled", True)
    assert webhooks(tool(helm_template(values, kube))) == {
        "ValidatingWebhookConfiguration": ["validate.sigward.dev", "policies.sigward.dev"],
        **({"MutatingWebhookConfiguration": ["mutate.sigward.dev"]} if pins else {}),
    }


def test_a_hook_with_the_name_of_a_configuration_is_detected() -> None:
    """Version 0.1.0 had one, which emptied the configuration before an uninstall; under Argo CD nothing was enforced."""
    documents = helm_template({})
    (real,) = [each for each in documents if each["kind"] == "ValidatingWebhookConfiguration"]
    metadata = {"name": real["metadata"]["name"], "annotations": {"helm.sh/hook": "pre-delete"}}
    documents = [*documents, {**real, "metadata": metadata, "webhooks": []}]
    assert "ValidatingWebhookConfiguration" in webhooks(by_helm(documents))
    assert "ValidatingWebhookConfiguration" not in webhooks(by_argo_cd(documents))
    for tool in (by_flux, by_kustomize):
        with pytest.raises(AssertionError, match="already registered id"):
            tool(documents)


def resource(kind: str, **metadata: Any) -> chart.Document:
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": kind, "metadata": {"name": "corp", **metadata}, "spec": {}}


def test_argo_cd_syncs_replicas_then_configurations_then_policies_and_deletes_in_reverse() -> None:
    extra = [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "keys"}},
        resource("ClusterTrustPolicy"),
        resource("TrustRoot", annotations={"team": "platform"}),
        "apiVersion: sigward.dev/v1alpha1\nkind: AdvisoryFeed\nmetadata:\n  name: daily\n  annotations:\nspec: {}",
        resource("TrustException", annotations={argo_cd.WAVE: "5"}),
    ]
    documents = chart.documents({"extraObjects": extra})
    steps = argo_cd.sync_steps(documents)
    assert extra[0] in steps["0"]
    assert [(step, {each["kind"] for each in objects}) for step, objects in steps.items()][1:] == [
        ("1", {"MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"}),
        ("2", {"ClusterTrustPolicy", "TrustRoot", "AdvisoryFeed"}),
        ("5", {"TrustException"}),
        (argo_cd.POST_SYNC, {"Job"}),
    ]
    assert resource("TrustRoot", annotations={"team": "platform", argo_cd.WAVE: "2"}) in steps["2"]
    *_, configurations, rest = argo_cd.deletion_steps(documents)
    assert configurations == steps["1"]
    assert "Deployment" in {each["kind"] for each in rest}


@pytest.mark.parametrize(
    "values",
    [
        {"installCheck": {"enabled": False}},
        {"webhook": {"annotations": {argo_cd.WAVE: "7"}}},
        {"webhook": {"annotations": {argo_cd.WAVE: "-3"}}},
    ],
)
def test_policies_follow_the_replicas_and_the_configurations_in_whichever_wave_those_are(values: dict[str, Any]) -> None:
    steps = argo_cd.sync_steps(chart.release(values | {"extraObjects": [resource("ClusterTrustPolicy")]}))
    assert [each["kind"] for each in list(steps.values())[-1]] == ["ClusterTrustPolicy"]
