"""An import admits more than its original: by a weaker mode, an additional key, or a name that replaces another policy."""

import base64
import copy
import json
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.openpgp import ExtensionRegistry
from tests.support.builders.migration import CASES, Signers
from tests.support.drivers.commandline import CommandResult, run, sigward
from tests.support.signers import pki

ALICE = {"entries": [{"keys": {"publicKeys": "$alice", "rekor": {"ignoreTlog": True}}}]}
PODS = {"any": [{"resources": {"kinds": ["Pod"]}}]}
LONG = "images-of-all-product-teams-need-the-signature-of-the-release-key"


@pytest.fixture
def world(tmp_path: Path) -> Signers:
    return Signers("a.example", tmp_path)


def imported(world: Signers, *documents: Any) -> CommandResult:
    return run("import", *world.write(list(documents)), "--without=signed-name", "--without=all-signatures")


def resources(ran: CommandResult) -> list[Any]:
    return list(yaml.safe_load_all(ran.out))


def rule(*actions: str, name: str = "signed") -> dict[str, Any]:
    items = [{"imageReferences": ["$host/shop/*"], "attestors": [ALICE], "failureAction": each} for each in actions]
    return {"name": name, "match": PODS, "verifyImages": items}


def validating(**fields: Any) -> dict[str, Any]:
    return {"name": "labels", "match": PODS, "validate": {"pattern": {}, **fields}}


def kyverno(*rules: Any, name: str = "shop", **spec: Any) -> dict[str, Any]:
    head = {"apiVersion": "kyverno.io/v1", "kind": "ClusterPolicy", "metadata": {"name": name}}
    return {**head, "spec": {"rules": rules, **spec}}


def image_policy(name: str = "shop", data: str = "$alice", **spec: Any) -> dict[str, Any]:
    head = {"apiVersion": "policy.sigstore.dev/v1beta1", "kind": "ClusterImagePolicy", "metadata": {"name": name}}
    return {**head, "spec": {"images": [{"glob": "$host/shop/**"}], "authorities": [{"key": {"data": data}}], **spec}}


def trust_root(name: str = "own", **keys: Any) -> dict[str, Any]:
    log = {"baseURL": "https://log.example", "hashAlgorithm": "sha-256", "publicKey": "$rekor64"}
    return {**image_policy(name), "kind": "TrustRoot", "spec": {"sigstoreKeys": {"tLogs": [log], **keys}}}


def first_of(tool: str) -> Any:
    return copy.deepcopy(next(case for case in CASES if case.tool == tool).documents[0])


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


@pytest.mark.parametrize(
    ("document", "modes"),
    [
        (kyverno(rule("Enforce", "")), "Enforce Enforce"),
        (kyverno(rule("Audit", "Enforce")), "Enforce Enforce"),
        (kyverno(rule("Enforce"), rule("Audit", name="next")), "Enforce Enforce"),
        (kyverno(rule(""), rule("Enforce", name="next")), "Enforce Enforce"),
        (kyverno(validating(failureAction="Enforce"), rule("")), "Enforce"),
        (kyverno(rule("", "Audit"), validationFailureAction="Enforce"), "Enforce Enforce"),
        (
            kyverno(validating(failureActionOverrides=[{"action": "Enforce", "namespaces": ["a*"]}]), rule("")),
            "Audit Enforce",
        ),
        (kyverno(rule("Audit"), rule("Enforce", name="next")), "Audit Enforce"),
        (kyverno(rule("Audit"), validating(failureAction="Enforce"), validationFailureAction="Enforce"), "Audit"),
        (kyverno(rule("", "")), "Audit Audit"),
    ],
)
def test_a_rule_that_kyverno_enforces_stays_enforced(world: Signers, document: Any, modes: str) -> None:
    ran = imported(world, document)
    assert (ran.code, [each["spec"]["mode"] for each in resources(ran)]) == (0, modes.split()), ran.err


AUDITS_DEV = {"action": "Audit", "namespaces": ["dev"]}


@pytest.mark.parametrize(
    ("action", "overrides"),
    [
        ("Enforce", [AUDITS_DEV]),
        ("", [{"action": "Enforce", "namespaces": ["d*"]}, AUDITS_DEV]),
        ("", [{"action": "Enforce", "namespaces": ["dev"]}, AUDITS_DEV]),
        ("", [{**AUDITS_DEV, "namespaceSelector": {"matchLabels": {"tier": "lab"}}}]),
    ],
)
def test_an_override_that_kyverno_may_not_apply_lowers_no_mode(world: Signers, action: str, overrides: list[Any]) -> None:
    ran = imported(
        world, kyverno(rule(action), validationFailureAction="Enforce", validationFailureActionOverrides=overrides)
    )
    assert [(each["spec"]["mode"], each["spec"].get("namespaceModes")) for each in resources(ran)] == [("Enforce", None)]
    assert "is left out" in ran.err


@pytest.mark.parametrize(("signer", "code"), [("alice", None), ("bob", "WrongKey")])
async def test_a_retired_key_below_the_present_one_is_not_trusted(tmp_path: Path, signer: str, code: str | None) -> None:
    async with ExtensionRegistry() as registry:
        world, file = Signers(registry.host, tmp_path), tmp_path / "policies.yaml"
        ran = await sigward("import", *world.write([image_policy(data="$alice$bob")]))
        assert "only the first key counts" in ran.err
        file.write_text(ran.out, encoding="utf-8")
        image, flags = world.push(registry, f"shop/web {signer}")
        done = await sigward("verify", image, *flags, "--policy", file, "--insecure-registry", registry.host)
        assert (done.code, "WrongKey" in done.out) == (int(bool(code)), bool(code)), done.out


def test_only_the_first_key_of_a_log_is_trusted(world: Signers) -> None:
    two = world.values["rekor"] + world.values["bob"]
    by_kyverno = kyverno(rule("Enforce"))
    keys = {"publicKeys": "$alice", "rekor": {"url": "https://log.example", "pubkey": two}}
    by_kyverno["spec"]["rules"][0]["verifyImages"][0]["attestors"] = [{"entries": [{"keys": keys}]}]
    signed = {"type": "sigstoreSigned", "keyData": "$alice64"}
    for document, logs in (
        (by_kyverno, 1),
        (trust_root(tLogs=[{"baseURL": "https://log.example", "publicKey": encoded(two)}]), 1),
        ({"default": [{**signed, "rekorPublicKeyData": encoded(two)}]}, 1),
        ({"default": [{**signed, "rekorPublicKeyDatas": [encoded(two), "$carol64"]}]}, 2),
    ):
        assert len(json.loads(resources(imported(world, document))[0]["spec"]["inline"])["tlogs"]) == logs


def test_connaisseur_trusts_only_the_first_certificate(world: Signers) -> None:
    roots = [{"name": "default", "cert": "$ca" + pki.root().pem.decode()}]
    config = {"validators": [{"name": "default", "type": "notation", "trustRoots": roots}], "policy": [{"pattern": "*:*"}]}
    (authority,) = resources(imported(world, config))[0]["spec"]["authorities"]
    assert authority["x509"]["stores"]["ca"]["pem"] == world.values["ca"]


@pytest.mark.parametrize(("with_root", "chains"), [(False, [1]), (True, [1, 2, 1])])
def test_an_intermediate_is_no_anchor_of_policy_controller(world: Signers, chains: list[int], *, with_root: bool) -> None:
    intermediate = pki.issue(pki.ca_spec("C=DE, O=Acme, CN=Retired"), pki.root())
    pems = [world.values["fulcio"], intermediate.pem.decode(), *[pki.root().pem.decode()] * with_root]
    ran = imported(world, trust_root(certificateAuthorities=[{"certChain": encoded(pem)} for pem in pems]))
    found = [
        each["certChain"]["certificates"]
        for each in json.loads(resources(ran)[0]["spec"]["inline"])["certificateAuthorities"]
    ]
    assert [len(each) for each in found] == chains
    assert ssl.DER_cert_to_PEM_cert(base64.b64decode(found[0][0]["rawBytes"])) == world.values["fulcio"]


@pytest.mark.parametrize("data", ["# $bob$alice", " $bob$alice", "# $bob"])
def test_a_block_that_the_original_skips_is_not_trusted(world: Signers, data: str) -> None:
    ran = imported(world, image_policy(data=data))
    assert (ran.code, world.values["bob"].splitlines()[1] in ran.out) == (1, False)


def test_indented_pem_has_a_note(world: Signers) -> None:
    assert "laxer: indented PEM" in imported(world, image_policy(data="  $alice")).err


def _notary(scope: str) -> Any:
    document = first_of("notary")
    document["trustPolicies"] = [{**document["trustPolicies"][0], "registryScopes": [scope]}]
    return document


def _connaisseur(pattern: str) -> Any:
    return {"validators": [{"name": "default", "type": "static", "approve": False}], "policy": [{"pattern": pattern}]}


def _containers(scope: str) -> Any:
    return {"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {scope: [{"type": "reject"}]}}}


def names(world: Signers, *documents: Any) -> list[str]:
    found = (each["metadata"]["name"] for each in resources(imported(world, *documents)))
    return sorted(name for name in found if "-unmatched" not in name)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (kyverno(rule(""), name=f"{LONG}-shop"), kyverno(rule(""), name=f"{LONG}-billing")),
        (kyverno(rule("", name="by key")), kyverno(rule("", name="by-key"))),
        (image_policy(f"{LONG}-shop"), image_policy(f"{LONG}-billing")),
        (image_policy("a.b"), image_policy("a-b")),
        (trust_root("github"), trust_root("imported-github")),
        (_connaisseur("a.example/shop/*"), _connaisseur("a.example/shop*")),
        (_containers("a.example/shop/web"), _containers("a.example/shop-web")),
    ],
)
def test_different_originals_have_different_names(world: Signers, one: Any, other: Any) -> None:
    (first,), (second,) = names(world, one), names(world, other)
    assert first != second
    assert names(world, one, other) == names(world, other, one) == sorted([first, second])


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (kyverno(rule("")), image_policy("shop-signed")),
        (first_of("kyverno-cel") | {"metadata": {"name": "shop"}}, image_policy("shop")),
        (_notary("a.example/shop/web"), _notary("a.example/billing/web")),
    ],
)
def test_a_name_that_two_originals_would_share_goes_to_neither(world: Signers, one: Any, other: Any) -> None:
    (shared,) = set(names(world, one)) & set(names(world, other))
    together = names(world, one, other)
    assert (shared in together, len(set(together))) == (False, len(together))
    assert names(world, other, one) == together


def _originals(kind: str, name: str) -> Iterator[Any]:
    """Yield originals with this name, each of which becomes several policies."""
    unpinned = {"mutateDigest": False}
    if kind == "ClusterPolicy":
        overrides = [{"action": "Enforce", "namespaces": ["a*"]}]
        for policy_name, rule_name in ((name, "b"), ("a", name)):
            checks = rule("", "", name=rule_name)
            checks["verifyImages"][0] |= unpinned
            yield kyverno(checks, name=policy_name, validationFailureActionOverrides=overrides)
    elif kind == "ImageValidatingPolicy":
        document = first_of("kyverno-cel") | {"metadata": {"name": name}}
        signed = "verifyImageSignatures(x, [attestors.alice]) > 0"
        expression = f"images.containers.all(x, (image(x).tag() == 'a' || {signed}) && (image(x).tag() == 'b' || {signed}))"
        document["spec"] |= {"validationConfigurations": unpinned, "validations": [{"expression": expression}]}
        yield document
    else:
        pods = {"resource": "pods", "version": "v1"}
        yield image_policy(name, match=[pods | {"selector": {"matchLabels": {"tier": tier}}} for tier in "ab"])


@pytest.mark.parametrize("kind", ["ClusterPolicy", "ImageValidatingPolicy", "ClusterImagePolicy"])
def test_separate_imports_of_originals_with_different_names_share_no_name(world: Signers, kind: str) -> None:
    endings = ("", "-b", "-2", "-digest", "-enforced", "-required")
    originals = [each for start in ("b", LONG) for ending in endings for each in _originals(kind, start + ending)]
    originals += _originals(kind, "a-b")
    names_by_original = [names(world, original) for original in originals]
    all_names = [name for each in names_by_original for name in each]
    assert min(map(len, names_by_original)) > 1
    assert len(set(all_names)) == len(all_names)


def test_a_plain_name_stays(world: Signers) -> None:
    assert names(world, kyverno(rule("", "")), image_policy("billing")) == ["billing", "shop-signed", "shop-signed-2"]


def test_no_policy_takes_the_name_of_the_policy_for_unmatched_images(world: Signers) -> None:
    own, unmatched = resources(imported(world, image_policy("policy-controller-unmatched")))
    assert own["metadata"]["name"] != unmatched["metadata"]["name"] == "policy-controller-unmatched"
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "config-policy-controller"}}
    (alone,) = resources(
        imported(world, image_policy("policy-controller-unmatched"), config | {"data": {"no-match-policy": "allow"}})
    )
    assert alone["metadata"]["name"] == own["metadata"]["name"]
