"""Real cosign accepts the output of the demo signer, from the embedded registry and from real registries."""

import asyncio
import json
from pathlib import Path

import pytest

from controller.base.structs import replace
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import CYCLONEDX, SLSA_V1, SPDX, STATEMENT_V01, STATEMENT_V1
from controller.tools.demo.notary import ADDRESS, Notary
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import Hash, KeyType, SigningKey
from controller.tools.demo.sigstore import DemoIdentity, Sigstore
from tests.interop.cosign import Cosign, Outcome, Storage
from tests.interop.registry_client import Repository, mirror
from tests.interop.tools import RunningRegistry
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.keys import signing_key, with_cosign_defaults

pytestmark = pytest.mark.interop

_KEYS = [KeyType.P256, KeyType.P384, KeyType.P521, KeyType.RSA2048, KeyType.RSA4096, KeyType.ED25519]
_STYLES = {Style.TAG: Storage.TAG, Style.BUNDLE: Storage.BUNDLE}
_PREDICATES = {"spdxjson": SPDX, "cyclonedx": CYCLONEDX, "slsaprovenance1": SLSA_V1}
_PREDICATE = {
    "bomFormat": "CycloneDX",
    "specVersion": "1.6",
    "components": [{"type": "library", "name": "a", "version": "1"}],
}


async def verify(cosign: Cosign, image: Image, key: SigningKey, folder: Path, style: Style, *more: str) -> Outcome:
    public = folder / "public.pem"
    public.write_text(key.public_pem)
    return await asyncio.to_thread(cosign.verify, str(image.pinned), public, *more, storage=_STYLES[style])


async def verify_attestation(
    cosign: Cosign, image: Image, key: SigningKey, folder: Path, style: Style, kind: str
) -> Outcome:
    public = folder / "public.pem"
    public.write_text(key.public_pem)
    return await asyncio.to_thread(cosign.verify_attestation, str(image.pinned), public, kind, storage=_STYLES[style])


@pytest.mark.parametrize("kind", _KEYS)
@pytest.mark.parametrize("style", _STYLES)
async def test_signature_by_every_kind_of_key(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, style: Style, kind: KeyType
) -> None:
    image, key = images.image("shop/web", "1"), signing_key(kind=kind)
    if cosign.is_3_1_or_newer:  # it expects the hash that fits the curve, and earlier versions always SHA-256
        key = replace(key, hash={KeyType.P384: Hash.SHA384, KeyType.P521: Hash.SHA512}.get(kind, key.hash))
    signer.sign(image, key, style=style)
    outcome = await verify(cosign, image, key, tmp_path, style)
    assert outcome.accepted, outcome.errors
    claims = json.loads(outcome.output)
    # cosign 2 prints an empty claim for a bundle. The test with a copied signature shows that it compares the digest.
    printed = "" if cosign.major == 2 and style is Style.BUNDLE else str(image.digest)
    assert [claim["critical"]["image"]["docker-manifest-digest"] for claim in claims] == [printed]


@pytest.mark.parametrize(("kind", "digest"), [(KeyType.P384, "sha384"), (KeyType.P521, "sha512")])
async def test_bundle_hashed_as_long_as_the_curve(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, kind: KeyType, digest: str
) -> None:
    image, key = images.image("shop/web", "1"), with_cosign_defaults(signing_key(kind=kind))
    signer.sign(image, key, style=Style.BUNDLE)
    outcome = await verify(cosign, image, key, tmp_path, Style.BUNDLE, "--signature-digest-algorithm", digest)
    assert outcome.accepted, outcome.errors


@pytest.mark.parametrize("style", _STYLES)
async def test_signature_without_a_referrers_api(cosign: Cosign, tmp_path: Path, style: Style) -> None:
    async with EmbeddedRegistry(referrers_api=False) as registry:
        image, key = ImageBuilder(registry).image("shop/web", "1"), signing_key()
        Signer(registry).sign(image, signing_key("another"), key, style=style)
        outcome = await verify(cosign, image, key, tmp_path, style)
    assert outcome.accepted, outcome.errors
    assert len(json.loads(outcome.output)) == 1


@pytest.mark.parametrize("style", _STYLES)
async def test_signed_annotations(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, style: Style
) -> None:
    image, key = images.image("shop/web", "1"), signing_key()
    signer.sign(image, key, style=style, annotations={"stage": "prod"})
    right = await verify(cosign, image, key, tmp_path, style, "-a", "stage=prod")
    wrong = await verify(cosign, image, key, tmp_path, style, "-a", "stage=test")
    assert right.accepted, right.errors
    if cosign.major < 3 and style is Style.BUNDLE:  # cosign 2 ignores the annotations of a bundle and accepts any -a
        assert wrong.accepted
        return
    assert json.loads(right.output)[0]["optional"]["stage"] == "prod"
    assert not wrong.accepted


@pytest.mark.parametrize("kind", _PREDICATES)
@pytest.mark.parametrize("style", _STYLES)
async def test_attestation(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, style: Style, kind: str
) -> None:
    image, key = images.image("shop/web", "1"), signing_key()
    version = STATEMENT_V1 if kind == "slsaprovenance1" else STATEMENT_V01
    signer.attest(image, key, predicate_type=_PREDICATES[kind], predicate=_PREDICATE, style=style, statement_type=version)
    outcome = await verify_attestation(cosign, image, key, tmp_path, style, kind)
    assert outcome.accepted, outcome.errors
    other = await verify_attestation(cosign, image, key, tmp_path, style, "openvex")
    assert not other.accepted


@pytest.mark.parametrize("style", _STYLES)
async def test_cosign_refuses_another_key(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, style: Style
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, signing_key(), style=style)
    assert (await verify(cosign, image, signing_key(), tmp_path, style)).accepted
    assert not (await verify(cosign, image, signing_key("another"), tmp_path, style)).accepted


@pytest.mark.parametrize("style", _STYLES)
async def test_cosign_refuses_a_signature_copied_to_another_image(
    cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path, style: Style
) -> None:
    signed, other, key = images.image("shop/web", "1"), images.image("shop/web", "2"), signing_key()
    signer.sign(signed, key, style=style)
    signer.copy(signed, other)
    assert (await verify(cosign, signed, key, tmp_path, style)).accepted
    assert not (await verify(cosign, other, key, tmp_path, style)).accepted


@pytest.mark.parametrize("style", _STYLES)
async def test_cosign_accepts_evidence_mirrored_to_real_registries(
    cosign: Cosign, peer: RunningRegistry, tmp_path: Path, style: Style
) -> None:
    path, key = f"demo/{cosign}/{style}", signing_key()
    async with EmbeddedRegistry(referrers_api=peer.referrers_api) as registry:
        image, signer = ImageBuilder(registry).image(path, "1"), Signer(registry)
        signer.sign(image, key, style=style)
        signer.attest(image, key, predicate_type=SPDX, predicate={"spdxVersion": "SPDX-2.3"}, style=style)
        target = Repository(peer.host, path)
        await asyncio.to_thread(mirror, Repository(registry.host, path), target)
    public = tmp_path / "public.pem"
    public.write_text(key.public_pem)
    name = target.named(str(image.digest))
    outcome = await asyncio.to_thread(cosign.verify, name, public, storage=_STYLES[style])
    assert outcome.accepted, outcome.errors
    outcome = await asyncio.to_thread(cosign.verify_attestation, name, public, "spdxjson", storage=_STYLES[style])
    assert outcome.accepted, outcome.errors


async def test_signature_without_a_key(cosign: Cosign, images: ImageBuilder, signer: Signer, tmp_path: Path) -> None:
    """The demo's own Sigstore issues the certificate and has no certificate transparency log."""
    image, sigstore = images.image("shop/web", "1"), Sigstore()
    sigstore.sign(signer, image, DemoIdentity(SUBJECT, ISSUER))

    async def verified(by: Sigstore, subject: str = SUBJECT) -> Outcome:
        path = tmp_path / "trusted_root.json"
        path.write_text(json.dumps(by.trusted_root()))
        whom = ("--certificate-identity", subject, "--certificate-oidc-issuer", ISSUER, "--insecure-ignore-sct")
        trusted = ("--trusted-root", str(path), *whom)
        return await asyncio.to_thread(cosign.verify_certificate, str(image.pinned), Storage.TAG, *trusted)

    outcome = await verified(sigstore)
    assert outcome.accepted, outcome.errors
    assert "rekor log public key not found" in (await verified(Sigstore())).errors
    assert "none of the expected identities matched" in (await verified(sigstore, "https://evil.example.com")).errors


async def test_signature_with_a_companys_certificate(images: ImageBuilder, signer: Signer, tmp_path: Path) -> None:
    """Only cosign 2 accepts a company's root."""
    cosign, image, notary = Cosign(2, tmp_path), images.image("shop/web", "1"), Notary("C=DE, ST=Berlin, O=Acme, CN=release")
    notary.cosign(signer, image)

    async def verified(by: Notary, address: str = ADDRESS) -> Outcome:
        path = tmp_path / "roots.pem"
        path.write_text(by.root_pem)
        whom = ("--certificate-identity", address, "--certificate-oidc-issuer-regexp", ".*")
        told = ("--ca-roots", str(path), *whom, "--insecure-ignore-sct", "--insecure-ignore-tlog")
        return await asyncio.to_thread(cosign.verify_certificate, str(image.pinned), Storage.TAG, *told)

    outcome = await verified(notary)
    assert outcome.accepted, outcome.errors
    assert (
        "certificate signed by unknown authority" in (await verified(Notary("C=DE, ST=Berlin, O=Evil, CN=release"))).errors
    )
    assert "none of the expected identities matched" in (await verified(notary, "other@acme.example")).errors
