"""A wrong fingerprint does not look like a revocation: `verify --print-revocation`, `lint` and `status`."""

import hashlib
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import review
from tests.support.drivers.cluster import CTP, NAMESPACE, QUICK, condition, operating, put_installation
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import until, webhook_in_cluster
from tests.support.scenes.feeds import advisory_feed
from tests.support.servers.apiserver import ApiServer
from tests.support.signers import pki
from tests.support.signers.keys import signing_key

RELEASE, VENDOR = signing_key("release"), signing_key("vendor")
PRIVATE = "-----BEGIN ENCRYPTED SIGSTORE PRIVATE KEY-----\nc2VjcmV0\n-----END ENCRYPTED SIGSTORE PRIVATE KEY-----\n"
KEYS = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"namespace": NAMESPACE, "name": "trusted-keys"},
    "data": {"release.pub": RELEASE.public_pem},
}
IN_CONFIG_MAP = {"configMapKeyRef": {"namespace": NAMESPACE, "name": "trusted-keys", "key": "release.pub"}}
SIGNED = [{"name": "signed", "signature": {"of": ["vendor", "ci"], "threshold": 1}}]


def trusting(key: dict[str, Any], name: str = "corp", **spec: Any) -> dict[str, Any]:
    return policy(name, authorities=[authority("vendor", VENDOR), {"name": "ci", "keys": [key]}], require=SIGNED, **spec)


def revoking(*keys: str, name: str = "leaked") -> dict[str, Any]:
    return policy(name, mode="Audit", match={"images": ["*/**"]}, revoked={"keys": list(keys)})


def written(path: Path, text: str) -> Path:
    path.write_text(text, encoding="utf-8")
    return path


async def test_the_printed_revocation_refuses_only_the_images_of_its_key(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    ours, bought = (ImageBuilder(registry).image("shop/web", tag) for tag in "12")
    Signer(registry).sign(ours, RELEASE)
    Signer(registry).sign(bought, VENDOR)
    corp = written(tmp_path / "corp.yaml", yaml.safe_dump(trusting({"pem": RELEASE.public_pem})))
    flags = ("--policy", corp, "--insecure-registry", registry.host)
    assert (await sigward("verify", ours.reference, *flags)).code == 0

    printed = await sigward("verify", "--key", written(tmp_path / "a.pub", RELEASE.public_pem), "--print-revocation")
    assert (printed.code, printed.err) == (0, "")
    file = written(tmp_path / "revocation.yaml", printed.out)
    assert (await sigward("lint", "--strict", file)).code == 0
    assert [(await sigward("verify", each.reference, *flags, "--policy", file)).code for each in (ours, bought)] == [1, 0]


async def test_the_revocations_of_two_keys_do_not_replace_each_other(tmp_path: Path) -> None:
    first, second = (written(tmp_path / name, key.public_pem) for name, key in (("a", RELEASE), ("b", VENDOR)))
    printed = await sigward("verify", "--key", first, "--key", second, "--key", first, "--print-revocation")
    names = [document["metadata"]["name"] for document in yaml.safe_load_all(printed.out)]
    assert len(names) == len(set(names)) == 2


@pytest.mark.parametrize(
    ("content", "flags", "problem"),
    [
        (PRIVATE, (), "PRIVATE KEY"),
        ("", (), "key.pub"),
        (RELEASE.public_pem + VENDOR.public_pem, (), "holds several keys"),
        (RELEASE.public_pem, ("--running",), "--running: does not work"),
        (RELEASE.public_pem, ("--print-policy",), "--print-policy: does not work"),
        (RELEASE.public_pem, ("-o", "html"), "--output: does not work"),
        (RELEASE.public_pem, ("--key", "awskms:///alias/release"), "cosign public-key"),
        (RELEASE.public_pem, ("--key", "hashivault://release/2"), "vault read"),
    ],
    ids=["private", "empty", "several", "running", "policy", "html", "kms", "vault"],
)
async def test_no_revocation_is_printed_for_wrong_input(
    tmp_path: Path, content: str, flags: tuple[str, ...], problem: str
) -> None:
    ran = await sigward("verify", "--key", written(tmp_path / "key.pub", content), "--print-revocation", *flags)
    assert (ran.code, ran.out, problem.lower() in ran.err.lower()) == (2, "", True), ran.err


@pytest.mark.slow
@pytest.mark.parametrize("key", [{"pem": RELEASE.public_pem.strip()}, IN_CONFIG_MAP], ids=["inline", "ConfigMap"])
@pytest.mark.parametrize("hashed", ["", RELEASE.public_pem], ids=["nothing", "file"])
async def test_the_hash_of_the_wrong_input_is_a_finding_and_stays_valid(
    api: ApiServer, tmp_path: Path, key: dict[str, Any], hashed: str
) -> None:
    wrong = revoking(VENDOR.fingerprint, hashlib.sha256(hashed.encode()).hexdigest())
    file = written(tmp_path / "all.yaml", yaml.safe_dump_all([trusting(key), KEYS, wrong]))
    linted = await sigward("lint", file, "-o", "json")
    fields = [finding["field"] for finding in linted.document["findings"] if finding["rule"] == "revokes-nothing"]
    assert (linted.code, fields) == (0, ["spec.revoked.keys[1]"])

    api.put("configmaps", KEYS)
    api.put(CTP, trusting(key))
    settings = local(limits=QUICK.model_copy(update={"lame_duck": 0}))
    async with webhook_in_cluster(api, tmp_path / "replica", settings) as replica:
        response = await replica.apply(review(wrong))
    assert response.allowed
    assert any("revokes-nothing" in warning for warning in response.warnings), response.warnings


async def test_status_names_the_authorities_that_list_each_revoked_key(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry
) -> None:
    async def compared() -> dict[str, tuple[list[str], ...]]:
        keys = (await sigward(*command, "-o", "json")).document["revokedKeys"]
        return {
            key["fingerprint"][-64:]: tuple(
                sorted(f"{each['name']} {each['authority']}".strip() for each in key[field])
                for field in ("listedBy", "notCompared")
            )
            for key in keys
        }

    ca = pki.root()
    x509 = {"stores": {"ca": {"pem": ca.pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]}
    right, wrong, certificate = RELEASE.fingerprint[-64:], "ab" * 32, hashlib.sha256(ca.der).hexdigest()
    command = ("status", "--kubeconfig", api.kubeconfig(tmp_path))
    put_installation(api)
    api.put("configmaps", KEYS)
    api.put("advisoryfeeds", advisory_feed(registry, authority={"keys": [{"pem": VENDOR.public_pem}, IN_CONFIG_MAP]}))
    policies = [
        trusting(IN_CONFIG_MAP),
        trusting({"pem": RELEASE.public_pem}, "second"),
        policy("company", authorities=[{"name": "ca", "x509": x509}]),
        revoking(f"sha256:{right}", wrong, certificate),
    ]
    for document in policies:
        api.put(CTP, document)
    assert (await compared())[wrong] == ([], ["corp ci", "corp vendor", "second ci", "second vendor"]), "no status yet"

    async with operating(api, tmp_path, local(registry.host, limits=QUICK)):
        await until(lambda: all(condition(api, CTP, each["metadata"]["name"], "Ready") for each in policies))
    assert await compared() == {right: (["corp ci", "daily", "second ci"], []), wrong: ([], []), certificate: ([], [])}
    text = " ".join((await sigward(*command)).out.split())
    assert ("ClusterTrustPolicy corp, authority ci" in text, text.count("no authority lists this key")) == (True, 2)

    api.faults |= {"configmaps": 403, "trustpolicies": 403}
    assert (await compared())[right] == (["corp ci", "second ci"], ["daily"])
    text = (await sigward(*command)).out
    assert ("all trustpolicies" in text, "no authority lists" in text) == (True, False)
