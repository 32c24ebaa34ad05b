"""The commands with inputs from third-party tools, and with resources that are not applied yet."""

import json
import time
from pathlib import Path

import pytest
import yaml

from controller.base.settings import Limits
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.policies import exception
from tests.support.builders.recorded import Suite, case, record
from tests.support.builders.reviews import pod, review
from tests.support.drivers.commandline import run, sigward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

KEY, OTHER = signing_key("release"), signing_key("other")
CORP = policy(authorities=[authority("release", KEY)])
BUNDLES = Path("tests/data/cases/files/12-two-bundles")


@pytest.fixture
def suite(tmp_path: Path) -> Suite:
    Suite(tmp_path).write("policy.yaml", CORP)
    return Suite(tmp_path)


async def test_an_image_with_attestations_only(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, suite: Suite
) -> None:
    image = images.image("shop/web", "1")
    signer.attest(image, KEY, predicate_type="https://cyclonedx.org/bom", predicate={})
    signer.attest(image, OTHER, predicate_type="https://spdx.dev/Document", predicate={})
    given = (image.reference, "--key", suite.write("key.pub", KEY.public_pem), "--insecure-registry", registry.host)
    for flags, code in (
        ("--type cyclonedx", 0),
        ("--attestation-type cyclonedx", 0),
        ("--type cyclonedx --type spdxjson", 1),
        ("", 1),
        ("--type cyclonedx --threshold 2", 2),
        ("--type cyclonedx -a team=shop", 2),
    ):
        assert (await sigward("verify-attestation", *given, *flags.split())).code == code, flags
    for kind in ("cyclonedx", "spdxjson"):
        ran = await sigward("verify", *given, "--type", kind)
        assert (ran.code, "sigward verify-attestation" in ran.err) == (1, kind == "cyclonedx")


@pytest.mark.parametrize(
    ("typed", "advice"),
    [
        ("verify 127.0.0.1:1/web --insecure-ignore-tlog=true", "--key needs no transparency log"),
        ("verify 127.0.0.1:1/web --allow-http-registry", "use --insecure-registry HOST"),
        ("verify 127.0.0.1:1/web --key k8s://shop/release", "cosign public-key"),
        ("verify-blob tool.txt", "use verify-bundle"),
    ],
)
def test_cosign_usage_is_answered_with_its_replacement(typed: str, advice: str) -> None:
    ran = run(*typed.split())
    assert ran.code == 2
    assert advice in ran.err


def test_one_of_several_bundles_must_verify(suite: Suite) -> None:
    both = BUNDLES / "sha256-tool.jsonl"
    command = ("verify-bundle", "--key", BUNDLES / "key.pub", "--bundle")
    line = run(*command, both, BUNDLES / "tool.txt", "-o", "json").document["line"]
    good = both.read_text().splitlines()[line - 1]
    for text, start in (
        (f"{{}}\r\n\r\n{good}\r\n", "verified (bundle in line 3): "),
        (json.dumps(json.loads(good), indent=1), "verified: "),
    ):
        ran = run(*command, suite.write("bundles.jsonl", text), BUNDLES / "tool.txt")
        assert (ran.code, ran.out[: len(start)]) == (0, start)
    assert run(*command, both, BUNDLES / "tool.txt").code == 0
    assert run(*command, suite.write("empty.jsonl", "\n\n"), BUNDLES / "tool.txt").code == 1
    refused = run(*command, both, suite.write("other.txt", "other"))
    assert (refused.code, len(refused.lines)) == (1, 2)


async def test_a_skipped_trust_policy_is_named(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, suite: Suite
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, KEY)
    suite.write("team.yaml", policy("team", kind="TrustPolicy", namespace="shop", authorities=[authority("other", OTHER)]))
    command = ("verify", image.reference, "--policy", suite.folder, "--insecure-registry", registry.host)
    ran = await sigward(*command)
    assert (ran.code, ran.err) == (0, "sigward: skipped TrustPolicy shop/team, because no namespace is given: add -n shop\n")
    ran = await sigward(*command, "-n", "shop")
    assert (ran.code, ran.err) == (1, "")


async def test_only_commands_assume_the_creation_time_of_an_exception(
    registry: EmbeddedRegistry, images: ImageBuilder, suite: Suite
) -> None:
    image = images.image("shop/web", "1")
    settings = local(registry.host, limits=Limits(lame_duck=0))
    await record(suite.folder / "record", settings, [image.reference], now=time.time())
    suite.tests(case("excepted", image.reference, "Warn", "//Excepted", namespace="shop"), record="record")
    for days, code in ((8, 1), (-1, 1), (1, 0)):
        dated = exception(ends=days * 86400, match={"images": ["*/**"], "namespaces": ["shop"]})
        text = yaml.safe_dump_all([CORP, {**dated.value, "metadata": {"name": "outage"}}])
        flags = ("--policy", suite.write("policy.yaml", text), "-n", "shop", "--insecure-registry", registry.host)
        for ran in (await sigward("verify", image.reference, *flags), await sigward("test", suite.folder)):
            assert (ran.code, "is invalid and has no effect" in ran.err) == (code, days == 8)  # an expired one is valid
            assert "has no metadata.creationTimestamp: assuming" in ran.err
    async with Webhook(suite.folder / "serve", {"all": (suite.folder / "policy.yaml").read_text()}, settings) as webhook:
        assert not (await webhook.validate(review(pod(f"{image.reference}@{image.digest}")))).allowed


async def test_an_unreadable_image_of_a_test_is_named(
    registry: EmbeddedRegistry, images: ImageBuilder, suite: Suite
) -> None:
    await record(suite.folder / "record", local(registry.host), [images.image("web", "1").reference], now=time.time())
    path = suite.tests(case("typo", "no image", "Allow"), record="record")
    ran = await sigward("test", path)
    assert ran.code == 2
    assert f"{path}:6: test 'typo'" in ran.err
