"""Groups the documents by the tool that they belong to, and translates them group by group.

This is the entry of `sigward import`. A Kubernetes object is recognized by its API group and kind (`_BY_KIND`), and a
configuration file by a field at its top (`_BY_FIELD`). The tool's module adds drafts of policies and notes for the user to
`run`, and `output` turns the drafts into resources.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from controller.base.errors import Code, Invalid
from controller.tools.importers import (
    connaisseur,
    containers,
    differences,
    kustomize,
    notary,
    openshift,
    output,
    policy_controller,
    ratify,
    ratify_executors,
)
from controller.tools.importers.kyverno import image_validating, verify_images
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Translation

Translator = Callable[[Translation, Sequence[Node]], None]

_BY_KIND: Final[Mapping[tuple[str, str], Translator]] = {
    ("policy.sigstore.dev", "ClusterImagePolicy"): policy_controller.translate,
    ("policy.sigstore.dev", "TrustRoot"): policy_controller.translate,
    ("config.openshift.io", "ClusterImagePolicy"): openshift.translate,
    ("config.openshift.io", "ImagePolicy"): openshift.translate,
    ("kyverno.io", "ClusterPolicy"): verify_images.translate,
    ("kyverno.io", "Policy"): verify_images.translate,
    ("policies.kyverno.io", "ImageValidatingPolicy"): image_validating.translate,
    ("policies.kyverno.io", "NamespacedImageValidatingPolicy"): image_validating.translate,
}
_BY_FIELD: Final[Mapping[str, Translator]] = {
    "application": connaisseur.translate,
    "validators": connaisseur.translate,
    "trustPolicies": notary.translate,
    "verifier": ratify.translate,
    "executors": ratify_executors.translate,
    "default": containers.translate,
    "transports": containers.translate,
}
_GROUPS_WITHOUT_RULES: Final = (
    "v1",
    "apps",
    "batch",
    "policy",
    "autoscaling",
    "apiextensions.k8s.io",
    "coordination.k8s.io",
    "networking.k8s.io",
    "rbac.authorization.k8s.io",
    "cert-manager.io",
    "monitoring.coreos.com",
    "externaldata.gatekeeper.sh",
    "mutations.gatekeeper.sh",
)
"""API groups without rules for images. They appear if a user imports the whole output of a Helm chart."""
_EXPECTED: Final = "policies of policy-controller, Kyverno, Connaisseur, Ratify, OpenShift, podman, CRI-O or notation"


def translate(run: Translation, documents: Sequence[Node]) -> list[output.Imported]:
    """Return the resources for all documents. `run.notes` then lists the parts without an exact equivalent.

    Raises:
        Invalid: No document is of a known tool, or a field has a wrong value.
    """
    groups: dict[Translator, list[Node]] = {}
    found_policy = False
    for document in kustomize.apply(run, documents):
        translator = _translator(document)
        found_policy = found_policy or translator is not None
        if translator is None:
            _leave_out(run, document)
        elif _lacks_namespace(document):
            advice = "set metadata.namespace, or import the kustomization that sets it, too"
            run.untranslated(document, "this policy is left out, because its namespace is unknown", advice)
        else:
            groups.setdefault(translator, []).append(document)
    if not found_policy:
        found = ", ".join(f"{_describe(node)} at {node.location}" for node in documents[:3])
        raise Invalid(Code.INVALID_FILE, "found nothing to import", expected=_EXPECTED, found=found or "no document")
    for translator, tool_documents in groups.items():
        first_draft = len(run.drafts)
        translator(run, tool_documents)
        differences.report(run, run.drafts[first_draft:])
    return output.finish(run)


def _leave_out(run: Translation, document: Node) -> None:
    """Report a document of no known tool. It may contain a check, unless its kind is known to have none."""
    if _group(document) in _GROUPS_WITHOUT_RULES or document["kind"].text().endswith("WebhookConfiguration"):
        run.note(document, "this object is not a policy", "keep it if a policy refers to it")
    elif document["kind"].text() == "PolicyException":
        run.stricter(document, "the exception is left out", "narrow the policy's match, or write a TrustException")
    else:
        run.untranslated(document, f"this {_describe(document)} is left out", f"name only {_EXPECTED}")


def _lacks_namespace(document: Node) -> bool:
    """Whether a namespaced policy for images names no namespace. Kyverno's Policy without `verifyImages` needs none."""
    if not kustomize.is_namespaced_policy(document) or document["metadata"]["namespace"]:
        return False
    if document["kind"].text() == "Policy":
        return any(rule["verifyImages"].value for rule in document["spec"]["rules"])
    return True


def _group(document: Node) -> str:
    return document["apiVersion"].text().partition("/")[0]


def _describe(document: Node) -> str:
    kind = document["kind"].text("document")
    return f"{kind} of {document['apiVersion'].text()}" if document["apiVersion"] else kind


def _translator(document: Node) -> Translator | None:
    """Return the function that translates a document; None if it is of no known tool."""
    group, kind = _group(document), document["kind"].text()
    if group.startswith("config.ratify."):
        return ratify_executors.translate if kind.endswith("Executor") else ratify.translate
    if kind == "ConfigMap" and document["metadata"]["name"].text() == policy_controller.CONFIG_MAP:
        return policy_controller.translate
    if kind:
        return _BY_KIND.get((group, kind))
    for name, translator in _BY_FIELD.items():
        if document[name]:
            return translator
    return None
