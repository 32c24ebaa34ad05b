"""Attack 22: evidence contains keys of its author that are so slow to verify with that concurrent requests get no response.

A small bundle with worthless timestamps stopped the event loop for half a minute: its certificates were compared with one
another, with an RSA key of 16384 bits. The tests count the verifications (`keys.effort`) and never measure time.
"""

import asyncio
import hashlib
import json
import threading
import time

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import EvidenceVerifier, Verified
from controller.base.settings import Limits, Settings
from controller.gate.decision.findings import VerificationResult
from controller.gate.pipeline.checks.verification import Verification
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, DSSE, SIGSTORE_BUNDLE
from controller.tools.demo.signing_keys import KeyType, SigningKey
from controller.verify import certificates
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.authorities.keyring import KeyRing
from controller.verify.authorities.openpgp_certificate import key_id
from controller.verify.authorities.x509_options import Revocation
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.keys.work import limit_work
from controller.verify.pki import ocsp
from tests.support.builders.evidence import (
    IMAGE,
    LIMITS,
    attachment,
    attestation,
    keyed_verifier,
    signature,
    single_evidence,
    statement,
)
from tests.support.scenes import company_pki as company
from tests.support.signers import notation, openpgp
from tests.support.signers.authorities import T0, CertifiedKey, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import (
    DAY,
    NOW,
    CertificateSpec,
    Issued,
    StatusSpec,
    intermediate,
    issue,
    moment,
    name,
    ocsp_response,
    private_key,
    root,
    signer,
)
from tests.support.signers.pki import ca_spec as authority_of
from tests.support.signers.sigstore import PrivateSigstore, bundle_evidence, raw_signature, trusted
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

ALL = 1 << 40
READING = 2
"""Counted verifications for parsing one certificate."""
CLOCK = TimestampAuthority("acme clock")


def count_verifications(verifier: EvidenceVerifier, piece: Evidence, now: float = NOW) -> tuple[int, Code | None]:
    with limit_work(ALL) as found:
        try:
            verifier.verify(piece, IMAGE, now)
        except Refused as error:
            return found.spent, error.reason.code
    return found.spent, None


def with_timestamps(stamps: int, embedded: tuple[bytes, ...], key: SigningKey) -> Evidence:
    """A valid attestation with timestamps by a key. Every certificate in them seems to belong to this key."""
    envelope = payloads.envelope(statement(COSIGN_SIGN, {}), company.signing_key_of(signer()))
    stamp_spec = TimestampSpec(embedded=embedded, by_key_identifier=True, signer=CertifiedKey(CLOCK.signer.certificate, key))
    material = {
        "x509CertificateChain": {"certificates": [{"rawBytes": b64(one.der)} for one in signer().chain[:2]]},
        "timestampVerificationData": {
            "rfc3161Timestamps": [
                {"signedTimestamp": b64(CLOCK.stamp(raw_signature(envelope), NOW - number, stamp_spec))}
                for number in range(stamps)
            ]
        },
    }
    return bundle_evidence(
        {"mediaType": SIGSTORE_BUNDLE, "verificationMaterial": material, **payloads.bundle_envelope(envelope)}
    )


def interchangeable_certificates(key: SigningKey, count: int) -> tuple[bytes, ...]:
    """Certificates with the same name, key and identifier: every certificate seems to be the issuer of all."""
    private = private_key("maze")
    point = key.private.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
    identifier = x509.SubjectKeyIdentifier(hashlib.sha1(point).digest())  # noqa: S324 - an identifier
    return tuple(
        x509.CertificateBuilder(name("CN=maze"), name("CN=maze"), private.public_key(), number)
        .not_valid_before(moment(NOW - DAY))
        .not_valid_after(moment(NOW + DAY))
        .add_extension(identifier, critical=False)
        .sign(private, hashes.SHA256())
        .public_bytes(Encoding.DER)
        for number in range(1, count + 1)
    )


def test_certificates_in_worthless_timestamps_are_not_compared_with_one_another() -> None:
    stamps, count, key = 4, 14, signing_key("maze")
    clocks = tuple(certificates.parse(one.root.der, "clock", limit=1 << 16) for one in (CLOCK, TimestampAuthority("other")))
    verifier = company.company_verifier(TrustAnchors(ca=(root().read,), tsa=clocks))
    plain, _ = count_verifications(verifier, with_timestamps(0, (), key))
    assert plain <= 2 * READING + 3
    assert count_verifications(verifier, with_timestamps(stamps, interchangeable_certificates(key, count), key)) == (
        plain + stamps * count * READING,
        None,
    )


def test_untrusted_certificates_in_a_chain_are_compared_only_with_anchors() -> None:
    untrusted_signers = [issue(authority_of("CN=maze", key="maze", path_length=number)) for number in range(14)]
    end = issue(CertificateSpec("CN=anybody"), untrusted_signers[0])
    found = count_verifications(company.company_verifier(), company.certified_signature(end, *untrusted_signers))
    assert found == (15 * READING + 1, Code.ROOT_IN_CHAIN)


def stamp(signature: bytes) -> bytes:
    return CLOCK.token(signature, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,)))


LONG = issue(CertificateSpec("C=DE, ST=Berlin, O=Acme, CN=long", kind="RSA 3072"), intermediate())
SHORT = Limits(evidence_rsa_bits=2048)


@pytest.mark.parametrize(
    "piece",
    [
        pytest.param(company.certified_signature(LONG, intermediate()), id="signer"),
        pytest.param(company.certified_signature(signer(), intermediate(), LONG), id="chain"),
        pytest.param(
            notation.envelope_evidence(notation.FORMATS[0], LONG, notation.EnvelopeSpec(stamp=stamp)), id="Notary Project"
        ),
        pytest.param(with_timestamps(1, (LONG.der,), signing_key("maze")), id="timestamp"),
    ],
)
def test_a_long_key_in_the_evidence_is_not_used(piece: Evidence) -> None:
    """The test lowers the limit, because creating a key of 16384 bits takes minutes."""
    stores = TrustAnchors(ca=(root().read,), tsa=(certificates.parse(CLOCK.root.der, "clock", limit=1 << 16),))
    with pytest.raises(Refused, match=r"limits\.evidenceRsaBits") as caught:
        company.company_verifier(stores, limits=SHORT).verify(piece, IMAGE, NOW)
    assert caught.value.reason.code is Code.LIMIT_EXCEEDED
    assert company.company_verifier(stores, revocation=Revocation.SKIP).verify(piece, IMAGE, NOW)


def test_a_long_key_of_an_identity_is_not_used() -> None:
    sigstore = PrivateSigstore()
    piece = bundle_evidence(sigstore.sign_statement(holder=sigstore.holder(kind=KeyType.RSA2048)))
    verifier = KeylessAuthority("ci", sigstore.root(), [trusted()], limits=Limits(evidence_rsa_bits=1024))
    assert count_verifications(verifier, piece, T0) == (READING, Code.LIMIT_EXCEEDED)


def test_a_long_key_of_a_responder_is_not_used() -> None:
    answer = ocsp_response(signer(), StatusSpec(by=LONG, embedded=(LONG,)))
    with limit_work(ALL) as found, pytest.raises(Refused, match=r"limits\.evidenceRsaBits"):
        ocsp.check(answer, signer().read, intermediate().read, NOW, SHORT)
    assert found.spent == 3 * READING, "and the two that are asked about"


def test_a_key_with_an_unusual_exponent_is_not_used() -> None:
    number = private_key("odd", "RSA 2048").public_key().public_numbers().n  # type: ignore[union-attr] # RSA
    stamp_spec = rsa.RSAPublicNumbers(2**32 - 5, number).public_key()
    by = intermediate()
    certificate = (
        x509.CertificateBuilder(by.parsed.subject, name("CN=odd"), stamp_spec, 1)
        .not_valid_before(moment(NOW - DAY))
        .not_valid_after(moment(NOW + DAY))
        .sign(by.key, hashes.SHA256())
    )
    piece = company.certified_signature(Issued(certificate, by.key, by), by)
    assert count_verifications(company.company_verifier(), piece) == (READING, Code.LIMIT_EXCEEDED)


def test_keys_that_the_policy_names_may_be_longer() -> None:
    """Chains of the Notary Project end with their root certificate."""
    anchor = issue(authority_of("C=DE, ST=Berlin, O=Acme, CN=Long root", kind="RSA 3072"))
    under = signer(issuer=anchor)
    verifier = company.company_verifier(TrustAnchors(ca=(anchor.read,)), limits=SHORT)
    assert verifier.verify(notation.envelope_evidence(notation.FORMATS[0], under), IMAGE, NOW)
    assert verifier.verify(company.certified_signature(under, anchor), IMAGE, NOW)


def test_the_signer_is_described_without_verifying_with_the_key_in_the_evidence() -> None:
    untrusted, signatures = signing_key("untrusted", KeyType.RSA2048), 16
    verifier = {"signatures": [{"verifier": b64(untrusted.public_pem.encode())}]}
    body = b64(json.dumps({"kind": "dsse", "apiVersion": "0.0.1", "spec": verifier}).encode())
    entry = json.dumps({"SignedEntryTimestamp": "", "Payload": {"body": body}})
    envelope = payloads.envelope(statement("https://example.com/any"), *[untrusted] * signatures)
    piece = single_evidence(attachment(DSSE, payloads.encode(envelope), {"dev.sigstore.cosign/bundle": entry}))
    assert count_verifications(keyed_verifier(signing_key()), piece) == (signatures, Code.WRONG_KEY), (
        "each by the trusted key, once"
    )


def test_a_signature_that_names_every_key_of_a_key_ring_is_verified_with_one_key() -> None:
    """An attacker can write the names of issuers."""
    people = [openpgp.openpgp_key(f"person {number}") for number in range(8)]
    ring = KeyRing.parse(openpgp.ring(*people), "", LIMITS)
    message = openpgp.signed_message(openpgp.claim(), people[0])
    *_, packet = ring._library.packet.PacketPile.from_bytes(message)
    body = bytes(packet.body)
    start = 6 + int.from_bytes(body[4:6], "big")  # of the unsigned part (RFC 9580 section 5.2.3)
    named_keys = b"".join(b"\x09\x10" + bytes.fromhex(key_id(key)) for one in ring.certificates for key in one.keys)
    length = int.from_bytes(body[start : start + 2], "big") + len(named_keys)
    body = body[:start] + length.to_bytes(2, "big") + named_keys + body[start + 2 :]
    longer = message[: message.rindex(bytes(packet.body)) - 2] + b"\xc2\xff" + len(body).to_bytes(4, "big") + body
    with limit_work(LIMITS.verifications) as effort:
        opened = ring.verify(longer, time.time(), 60)
    assert opened.signer.fingerprint == ring.certificates[0].fingerprint
    assert effort.spent == 1


def test_a_checkpoint_that_repeats_its_signature_is_verified_once() -> None:
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    plain, _ = count_verifications(sigstore.authority(), bundle_evidence(bundle), T0)
    for entry in bundle["verificationMaterial"]["tlogEntries"]:
        note = entry["inclusionProof"]["checkpoint"]
        note["envelope"] += 60 * (note["envelope"].splitlines()[-1] + "\n")
    assert count_verifications(sigstore.authority(), bundle_evidence(bundle), T0) == (plain, None)


class RecordingAuthority:
    """An authority that records the threads of its calls, and how much was verified until the interruption."""

    def __init__(self, verifier: EvidenceVerifier, name: str = "asked") -> None:
        self.name = self.fingerprint = self.description = name
        self.inner = verifier
        self.threads: list[str] = []
        self.tenant = False

    def verify(self, piece: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
        self.threads.append(threading.current_thread().name.partition("_")[0])
        return self.inner.verify(piece, subject, now)


async def verify_with(limits: Limits, piece: Evidence, *verifiers: RecordingAuthority) -> dict[str, VerificationResult]:
    verification = Verification(Settings(limits=limits), lambda: NOW)
    try:
        deadline = asyncio.get_running_loop().time() + 60
        return dict(await verification.verify(piece, IMAGE, verifiers, deadline))
    finally:
        await verification.close()


async def test_slow_verifications_move_to_another_thread() -> None:
    """Fifteen untrusted signatures come before the trusted signature, and there are eight keys to try."""
    untrusted_signers = [signing_key(f"untrusted {number}") for number in range(15)]
    piece = attestation(statement("https://example.com/any"), *untrusted_signers, signing_key())
    trusted_keys = keyed_verifier(*(signing_key(f"trusted {number}") for number in range(7)), signing_key())
    verifier = RecordingAuthority(trusted_keys)
    assert isinstance((await verify_with(Limits(), piece, verifier))["asked"], tuple)
    assert verifier.threads == ["MainThread", "judge"]
    quick = RecordingAuthority(trusted_keys)
    assert isinstance((await verify_with(Limits(verifications_on_loop=128), piece, quick))["asked"], tuple)
    assert quick.threads == ["MainThread"]
    answer = (await verify_with(Limits(verifications=127), piece, RecordingAuthority(trusted_keys)))["asked"]
    assert isinstance(answer, Refused)
    assert answer.reason.code is Code.LIMIT_EXCEEDED
    assert "limits.verifications" in answer.reason.message


async def test_other_tasks_run_between_two_verifications_of_one_piece_of_evidence() -> None:
    heard = 0

    async def others() -> None:
        nonlocal heard
        while True:
            heard += 1
            await asyncio.sleep(0)

    task = asyncio.create_task(others())
    seen: list[int] = []

    class Looking(RecordingAuthority):
        def verify(self, piece: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
            seen.append(heard)
            return super().verify(piece, subject, now)

    await verify_with(
        Limits(), signature(signing_key()), *(Looking(keyed_verifier(signing_key()), f"{n}") for n in range(4))
    )
    task.cancel()
    assert len(set(seen)) == len(seen) == 4
