"""Real cosign signs with a company's certificates. The real webhook trusts the company's root and subjects.

cosign 2.6 and 3.0 omit the chain from their bundles, so the policy must trust the issuing CA itself. cosign 3.1 includes the
intermediates, and does not request the certificate of the timestamp authority. Two tests produce these forms from the
evidence of the installed versions, and `make test-newest` runs the real cosign 3.1.
"""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from controller.base.structs import replace
from controller.tools.demo.media_types import COSIGN_SIGN
from controller.tools.demo.signing_keys import SigningKey
from tests.interop import evidence_copy
from tests.interop.admission import ATTESTED, SBOM, SIGNED, Verdict, validate
from tests.interop.cosign import Cosign, Storage
from tests.interop.registry_client import PushedImage, Repository, push_image
from tests.interop.scenes.company_pki import IDENTITY, trust
from tests.interop.timestamping import TimeService, time_service
from tests.interop.tools import Product, RunningRegistry
from tests.support.signers.authorities import CertifiedKey
from tests.support.signers.pki import Issued, intermediate, root, signer
from tests.support.signers.sigstore import certificates
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

pytestmark = pytest.mark.interop

HOUR: Final = 3600.0
STARTED: Final = float(int(time.time()))


@pytest.fixture(scope="module")
def clock() -> Iterator[TimeService]:
    """A timestamp authority whose time is ninety minutes ago, when the certificate of `expired` was valid."""
    with time_service(TimestampAuthority("company tsa"), STARTED - 1.5 * HOUR) as running:
        yield running


class AuthorityWithoutCertificate(TimestampAuthority):
    """Leaves its certificate out of its timestamps, as if the signer had not requested it."""

    def _token(self, digest: bytes, time: float, stamp_spec: TimestampSpec) -> bytes:
        return super()._token(digest, time, TimestampSpec(nonce=stamp_spec.nonce))


@dataclass(frozen=True, slots=True)
class CosignSetup:
    """A version of cosign, its storage format and the registry."""

    cosign: Cosign
    storage: Storage
    registry: RunningRegistry
    folder: Path

    @property
    def omits_chain(self) -> bool:
        return self.storage is Storage.BUNDLE and not self.cosign.is_3_1_or_newer

    @property
    def anchor(self) -> Issued:
        """The last certificate of the chain that this cosign stores."""
        return intermediate() if self.omits_chain else root()

    @property
    def untrusted_code(self) -> str:
        """The reason code for an untrusted chain. Before cosign 3.1, the chain in a tag includes the root."""
        return "CertificateUntrusted" if self.omits_chain or self.cosign.is_3_1_or_newer else "RootInChain"

    def sign(self, name: str, by: Issued, *more: str, attest: bool = False) -> PushedImage:
        path = f"company/{self.cosign}/{self.storage}/{name}"
        image, key = push_image(Repository(self.registry.host, path), content=path), SigningKey(by.key)
        files = self.cosign.import_key(f"company-{key.fingerprint.removeprefix('SHA256:')[:12]}", key)
        end, chain = self.folder / "end.pem", self.folder / "chain.pem"
        end.write_bytes(by.pem)
        chain.write_bytes(b"".join(one.pem for one in by.chain[1:]))
        more = ("--certificate", str(end), "--certificate-chain", str(chain), *more)
        if self.cosign.major > 2 and self.storage is Storage.BUNDLE and "--timestamp-server-url" in more:
            # `sign` of cosign 3.0.4 fails with this flag. A signature in a bundle is a statement of this type.
            self.cosign.attest(image.by_digest, files, self.storage, COSIGN_SIGN, {}, *more)
        else:
            self.cosign.sign(image.by_digest, files, self.storage, None, *more)
        if attest:
            self.cosign.attest(image.by_digest, files, self.storage, "spdxjson", SBOM, *more)
        return image


@pytest.fixture(params=list(Storage))
def setup(
    cosign: Cosign, registries: dict[Product, RunningRegistry], tmp_path: Path, request: pytest.FixtureRequest
) -> CosignSetup:
    return CosignSetup(cosign, request.param, registries[Product.DISTRIBUTION], tmp_path)


def certificates_of(authority: TimestampAuthority) -> list[CertifiedKey]:
    """Return what the guide puts into `stores.tsa`, for every version of cosign."""
    return [authority.root, authority.signer]


def reason(verdict: Verdict) -> str:
    assert not verdict.allowed
    return verdict.codes["signed"]


async def test_an_image_is_admitted_only_for_the_trusted_root_and_subject(setup: CosignSetup) -> None:
    image = setup.sign("usual", signer(), attest=True)
    verdict = await validate(setup.folder, image, trust(setup.anchor), SIGNED, ATTESTED)
    assert verdict.allowed, verdict.message
    assert reason(await validate(setup.folder, image, trust(setup.anchor, identity=f"{IDENTITY}s"))) == "WrongSubject"
    assert reason(await validate(setup.folder, image, trust(root("Evil")))) == setup.untrusted_code


async def test_a_bundle_without_chain_is_untrusted_under_the_root(setup: CosignSetup) -> None:
    verdict = await validate(setup.folder, setup.sign("chain", signer()), trust(root()))
    if setup.omits_chain:
        assert reason(verdict) == "CertificateUntrusted"
    else:
        assert verdict.allowed, verdict.message


async def test_a_bundle_with_its_intermediate_is_trusted_under_the_root(
    cosign: Cosign, registries: dict[Product, RunningRegistry], tmp_path: Path
) -> None:
    by = signer()
    image = CosignSetup(cosign, Storage.BUNDLE, registries[Product.DISTRIBUTION], tmp_path).sign("completed", by)

    def with_chain(piece: evidence_copy.Piece) -> evidence_copy.Piece:
        material = {"x509CertificateChain": certificates(by.der, intermediate().der)}
        return replace(piece, content=json.dumps({**json.loads(piece.content), "verificationMaterial": material}).encode())

    target = push_image(Repository(image.repository.host, f"{image.repository.path}/chain"), content=image.repository.path)
    evidence_copy.copy(image, target, with_chain)
    verdict = await validate(tmp_path, target, trust(root()))
    assert verdict.allowed, verdict.message
    assert reason(await validate(tmp_path, target, trust(root("Evil")))) == "CertificateUntrusted"


async def test_an_altered_payload_is_refused(setup: CosignSetup) -> None:
    image = setup.sign("altered", signer())
    target = push_image(
        Repository(image.repository.host, f"{image.repository.path}/elsewhere"), content=image.repository.path
    )
    assert target.digest == image.digest
    evidence_copy.copy(image, target, evidence_copy.flip_payload)
    assert reason(await validate(setup.folder, target, trust(setup.anchor))) == "SignatureInvalid"


async def test_a_signature_of_another_image_is_refused(setup: CosignSetup) -> None:
    image = setup.sign("another", signer())
    target = push_image(Repository(image.repository.host, f"{image.repository.path}/elsewhere"), content="another")
    evidence_copy.copy(image, target, evidence_copy.keep(COSIGN_SIGN))
    assert reason(await validate(setup.folder, target, trust(setup.anchor))) == "WrongDigest"


async def test_another_root_with_the_same_names_is_untrusted(setup: CosignSetup) -> None:
    image = setup.sign("evil", signer("release", issuer=intermediate("Evil")))
    assert reason(await validate(setup.folder, image, trust(setup.anchor))) == setup.untrusted_code


class TestValidity:
    """An expired certificate needs a timestamp from its time of validity."""

    def expired(self) -> Issued:
        return signer(start=STARTED - 2 * HOUR, end=STARTED - HOUR)

    async def test_an_expired_certificate_is_refused(self, setup: CosignSetup) -> None:
        image = setup.sign("expired", self.expired())
        assert reason(await validate(setup.folder, image, trust(setup.anchor))) == "OutsideValidity"

    async def test_an_expired_certificate_with_a_trusted_timestamp_is_admitted(
        self, setup: CosignSetup, clock: TimeService
    ) -> None:
        before = clock.requests
        image = setup.sign("stamped", self.expired(), "--timestamp-server-url", clock.url)
        assert clock.requests == before + 1
        verdict = await validate(setup.folder, image, trust(setup.anchor, tsa=certificates_of(clock.authority)))
        assert verdict.allowed, verdict.message
        unused = TimestampAuthority("company tsa that nobody asked")
        assert (
            reason(await validate(setup.folder, image, trust(setup.anchor, tsa=certificates_of(unused))))
            == "OutsideValidity"
        )
        assert reason(await validate(setup.folder, image, trust(setup.anchor))) == "OutsideValidity"

    async def test_a_timestamp_without_certificate_needs_that_certificate_in_the_store(self, setup: CosignSetup) -> None:
        authority = AuthorityWithoutCertificate("company tsa")
        with time_service(authority, STARTED - 1.5 * HOUR) as clock:
            image = setup.sign("bare", self.expired(), "--timestamp-server-url", clock.url)
        verdict = await validate(setup.folder, image, trust(setup.anchor, tsa=certificates_of(authority)))
        assert verdict.allowed, verdict.message
        assert reason(await validate(setup.folder, image, trust(setup.anchor, tsa=[authority.root]))) == "OutsideValidity"

    async def test_a_timestamp_before_the_certificates_validity_is_refused(
        self, setup: CosignSetup, clock: TimeService
    ) -> None:
        late = signer(start=STARTED - HOUR, end=STARTED + 24 * HOUR)
        image = setup.sign("early", late, "--timestamp-server-url", clock.url)
        assert (
            reason(await validate(setup.folder, image, trust(setup.anchor, tsa=certificates_of(clock.authority))))
            == "OutsideValidity"
        )
        verdict = await validate(setup.folder, image, trust(setup.anchor))
        assert verdict.allowed, verdict.message
