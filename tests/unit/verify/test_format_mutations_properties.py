"""Structure-aware mutations of every format: all end in a verified fact, `Refused`, `Undecided` or `Invalid`.

A verified fact equals the signed original. `make test` mutates every element of every specimen at least once. With
SIGWARD_LONG (`make test-long`) the tests make 100,000 mutations in all.
"""

import base64
import json
import os
import random
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import pytest

from controller.base.errors import Code, Invalid, Refused, SigwardError, Undecided
from controller.base.model.evidence import Evidence
from controller.base.model.verified import EvidenceVerifier, NeedsStatus, Verified
from controller.base.structs import replace
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, DSSE, SIGSTORE_BUNDLE, SIMPLE_SIGNING
from controller.verify import certificates, roots
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import cbor, notation, with_image_manifest
from controller.verify.formats.notation import SIGNING_AUTHORITY
from controller.verify.pki import subject as certificate_subject
from controller.verify.roots import TrustedRoot
from tests.support.builders import mutations
from tests.support.builders.evidence import IMAGE, LIMITS, MANIFEST, attachment, keyed_verifier, single_evidence, statement
from tests.support.scenes import company_pki as company
from tests.support.signers import openpgp
from tests.support.signers.authorities import b64
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import EnvelopeSpec, envelope, url64, wrapped
from tests.support.signers.pki import NOW, StatusSpec, ocsp_response, revocation_list, root, signer
from tests.support.signers.sigstore import CERTIFICATE, CHAIN, ENTRY, PrivateSigstore, signature_layer, trusted
from tests.support.signers.sigstore import NOW as LATER
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

pytestmark = pytest.mark.filterwarnings("ignore:.*:cryptography.utils.CryptographyDeprecationWarning")

ALL: Final = 100_000
LONG: Final = bool(os.environ.get("SIGWARD_LONG"))
Outcome = Verified | TrustedRoot | Code
Mutate = Callable[[bytes, random.Random], Iterator[tuple[int, bytes]]]

KEY: Final = signing_key()
SIGSTORE: Final = PrivateSigstore()
CLOCK: Final = TimestampAuthority("counted")
WHOLE: Final = TimestampSpec(embedded=(CLOCK.signer.der,))
PGP: Final = openpgp.openpgp_key()
CONTENT: Final = statement("https://example.com/predicate", {"a": [1, {"b": "c"}]})
REKOR_1: Final = SIGSTORE.sign_statement(["dsse"], content=CONTENT)
REKOR_2: Final = SIGSTORE.sign_statement(["hashedrekord 2"], stamps=1, content=CONTENT)
INTOTO: Final = SIGSTORE.sign_statement(["intoto"], content=CONTENT)
DSSE_2: Final = SIGSTORE.sign_statement(["dsse 2"], stamps=1, content=CONTENT)
MESSAGE: Final = SIGSTORE.sign_message(["hashedrekord"], stamps=1)
BODY_PATH: Final = ("verificationMaterial", "tlogEntries", 0, "canonicalizedBody")
NOTE_PATH: Final = ("verificationMaterial", "tlogEntries", 0, "inclusionProof", "checkpoint", "envelope")
LAYER: Final = SIGSTORE.sign_layer()
STAMP_PATH: Final = ("verificationMaterial", "timestampVerificationData", "rfc3161Timestamps", 0, "signedTimestamp")
STAMPED: Final = EnvelopeSpec(expiry=NOW + 3600, stamp=lambda raw: CLOCK.token(raw, NOW - 60, WHOLE))
JWS: Final = json.loads(envelope(notation.JWS, signer(), STAMPED))
COSE: Final = envelope(notation.COSE, signer(), STAMPED)
SAVED: Final = json.loads(
    envelope(
        notation.JWS, signer(end=NOW - 1), EnvelopeSpec(time=NOW - 60, stamp=lambda raw: CLOCK.token(raw, NOW - 60, WHOLE))
    )
)
SAVED_PATH: Final = ("header", notation.TIMESTAMP)
OCSP: Final = "http://ocsp.acme.example/"
LIST: Final = "http://crl.acme.example/"


@dataclass(frozen=True, slots=True)
class Specimen:
    """Bytes of a format, their mutation, and the verifier of the result. `min_elements` is a lower bound."""

    original: bytes
    mutate: Mutate
    outcome: Callable[[bytes], Outcome]
    min_elements: int


def verify(
    verifier: EvidenceVerifier, now: float, evidence: Callable[[bytes], Evidence], raw: bytes, response: bytes = b""
) -> Outcome:
    """Return the verified fact or the reason code. Any other exception fails the test."""
    try:
        ask: Callable[[], tuple[Verified, ...]] = partial(verifier.verify, evidence(raw), IMAGE, now)
        for _ in range(3):
            try:
                return ask()[0]
            except NeedsStatus as needs:
                ask = partial(needs.resume, dict.fromkeys(needs.requests, response))
    except (Refused, Invalid, Undecided) as error:
        return code_of(error)
    return Code.REVOCATION_UNKNOWN


def code_of(error: SigwardError) -> Code:
    """Return the reason code. `INTERNAL` marks a defect of Sigward and fails the test."""
    assert error.reason.code is not Code.INTERNAL, error
    return error.reason.code


def at(document: Any, path: Iterable[Any]) -> Any:
    for step in path:
        document = document[step]
    return document


def bundle_with(document: dict[str, Any], path: tuple[Any, ...]) -> Callable[[bytes], Evidence]:
    """Return a function that makes a bundle with the given bytes at `path`."""
    return lambda raw: single_evidence(
        attachment(SIGSTORE_BUNDLE, json.dumps(mutations.changed(document, path, lambda _: b64(raw))).encode())
    )


def dsse_with_payload(raw: bytes) -> Evidence:
    """A DSSE envelope with another payload and the original signature."""
    return single_evidence(attachment(DSSE, payloads.encode({**payloads.envelope(CONTENT, KEY), "payload": b64(raw)})))


def bundle_with_manifest(raw: bytes) -> Evidence:
    """A bundle that signs the manifest, together with the manifest."""
    return with_image_manifest(bundled(raw), MANIFEST)


def claim(raw: bytes) -> Evidence:
    good = payloads.signature(payloads.claim(IMAGE, "registry.example.com/shop/web"), KEY)
    return single_evidence(attachment(SIMPLE_SIGNING, raw, {COSIGN_SIGNATURE: good}))


def dsse(raw: bytes) -> Evidence:
    return single_evidence(attachment(DSSE, raw))


def bundled(raw: bytes) -> Evidence:
    return single_evidence(attachment(SIGSTORE_BUNDLE, raw))


def logged(raw: bytes) -> Evidence:
    payload, annotations = LAYER
    return signature_layer(payload, {**annotations, ENTRY: raw.decode(errors="surrogateescape")})


def bundle_with_checkpoint(raw: bytes) -> Evidence:
    """A bundle with another checkpoint."""
    text = raw.decode(errors="surrogateescape")
    return bundled(json.dumps(mutations.changed(REKOR_2, NOTE_PATH, lambda _: text)).encode())


def chained_bundle() -> bytes:
    """A bundle of version 0.2, which contains a certificate chain."""
    holder = SIGSTORE.holder()
    document = SIGSTORE.sign_statement(["dsse"], holder=holder, content=CONTENT)
    entries = document["verificationMaterial"]["tlogEntries"]
    document["verificationMaterial"] = SIGSTORE.material(holder, entries, chain=[SIGSTORE.ca.intermediate.der])
    document["mediaType"] = "application/vnd.dev.sigstore.bundle+json;version=0.2"
    return json.dumps(document).encode()


def bundle_of(version: str) -> bytes:
    document = json.loads(payloads.bundle(payloads.bundle_envelope(payloads.envelope(CONTENT, KEY)), KEY.hint))
    document["mediaType"] = f"application/vnd.dev.sigstore.bundle+json;version={version}"
    return json.dumps(document).encode()


def company_layer(hint: str, of: bytes, raw: bytes) -> Evidence:
    """A cosign signature with changed DER in its certificate or chain annotation."""
    content = payloads.claim(IMAGE, "registry.example.com/shop/web")
    by = signer()
    hints = {**company.beside(by, *by.chain[1:]), COSIGN_SIGNATURE: payloads.signature(content, company.signing_key_of(by))}
    written = base64.encodebytes(raw).decode()
    hints[hint] = hints[hint].replace(
        certificates_pem(of), f"-----BEGIN CERTIFICATE-----\n{written}-----END CERTIFICATE-----\n"
    )
    return single_evidence(attachment(SIMPLE_SIGNING, content, hints))


def certificates_pem(raw: bytes) -> str:
    return next(one.pem.decode() for one in signer().chain if one.der == raw)


def chained(raw: bytes) -> Evidence:
    chain = [raw, *(one.der for one in signer().chain[1:])]
    return wrapped(notation.JWS, envelope(notation.JWS, signer(), replace(STAMPED, chain=chain)))


def jws_with_part(part: str, raw: bytes) -> Evidence:
    """A JWS envelope with another protected header or payload and the original signature."""
    return wrapped(notation.JWS, json.dumps({**JWS, part: url64(raw)}).encode())


def cose_with_protected_header(raw: bytes) -> Evidence:
    """A COSE envelope with another protected header and the original signature."""
    return wrapped(notation.COSE, mutations.dumped(mutations.changed(parsed_cose(), ("tagged", 0), lambda _: raw)))


def parsed_cose() -> cbor.Tagged:
    found = cbor.read(COSE, "envelope")
    assert isinstance(found, cbor.Tagged)
    return found


def jws_with_timestamp(raw: bytes) -> Evidence:
    """An envelope with another timestamp. The certificate has expired, so the signature needs a valid timestamp."""
    return wrapped(notation.JWS, json.dumps(mutations.changed(SAVED, SAVED_PATH, lambda _: b64(raw))).encode())


def evidence_and_status(place: str) -> tuple[Evidence, bytes]:
    by = signer(ocsp=(OCSP,)) if place == "ocsp" else signer(lists=(LIST,))
    found = wrapped(notation.JWS, envelope(notation.JWS, by, STAMPED))
    return found, ocsp_response(by, StatusSpec("good")) if place == "ocsp" else revocation_list(by, StatusSpec("good"))


def outcome_of_status(verifier: EvidenceVerifier, found: Evidence, raw: bytes) -> Outcome:
    """Verify a signature with this response of the revocation service."""
    return verify(verifier, NOW, lambda _: found, b"", raw)


def outcome_of_root(raw: bytes) -> Outcome:
    """Parse a trusted root and verify a bundle with it."""
    try:
        read = roots.parse(raw, "private", LIMITS)
        verifier = KeylessAuthority("ci", read, [trusted()], log_required=True, limits=LIMITS)
    except Invalid as error:
        return code_of(error)
    return verify(verifier, LATER, bundled, json.dumps(REKOR_1).encode())


def company_authority() -> X509Authority:
    clock = certificates.parse(CLOCK.root.der, "clock", limit=LIMITS.certificate_bytes)
    return X509Authority(
        "pki",
        TrustAnchors((root().read,), (root().read,), (clock,)),
        certificate_subject.parse_all(["C=DE, ST=Berlin, O=Acme"]),
    )


def sigstore_specimens() -> dict[str, Specimen]:
    keyed, keyless = keyed_verifier(KEY), SIGSTORE.authority()
    leaf = ("verificationMaterial", "certificate", "rawBytes")
    token, certificate = (base64.b64decode(at(*place)) for place in ((REKOR_2, STAMP_PATH), (REKOR_1, leaf)))
    by_key, by_identity = (partial(verify, who, LATER) for who in (keyed, keyless))
    envelope_ = payloads.encode(payloads.envelope(CONTENT, KEY))
    octets, der_, json_ = mutations.of_octets, mutations.of_der, mutations.of_json
    return {
        "cosign claim": Specimen(payloads.claim(IMAGE, "registry.example.com/shop/web"), json_, partial(by_key, claim), 7),
        "DSSE": Specimen(envelope_, json_, partial(by_key, dsse), 6),
        **{
            f"bundle {version}": Specimen(bundle_of(version), json_, partial(by_key, bundled), 9)
            for version in ("0.1", "0.2", "0.3")
        },
        "keyless, Rekor 1": Specimen(json.dumps(REKOR_1).encode(), json_, partial(by_identity, bundled), 25),
        "keyless, Rekor 2": Specimen(json.dumps(REKOR_2).encode(), json_, partial(by_identity, bundled), 25),
        "keyless, intoto": Specimen(json.dumps(INTOTO).encode(), json_, partial(by_identity, bundled), 25),
        "keyless, over the manifest": Specimen(
            json.dumps(MESSAGE).encode(), json_, partial(by_identity, bundle_with_manifest), 25
        ),
        "keyless, chain of certificates": Specimen(chained_bundle(), json_, partial(by_identity, bundled), 25),
        "statement of an envelope": Specimen(CONTENT, json_, partial(by_key, dsse_with_payload), 8),
        **{
            f"body of a log entry ({name})": Specimen(
                base64.b64decode(at(document, BODY_PATH)), json_, partial(by_identity, bundle_with(document, BODY_PATH)), 8
            )
            for name, document in {"dsse": REKOR_1, "intoto": INTOTO, "hashedrekord 2": REKOR_2, "dsse 2": DSSE_2}.items()
        },
        "checkpoint": Specimen(at(REKOR_2, NOTE_PATH).encode(), octets, partial(by_identity, bundle_with_checkpoint), 150),
        "log entry beside a cosign signature": Specimen(LAYER[1][ENTRY].encode(), json_, partial(by_identity, logged), 7),
        "signing certificate": Specimen(certificate, der_, partial(by_identity, bundle_with(REKOR_1, leaf)), 60),
        "timestamp": Specimen(token, der_, partial(by_identity, bundle_with(REKOR_2, STAMP_PATH)), 60),
        "trusted root": Specimen(json.dumps(SIGSTORE.document()).encode(), json_, outcome_of_root, 60),
    }


def certificate_and_openpgp_specimens() -> dict[str, Specimen]:
    pki, pgp = company_authority(), openpgp.keyring_verifier(PGP)
    by_company, by_openpgp = partial(verify, pki, NOW), partial(verify, pgp, time.time() + 60, openpgp.message_evidence)
    service = envelope(notation.JWS, signer(), EnvelopeSpec(scheme=SIGNING_AUTHORITY))
    text, binary = (envelope(form, signer(), STAMPED) for form in (notation.JWS, notation.COSE))
    own, above = signer().chain[0].der, signer().chain[1].der
    octets, der_, json_ = mutations.of_octets, mutations.of_der, mutations.of_json
    responses = {place: evidence_and_status(place) for place in ("ocsp", "list")}
    return {
        "company certificate": Specimen(own, der_, partial(by_company, partial(company_layer, CERTIFICATE, own)), 40),
        "company chain": Specimen(above, der_, partial(by_company, partial(company_layer, CHAIN, above)), 40),
        "Notary JWS": Specimen(text, json_, partial(by_company, partial(wrapped, notation.JWS)), 9),
        "Notary COSE": Specimen(binary, mutations.of_cbor, partial(by_company, partial(wrapped, notation.COSE)), 9),
        "Notary JWS, signing authority": Specimen(service, json_, partial(by_company, partial(wrapped, notation.JWS)), 9),
        **{
            f"Notary JWS, its {part}": Specimen(
                base64.urlsafe_b64decode(JWS[part] + "=="), json_, partial(by_company, partial(jws_with_part, part)), 4
            )
            for part in ("protected", "payload")
        },
        "Notary COSE, its protected header": Specimen(
            at(parsed_cose().value, (0,)), mutations.of_cbor, partial(by_company, cose_with_protected_header), 8
        ),
        "Notary timestamp": Specimen(
            base64.b64decode(at(SAVED, SAVED_PATH)), der_, partial(by_company, jws_with_timestamp), 60
        ),
        "Notary certificate": Specimen(own, der_, partial(by_company, chained), 40),
        **{
            f"answer about a certificate ({place})": Specimen(response, der_, partial(outcome_of_status, pki, found), 25)
            for place, (found, response) in responses.items()
        },
        "OpenPGP message": Specimen(openpgp.signed_message(openpgp.claim(), PGP), octets, by_openpgp, 300),
        "OpenPGP message, compressed": Specimen(
            openpgp.compressed(openpgp.signed_message(openpgp.claim(), PGP)), octets, by_openpgp, 200
        ),
    }


SPECIMENS: Final = sigstore_specimens() | certificate_and_openpgp_specimens()


def same_facts(one: Outcome, other: Outcome) -> bool:
    """Whether two facts have the same image, signer and content."""
    if not isinstance(one, Verified) or not isinstance(other, Verified):
        return False
    parts = ("digest", "authority", "signer", "claim", "predicate_type", "predicate", "annotations", "signed_name")
    return all(getattr(one, part) == getattr(other, part) for part in parts)


@pytest.mark.slow
@pytest.mark.parametrize("name", SPECIMENS)
def test_every_element_is_mutated_and_only_the_signed_facts_are_verified(name: str) -> None:
    specimen = SPECIMENS[name]
    genuine = specimen.outcome(specimen.original)
    assert isinstance(genuine, Verified)
    elements = mutations.count(specimen.mutate, specimen.original)
    assert elements >= specimen.min_elements
    rounds = max(2 * elements, ALL // len(SPECIMENS) + 1 if LONG else 0)
    hit: set[int] = set()
    verified = made = 0
    for number, changed in specimen.mutate(specimen.original, random.Random(name)):
        if made == rounds:
            break
        made += 1
        hit.add(number)
        outcome = specimen.outcome(changed)
        if not isinstance(outcome, Code):
            verified += 1
            assert same_facts(outcome, genuine), changed
    assert len(hit) == elements
    assert verified < made / 2  # a verifier that accepts everything would pass the comparison above


def test_the_long_search_makes_at_least_100000_mutations() -> None:
    assert len(SPECIMENS) * (ALL // len(SPECIMENS) + 1) >= ALL
