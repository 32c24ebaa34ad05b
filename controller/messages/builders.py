"""Advice for builders that make and sign their provenance themselves, so that a cosign command would not help their users.

`docker_builder.py` has the advice for Docker's workflows, which store their documents in another way.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from controller.base.errors import Code
from controller.gate.decision.report import DemandedSigner
from controller.messages.causes import Cause


class _Builder(NamedTuple):
    """A part of the builder's keyless identity, the beginning of its `builder.id`, and how it makes provenance."""

    identity: str
    name: str
    how: str


_CHAINS: Final = _Builder(
    "tekton-chains",
    "https://tekton.dev/chains/",
    "made by Tekton Chains, for a run that reports IMAGE_URL and IMAGE_DIGEST as results, and stored in the registry",
)
_BUILDERS: Final = (
    _Builder(
        "/slsa-framework/slsa-github-generator/",
        "https://github.com/slsa-framework/slsa-github-generator/",
        "made by calling the workflow generator_container_slsa3.yml of slsa-github-generator",
    ),
    _Builder(
        "/slsa-framework/actions/",
        "",
        "made by calling the workflow attest_actions.yml of SLSA's attester, with its bundle attached to the image",
    ),
    _Builder("", "https://cloudbuild.googleapis.com/", "made by Cloud Build, for a build that lists the image under images"),
    _CHAINS,
)
_BY_GITHUB_ACTION: Final = "made with actions/attest-build-provenance and push-to-registry: true"
_CHAINS_STORES_NO_ENTRY: Final = (
    "but Tekton Chains stores no log entry with an image signature: ask the platform team to require the provenance of a "
    "current Chains instead, or to have Chains sign with a key"
)


def how_builder_signs(causes: Sequence[Cause], signer: DemandedSigner) -> str:
    """Return the clause that replaces the commands of a signer for these causes; empty if it is no such builder."""
    if all(cause.root.code is Code.LOG_REQUIRED for cause in causes) and _signs_as(signer, _CHAINS):
        is_for_image = any(cause.result.kind == "signature" for cause in causes)
        return _CHAINS_STORES_NO_ENTRY if is_for_image else "made by a Tekton Chains that stores the log entry with it"
    if any(cause.result.kind != "provenance" for cause in causes):
        return ""
    names = [name for cause in causes for name in cause.result.demand.builders]
    for builder in _BUILDERS:
        if _signs_as(signer, builder) or (builder.name and names and all(name.startswith(builder.name) for name in names)):
            return builder.how
    is_own_workflow = signer.is_github_workflow and names and all("/.github/workflows/" in name for name in names)
    return _BY_GITHUB_ACTION if is_own_workflow else ""


def _signs_as(signer: DemandedSigner, builder: _Builder) -> bool:
    """Whether all identities of an authority are the builder's."""
    return bool(builder.identity) and signer.trusts_only(builder.identity)
