"""`sigward import` reports where a translation may admit more, and adds no exemption of its own."""

import copy
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.builders.migration import CASES, Signers
from tests.support.drivers.commandline import CommandResult, run

_LAB = {"resources": {"namespaces": ["lab"]}}


def _documents(name: str) -> list[Any]:
    return copy.deepcopy(next(case.documents for case in CASES if str(case).startswith(name)))


def _import(folder: Path, documents: list[Any]) -> CommandResult:
    ran = run("import", *Signers("a.example", folder).write(documents), "--without=all-signatures")
    assert ran.code == 0, ran.err
    return ran


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, []),
        ({"repository": "a.example/signatures"}, ["own repository"]),
        ({"skipImageReferences": ["a.example/shop/debug*"]}, []),
        ({"skipImageReferences": ["docker.io/acme/debug*"]}, ["spelling"]),
        ({"attestors": [{"entries": [{"keys": {"publicKeys": "$alice"}}]}]}, []),
        ({"attestors": [{"entries": [{"keyless": {"issuer": "$issuer", "subject": "$subject"}}]}]}, ["public Sigstore"]),
    ],
)
def test_a_laxer_rule_is_reported_once_where_it_applies(tmp_path: Path, fields: dict[str, Any], expected: list[str]) -> None:
    (document,) = _documents("kyverno: ")
    document["spec"]["rules"][0]["verifyImages"][0] |= {"skipImageReferences": [], **fields}
    notes = [line for line in _import(tmp_path, [document, document]).err.splitlines() if ": laxer: " in line]
    for note, words in zip(notes, expected, strict=True):
        assert words in note
        assert "input-0.json:" in note
        assert "and in 1 more" in note


@pytest.mark.parametrize(
    ("exclude", "is_kept", "is_reported"),
    [
        ({"all": [_LAB]}, True, False),
        ({"resources": {}}, False, False),
        ({"all": [_LAB, {"resources": {}}]}, False, True),
        ({"any": [{"resources": {"kinds": ["Pod"]}}]}, False, True),
    ],
)
def test_exclusions_of_kyverno(tmp_path: Path, exclude: dict[str, Any], *, is_kept: bool, is_reported: bool) -> None:
    (document,) = _documents("kyverno: ")
    document["spec"]["rules"][0]["exclude"] = exclude
    ran = _import(tmp_path, [document])
    assert ("NotIn" in ran.out, "this exclusion is left out" in ran.err) == (is_kept, is_reported)


def test_a_verifier_of_ratify_that_is_left_out_refused_its_signatures(tmp_path: Path) -> None:
    documents = _documents("ratify: the chart with certificates only")
    parameters = {"artifactVerificationPolicies": {"default": "any"}}
    policy = {**documents[0], "kind": "Policy", "spec": {"type": "config-policy", "parameters": parameters}}
    ran = run("import", *Signers("a.example", tmp_path).write([*documents, policy]))
    assert "laxer: an image with a trusted signature passes" in ran.err


@pytest.mark.parametrize(("scope", "signers"), [("*", ["notation", "cosign"]), ("a.example/web:*", ["notation"])])
def test_a_widened_scope_of_ratify_lends_no_signer(tmp_path: Path, scope: str, signers: list[str]) -> None:
    documents = _documents("ratify: cosign or notation")
    documents[0]["spec"]["parameters"]["trustPolicyDoc"]["trustPolicies"][0]["registryScopes"] = ["a.example/web"]
    documents[-1]["spec"]["parameters"]["trustPolicies"][0]["scopes"] = [scope]
    first = next(yaml.safe_load_all(_import(tmp_path, documents).out))
    assert first["spec"]["require"][0]["signature"]["of"] == signers


@pytest.mark.parametrize(("glob", "on_hub"), [("acme/*", True), ("acme:5000/*", False), ("acme.example/*", False)])
def test_a_pattern_of_kyverno_without_a_registry_covers_docker_hub(tmp_path: Path, glob: str, *, on_hub: bool) -> None:
    (document,) = _documents("kyverno: ")
    document["spec"]["rules"][0]["verifyImages"][0]["imageReferences"] = [glob]
    ran = _import(tmp_path, [document])
    assert ("docker.io/acme/**" in ran.out, "Docker Hub" in ran.err) == (on_hub, on_hub)


@pytest.mark.parametrize(
    ("test", "expected"),
    [("tag() != 'latest'", "'latest' : image.tag"), ("containsDigest()", "laxer: a Pod that Sigward pins")],
)
def test_pinning_does_not_hide_a_part_of_the_name(tmp_path: Path, test: str, expected: str) -> None:
    (document,) = copy.deepcopy(next(case.documents for case in CASES if case.name == "rule about the name"))
    document["spec"]["validations"].append({"expression": f"images.containers.all(x, image(x).{test})"})
    ran = _import(tmp_path, [document])
    assert expected in ran.out.replace("''", "'") + ran.err


def test_each_sbom_verifier_of_ratify_keeps_its_licenses(tmp_path: Path) -> None:
    documents = _documents("ratify: signed SBOMs")
    second = copy.deepcopy(documents[-1])
    second["spec"]["parameters"]["disallowedLicenses"] = ["GPL"]
    policies = _import(tmp_path, [*documents, second]).out
    assert ("*MPL*" in policies, "*GPL*" in policies) == (True, True)
