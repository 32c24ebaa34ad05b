"""Attack 33: a revoked image is requested by the digest of the same bytes under another algorithm.

Most signatures name one digest. A signature directly over the manifest's bytes is valid under both, and a policy that only
revokes requires no signature.
"""

import json
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.reference import Digest, Reference
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import AMD64, Image, ImageBuilder
from controller.tools.demo.media_types import OCI_INDEX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")


def push_as_sha512(registry: EmbeddedRegistry, image: Image) -> Reference:
    """Push the same bytes under SHA-512, with the image's signatures as referrers. Push access is enough for this."""
    stored = registry.manifest(image.path, image.digest)
    assert stored is not None
    digest = Digest.of(stored.content, "sha512")
    registry.put_manifest(image.path, stored.content, media_type=stored.media_type, digest=digest)
    for referrer in registry.referrers(image.path, image.digest):
        document = json.loads(referrer.content)
        document["subject"]["digest"] = str(digest)
        registry.put_manifest(image.path, json.dumps(document).encode(), media_type=referrer.media_type)
    return Reference(image.repository, None, digest)


def revoking(*digests: object, **spec: Any) -> dict[str, Any]:
    return policy("revoked", revoked={"digests": [str(digest) for digest in digests]}, **spec)


SIGNED = policy(authorities=[authority("release", RELEASE)])


@pytest.mark.parametrize("tagged", [False, True])
@pytest.mark.parametrize("signed", [False, True])
async def test_both_digests_are_revoked(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, *, signed: bool, tagged: bool
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE, style=Style.MESSAGE)
    other = push_as_sha512(registry, image)
    rest = [SIGNED] if signed else []
    async with RunningGate(local(registry.host)) as running_gate:
        before = await running_gate.evaluate(other, snapshot(*rest, revoking("sha256:" + "0" * 64)))
        assert before.verdict is Verdict.ALLOW
        report = await running_gate.evaluate(other, snapshot(*rest, revoking(image.digest), number=2))
        assert (report.verdict, Code.REVOKED in codes(report)) == (Verdict.DENY, True)
        report = await running_gate.evaluate(
            image.reference if tagged else image.pinned, snapshot(*rest, revoking(other.digest), number=3)
        )
        assert (report.verdict, Code.REVOKED in codes(report)) == (Verdict.DENY, True)


async def test_a_platform_listed_by_its_other_digest_is_revoked(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """If the platforms are evaluated separately, the index needs no signature, so an attacker can write it."""
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE, style=Style.MESSAGE)
    entry = {**image.descriptor(), "digest": str(push_as_sha512(registry, image).digest), "platform": AMD64.document()}
    listing = {"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [entry]}
    registry.put_manifest(image.path, json.dumps(listing).encode(), tag="listed")
    index = Reference(image.repository, "listed")
    each = {**SIGNED, "spec": {**SIGNED["spec"], "platforms": "Each"}}
    async with RunningGate(local(registry.host)) as running_gate:
        assert (await running_gate.evaluate(index, snapshot(each))).verdict is Verdict.ALLOW
        report = await running_gate.evaluate(index, snapshot(each, revoking(image.digest, mode="Audit"), number=2))
        assert (report.verdict, codes(report)) == (Verdict.DENY, [Code.REVOKED])
