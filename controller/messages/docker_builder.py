"""Advice for requirements that trust only Docker's reusable workflows (`docker/github-builder`).

They sign the attestation manifests of an index, and nothing else. Their caller cannot add a step to them, so the usual
advice to sign or attest in the pipeline cannot be followed.
"""

from controller.base.model.document_places import StoredAs
from controller.messages.causes import Cause
from controller.messages.kinds import Kind


def is_missing_from_builder(cause: Cause) -> bool:
    """Whether evidence is missing that only Docker's workflows could make."""
    signers = cause.result.demand.signers
    if cause.kind is not Kind.MISSING or not signers:
        return False
    return all(each.trusts_only("/docker/github-builder/") for each in signers)


def policy_cannot_pass(cause: Cause) -> bool:
    """Whether the requirement asks Docker's workflows for evidence in a form that they never write."""
    return is_missing_from_builder(cause) and StoredAs.SIGNED_MANIFEST not in cause.result.demand.stored_as


def builder_step(cause: Cause) -> str:
    """Return the step for a cause for which `is_missing_from_builder` holds."""
    if policy_cannot_pass(cause):
        document = "provenance" if cause.result.kind == "signature" else "documents"
        return (
            f"Docker's workflow signs only attestation manifests: ask the platform team to require its {document} "
            "with storedAs: [SignedManifest] ('Writing policies' in the manual)"
        )
    sbom = ", with sbom: true" if cause.result.kind == "sbom" else ""
    return f"deploy an image whose platforms were all built and pushed by Docker's workflow{sbom}"
