"""Check that provenance describes the same CI run as the signer's Fulcio certificate.

A workflow writes the predicate itself, so it can name any source. The extensions of the certificate come from the token of
the CI system (https://github.com/sigstore/fulcio/blob/main/docs/oid-info.md). They describe the repository in which the run
started. The certificate's subject is not compared: it names the workflow file, which may be in a central repository.

A *stated* value comes from the provenance, and a *certified* value from the certificate.
"""

import re
from collections.abc import Mapping
from typing import Final

from controller.base.errors import Code, Reason
from controller.base.remedy import Remedy
from controller.policy.predicates.provenance.build_types import builds_own_repository, source_of
from controller.policy.predicates.provenance.builds import (
    DOCUMENT_NAME,
    Build,
    BuildSource,
    member,
    normalize_repository,
    text,
)

_COMMIT: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_RUNNER_AS_BUILDER: Final = re.compile(r"https://github\.com/actions/runner/((?:github|self)-hosted)")
"""The builder in the provenance by npm."""
_MAX_VALUE_LENGTH: Final = 200


def find_contradiction(build: Build, claims: Mapping[str, str]) -> Reason | None:
    """Return the reason if the certificate's claims contradict the build. A value missing on either side is skipped."""
    # `claims` are the extensions of the certificate, and name the repository of the run. Some build types build another
    # repository than that of the run. Their provenance may differ from the certificate, and is not compared.
    if not claims or not builds_own_repository(build):
        return None
    source = source_of(build)
    if isinstance(source, BuildSource):
        if certified := _conflicting_repository(source.repository, claims):
            return _reason(Code.WRONG_SOURCE, "repository", certified, source.repository)
        if certified := _conflicting_ref(source.ref, claims):
            return _reason(Code.WRONG_SOURCE, "ref", certified, source.ref)
    certified = claims.get("runnerEnvironment", "")
    for stated in _runners(build):
        if certified and stated != certified:
            return _reason(Code.WRONG_BUILDER, "runner", certified, stated)
    return None


def _conflicting_repository(stated: str, claims: Mapping[str, str]) -> str:
    """Return the certificate's repository if it differs, else an empty text. GitHub and GitLab ignore the case of names."""
    if certified := claims.get("sourceRepositoryURI"):
        return "" if normalize_repository(certified).lower() == stated.lower() else certified
    certified = claims.get("githubWorkflowRepository", "")  # older certificates have only `OWNER/NAME`
    host_and_path = stated.partition("://")[2]
    path = host_and_path.partition("/")[2]
    return "" if certified.lower() == path.lower() else certified


def _conflicting_ref(stated: str, claims: Mapping[str, str]) -> str:
    """Return the certificate's ref if it differs, else an empty text.

    Provenance may name the ref by its short name (`main`), or by its commit. A commit is compared with the certificate's
    commit, which is returned if it differs.
    """
    certified = claims.get("sourceRepositoryRef") or claims.get("githubWorkflowRef", "")
    full_refs = (stated,) if stated.startswith("refs/") else (stated, f"refs/heads/{stated}", f"refs/tags/{stated}")
    if not stated or certified in full_refs:
        return ""
    if _COMMIT.fullmatch(stated):
        commit = claims.get("sourceRepositoryDigest") or claims.get("githubWorkflowSHA", "")
        return "" if commit == stated else commit
    return certified


def _runners(build: Build) -> list[str]:
    """Return all kinds of runner that the provenance names, such as `github-hosted`."""
    runners = []
    if environment := text(member(build.internal, "github"), "runner_environment"):
        runners.append(environment)
    if builder := _RUNNER_AS_BUILDER.fullmatch(build.builder):
        runners.append(builder[1])
    return runners


def _reason(code: Code, attribute: str, certified: str, stated: str) -> Reason:
    message = f"{DOCUMENT_NAME} names another {attribute} than the signer's certificate"
    return Reason(
        code, message, f"{certified[:_MAX_VALUE_LENGTH]}, as in the certificate", stated[:_MAX_VALUE_LENGTH]
    ).noting(Remedy.REPORT_OTHER_RUN)
