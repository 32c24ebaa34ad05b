"""`hashivault://KEY/*` in the commands."""

import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import yaml

from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.key_versions import ALL_VERSIONS, version
from tests.support.drivers.cluster import CTP, QUICK, operating, put_installation, running_pod
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.feeds import FEEDS, advisory_feed, naming, push_feed
from tests.support.scenes.pruning import Scanned, scan_policy, timed_authority
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.transit import Transit, serving_transit

ALL = {"kms": ALL_VERSIONS}
TRUSTING = policy(authorities=[{"name": "release", "keys": [ALL]}])


@pytest.fixture
async def transit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Transit]:
    """A key with three versions. Version 1 has signed the fixture `signed`."""
    async with serving_transit(tmp_path, monkeypatch) as engine:
        engine.rotate(version(2), version(3))
        yield engine


def signed_by(registry: EmbeddedRegistry, *numbers: int) -> Image:
    image = ImageBuilder(registry).image(f"shop/v{'-'.join(map(str, numbers))}", "1")
    Signer(registry).sign(image, *map(version, numbers))
    return image


async def run(command: str, image: Image, *arguments: object) -> CommandResult:
    return await sigward(command, image.pinned, *arguments, "--insecure-registry", image.repository.registry)


async def test_the_flag_trusts_every_version_that_the_server_verifies(
    transit: Transit, registry: EmbeddedRegistry, signed: Image
) -> None:
    images = (signed, *(signed_by(registry, number) for number in (2, 3, 4)))
    assert [(await run("verify", image, "--key", ALL_VERSIONS)).code for image in images] == [0, 0, 0, 1]
    transit.rotate(version(4))
    transit.key["min_decryption_version"] = 3
    assert [(await run("verify", image, "--key", "openbao://release/*")).code for image in images] == [1, 1, 0, 0]


@pytest.mark.usefixtures("transit")
async def test_two_flags_for_one_key_meet_no_threshold(registry: EmbeddedRegistry) -> None:
    flags = ("--key", ALL_VERSIONS, "--key", "hashivault://release/2", "--threshold", "2")
    ran = await run("verify", signed_by(registry, 2, 3), *flags)
    assert (ran.code, "ThresholdNotMet" in ran.out) == (1, True), ran.out


async def test_a_revocation_is_printed_only_for_the_file_of_one_version() -> None:
    ran = await sigward("verify", "--key", ALL_VERSIONS, "--print-revocation")
    assert (ran.code, "public key of the leaked version" in ran.err) == (2, True), ran.err


async def test_a_policy_test_uses_the_recorded_versions(
    transit: Transit, registry: EmbeddedRegistry, tmp_path: Path
) -> None:
    image, file = signed_by(registry, 2), tmp_path / "policy.yaml"
    file.write_text(json.dumps(TRUSTING), encoding="utf-8")
    assert (await run("record", image, "--policy", file, "-o", tmp_path / "record")).code == 0

    # The record keeps the version, although Vault has retired it.
    transit.key["min_decryption_version"] = 3
    case = {"name": "case", "image": str(image.pinned), "expect": {"verdict": "Allow"}}
    tests = {"policies": ["policy.yaml"], "record": "record", "tests": [case]}
    (tmp_path / "sigward-test.yaml").write_text(yaml.safe_dump(tests), encoding="utf-8")
    ran = await sigward("test", tmp_path / "sigward-test.yaml")
    assert ran.code == 0, ran.out + ran.err
    assert (await run("verify", image, "--policy", file)).code == 1


@pytest.mark.usefixtures("transit")
async def test_a_file_is_verified_with_an_old_version(tmp_path: Path) -> None:
    (tmp_path / "policy.yaml").write_text(json.dumps(TRUSTING), encoding="utf-8")
    (tmp_path / "tool.bin").write_bytes(b"tool")
    for number, code in ((2, 0), (4, 1)):
        (tmp_path / "tool.sig").write_bytes(version(number).sign(b"tool"))
        flags = ("--signature", tmp_path / "tool.sig", "--policy", tmp_path / "policy.yaml")
        assert (await sigward("verify-file", tmp_path / "tool.bin", *flags)).code == code


@pytest.mark.usefixtures("transit")
@pytest.mark.parametrize(
    "also_listed",
    [[], [{"kms": "hashivault://release/2"}], [{"pem": version(2).public_pem}]],
    ids=["alone", "number", "pem"],
)
async def test_the_workloads_and_feeds_of_one_version_are_found(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, also_listed: list[dict[str, str]]
) -> None:
    api.put("namespaces", {"metadata": {"name": "shop"}})
    api.put(CTP, policy(authorities=[{"name": "release", "keys": [ALL, *also_listed]}]))
    api.put(FEEDS, advisory_feed(registry, authority={"keys": [ALL]}))
    push_feed(registry, naming("unrelated"), version(2))
    for name, numbers in (("old", (2,)), ("new", (3,)), ("both", (2, 3))):
        api.put("pods", running_pod(name, str(signed_by(registry, *numbers).pinned), ownerReferences=[]))
    flags = ("--kubeconfig", api.kubeconfig(tmp_path), "--insecure-registry", registry.host, "-o", "json")

    places = (await sigward("verify", "--where-trusted", version(2).fingerprint, *flags)).document["places"]
    assert {place["kind"] for place in places if place["source"] == ALL_VERSIONS} == {"ClusterTrustPolicy", "AdvisoryFeed"}
    assert (await sigward("verify", "--where-trusted", version(4).fingerprint, *flags)).document["places"] == []
    for number, workloads, feeds in ((2, ["old"], ["daily"]), (3, ["new"], [])):
        ran = await sigward("verify", "--running", "--without-key", version(number).fingerprint, *flags)
        found = [image["object"]["name"] for image in ran.document["images"]]
        assert (ran.code, found, ran.document["discardedFeeds"]) == (1, workloads, feeds)


@pytest.mark.usefixtures("transit")
async def test_prune_keeps_a_scan_of_each_version(tmp_path: Path) -> None:
    async with FaultyRegistry() as registry:
        scene = Scanned(registry, policies=[scan_policy(authorities=[{**timed_authority("scanner"), "keys": [ALL]}])])
        for days_ago, number in ((4, 2), (3, 2), (2, 3), (1, 3)):
            scene.scan(days_ago, key=version(number))
        assert ((await scene.prune(tmp_path, "--delete")).code, len(scene.listed())) == (0, 2)


@pytest.mark.slow
async def test_status_finds_a_revoked_version_among_many(
    transit: Transit, api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path
) -> None:
    transit.rotate(*map(version, range(4, 71)))
    put_installation(api)
    revoked = {"keys": [version(2).fingerprint, "ab" * 32, "openpgp:" + " ".join(["ABCD"] * 10)]}
    api.put(CTP, policy(authorities=[{"name": "release", "keys": [ALL]}], revoked=revoked))
    async with operating(api, tmp_path, local(registry.host, limits=QUICK)):
        await until(lambda: version(2).fingerprint in json.dumps(api.all(CTP)[0].get("status")))
    found = (await sigward("status", "--kubeconfig", api.kubeconfig(tmp_path), "-o", "json")).document["revokedKeys"]
    assert {key["fingerprint"]: (len(key["listedBy"]), len(key["notCompared"])) for key in found} == {
        f"sha256:{version(2).fingerprint}": (1, 0),
        f"sha256:{'ab' * 32}": (0, 1),  # the status has only some of the versions
        f"openpgp:{'abcd' * 10}": (0, 0),
    }
