"""A trusted workflow writes provenance that names another repository, ref or runner than its certificate."""

from typing import Any

import pytest

from tests.support.builders import provenances
from tests.support.builders.evidence import statement
from tests.support.builders.policies import policy_document, reason_codes, spec, trust_root, verdict
from tests.support.builders.provenances import COMMIT, GENERATOR, MAIN, OTHER, SHOP, v02, v1, with_value, workflow
from tests.support.signers import sigstore
from tests.support.signers.authorities import ISSUER, Identity

PRIVATE = sigstore.PrivateSigstore("private")
CENTRAL = "https://git.example.com/acme/central/.github/workflows/build.yml@refs/tags/v1"
RUN = {"sourceRepositoryURI": SHOP, "sourceRepositoryRef": MAIN, "runnerEnvironment": "github-hosted"}
SOURCE = {"source": {"repository": SHOP}}


def codes(document: dict[str, Any], claims: dict[str, str], rule: dict[str, Any] = SOURCE) -> set[str]:
    identity = {"issuer": {"exact": ISSUER}, "subject": {"exact": CENTRAL}}
    signer = {"name": "ci", "keyless": {"trustRoot": "private", "identities": [identity]}}
    require = [{"name": "built", "provenance": {"builders": ["https://**"], **rule}}]
    content = statement(f"https://slsa.dev/provenance/{'v1' if 'runDetails' in document else 'v0.2'}", document)
    bundle = PRIVATE.sign_statement(holder=PRIVATE.holder(Identity(CENTRAL, claims=claims)), content=content)
    documents = [policy_document(spec(signer, require=require)), trust_root("private", PRIVATE.document())]
    report = verdict(documents, sigstore.bundle_evidence(bundle))
    found = {code.value for code in reason_codes(report)}
    assert bool(found) == (report.verdict.value == "Deny")
    return found


@pytest.mark.parametrize(
    "document",
    [
        workflow(),
        provenances.watched(),
        workflow("https://slsa-framework.github.io/github-actions-buildtypes/workflow/v1"),
        v02(f"{GENERATOR}/container@v1", f"git+{SHOP}@{MAIN}"),
        v1(f"{GENERATOR}/delegator-generic@v0", {}, provenances.repository()),
        v02("https://github.com/npm/cli/gitlab/v0alpha1", f"git+{SHOP}"),
        v1("https://gitlab.com/gitlab-org/gitlab-runner/-/blob/v17.0.0/PROVENANCE.md", {"source": SHOP}),
    ],
)
def test_another_repository(document: dict[str, Any]) -> None:
    assert codes(document, RUN) == set()
    assert codes(document, {**RUN, "sourceRepositoryURI": OTHER}) == {"WrongSource"}
    assert codes(document, {**RUN, "sourceRepositoryURI": OTHER}, {}) == {"WrongSource"}


@pytest.mark.parametrize(
    ("claims", "expected"),
    [
        ({}, set()),
        ({"sourceRepositoryURI": SHOP.replace("acme", "Acme")}, set()),
        ({"sourceRepositoryURI": f"{SHOP}-sandbox"}, {"WrongSource"}),
        ({"sourceRepositoryRef": "refs/heads/try"}, {"WrongSource"}),
        ({"sourceRepositoryRef": "refs/tags/main"}, {"WrongSource"}),
        ({"sourceRepositoryRef": f"refs/tags/{MAIN}"}, {"WrongSource"}),
        ({"githubWorkflowRepository": "acme/shop", "githubWorkflowRef": MAIN}, set()),
        ({"githubWorkflowRepository": "acme/sandbox"}, {"WrongSource"}),
        ({"githubWorkflowRef": "refs/pull/7/merge"}, {"WrongSource"}),
        ({"runnerEnvironment": "self-hosted"}, {"WrongBuilder"}),
    ],
)
def test_each_claim(claims: dict[str, str], expected: set[str]) -> None:
    assert codes(workflow(), claims) == expected


def test_a_runner_as_the_builder() -> None:
    document = v02("https://github.com/npm/cli/gha/v2", f"git+{SHOP}@{MAIN}")
    document = with_value(document, "builder/id", "https://github.com/actions/runner/github-hosted")
    assert codes(document, RUN, {"level": 2}) == set()
    assert codes(document, {**RUN, "runnerEnvironment": "self-hosted"}, {"level": 2}) == {"WrongBuilder"}


def test_a_ref_by_its_short_name_or_commit() -> None:
    by_name, by_commit = (v02(f"{GENERATOR}/container@v1", f"git+{SHOP}@{ref}") for ref in ("main", COMMIT))
    assert codes(by_name, RUN) == set()
    assert codes(by_commit, {**RUN, "sourceRepositoryDigest": COMMIT}) == set()
    assert codes(by_commit, {**RUN, "sourceRepositoryDigest": "1" * 40}) == {"WrongSource"}


@pytest.mark.parametrize("document", [provenances.buildkit(), provenances.chains_v1(), provenances.cloud_build()])
def test_other_build_types_may_build_any_repository_unless_the_policy_excludes_them(document: dict[str, Any]) -> None:
    elsewhere = {**RUN, "sourceRepositoryURI": OTHER}
    assert codes(document, elsewhere) == set()
    assert codes(document, elsewhere, {"buildTypes": ["https://actions.github.io/**"]}) == {"WrongBuildType"}
