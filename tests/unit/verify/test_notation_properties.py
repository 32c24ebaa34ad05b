"""Structure-aware mutations of Notary Project signatures: every element of JSON, CBOR and DER at least once.

Each mutation ends in a verified fact, `Refused`, `Invalid` or `Undecided`, never in another exception. A verified fact has
the content that was signed. The same holds for mutated OCSP responses and revocation lists.
"""

import base64
import json
from functools import partial
from typing import Any, Final

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from controller.base.errors import Code, Invalid, Refused, SigwardError, Undecided
from controller.base.model.evidence import Evidence
from controller.base.model.verified import NeedsStatus, Verified
from controller.verify import certificates
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import cbor, cose, jws, notation
from controller.verify.formats.cbor import Tagged
from controller.verify.pki import subject as certificate_subject
from tests.support.builders.evidence import IMAGE, LIMITS, OTHER
from tests.support.builders.mutations import ODD_CBOR, ODD_JSON, changed, dumped, flipped, paths, spoilt
from tests.support.signers.notation import FORMATS, EnvelopeSpec, algorithm, envelope, envelope_signature, url64, wrapped
from tests.support.signers.pki import NOW, StatusSpec, ocsp_response, revocation_list, root, signer
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

OCSP: Final = "http://ocsp.acme.example/"
LIST: Final = "http://crl.acme.example/"
CLOCK: Final = TimestampAuthority("clock")


def authority(level: Level = Level.STRICT) -> X509Authority:
    clock = certificates.parse(CLOCK.root.der, "clock", limit=LIMITS.certificate_bytes)
    stores = TrustAnchors(ca=(root().read,), tsa=(clock,))
    return X509Authority("pki", stores, certificate_subject.parse_all(["C=DE, ST=Berlin, O=Acme"]), level=level)


AUTHORITY: Final = authority()


def verify(found: Evidence, answer: bytes = b"") -> Verified | Code:
    """Return the verified fact or the reason code. Any other exception fails the test."""
    attempt = partial(AUTHORITY.verify, found, IMAGE, NOW)
    for _ in range(3):
        try:
            (fact,) = attempt()
        except NeedsStatus as needs:
            attempt = partial(needs.resume, dict.fromkeys(needs.requests, answer))
        except (Refused, Invalid, Undecided) as error:
            return code_of(error)
        else:
            return fact
    return Code.REVOCATION_UNKNOWN


def code_of(error: SigwardError) -> Code:
    assert error.reason.code is not Code.INTERNAL, error
    return error.reason.code


def parse(form: str, raw: bytes) -> notation.ParsedEnvelope:
    return jws.parse_envelope(raw, LIMITS) if form == notation.JWS else cose.parse_envelope(raw, LIMITS)


def check(form: str, original: bytes, mutated: bytes) -> bool:
    """Whether the mutated envelope verifies. If it does, its signed content must equal the original."""
    if mutated == original:
        return True
    answer = verify(wrapped(form, mutated))
    if isinstance(answer, Code):
        return False
    before, after = parse(form, original), parse(form, mutated)
    assert (after.signed, after.payload, after.headers) == (before.signed, before.payload, before.headers)
    assert answer.digest == IMAGE
    return True


def stamped() -> EnvelopeSpec:
    return EnvelopeSpec(
        expiry=NOW + 3600,
        artifact={"annotations": {"env": "prod"}},
        stamp=lambda signature: CLOCK.token(signature, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,))),
    )


class TestJson:
    original = envelope(notation.JWS, signer(), stamped())

    def test_a_mutated_envelope_never_changes_the_signed_content(self) -> None:
        document = json.loads(self.original)
        hit = verified = 0
        for path in paths(document):
            for stamp_spec in (*ODD_JSON, ...):
                if stamp_spec is ... and not path:
                    continue
                mutated = json.dumps(changed(document, path, lambda _, stamp_spec=stamp_spec: stamp_spec)).encode()  # type: ignore[misc]
                verified += check(notation.JWS, self.original, mutated)
                hit += 1
        assert hit >= 10 * len(ODD_JSON)
        assert verified == len(ODD_JSON) - 1 + 1, "the agent's name is anybody's; half a character is not text"

    @pytest.mark.slow
    @pytest.mark.parametrize("part", ["protected", "payload"])
    def test_mutated_signed_content_needs_a_new_signature(self, part: str) -> None:
        """With the old signature the envelope is refused. With a new signature it is verified or refused."""
        document = json.loads(self.original)
        inner = json.loads(base64.urlsafe_b64decode(document[part] + "=="))
        for path in paths(inner):
            for stamp_spec in (*ODD_JSON, ...):
                if stamp_spec is ... and not path:
                    continue
                content = json.dumps(changed(inner, path, lambda _, stamp_spec=stamp_spec: stamp_spec)).encode()  # type: ignore[misc]
                if json.loads(content) == inner:
                    continue
                mutated = {**document, "header": dict(document["header"]), part: url64(content)}
                assert not check(notation.JWS, self.original, json.dumps(mutated).encode())
                signed = f"{mutated['protected']}.{mutated['payload']}".encode()
                mutated["signature"] = url64(envelope_signature(signer(), signed, algorithm(signer())))
                del mutated["header"][notation.TIMESTAMP]
                verify(wrapped(notation.JWS, json.dumps(mutated).encode()))

    def test_duplicate_and_capitalized_names_are_refused(self) -> None:
        text = self.original.decode()
        for name in ("payload", "protected", "header", "signature", "x5c"):
            twice = text.replace(f'"{name}":', f'"{name}": "x", "{name}":', 1)
            assert verify(wrapped(notation.JWS, twice.encode())) is Code.AMBIGUOUS
            capital = text.replace(f'"{name}":', f'"{name.capitalize()}": "x", "{name}":', 1)
            assert verify(wrapped(notation.JWS, capital.encode())) in {Code.AMBIGUOUS, Code.MALFORMED}


class TestCbor:
    original = envelope(notation.COSE, signer(), stamped())

    def test_a_mutated_envelope_never_changes_the_signed_content(self) -> None:
        document = cbor.read(self.original, "envelope")
        hit = verified = 0
        for path in paths(document):
            for stamp_spec in (*ODD_CBOR, ...):
                if stamp_spec is ... and (not path or path[-1] == "tagged"):
                    continue
                mutated = dumped(changed(document, path, lambda _, stamp_spec=stamp_spec: stamp_spec))  # type: ignore[misc]
                verified += check(notation.COSE, self.original, mutated)
                hit += 1
        assert hit >= 10 * len(ODD_CBOR)
        assert verified == len(ODD_CBOR) + 1, "the agent's name is anybody's"

    def test_mutated_signed_content_needs_a_new_signature(self) -> None:
        document: Any = cbor.read(self.original, "envelope")
        encoded, unprotected, payload, _ = document.value
        inner = cbor.read(encoded, "protected")
        for path in paths(inner):
            for stamp_spec in (*ODD_CBOR, ...):
                if stamp_spec is ... and (not path or path[-1] == "tagged"):
                    continue
                protected = dumped(changed(inner, path, lambda _, stamp_spec=stamp_spec: stamp_spec))  # type: ignore[misc]
                if protected == encoded:
                    continue
                mutated = Tagged(18, [protected, *document.value[1:]])
                assert not check(notation.COSE, self.original, dumped(mutated))
                parts = (cbor.encode_text("Signature1"), *map(cbor.encode_bytes, (protected, b"", payload)))
                again = envelope_signature(signer(), cbor.encode_array(*parts), algorithm(signer()))
                verify(wrapped(notation.COSE, dumped(Tagged(18, [protected, unprotected, payload, again]))))


class TestDer:
    """JWS and COSE embed the same DER bytes, so a test needs only a single encoding."""

    @pytest.mark.slow
    def test_every_element_of_every_certificate(self) -> None:
        original = envelope(notation.JWS, signer())
        chain = [one.der for one in signer().chain]
        hit = 0
        for index, certificate in enumerate(chain):
            for mutated in spoilt(certificate):
                other = [*chain[:index], mutated, *chain[index + 1 :]]
                verified = check(notation.JWS, original, envelope(notation.JWS, signer(), EnvelopeSpec(chain=other)))
                assert not verified, (index, mutated.hex())
                hit += 1
        assert hit > 300

    @pytest.mark.slow
    def test_every_element_of_a_timestamp(self) -> None:
        tokens: list[bytes] = []

        def keep(signature: bytes) -> bytes:
            tokens.append(CLOCK.token(signature, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,))))
            return tokens[-1]

        raw = envelope(notation.COSE, signer(), EnvelopeSpec(stamp=keep))
        assert isinstance(verify(wrapped(notation.COSE, raw)), Verified)
        document = cbor.read(raw, "envelope")
        path = ("tagged", 1, notation.TIMESTAMP)
        for mutated in spoilt(tokens[0]):
            check(notation.COSE, raw, dumped(changed(document, path, lambda _, new=mutated: new)))  # type: ignore[misc]


@pytest.mark.parametrize("place", ["ocsp", "list"])
class TestRevocationResponses:
    def fixture(self, place: str, status: str) -> tuple[Evidence, bytes]:
        by = signer(ocsp=(OCSP,)) if place == "ocsp" else signer(lists=(LIST,))
        status_spec = StatusSpec(status)
        answer = ocsp_response(by, status_spec) if place == "ocsp" else revocation_list(by, status_spec)
        return wrapped(notation.JWS, envelope(notation.JWS, by, stamped())), answer

    @pytest.mark.slow
    def test_no_changed_response_makes_a_revoked_certificate_good(self, place: str) -> None:
        found, answer = self.fixture(place, "revoked")
        assert verify(found, answer) is Code.CERTIFICATE_REVOKED
        for at in range(len(answer)):
            assert isinstance(verify(found, flipped(answer, at, 1 << at % 8)), Code)

    @pytest.mark.slow
    def test_a_changed_good_response_verifies_only_where_no_signature_covers_it(self, place: str) -> None:
        found, answer = self.fixture(place, "good")
        assert isinstance(verify(found, answer), Verified)
        verified = [at for at in range(0, len(answer), 2) if isinstance(verify(found, flipped(answer, at, 1)), Verified)]
        assert len(verified) <= 12, "the signature covers everything except the name of its algorithm"


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMATS)
@settings(max_examples=150)
@given(data=st.data())
def test_changed_bytes_never_change_the_signed_content(form: str, data: st.DataObject) -> None:
    original = TestJson.original if form == notation.JWS else TestCbor.original
    at = data.draw(st.integers(0, len(original) - 1))
    width = data.draw(st.integers(0, 4))
    check(form, original, original[:at] + data.draw(st.binary(max_size=6)) + original[at + width :])


@pytest.mark.parametrize("form", FORMATS)
@settings(max_examples=100)
@given(raw=st.binary(max_size=200))
@example(b"")
@example(b"{}")
@example(b"\xd2\x84\x40\xa0\x40\x40")
def test_arbitrary_bytes_raise_no_unexpected_exception(form: str, raw: bytes) -> None:
    assert isinstance(verify(wrapped(form, raw)), Code)


@pytest.mark.slow
@settings(max_examples=100)
@given(
    value=st.recursive(
        st.one_of(
            st.none(),
            st.booleans(),
            st.integers(-(1 << 64), (1 << 64) - 1),
            st.binary(max_size=40),
            st.text(st.characters(exclude_categories=["Cs"]), max_size=40),
        ),
        lambda inner: st.one_of(
            st.lists(inner, max_size=5),
            st.dictionaries(st.one_of(st.integers(-100, 100), st.text(max_size=5)), inner, max_size=5),
            st.builds(Tagged, st.integers(0, 1 << 32), inner),
        ),
        max_leaves=20,
    )
)
def test_cbor_round_trip(value: Any) -> None:
    try:
        assert cbor.read(dumped(value), "item") == value
    except Refused as error:
        assert error.reason.code is Code.LIMIT_EXCEEDED  # noqa: PT017 - only one reason to refuse what was written properly


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("level", Level)
def test_no_level_accepts_a_signature_of_another_image(form: str, level: Level) -> None:
    with pytest.raises(Refused) as caught:
        authority(level).verify(wrapped(form, envelope(form, signer())), OTHER, NOW)
    assert caught.value.reason.code is Code.WRONG_DIGEST
