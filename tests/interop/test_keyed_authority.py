"""A key authority verifies signatures of real cosign: every key type, as cosign tag and as Sigstore bundle."""

import json
from collections.abc import Iterator

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Claim, Evidence, Format
from controller.base.model.reference import Digest
from controller.tools.demo.media_types import COSIGN_SIGN, SPDX
from controller.tools.demo.signing_keys import KeyType
from controller.verify.formats import read
from tests.interop.cosign import Cosign, Storage
from tests.interop.registry_client import PushedImage, Repository, push_image
from tests.interop.tools import Product, RunningRegistry
from tests.support.builders.evidence import LIMITS, ORIGIN, keyed_verifier
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.interop

KINDS = (KeyType.P256, KeyType.P384, KeyType.P521, KeyType.ED25519, KeyType.RSA2048)
SBOM = {"spdxVersion": "SPDX-2.3", "name": "web"}


def read_evidence(image: PushedImage, suffix: str) -> Iterator[Evidence]:
    """The evidence of an image in the registry, parsed by the product."""
    manifests = [image.repository.manifest(f"{image.digest.replace(':', '-')}.{suffix}")]
    manifests += [image.repository.manifest(entry["digest"]) for entry in image.repository.referrers(image.digest)]
    for response in manifests:
        document = json.loads(response.content) if response.status == 200 else {"layers": []}
        for layer in document["layers"]:
            annotations = {**document.get("annotations", {}), **layer.get("annotations", {})}
            payload = image.repository.blob(layer["digest"])
            yield from read(
                Attachment(ORIGIN, layer["mediaType"], document.get("artifactType", ""), annotations, payload), LIMITS
            )


@pytest.fixture
def image(registries: dict[Product, RunningRegistry], cosign: Cosign, request: pytest.FixtureRequest) -> PushedImage:
    name = f"keyed/{cosign}/{request.node.name}".lower()
    path = "".join(letter if letter.isalnum() or letter in "/_" else "-" for letter in name).rstrip("-")
    return push_image(Repository(registries[Product.REFERRERS].host, path.replace("--", "-")))


@pytest.mark.parametrize("storage", list(Storage))
@pytest.mark.parametrize("kind", KINDS)
def test_a_signature_by_each_kind_of_key_is_verified(
    cosign: Cosign, image: PushedImage, kind: KeyType, storage: Storage
) -> None:
    key, subject = signing_key("interop", kind), Digest.parse(image.digest)
    cosign.sign(image.by_digest, cosign.import_key(f"keyed-{kind}", key), storage, {"who": "ci"})
    (evidence,) = read_evidence(image, "sig")
    (fact,) = keyed_verifier(signing_key(), key).verify(evidence, subject, 0)
    assert (fact.claim, fact.digest) == (Claim.SIGNATURE, subject)
    assert fact.signer.id == f"key:sha256:{key.fingerprint}"
    assert fact.predicate_type == (COSIGN_SIGN if storage is Storage.BUNDLE else "")
    dropped = cosign.major == 2 and storage is Storage.BUNDLE  # cosign 2 drops -a where it writes a bundle
    assert dict(fact.annotations) == ({} if dropped else {"who": "ci"})
    for trusted, about, code in (
        (keyed_verifier(key), Digest.of(b"another image"), Code.WRONG_DIGEST),
        (keyed_verifier(signing_key()), subject, Code.WRONG_KEY),
    ):
        with pytest.raises(Refused) as caught:
            trusted.verify(evidence, about, 0)
        assert caught.value.reason.code is code


@pytest.mark.parametrize("storage", list(Storage))
@pytest.mark.parametrize("kind", KINDS)
def test_an_attestation_by_each_kind_of_key_is_verified(
    cosign: Cosign, image: PushedImage, kind: KeyType, storage: Storage
) -> None:
    key, subject = signing_key("interop", kind), Digest.parse(image.digest)
    cosign.attest(image.by_digest, cosign.import_key(f"keyed-{kind}", key), storage, "spdxjson", SBOM)
    (evidence,) = read_evidence(image, "att")
    assert evidence.format is (Format.BUNDLE if storage is Storage.BUNDLE else Format.COSIGN_ATTESTATION)
    (fact,) = keyed_verifier(key).verify(evidence, subject, 0)
    assert (fact.claim, fact.predicate_type, fact.predicate) == (Claim.ATTESTATION, SPDX, SBOM)
