"""Finds subjects that name a reusable workflow of GitHub Actions.

The subject of a certificate names the called workflow, and not its caller. Every repository may call a public workflow, so
only a claim tells the callers apart (https://github.com/sigstore/fulcio/blob/main/docs/oid-info.md, "Build Signer URI").

A policy that trusts such a subject without a claim therefore trusts every user of GitHub. A subject does not show whether
its workflow is reusable, so this module goes by a list of known workflows and by usual names. `lint/authorities.py` calls
it.
"""

import re
from collections.abc import Mapping
from typing import Final

from controller.policy.lint import identities
from controller.verify.authorities.identity import IdentityPattern

_GITHUB_ISSUER: Final = "https://token.actions.githubusercontent.com"
_CALLER_CLAIMS: Final = (identities.OWNER_CLAIMS - {"buildSignerURI"}) | {"tokenSubject"}
"""Claims that identify the calling repository. `buildSignerURI` does not: like the subject, it names the called workflow."""
_SHARED_WORKFLOW_REPOSITORIES: Final[Mapping[str, str]] = {
    "docker/github-builder": "build.yml",
    "fluxcd/gha-workflows": "controller-release.yaml",
    "grafana/shared-workflows": "sign-and-attest.yml",
    "slsa-framework/actions": "attest_actions.yml",
    "slsa-framework/slsa-github-generator": "generator_container_slsa3.yml",
}
"""Public repositories in which every workflow is reusable, with the file of an example."""
_RELEASE_WORKFLOWS: Final[Mapping[str, str]] = {
    "aquasecurity/trivy": "reusable-release.yaml",
    "argoproj/argo-cd": "image-reuse.yaml",
    "dexidp/dex": "artifacts.yaml",
    "falcosecurity/falco": "reusable_publish_docker.yaml",
    "open-telemetry/opentelemetry-collector-releases": "base-release.yaml",
}
"""Public repositories that sign their releases in a reusable workflow, with the file of that workflow."""
_KNOWN_WORKFLOWS: Final = tuple(
    f"https://github.com/{repository}/.github/workflows/{file}"
    for repository, file in (*_SHARED_WORKFLOW_REPOSITORIES.items(), *_RELEASE_WORKFLOWS.items())
)
_USUAL_NAME: Final = re.compile(r"reusable|/(?:shared|common)[-_]workflows/")
"""Usual names of reusable workflows and of their repositories."""
_EXAMPLE_REFS: Final = ("refs/tags/v1.0.0", "refs/heads/main")


def trusts_every_caller(subject: IdentityPattern, issuer: IdentityPattern, claims: Mapping[str, str]) -> bool:
    """Whether an identity matches a reusable workflow, and has no claim about its caller."""
    if not issuer.matches(_GITHUB_ISSUER) or not _CALLER_CLAIMS.isdisjoint(claims):
        return False
    # If the policy sets `buildSignerURI`, only this one workflow can match, however wide the subject is. So evaluate the
    # claim, and not the subject.
    if signer := claims.get("buildSignerURI"):
        return _names_reusable_workflow(signer)
    # Remove a regex's escapes first: `github\.com` and `github[.]com` become `github.com`.
    if _names_reusable_workflow(subject.text.replace("\\", "").replace("[.]", ".")):
        return True
    # The text names no reusable workflow, but its wildcards may still match one.
    workflow_pattern = identities.without_ref(subject)
    for workflow in _KNOWN_WORKFLOWS:
        if workflow_pattern and workflow_pattern.matches(workflow):
            return True
        if any(subject.matches(f"{workflow}@{ref}") for ref in _EXAMPLE_REFS):
            return True
    return False


def _names_reusable_workflow(subject: str) -> bool:
    """Whether the text of a subject names a known reusable workflow, or has a name that is usual for such workflows."""
    workflow = subject.lower().partition("@")[0]
    if any(f"github.com/{repository}/" in workflow for repository in _SHARED_WORKFLOW_REPOSITORIES):
        return True
    if workflow.endswith(_KNOWN_WORKFLOWS):
        return True
    # Skip the owner: an owner called "reusable" does not make its workflows reusable.
    _, _, after_host = workflow.partition("github.com/")
    _, _, after_owner = after_host.partition("/")
    return _USUAL_NAME.search(f"/{after_owner}") is not None
