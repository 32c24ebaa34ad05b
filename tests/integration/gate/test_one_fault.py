"""A result holds only for its own digest, kind of manifest and namespace."""

from pathlib import Path

import pytest

from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.gate.decision.report import Verdict
from controller.gate.pipeline.checks.check_threads import CheckKey, run_check
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import IMAGE, OTHER, keyed_verifier, signature
from tests.support.builders.stored_documents import DocumentBuilder
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import QUICK, asked, put, webhook_in_cluster
from tests.support.scenes.blocked_images import block, fail
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

KEY = signing_key()
TRUSTED = [authority("release", KEY)]


def test_a_verification_must_return_facts_about_the_requested_image() -> None:
    facts = keyed_verifier(KEY).verify(signature(KEY), IMAGE, 0.0)
    assert run_check(lambda: facts, "release", CheckKey("", "", IMAGE)) == facts
    for check, digest in ((lambda: facts, OTHER), (lambda: facts[:0], IMAGE)):
        result = run_check(check, "release", CheckKey("", "", digest))
        assert isinstance(result, Refused)
        assert result.reason.code is Code.INTERNAL


async def test_a_signed_index_does_not_pass_as_a_platform(registry: EmbeddedRegistry) -> None:
    builder = DocumentBuilder(registry)
    signed, unsigned = builder.platforms()
    inner = builder.index([unsigned], [])
    rule = {"name": "signed", "signature": {}, "platforms": "Each"}
    policies = snapshot(policy(authorities=TRUSTED, require=[rule]))
    async with RunningGate(local(registry.host)) as gate:
        for platform, expected in ((signed, []), (inner, ["Ambiguous"])):
            index = builder.index([replace(platform, media_type=signed.media_type)], [])
            for image in (index, platform):
                Signer(registry).sign(image, KEY)
            assert codes(await gate.evaluate(index.pinned, policies)) == expected


async def test_an_artifact_manifest_is_no_image(registry: EmbeddedRegistry) -> None:
    artifact = DocumentBuilder(registry).put({"mediaType": media_types.OCI_ARTIFACT, "artifactType": "text/plain"}, "1")
    Signer(registry).sign(artifact, KEY)
    async with RunningGate(local(registry.host)) as gate:
        assert codes(await gate.evaluate(f"{artifact.repository}:1", snapshot(policy(authorities=TRUSTED)))) == [
            "WrongFormat"
        ]


async def test_a_digest_that_cannot_be_compared_may_be_revoked(registry: EmbeddedRegistry) -> None:
    entry = ImageBuilder(registry).image("shop/web").descriptor()
    entries = [entry, {**entry, "digest": f"blake3:{'0' * 64}"}]
    index = DocumentBuilder(registry).put({"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": entries})
    Signer(registry).sign(index, KEY)
    for digests, expected in (([], Verdict.ALLOW), ([str(OTHER)], Verdict.DENY)):
        async with RunningGate(local(registry.host)) as gate:
            report = await gate.evaluate(index.pinned, snapshot(policy(authorities=TRUSTED, revoked={"digests": digests})))
            assert report.verdict is expected


@pytest.mark.parametrize("seconds", [0, 3600])
async def test_a_tag_does_not_bring_a_blocked_digest_back_in_an_outage(
    faulty_registry: FaultyRegistry, seconds: int
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    Signer(faulty_registry).sign(image, KEY)
    policies = snapshot(policy(authorities=TRUSTED))
    reading_manifests = snapshot(policy(authorities=TRUSTED, revoked={"digests": [str(OTHER)]}), number=2)
    async with RunningGate(local(faulty_registry.host, limits=Limits(retries=0)), pins=True) as gate:
        assert codes(await gate.evaluate(image.reference, policies)) == []
        block(faulty_registry, image)
        assert codes(await gate.evaluate(f"{image.repository}@{image.digest}", reading_manifests)) == ["BlockedByRegistry"]
        fail(faulty_registry)
        gate.clock.pass_(seconds)
        assert codes(await gate.evaluate(image.reference, policies)) == ["BlockedByRegistry"]


@pytest.mark.parametrize(("answered", "expected"), [("new", (True, [])), ("other", (False, ["NamespaceUnknown"]))])
async def test_the_labels_of_another_namespace_select_no_policy(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, answered: str, expected: tuple[bool, list[str]]
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    Signer(registry).sign(image, KEY)
    labels = {"tier": "prod"}
    put(api, policy(authorities=TRUSTED, match={"images": ["*/**"], "namespaceSelector": {"matchLabels": labels}}))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        # No watch announces this object, so the replica asks for it.
        api._objects["namespaces", "", "new"] = {"kind": "Namespace", "metadata": {"name": answered, "labels": labels}}
        assert await asked(webhook, image, "new") == expected
