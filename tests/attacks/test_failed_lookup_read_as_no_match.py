"""Attack 16: a failed lookup is read as "does not match" (CVE-2025-46342)."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.settings import Unmatched
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import Outcome, Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.evidence import signature
from tests.support.builders.policies import POD, namespace, policy_document, reason_codes, spec, verdict
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import authority as signed_by
from tests.support.drivers.gates import local
from tests.support.drivers.gates import policy as written
from tests.support.drivers.webhook import reasons
from tests.support.drivers.webhook_in_cluster import QUICK, named, put, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

PROD = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}


@pytest.mark.parametrize("signers", [(), ("release",)])
@pytest.mark.parametrize("choice", ["Deny", "Warn"])
def test_an_unknown_namespace_is_denied_whatever_the_value_of_on_unavailable(signers: tuple[str, ...], choice: str) -> None:
    documents = [policy_document(spec(match=PROD, onUnavailable=choice)), namespace("other", tier="dev")]
    report = verdict(documents, *(signature(signing_key(name)) for name in signers))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.NAMESPACE_UNKNOWN}
    assert [each.outcome for each in report.policies] == [Outcome.UNDECIDED]
    assert report.undecided
    assert report.cached_until == 0.0


def test_labels_of_an_unknown_namespace_do_not_count_as_absent() -> None:
    """If the unknown namespace counted as unlabeled, no policy would select it and evaluate the image."""
    match = {"images": ["*/**"], "namespaceSelector": {"matchExpressions": [{"key": "guarded", "operator": "Exists"}]}}
    report = verdict(policy_document(spec(match=match)), workload=Workload("shop", {}, "Pod"))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.NAMESPACE_UNKNOWN}


ONLY_PROD = written("corp", authorities=[signed_by("release", signing_key("release"))], match=PROD)


@pytest.mark.parametrize("fault", [500, 403, 404, 429, "break", "hang"])
async def test_a_namespace_that_cannot_be_fetched_from_the_cluster_is_denied(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, fault: int | str
) -> None:
    """The same in a cluster, if the watch does not show the namespace yet. The result is not cached."""
    image = images.image("shop/web", "1")
    async with ApiServer() as api:
        put(api, ONLY_PROD)
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            api.faults["namespaces"] = fault
            response = await webhook.validate(
                review(workload("Pod", pod_spec(str(image.reference)), namespace="new"), namespace="new")
            )
            assert (response.allowed, reasons(webhook, response)) == (False, [Code.NAMESPACE_UNKNOWN])
            assert len(registry.requests) == 0, "it is unknown whether a policy matches, so nothing is fetched"


def conditional(expression: str, *authorities: dict[str, Any], **more: Any) -> dict[str, Any]:
    match = {"images": ["*/**"], "matchConditions": [{"name": "prod", "expression": expression}]}
    return {**spec(*authorities, **more), "match": match}


@pytest.mark.parametrize(
    "expression",
    [
        "namespace.labels['tier'] == 'prod'",
        "has(namespace.labels.guarded)",
        "!('open' in namespace.labels)",
        "namespace.annotations['tier'] == 'prod'",
        "request.operation == 'DELETE'",
        "object.metadata.labels['app'] == 'db'",
        "image.digest == 'sha256:0'",
    ],
)
def test_a_condition_on_unknown_data_makes_the_policy_apply(expression: str) -> None:
    """If unknown data counted as empty, each condition would be false, or would be true for no image."""
    unsigned = verdict(policy_document(conditional(expression)), workload=POD, image="registry.example.com/shop/web:1")
    assert (unsigned.verdict, reason_codes(unsigned)) == (Verdict.DENY, {Code.NO_EVIDENCE})
    assert "could not be decided" in unsigned.policies[0].note


def test_a_policy_that_applies_because_of_an_error_does_not_cover_the_image() -> None:
    """Otherwise a Pod could make the condition of a permissive policy fail, and only that policy would evaluate it."""
    lax = conditional(
        "object.metadata.labels['sandbox'] == 'yes'", require=[{"name": "any", "unsafeAllowUnsigned": {"reason": "sandbox"}}]
    )
    for labels, expected in (({"sandbox": "yes"}, "Warn"), ({"sandbox": "no"}, "Deny"), ({}, "Deny")):
        place = Workload("shop", kind="Pod", object={"metadata": {"labels": labels}})
        report = verdict(policy_document(lax), workload=place)
        assert report.verdict == expected
        if expected == "Deny":
            assert Code.UNMATCHED in reason_codes(report)


def test_a_false_condition_excludes_the_image_although_another_condition_fails() -> None:
    match = {
        "images": ["*/**"],
        "matchConditions": [
            {"name": "unknown", "expression": "object.metadata.labels.app == 'web'"},
            {"name": "never", "expression": "namespace.name == 'other'"},
        ],
    }
    report = verdict(policy_document({**spec(), "match": match}), workload=POD, unmatched=Unmatched.ALLOW)
    assert (report.verdict, report.policies) == (Verdict.ALLOW, ())


CEL_PROD = written(
    "corp",
    authorities=[signed_by("release", signing_key("release"))],
    match={"images": ["*/**"], "matchConditions": [{"name": "prod", "expression": "namespace.labels['tier'] == 'prod'"}]},
)


@pytest.mark.parametrize("fault", [500, None])
async def test_a_condition_on_an_unavailable_namespace_makes_the_policy_apply(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, fault: int | None
) -> None:
    """While the watch is behind, the fetched label decides. If the fetch fails, the unsigned image is denied."""
    image = images.image("shop/web", "1")
    async with ApiServer() as api:
        put(api, CEL_PROD)
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            api.held.add("new")
            put(api, {**named("new"), "metadata": {"name": "new", "labels": {"tier": "dev"}}})
            if fault is not None:
                api.faults["namespaces"] = fault
            response = await webhook.validate(
                review(workload("Pod", pod_spec(str(image.reference)), namespace="new"), namespace="new")
            )
    assert (response.allowed, reasons(webhook, response)) == ((True, []) if fault is None else (False, [Code.NO_EVIDENCE]))
