"""The revocation status of a chain: the meaning of OCSP responses and lists, and which of them are invalid."""

import math
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.verified import NeedsStatus, StatusRequest, StatusResponses
from controller.base.parsing import der
from controller.policy.cel import compile_expression
from controller.policy.cel.variables import VALIDATION
from controller.policy.predicates.content_check import ContentAuthority
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.packages import DeniedPackage
from controller.policy.predicates.validations import CompiledValidation, ValidationAuthority
from controller.tools.demo import payloads
from controller.tools.demo.media_types import CYCLONEDX, DSSE
from controller.tools.demo.signing_keys import SigningKey
from controller.verify import certificates
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import notation
from controller.verify.formats.notation import SIGNING_AUTHORITY
from tests.support.builders import evidence as stored
from tests.support.builders.evidence import IMAGE, LIMITS
from tests.support.scenes import company_pki as company
from tests.support.scenes.revocation import (
    DELTA,
    HOLD,
    LIST,
    OCSP,
    REMOVED,
    STOLEN,
    UNREACHABLE,
    by_both,
    by_list,
    by_ocsp,
    checking_verifier,
    resumed,
    scope,
    status_refusal,
    status_request,
    unknown,
    verified_with_status,
)
from tests.support.signers.notation import EnvelopeSpec, envelope_evidence
from tests.support.signers.pki import (
    DAY,
    NOW,
    StatusSpec,
    ca_spec,
    intermediate,
    issue,
    joined_responses,
    ocsp_response,
    revocation_list,
    root,
    signer,
)
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

CLOCK = TimestampAuthority("revocation clock")
NO_REASONS = der.encode(
    der.SEQUENCE,
    der.encode(der.explicit(0), der.encode(der.explicit(0), b"\x86" + bytes([len(LIST)]) + LIST.encode())),
    bytes.fromhex("830100"),
)
"""The distribution point of `LIST` with an empty `onlySomeReasons`. The library cannot write it."""


@pytest.mark.parametrize(("denied", "rule", "code"), [
    ("pkg:npm/express", "true", Code.PACKAGE_DENIED),
    ("pkg:npm/other", "false", Code.VALIDATION_FAILED),
    ("pkg:npm/other", "true", None),
])  # fmt: skip
def test_content_is_evaluated_after_all_revocation_responses(denied: str, rule: str, code: Code | None) -> None:
    of = by_both()  # OCSP does not respond, so the list is fetched next
    signed = payloads.encode(payloads.envelope(stored.statement(CYCLONEDX), SigningKey(of.key)))
    evidence = stored.single_evidence(stored.attachment(DSSE, signed, company.beside(of, *of.chain[1:])))
    content = SbomRule((DeniedPackage.parse(denied, ""),), LicenseLists(), requires_supplier=False, max_components=10)
    rules = (CompiledValidation(compile_expression(rule, "f", VALIDATION, LIMITS)),)
    by = ValidationAuthority(ContentAuthority(checking_verifier(), [CYCLONEDX], [content]), [CYCLONEDX], rules, LIMITS)
    with pytest.raises(NeedsStatus) as caught:
        by.verify(evidence, IMAGE, NOW)
    (fact,) = resumed(caught.value, {LIST: revocation_list(of, StatusSpec())})
    assert (fact.problem and fact.problem.code) == code


class TestOcsp:
    def test_good_holds_until_the_next_update(self) -> None:
        fact = verified_with_status(by_ocsp(), {OCSP: ocsp_response(by_ocsp())})
        assert (fact.valid_until, fact.warnings) == (NOW + 3600, ())

    def test_the_request_names_the_serial_number(self) -> None:
        (question,) = status_request(by_ocsp(), checking_verifier()).requests
        request = ocsp.load_der_ocsp_request(question.body)
        assert (question.url, request.serial_number) == (OCSP, by_ocsp().parsed.serial_number)

    def test_revoked(self) -> None:
        error = status_refusal(by_ocsp(), {OCSP: ocsp_response(by_ocsp(), StatusSpec("revoked", STOLEN))})
        assert (error.reason.code, error.until) == (Code.CERTIFICATE_REVOKED, math.inf)
        assert "CN=ocsp" in error.reason.message

    def test_a_certificate_on_hold_is_checked_again(self) -> None:
        error = status_refusal(by_ocsp(), {OCSP: ocsp_response(by_ocsp(), StatusSpec("revoked", HOLD))})
        assert (error.reason.code, error.until) == (Code.CERTIFICATE_REVOKED, NOW + 3600)

    def test_an_old_hold_does_not_hide_a_revocation_in_the_same_answer(self) -> None:
        hold, stolen = StatusSpec("revoked", HOLD, next=NOW - 1), StatusSpec("revoked", STOLEN)
        assert unknown(by_ocsp(), {OCSP: joined_responses(by_ocsp(), hold)}).reason.code is Code.REVOCATION_UNKNOWN
        error = status_refusal(by_ocsp(), {OCSP: joined_responses(by_ocsp(), hold, stolen)})
        assert error.reason.code is Code.CERTIFICATE_REVOKED

    def test_invalidity_date_counts_as_in_a_list(self) -> None:
        """trust-store-trust-policy.md, "Revocation Checking with OCSP", 3.1."""
        stolen = ocsp_response(by_ocsp(), StatusSpec("revoked", STOLEN, invalid_since=NOW - DAY))
        before = EnvelopeSpec(scheme=SIGNING_AUTHORITY, time=NOW - 2 * DAY)
        fact = verified_with_status(by_ocsp(), {OCSP: stolen}, wanted=before)
        assert (fact.valid_until, fact.warnings) == (NOW + 3600, ())
        after = status_refusal(by_ocsp(), {OCSP: stolen}, scheme=SIGNING_AUTHORITY, time=NOW - DAY / 2)
        assert after.reason.code is Code.CERTIFICATE_REVOKED
        unproven = status_refusal(by_ocsp(), {OCSP: stolen}, time=NOW - 2 * DAY)
        assert unproven.reason.code is Code.CERTIFICATE_REVOKED
        undated = status_refusal(
            by_ocsp(),
            {OCSP: ocsp_response(by_ocsp(), StatusSpec("revoked", STOLEN))},
            scheme=SIGNING_AUTHORITY,
            time=NOW - 2 * DAY,
        )
        assert undated.reason.code is Code.CERTIFICATE_REVOKED

    @pytest.mark.parametrize(
        "status_spec",
        [
            StatusSpec("unknown"),
            StatusSpec(next=NOW - 1),
            StatusSpec(next=None),
            StatusSpec(this=NOW + 7200, next=NOW + 9000),
            StatusSpec(by=root()),
            StatusSpec(by=signer("thief")),
            StatusSpec(about=signer("other")),
            StatusSpec(extensions=((x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b""), True),)),
        ],
    )
    def test_an_unusable_response_leaves_the_status_unknown(self, status_spec: StatusSpec) -> None:
        error = unknown(by_ocsp(), {OCSP: ocsp_response(by_ocsp(), status_spec)})
        assert error.reason.code is Code.REVOCATION_UNKNOWN
        assert error.source == "ocsp.acme.example"

    @pytest.mark.parametrize(
        "raw",
        [
            b"",
            b"x",
            ocsp.OCSPResponseBuilder.build_unsuccessful(ocsp.OCSPResponseStatus.TRY_LATER).public_bytes(Encoding.DER),
        ],
    )
    def test_garbage_and_errors(self, raw: bytes) -> None:
        assert unknown(by_ocsp(), {OCSP: raw}).reason.code is Code.REVOCATION_UNKNOWN

    def test_a_changed_octet_invalidates_the_response(self) -> None:
        good = ocsp_response(by_ocsp())
        spoilt = good[:-1] + bytes([good[-1] ^ 1])
        assert unknown(by_ocsp(), {OCSP: spoilt}).reason.code is Code.REVOCATION_UNKNOWN

    def test_an_unreachable_responder(self) -> None:
        assert unknown(by_ocsp(), {}) is UNREACHABLE

    def test_delegated_responder(self) -> None:
        exempt = ((x509.OCSPNoCheck(), False),)
        purposes = (ExtendedKeyUsageOID.OCSP_SIGNING,)
        proper = signer("responder", purposes=purposes, extensions=exempt)
        assert (
            verified_with_status(
                by_ocsp(), {OCSP: ocsp_response(by_ocsp(), StatusSpec(by=proper, embedded=(proper,)))}
            ).warnings
            == ()
        )
        wrong = (
            signer("responder", purposes=purposes),  # may itself be revoked
            signer("responder", extensions=exempt),  # for signing code
            signer("responder", purposes=purposes, extensions=exempt, end=NOW - 1),
            signer("responder", purposes=purposes, extensions=exempt, issuer=root()),
            signer("responder", purposes=purposes, extensions=exempt, issuer=intermediate("Evil")),
        )
        for one in wrong:
            response = ocsp_response(by_ocsp(), StatusSpec(by=one, embedded=(one,)))
            assert unknown(by_ocsp(), {OCSP: response}).reason.code is Code.REVOCATION_UNKNOWN

    def test_the_first_valid_response_of_two_responders_counts(self) -> None:
        two = signer("two", ocsp=("http://one.example/", "http://two.example/"))
        assert verified_with_status(two, {"http://two.example/": ocsp_response(two)}).warnings == ()
        error = status_refusal(
            two, {"http://one.example/": b"x", "http://two.example/": ocsp_response(two, StatusSpec("revoked"))}
        )
        assert error.reason.code is Code.CERTIFICATE_REVOKED


class TestLists:
    def test_good_holds_until_the_next_update(self) -> None:
        assert verified_with_status(by_list(), {LIST: revocation_list(by_list())}).valid_until == NOW + 3600

    def test_revoked(self) -> None:
        error = status_refusal(by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked", STOLEN))})
        assert (error.reason.code, error.until) == (Code.CERTIFICATE_REVOKED, math.inf)

    def test_revoked_without_a_reason(self) -> None:
        error = status_refusal(by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked"))})
        assert error.reason.code is Code.CERTIFICATE_REVOKED

    def test_a_list_of_other_certificates_revokes_nothing(self) -> None:
        assert (
            verified_with_status(
                by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked", about=by_ocsp()))}
            ).warnings
            == ()
        )

    def test_on_hold(self) -> None:
        error = status_refusal(by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked", HOLD))})
        assert (error.reason.code, error.until) == (Code.CERTIFICATE_REVOKED, NOW + 3600)

    def test_lifted(self) -> None:
        assert (
            verified_with_status(by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked", REMOVED))}).warnings
            == ()
        )

    def test_an_expired_list_still_revokes_but_proves_no_good_status(self) -> None:
        late: dict[str, Any] = {"this": NOW - 2 * DAY, "next": NOW - DAY}
        assert (
            unknown(by_list(), {LIST: revocation_list(by_list(), StatusSpec(**late))}).reason.code is Code.REVOCATION_UNKNOWN
        )
        on_hold = revocation_list(by_list(), StatusSpec("revoked", HOLD, **late))
        assert unknown(by_list(), {LIST: on_hold}).reason.code is Code.REVOCATION_UNKNOWN
        error = status_refusal(by_list(), {LIST: revocation_list(by_list(), StatusSpec("revoked", STOLEN, **late))})
        assert error.reason.code is Code.CERTIFICATE_REVOKED

    @pytest.mark.parametrize(
        "status_spec",
        [
            StatusSpec(this=NOW + 7200, next=NOW + 9000),
            StatusSpec(by=root()),
            StatusSpec(by=signer("thief")),
            StatusSpec(base=3),
            StatusSpec(extensions=((x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b""), True),)),
            StatusSpec(scope=scope(only_contains_ca_certs=True)),
            StatusSpec(scope=scope(indirect_crl=True)),
            StatusSpec(scope=scope(only_contains_attribute_certs=True)),
            StatusSpec(scope=scope(only_some_reasons=frozenset({STOLEN}))),
            StatusSpec(extensions=((x509.UnrecognizedExtension(x509.IssuingDistributionPoint.oid, NO_REASONS), True),)),
            StatusSpec(scope=scope(full_name=[x509.UniformResourceIdentifier("http://elsewhere.example/")])),
        ],
    )
    def test_an_unusable_response_leaves_the_status_unknown(self, status_spec: StatusSpec) -> None:
        error = unknown(by_list(), {LIST: revocation_list(by_list(), status_spec)})
        assert (error.reason.code, error.source) == (Code.REVOCATION_UNKNOWN, "crl.acme.example")

    def test_a_list_with_a_matching_scope_is_accepted(self) -> None:
        here = [x509.UniformResourceIdentifier(LIST)]
        fits = scope(full_name=here, only_contains_user_certs=True)
        assert verified_with_status(by_list(), {LIST: revocation_list(by_list(), StatusSpec(scope=fits))}).warnings == ()

    def test_a_list_of_an_issuer_without_crl_sign_is_not_used(self) -> None:
        middle = issue(ca_spec("C=DE, ST=Berlin, O=Acme, CN=No lists", usage=("key_cert_sign",)), root())
        one = signer("list", lists=(LIST,), issuer=middle)
        assert unknown(one, {LIST: revocation_list(one)}).reason.code is Code.REVOCATION_UNKNOWN

    def test_each_distribution_point_may_revoke_and_one_full_list_proves_a_good_status(self) -> None:
        """RFC 5280 section 6.3.3: most certificates name several places of the same list."""
        second = "http://crl.acme.example/second.crl"
        two = signer("two lists", lists=(LIST, second))
        good, bad = revocation_list(two), revocation_list(two, StatusSpec("revoked", STOLEN))
        assert verified_with_status(two, {LIST: good, second: good}).warnings == ()
        assert status_refusal(two, {LIST: good, second: bad}).reason.code is Code.CERTIFICATE_REVOKED
        for place, other in ((LIST, second), (second, LIST)):
            assert verified_with_status(two, {place: good}).warnings == ()
            assert (
                status_refusal(two, {place: bad, other: b"x"}, checking_verifier(Revocation.SOFT)).reason.code
                is Code.CERTIFICATE_REVOKED
            )
        assert unknown(two, {}).reason.code is Code.UNREACHABLE

    def test_invalidity_date_counts_against_a_proven_time_only(self) -> None:
        stolen = revocation_list(by_list(), StatusSpec("revoked", STOLEN, invalid_since=NOW - DAY))
        before = EnvelopeSpec(scheme=SIGNING_AUTHORITY, time=NOW - 2 * DAY)
        assert verified_with_status(by_list(), {LIST: stolen}, wanted=before).warnings == ()
        after = status_refusal(by_list(), {LIST: stolen}, scheme=SIGNING_AUTHORITY, time=NOW - DAY / 2)
        assert after.reason.code is Code.CERTIFICATE_REVOKED
        unproven = status_refusal(by_list(), {LIST: stolen}, time=NOW - 2 * DAY)
        assert unproven.reason.code is Code.CERTIFICATE_REVOKED

    @pytest.mark.parametrize(("accuracy", "expected"), [(1, None), (30, Code.CERTIFICATE_REVOKED)])
    def test_a_timestamp_counts_with_its_latest_possible_time(self, accuracy: int, expected: Code | None) -> None:
        stolen = revocation_list(by_list(), StatusSpec("revoked", STOLEN, invalid_since=NOW - DAY))
        stamp_spec = TimestampSpec(accuracy=accuracy, embedded=(CLOCK.signer.der,))
        stamped = EnvelopeSpec(stamp=lambda raw: CLOCK.token(raw, NOW - DAY - 20, stamp_spec))
        clock = certificates.parse(CLOCK.root.der, "clock", limit=1 << 16)
        if expected is None:
            assert verified_with_status(by_list(), {LIST: stolen}, checking_verifier(tsa=(clock,)), stamped).warnings == ()
            return
        with pytest.raises(Refused) as caught:
            verified_with_status(by_list(), {LIST: stolen}, checking_verifier(tsa=(clock,)), stamped)
        assert caught.value.reason.code is expected


class TestDelta:
    def whole(self, status_spec: StatusSpec | None = None) -> bytes:
        what = status_spec or StatusSpec()
        return revocation_list(by_list(), StatusSpec(what.status, what.reason, freshest=DELTA))

    def test_nothing_changed(self) -> None:
        delta = revocation_list(by_list(), StatusSpec(number=8, base=7, next=NOW + 60))
        assert verified_with_status(by_list(), {LIST: self.whole(), DELTA: delta}).valid_until == NOW + 60

    def test_revoked_since(self) -> None:
        delta = revocation_list(by_list(), StatusSpec("revoked", STOLEN, number=8, base=7))
        assert status_refusal(by_list(), {LIST: self.whole(), DELTA: delta}).reason.code is Code.CERTIFICATE_REVOKED

    def test_lifted_since(self) -> None:
        delta = revocation_list(by_list(), StatusSpec("revoked", REMOVED, number=8, base=7))
        assert verified_with_status(by_list(), {LIST: self.whole(StatusSpec("revoked", HOLD)), DELTA: delta}).warnings == ()

    @pytest.mark.parametrize(
        "status_spec",
        [
            StatusSpec(number=8),
            StatusSpec(number=8, base=8),
            StatusSpec(number=6, base=5),
            StatusSpec(number=8, base=7, by=root()),
        ],
    )
    def test_a_delta_that_does_not_fit_leaves_the_status_unknown(self, status_spec: StatusSpec) -> None:
        delta = revocation_list(by_list(), status_spec)
        assert unknown(by_list(), {LIST: self.whole(), DELTA: delta}).reason.code is Code.REVOCATION_UNKNOWN

    def test_missing(self) -> None:
        assert unknown(by_list(), {LIST: self.whole()}).reason.code is Code.UNREACHABLE


class TestBoth:
    def test_the_list_is_not_fetched_if_ocsp_gives_a_status(self) -> None:
        needs = status_request(by_both(), checking_verifier())
        assert [question.url for question in needs.requests] == [OCSP]
        (fact,) = needs.resume({needs.requests[0]: ocsp_response(by_both())})
        assert fact.valid_until == NOW + 3600

    @pytest.mark.parametrize("answer", [UNREACHABLE, b"x", ocsp_response(by_both(), StatusSpec("unknown"))])
    def test_the_list_decides_if_ocsp_gives_no_status(self, answer: bytes | Undecided) -> None:
        assert verified_with_status(by_both(), {OCSP: answer, LIST: revocation_list(by_both())}).warnings == ()
        bad = revocation_list(by_both(), StatusSpec("revoked", STOLEN))
        assert status_refusal(by_both(), {OCSP: answer, LIST: bad}).reason.code is Code.CERTIFICATE_REVOKED

    def test_the_first_fault_is_reported_if_neither_gives_a_status(self) -> None:
        assert unknown(by_both(), {LIST: b"x"}) is UNREACHABLE

    def test_revoked_by_ocsp_is_final(self) -> None:
        error = status_refusal(
            by_both(), {OCSP: ocsp_response(by_both(), StatusSpec("revoked")), LIST: revocation_list(by_both())}
        )
        assert error.reason.code is Code.CERTIFICATE_REVOKED


class TestChain:
    def test_each_certificate_is_checked_from_the_root_down_with_its_issuer(self) -> None:
        middle = issue(ca_spec("C=DE, ST=Berlin, O=Acme, CN=Watched", ocsp=("http://root.example/",)), root())
        end = signer("end", ocsp=(OCSP,), issuer=middle)
        needs = status_request(end, checking_verifier())
        assert [question.url for question in needs.requests] == ["http://root.example/", OCSP]
        good = {"http://root.example/": ocsp_response(middle), OCSP: ocsp_response(end)}
        assert verified_with_status(end, good).warnings == ()
        error = status_refusal(end, {**good, "http://root.example/": ocsp_response(middle, StatusSpec("revoked"))})
        assert error.reason.code is Code.CERTIFICATE_REVOKED
        assert "CN=Watched" in error.reason.message

    def test_the_status_of_a_root_is_not_requested(self) -> None:
        alone = issue(ca_spec("C=DE, ST=Berlin, O=Acme, CN=Loud root", ocsp=(OCSP,), lists=(LIST,)))
        end = signer("end", issuer=alone)
        by = X509Authority("pki", TrustAnchors(ca=(alone.read,)), None, revocation=Revocation.STRICT)
        (fact,) = by.verify(envelope_evidence(notation.JWS, end), IMAGE, NOW)
        assert fact.warnings == ()

    def test_a_certificate_without_revocation_addresses_is_accepted(self) -> None:
        (fact,) = checking_verifier().verify(envelope_evidence(notation.JWS, signer()), IMAGE, NOW)
        assert fact.warnings == ()

    @pytest.mark.parametrize(
        "url",
        ["https://ocsp.acme.example/", "ldap://acme.example/cn=x", "http://user@acme.example/", "http://", "http://x:y/"],
    )
    def test_unsupported_addresses_leave_the_status_unknown(self, url: str) -> None:
        one = signer("odd", ocsp=(url,))
        with pytest.raises(Undecided) as caught:
            checking_verifier().verify(envelope_evidence(notation.JWS, one), IMAGE, NOW)
        assert caught.value.reason.code is Code.REVOCATION_UNKNOWN

    def test_too_many_addresses_leave_the_status_unknown(self) -> None:
        one = signer("many", ocsp=tuple(f"http://h{number}.example/" for number in range(9)))
        with pytest.raises(Undecided) as caught:
            checking_verifier().verify(envelope_evidence(notation.JWS, one), IMAGE, NOW)
        assert caught.value.reason.expected == "at most 8 places, by http"


class TestModes:
    revoked = ocsp_response(by_ocsp(), StatusSpec("revoked", STOLEN))

    def test_level_strict_implies_strict_revocation(self) -> None:
        assert (
            status_refusal(by_ocsp(), {OCSP: self.revoked}, checking_verifier(None)).reason.code is Code.CERTIFICATE_REVOKED
        )
        assert unknown(by_ocsp(), {}, checking_verifier(None)) is UNREACHABLE

    def test_soft_revocation_warns_of_an_unknown_status(self) -> None:
        assert (
            status_refusal(by_ocsp(), {OCSP: self.revoked}, checking_verifier(Revocation.SOFT)).reason.code
            is Code.CERTIFICATE_REVOKED
        )
        fact = verified_with_status(by_ocsp(), {}, checking_verifier(Revocation.SOFT))
        assert [reason.code for reason in fact.warnings] == [Code.UNREACHABLE]
        assert fact.valid_until == NOW + 60, "the status is checked again soon"

    def test_skip_sends_no_request(self) -> None:
        (fact,) = checking_verifier(Revocation.SKIP).verify(envelope_evidence(notation.JWS, by_ocsp()), IMAGE, NOW)
        assert fact.warnings == ()

    @pytest.mark.parametrize("level", [Level.PERMISSIVE, Level.AUDIT])
    def test_other_levels_only_warn(self, level: Level) -> None:
        fact = verified_with_status(by_ocsp(), {OCSP: self.revoked}, checking_verifier(None, level))
        assert [reason.code for reason in fact.warnings] == [Code.CERTIFICATE_REVOKED]
        assert [reason.code for reason in verified_with_status(by_ocsp(), {}, checking_verifier(None, level)).warnings] == [
            Code.UNREACHABLE
        ]

    def test_a_revocation_mode_in_the_policy_overrides_the_level(self) -> None:
        by = checking_verifier(Revocation.STRICT, Level.PERMISSIVE)
        assert status_refusal(by_ocsp(), {OCSP: self.revoked}, by).reason.code is Code.CERTIFICATE_REVOKED


def test_no_status_is_requested_for_an_untrusted_chain() -> None:
    foreign = signer("foreign", ocsp=(OCSP,), issuer=intermediate("Evil"))
    with pytest.raises(Refused) as caught:
        checking_verifier().verify(envelope_evidence(notation.JWS, foreign), IMAGE, NOW)
    assert caught.value.reason.code is Code.CERTIFICATE_UNTRUSTED


@pytest.mark.parametrize("revocation", [None, Revocation.STRICT, Revocation.SOFT])
def test_no_status_is_requested_for_a_chain_that_only_level_audit_accepts(revocation: Revocation | None) -> None:
    """Attack 30: the attacker writes the addresses into the certificates."""
    foreign = envelope_evidence(notation.JWS, signer(issuer=intermediate("Evil"), ocsp=(OCSP,), lists=(LIST,)))
    (fact,) = checking_verifier(revocation, Level.AUDIT).verify(foreign, IMAGE, NOW)
    assert [reason.code for reason in fact.warnings] == [Code.CERTIFICATE_UNTRUSTED]


def test_a_response_to_another_request_is_ignored() -> None:
    needs = status_request(by_ocsp(), checking_verifier())
    other: StatusResponses = {StatusRequest("http://other.example/"): ocsp_response(by_ocsp())}
    with pytest.raises(NeedsStatus) as caught:
        needs.resume(other)
    assert caught.value.requests == needs.requests
