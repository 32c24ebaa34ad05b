"""The person who starts a build makes BuildKit fetch something else than the context that its provenance names."""

from typing import Any
from urllib.parse import quote

import pytest

from controller.base.errors import Code
from controller.gate.decision.report import Report, Verdict
from tests.support.builders.evidence import attestation, statement
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.builders.provenances import (
    MAIN,
    OTHER,
    SHOP,
    buildkit,
    buildkit_v02,
    buildkit_with_frontend,
    git_steps,
    repository,
    with_value,
)
from tests.support.signers.keys import signing_key

CONTEXT = f"{SHOP}.git#{MAIN}"
both_versions = pytest.mark.parametrize("is_v1", [True, False])


def report(predicate: dict[str, Any], refs: tuple[str, ...] = (MAIN,)) -> Report:
    source = {"repository": SHOP, **({"refs": list(refs)} if refs else {})}
    policy = policy_document(spec(require=[{"name": "built", "provenance": {"builders": ["https://**"], "source": source}}]))
    kind = f"https://slsa.dev/provenance/{'v1' if 'buildDefinition' in predicate else 'v0.2'}"
    return verdict(policy, attestation(statement(kind, predicate), signing_key()))


def passes(predicate: dict[str, Any], refs: tuple[str, ...] = (MAIN,)) -> bool:
    found = report(predicate, refs)
    assert (found.verdict, reason_codes(found)) in ((Verdict.ALLOW, set()), (Verdict.DENY, {Code.WRONG_SOURCE}))
    return found.verdict is Verdict.ALLOW


def built(requested: str, *fetched: str, is_v1: bool) -> dict[str, Any]:
    document, path = (
        (buildkit(requested), "buildDefinition/resolvedDependencies") if is_v1 else (buildkit_v02(requested), "materials")
    )
    return with_value(document, path, [repository(uri) for uri in fetched])


def with_steps(steps: dict[str, Any], *, is_v1: bool, of_dockerfile: bool = False) -> dict[str, Any]:
    document = built(CONTEXT, CONTEXT, is_v1=is_v1)
    if not of_dockerfile:
        return with_value(document, "buildDefinition/internalParameters/buildConfig" if is_v1 else "buildConfig", steps)
    metadata = document["runDetails"]["metadata"] if is_v1 else document["metadata"]
    metadata["buildkit_metadata" if is_v1 else "https://mobyproject.org/buildkit@v1#metadata"] = {
        "source": {"infos": [steps]}
    }
    return document


@both_versions
def test_a_replaced_context_is_no_source(*, is_v1: bool) -> None:
    for fetched in ([f"{OTHER}.git#{MAIN}"], [f"{SHOP}.git#refs/heads/unreviewed"], [f"{SHOP}.git"], []):
        assert not passes(built(CONTEXT, *fetched, is_v1=is_v1), refs=()), fetched


@both_versions
def test_further_dependencies_and_a_folder_are_admitted(*, is_v1: bool) -> None:
    assert passes(built(CONTEXT, f"{OTHER}.git#v1", CONTEXT, is_v1=is_v1))
    assert passes(built(f"{CONTEXT}:images/web", CONTEXT, is_v1=is_v1))
    assert passes(built(f"{SHOP}.git?branch=main", CONTEXT, is_v1=is_v1))


def test_the_commit_of_the_context_is_the_one_that_was_fetched() -> None:
    digest = "buildDefinition/externalParameters/configSource/digest"
    assert passes(with_value(buildkit(), digest, repository()["digest"]))
    assert not passes(with_value(buildkit(), digest, {"sha1": "2b" * 20}))


@both_versions
def test_a_bundle_is_not_the_repository(*, is_v1: bool) -> None:
    bundle = "pkg:docker/registry.example.com/bundles?ref_type=bundle&vcs_url="
    assert not passes(built(CONTEXT, CONTEXT, bundle + quote(CONTEXT), is_v1=is_v1), refs=())
    assert passes(built(CONTEXT, CONTEXT, bundle + quote(f"{OTHER}.git"), is_v1=is_v1))


def test_a_replaced_frontend_is_no_source() -> None:
    assert passes(buildkit_with_frontend())
    assert passes(buildkit_with_frontend("pkg:docker/docker/dockerfile?digest=sha256:4e"))
    assert not passes(buildkit_with_frontend("pkg:docker/registry.example.com/docker/dockerfile@1"))
    assert not passes(buildkit_with_frontend("pkg:docker/docker/dockerfile-other@1"))


@both_versions
@pytest.mark.parametrize("of_dockerfile", [True, False])
def test_a_commit_that_was_fetched_by_its_hash_has_no_ref(*, is_v1: bool, of_dockerfile: bool) -> None:
    unchecked = with_steps(git_steps(f"{CONTEXT}:web", fetchbycommit="true"), is_v1=is_v1, of_dockerfile=of_dockerfile)
    assert not passes(unchecked)
    assert "fetch-by-commit" in str(report(unchecked).policies[0].requirements[0].reason)
    assert passes(unchecked, refs=())
    for steps in (git_steps(checksum="2b" * 20), git_steps(f"{OTHER}.git#{MAIN}", fetchbycommit="true")):
        assert passes(with_steps(steps, is_v1=is_v1, of_dockerfile=of_dockerfile))


def test_the_option_in_the_address_leaves_no_ref() -> None:
    assert not passes(built(f"{SHOP}.git?ref={MAIN}&checksum=2b&fetch-by-commit", CONTEXT, is_v1=True))
    assert passes(built(f"{SHOP}.git?ref={MAIN}&checksum=2b&fetch-by-commit=false", CONTEXT, is_v1=True))


@both_versions
def test_minimal_provenance_passes_refs_with_a_note(*, is_v1: bool) -> None:
    def has_note(predicate: dict[str, Any], refs: tuple[str, ...]) -> bool:
        assert passes(predicate, refs)
        return "does not prove the ref" in report(predicate, refs).policies[0].requirements[0].note

    assert has_note(built(CONTEXT, CONTEXT, is_v1=is_v1), (MAIN,))
    assert not has_note(built(CONTEXT, CONTEXT, is_v1=is_v1), ())
    assert not has_note(with_steps(git_steps(), is_v1=is_v1), (MAIN,))


@both_versions
@pytest.mark.parametrize(
    ("authority", "is_shop"),
    [
        ("xxxxx:xxxxx@git.example.com", True),
        ("xxxxx@GIT.example.com", True),
        ("git.example.com@other.example.com", False),
        ("other.example.com/@git.example.com", False),
        ("other.example.com\\@git.example.com", False),
    ],
)
def test_a_login_is_no_part_of_the_address(authority: str, *, is_shop: bool, is_v1: bool) -> None:
    address = CONTEXT.replace("git.example.com", authority)
    assert passes(built(address, address, is_v1=is_v1)) is is_shop
