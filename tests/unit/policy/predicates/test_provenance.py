"""Provenance: the source per build type, taken only from fields that the starter of a build cannot change."""

from typing import Any

import pytest

from controller.base.errors import Clue, Code, Refused
from controller.base.structs import replace
from controller.policy.predicates.patterns import UriPattern
from controller.policy.predicates.provenance.build_types import BUILD_TYPES
from controller.policy.predicates.provenance.builds import (
    BuildSource,
    normalize_repository,
    parse_docker_context,
    parse_download_location,
)
from controller.policy.predicates.provenance.check import ProvenanceRule
from tests.support.builders.provenances import (
    ABSENT,
    GENERATOR,
    MAIN,
    OTHER,
    SHOP,
    buildkit,
    buildkit_v02,
    chains_v1,
    cloud_build,
    pipelinerun,
    repository,
    taskrun,
    v02,
    v1,
    with_value,
    workflow,
)
from tests.support.tables.document_members import provenance as meanings

ANY = (UriPattern("https://**"),)
FROM_SHOP = ProvenanceRule(ANY, SHOP)
FROM_MAIN = ProvenanceRule(ANY, SHOP, (UriPattern("refs/heads/*"),))
EXTERNAL = "buildDefinition/externalParameters"


def code(rule: ProvenanceRule, predicate: Any) -> Code | None:
    try:
        found = rule.problem(predicate)
    except Refused as error:
        return error.reason.code
    return found.code if found else None


def found(predicate: Any) -> str:
    """The found value in the refusal for a wrong source."""
    reason = FROM_SHOP.problem(predicate)
    assert reason is not None
    assert reason.code is Code.WRONG_SOURCE
    assert reason.has(Clue.UNKNOWN_BUILD_TYPE) == reason.found.startswith("unknown build type")
    return reason.found


@pytest.mark.parametrize("known", BUILD_TYPES, ids=lambda one: one.pattern.text)
def test_each_known_build_type_has_a_row_in_the_table_of_meanings(known: Any) -> None:
    documents = [document for row in meanings.ROWS for document in (row.good, row.bad)]
    types = {one.get("buildType") or one["buildDefinition"]["buildType"] for one in documents}
    assert known.documentation.startswith("https://")
    assert any(map(known.pattern.matches, types)) or known.pattern.text == "https://sigward.dev/demo/build/v1"


@pytest.mark.parametrize(
    ("address", "source"),
    [
        (f"git+{SHOP}@{MAIN}", BuildSource(SHOP, MAIN)),
        (f"git+{SHOP}.git", BuildSource(SHOP, "")),
        ("git+https://Git.Example.com/acme/shop@v1@2", BuildSource(SHOP, "v1@2")),
        ("git+ssh://git@git.example.com/acme/shop.git@main", BuildSource("ssh://git.example.com/acme/shop", "main")),
        (
            "https://evil.example@git.example.com/acme/shop",
            BuildSource("https://git.example.com/acme/shop", ""),
        ),
    ],
)
def test_download_locations(address: str, source: BuildSource) -> None:
    assert parse_download_location(address) == source


@pytest.mark.parametrize(
    ("context", "ref"),
    [
        ("", ""),
        (f"#{MAIN}", MAIN),
        (f"#{MAIN}:images/web", MAIN),
        ("#a#b:images", "a#b"),
        ("?branch=main&subdir=images", MAIN),
        ("?branch=refs/heads/main", MAIN),
        ("?tag=v1", "refs/tags/v1"),
        ("?ref=refs%2Fheads%2Fmain", MAIN),
    ],
)
def test_git_contexts(context: str, ref: str) -> None:
    assert parse_docker_context(f"{SHOP}.git{context}") == BuildSource(SHOP, ref)


def test_addresses_of_different_repositories_stay_different() -> None:
    assert normalize_repository("git+https://X.example/A.git/") == "https://x.example/A"
    for other in (f"{SHOP}2", SHOP.replace("acme", "Acme"), f"{SHOP}/web", SHOP.replace("https", "http")):
        assert code(FROM_SHOP, v02(f"{GENERATOR}/container@v1", f"git+{other}@{MAIN}")) is Code.WRONG_SOURCE, other


@pytest.mark.parametrize(
    ("predicate", "expected"),
    [
        ({}, Code.MALFORMED),
        ([], Code.MALFORMED),
        ("x", Code.MALFORMED),
        (with_value(workflow(), "runDetails/builder/id", ""), Code.MALFORMED),
        (with_value(workflow(), "runDetails/builder/id", [SHOP]), Code.MALFORMED),
        (with_value(workflow(), "runDetails/builder/id", "http://ci.example.com"), Code.WRONG_BUILDER),
        (with_value(workflow(), f"{EXTERNAL}/workflow", SHOP), Code.WRONG_SOURCE),
        (with_value(workflow(), "buildDefinition", None), Code.WRONG_SOURCE),
    ],
)
def test_a_document_without_builder_or_source_is_refused(predicate: Any, expected: Code) -> None:
    assert code(FROM_SHOP, predicate) is expected


def test_a_document_is_read_as_a_single_slsa_version() -> None:
    """Fields of v0.2 do not replace missing fields of v1."""
    old = v02(f"{GENERATOR}/container@v1", f"git+{SHOP}@{MAIN}")
    assert code(FROM_SHOP, old) is None
    assert code(FROM_SHOP, {**old, **v1("", {})}) is Code.WRONG_SOURCE
    assert code(FROM_SHOP, {**old, "buildDefinition": {}}) is Code.MALFORMED


def test_the_level_depends_only_on_the_builder() -> None:
    generator = f"{GENERATOR}/.github/workflows/container.yml@refs/tags/v2.1.0"
    rule = ProvenanceRule((UriPattern("**"),), level=3)
    assert code(rule, with_value(workflow(), "runDetails/builder/id", generator)) is None
    for other in (
        "https://github.com/acme/builder/.github/workflows/build.yml@refs/tags/v1",
        generator.replace("slsa-framework/", "evil/"),
        f"{generator}/../x",
        "https://github.com/actions/runner/github-hosted",
    ):
        predicate = {**with_value(workflow(), "runDetails/builder/id", other), "slsaLevel": 3}
        assert code(rule, predicate) is Code.LEVEL_NOT_MET, other


def test_a_workflow_has_level_2_only_on_github_s_machines() -> None:
    builder = "https://github.com/acme/builder/.github/workflows/build.yml@refs/tags/v1"
    rule = ProvenanceRule((UriPattern("https://github.com/acme/builder/.github/workflows/*@refs/tags/*"),), level=2)
    attested = with_value(workflow(), "runDetails/builder/id", builder)
    assert code(rule, attested) is None
    internal = "buildDefinition/internalParameters"
    for path, value in (
        ("buildDefinition/buildType", "https://example.com/v1"),
        (f"{internal}/github/runner_environment", "self-hosted"),
        (internal, {}),
        (internal, ["github-hosted"]),
    ):
        assert code(rule, with_value(attested, path, value)) is Code.LEVEL_NOT_MET, value
    assert code(replace(rule, level=3), attested) is Code.LEVEL_NOT_MET


def test_the_ref_of_a_required_workflow_of_another_repository_does_not_count() -> None:
    """GitHub runs it for pull requests, and `workflow.ref` is the branch of the repository that defines it."""
    assert code(FROM_MAIN, workflow()) is None
    pull_request = repository(f"git+{SHOP}@refs/pull/7/merge")
    assert (
        code(FROM_MAIN, with_value(workflow(), "buildDefinition/resolvedDependencies/0", pull_request)) is Code.WRONG_SOURCE
    )


def test_a_cloud_build_without_a_trigger_has_no_trusted_source() -> None:
    sent = with_value(cloud_build(), f"{EXTERNAL}/buildConfigSource", ABSENT)
    assert code(FROM_SHOP, sent) is None  # the trigger has the steps
    assert "person who started" in found(with_value(sent, "buildDefinition/internalParameters/triggerUri", ABSENT))


@pytest.mark.parametrize("made", [taskrun, pipelinerun, chains_v1])
def test_tekton_s_inputs_are_the_source(made: Any) -> None:
    predicate = made()
    path = "buildDefinition/resolvedDependencies" if made is chains_v1 else "materials"
    listed = predicate["buildDefinition"]["resolvedDependencies"] if made is chains_v1 else predicate["materials"]
    assert code(FROM_SHOP, predicate) is None
    assert code(FROM_MAIN, predicate) is Code.WRONG_SOURCE  # Chains records commits and no refs
    without_git = {**listed[-1], "uri": SHOP}  # as `ARTIFACT_INPUTS` names it
    assert code(FROM_SHOP, with_value(predicate, path, [*listed[:-1], without_git])) is None
    another = {**listed[-1], "uri": f"git+{OTHER}"}
    assert found(with_value(predicate, path, [*listed, another])) == "2 Git repositories among the inputs of the run"
    assert found(with_value(predicate, path, listed[:-1])) == "no Git repository among the inputs of the run"


def test_a_tekton_definition_is_recognized_by_address_and_commit() -> None:
    """A repository often has the pipeline on its main branch, and the source on a different branch."""
    main, branch = repository(f"git+{SHOP}.git"), repository(f"git+{SHOP}.git", "1" * 40)
    made = with_value(pipelinerun(), "invocation/configSource", {**main, "entryPoint": "build.yaml"})
    assert code(FROM_SHOP, with_value(made, "materials", [main, branch])) is None
    assert code(FROM_SHOP, with_value(made, "materials", [main])) is Code.WRONG_SOURCE
    task = {"invocation": {"configSource": {**branch, "entryPoint": "task.yaml"}}}
    assert (
        code(FROM_SHOP, {**with_value(made, "materials", [main, branch]), "buildConfig": {"tasks": [task]}})
        is Code.WRONG_SOURCE
    )


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("request/args", {"context:alpine": "docker-image://registry.example.com/x"}),
        ("request/args", {"context": f"{OTHER}.git"}),
        ("request/args", {"input:context": "x"}),
        ("request/locals", [{"name": "context"}]),
        ("request/frontend", "gateway.v0"),
        ("request/frontend", ABSENT),
        ("request", ABSENT),
        ("configSource", {}),
    ],
)
def test_a_buildkit_build_with_other_inputs_has_no_trusted_source(path: str, value: Any) -> None:
    assert code(FROM_MAIN, buildkit()) is None
    assert code(FROM_MAIN, with_value(buildkit(), f"{EXTERNAL}/{path}", value)) is Code.WRONG_SOURCE


def test_buildkit_s_list_must_be_complete() -> None:
    """Frontend inputs are not recorded; BuildKit then says that the list is not complete."""
    complete = "runDetails/metadata/buildkit_completeness/resolvedDependencies"
    assert found(with_value(buildkit(), complete, value=False)) == "an incomplete list of what was built"
    assert code(FROM_MAIN, buildkit_v02()) is None
    assert code(FROM_MAIN, with_value(buildkit_v02(), "metadata/completeness/materials", value=False)) is Code.WRONG_SOURCE


def test_the_refusal_names_the_reason_for_a_missing_source() -> None:
    assert found(v1("https://ci.example.com/v1", {"source": SHOP})) == "unknown build type https://ci.example.com/v1"
    assert found(v02("", f"git+{SHOP}")) == "unknown build type none"
    image = "registry.example.com/other/frontend"
    request = {"frontend": "gateway.v0", "args": {"source": image}}
    assert found(with_value(buildkit(), f"{EXTERNAL}/request", request)).endswith(image)
