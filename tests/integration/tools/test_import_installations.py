"""`sigward import` on whole installations: directories of kustomize, namespaces, keys in a KMS, and the closing summary."""

import copy
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.model.reference import Reference
from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import match_policies
from controller.policy.api.files import read_text
from controller.policy.compile.kms import kms_documents
from controller.policy.compile.snapshot import compile_policies
from controller.tools.demo.openpgp import ExtensionRegistry
from tests.support.builders.migration import CASES, Signers
from tests.support.drivers.commandline import CommandResult, run, sigward
from tests.support.drivers.gates import RunningGate, local

_VAULT = "azurekms://acme.vault.azure.net"


@pytest.fixture
def world(tmp_path: Path) -> Signers:
    return Signers("a.example", tmp_path)


def _documents(name: str) -> list[Any]:
    return copy.deepcopy(next(case.documents for case in CASES if str(case).startswith(name)))


def _resources(ran: CommandResult) -> list[Any]:
    return list(yaml.safe_load_all(ran.out))


def _folder(world: Signers, **kustomizations: dict[str, Any]) -> Path:
    """Write `base` with a policy without a namespace and a cluster policy, and a kustomization per directory."""
    cluster = _documents("openshift: ")[0]
    root = world.folder / "repository"
    for name in {"base", *kustomizations}:
        (root / name).mkdir(parents=True)
    for path, name in zip(world.write([cluster, cluster | {"kind": "ImagePolicy"}]), ("cluster", "team"), strict=True):
        path.rename(root / "base" / f"{name}.json")
    for name, content in kustomizations.items():
        (root / name / "kustomization.yaml").write_text(yaml.safe_dump(content), encoding="utf-8")
    return root


_BASE = {"namespace": "base", "resources": ["cluster.json", "team.json"]}
_OVERLAY = {"namespace": "shop", "resources": ["../base"]}


@pytest.mark.parametrize(
    ("kustomizations", "status", "namespaces", "note"),
    [
        ({"base": _BASE}, 0, {None, "base"}, "note: a kustomization is not a policy"),
        ({"base": _BASE, "shop": _OVERLAY}, 0, {None, "shop"}, ""),
        ({"base": _BASE, "shop": _OVERLAY, "lab": _OVERLAY | {"namespace": "lab"}}, 1, {None}, "different namespaces"),
        ({"base": _BASE | {"resources": ["team.json"]}}, 0, {None, "base"}, "laxer: no kustomization lists this file"),
        ({"base": _BASE, "shop": {"resources": ["../base", "../gone"]}}, 1, {None, "base"}, "not among the imported"),
        ({}, 1, {None}, "set metadata.namespace"),
    ],
)
def test_a_kustomization_sets_the_namespace(
    world: Signers, kustomizations: dict[str, Any], status: int, namespaces: set[str | None], note: str
) -> None:
    ran = run("import", _folder(world, **kustomizations))
    assert (ran.code, {each["metadata"].get("namespace") for each in _resources(ran)}) == (status, namespaces), ran.err
    assert note in ran.err


def test_a_patch_is_not_dropped_silently(world: Signers) -> None:
    root = _folder(world, base=_BASE | {"patches": [{"path": "patch.yaml"}]})
    (root / "base" / "patch.yaml").write_text("- {op: add, path: /spec/scopes/-, value: b.example}", encoding="utf-8")
    ran = run("import", root)
    assert (ran.code, "patches: untranslated" in ran.err, "kustomize build" in ran.err) == (1, True, True)


def test_an_unknown_kind_is_named_with_its_group(world: Signers) -> None:
    ran = run("import", *world.write([{"apiVersion": "portieris.cloud.ibm.com/v1", "kind": "ClusterImagePolicy"}]))
    assert (ran.code, "ClusterImagePolicy of portieris.cloud.ibm.com/v1" in ran.err) == (2, True)


def test_every_cluster_policy_gets_the_namespace_selector(world: Signers) -> None:
    files = world.write(_documents("policy-controller: "))
    ran = run("import", *files, "--namespace-selector", "a=1, b in (2, 3),!example.com/c,d!=4,e,f notin (5)")
    expected = [("a", "In", "1"), ("b", "In", "2", "3"), ("example.com/c", "DoesNotExist"), ("d", "NotIn", "4")]
    expected += [("e", "Exists"), ("f", "NotIn", "5")]
    for policy in _resources(ran):
        terms = policy["spec"]["match"]["namespaceSelector"]["matchExpressions"]
        assert [(each["key"], each["operator"], *each.get("values", ())) for each in terms] == expected
    assert "all namespaces" not in ran.err


@pytest.mark.parametrize("selector", ["", "a=1,", "a in ()", "a b", "a=b=c"])
def test_a_wrong_namespace_selector_gives_no_policies(world: Signers, selector: str) -> None:
    ran = run("import", *world.write(_documents("policy-controller: ")), f"--namespace-selector={selector}")
    assert (ran.code, ran.out, "--namespace-selector" in ran.err) == (2, "", True)


def test_a_wildcard_of_ratify_2_is_one_label(world: Signers) -> None:
    (executor,) = _documents("ratify-2: ")
    executor["spec"]["scopes"] = ["*.b.example"]
    ran = run("import", *world.write([executor]))
    snapshot = compile_policies(read_text(ran.out.encode(), "out.yaml", Limits()), 1, Limits())
    for host, expected in {"eu.b.example": "shop", "x.eu.b.example": "unmatched", "b.example": "unmatched"}.items():
        match = match_policies(snapshot, Workload(namespace=""), Reference.parse(f"{host}/web:1"))
        assert [each.id.name for each in match.evaluated] == [f"ratify-{expected}"]


def _with_vault_key(tool: str) -> list[Any]:
    listed = [{"name": "release", "version": "a1"}]
    documents = _documents(f"{tool}: cosign with scopes" if tool == "ratify" else f"{tool}: ")
    spec = documents[0]["spec"]
    if tool == "policy-controller":
        spec["authorities"] = [{"key": {"kms": f"{_VAULT}/release/a1"}}]
    elif tool == "ratify-2":
        vault = {"vaultURL": "https://acme.vault.azure.net/", "keys": listed}
        spec["verifiers"][1]["parameters"]["trustPolicies"][0]["keys"] = {"azurekeyvault": vault}
    else:
        spec["parameters"]["trustPolicies"][0]["keys"][0] |= listed[0]
        parameters = {"vaultURI": "https://acme.vault.azure.net/", "keys": [*listed, {"name": "other"}]}
        documents[1]["spec"] = {"type": "azurekeyvault", "parameters": parameters}
    return documents


@pytest.mark.parametrize("tool", ["policy-controller", "ratify", "ratify-2"])
async def test_only_the_named_key_of_a_kms_is_trusted(tmp_path: Path, tool: str) -> None:
    async with ExtensionRegistry() as registry, RunningGate(local(registry.host)) as gate:
        world = Signers(registry.host, tmp_path)
        ran = await sigward("import", *world.write(_with_vault_key(tool)), "--root", tmp_path)
        assert ran.code == 0, ran.err
        keys = {f"{_VAULT}/release/a1": world.values["alice"], f"{_VAULT}/other": world.values["bob"]}
        documents = [*read_text(ran.out.encode(), "out.yaml", Limits()), *kms_documents(keys)]
        snapshot = compile_policies(documents, 1, Limits())
        for signer, verdict in (("alice", "Allow"), ("bob", "Deny")):
            image, _ = world.push(registry, f"shop/web {signer} pinned")
            assert (await gate.evaluate(image, snapshot)).verdict.value == verdict


def test_a_rule_of_connaisseur_without_mutation_keeps_the_tag(world: Signers) -> None:
    (values,) = _documents("connaisseur: threshold")
    values["policy"][0]["with"]["mode"] = "insecureValidateOnly"
    specs = [each["spec"] for each in _resources(run("import", *world.write([values])))]
    assert {"shop" in str(spec["match"]) for spec in specs if "unsafeKeepTag" in spec} == {True}


def test_equal_notes_are_printed_once_with_all_places(world: Signers) -> None:
    (policy,) = _documents("policy-controller: ")
    policy["spec"]["images"] = [{"glob": f"a.example/{name}:*"} for name in ("web", "cart", "mail")]
    (line,) = (each for each in run("import", *world.write([policy])).err.splitlines() if "named by a digest" in each)
    assert line.count("line ") == 2


def test_the_summary_names_the_blocked_policies_and_warns_of_replaced_names(world: Signers) -> None:
    (policy,) = _documents("policy-controller: ")
    exact = run("import", *world.write([policy])).err
    assert ("laxer" in exact, "untranslated" in exact, "kubectl create" in exact) == (False, False, True)
    assert "refuses every image of shop\n" in run("import", *world.write([policy | {"novelty": True}])).err
