"""Revocation lists that belong together: partial and indirect lists, and deltas (RFC 5280 section 6.3.3)."""

from typing import Any

import pytest
from cryptography import x509

from controller.base.errors import Code
from controller.verify.authorities.x509_options import Revocation
from tests.support.scenes.revocation import (
    DELTA,
    HOLD,
    LIST,
    REMOVED,
    STOLEN,
    by_list,
    checking_verifier,
    scope,
    status_refusal,
    unknown,
    verified_with_status,
)
from tests.support.signers.pki import NOW, Issued, StatusSpec, moment, name, revocation_list, root, signer

SECOND = "http://crl.acme.example/second.crl"
HELD = frozenset({HOLD})
OTHERS = frozenset(x509.ReasonFlags) - {HOLD, REMOVED, x509.ReasonFlags.unspecified}
SOFT = checking_verifier(Revocation.SOFT)


def uri(url: str) -> x509.UniformResourceIdentifier:
    return x509.UniformResourceIdentifier(url)


def point(url: str, **changes: Any) -> x509.DistributionPoint:
    usual = {"full_name": [uri(url)], "relative_name": None, "reasons": None, "crl_issuer": None}
    return x509.DistributionPoint(**{**usual, **changes})


def named(*points: x509.DistributionPoint, also: tuple[x509.ExtensionType, ...] = ()) -> Issued:
    return signer("points", extensions=tuple((one, False) for one in (x509.CRLDistributionPoints(points), *also)))


class TestReasons:
    """A list that covers some reasons clears the certificate of these only."""

    @pytest.mark.parametrize("by_point", [True, False], ids=["in the certificate", "in the list"])
    def test_lists_that_together_cover_all_reasons_prove_a_good_status(self, by_point: bool) -> None:  # noqa: FBT001
        reasons = {LIST: HELD, SECOND: OTHERS}
        of = named(*(point(url, reasons=reasons[url] if by_point else None) for url in reasons))
        limited = {url: None if by_point else scope(only_some_reasons=some) for url, some in reasons.items()}
        good = {url: revocation_list(of, StatusSpec(scope=limits)) for url, limits in limited.items()}
        assert verified_with_status(of, good).warnings == ()
        for url in reasons:
            assert unknown(of, {url: good[url]}).reason.code is Code.UNREACHABLE
            bad = {url: revocation_list(of, StatusSpec("revoked", STOLEN, scope=limited[url]))}
            assert status_refusal(of, {**good, **bad}, SOFT).reason.code is Code.CERTIFICATE_REVOKED


class TestNames:
    def test_relative_to_the_issuer(self) -> None:
        relative = x509.RelativeDistinguishedName([x509.NameAttribute(x509.NameOID.COMMON_NAME, "list 1")])
        of = named(point(LIST), point("", full_name=None, relative_name=relative))
        right = revocation_list(of, StatusSpec(scope=scope(relative_name=relative)))
        assert unknown(of, {LIST: right}).reason.code is Code.REVOCATION_UNKNOWN, "the name is that of another point"
        whole = x509.DirectoryName(x509.Name([*of.parsed.issuer.rdns, relative]))
        assert verified_with_status(named(point(LIST, full_name=[uri(LIST), whole])), {LIST: right}).warnings == ()

    def test_hosts_have_no_case(self) -> None:
        of = named(point(LIST))
        other = uri(LIST.replace("crl.acme.example", "CRL.Acme.example:80"))
        assert (
            verified_with_status(of, {LIST: revocation_list(of, StatusSpec(scope=scope(full_name=[other])))}).warnings == ()
        )


def entry(of: Issued, issuer: x509.Name | None = None) -> x509.RevokedCertificate:
    builder = x509.RevokedCertificateBuilder().serial_number(of.parsed.serial_number).revocation_date(moment(NOW - 60))
    if issuer:
        builder = builder.add_extension(x509.CertificateIssuer([x509.DirectoryName(issuer)]), critical=True)
    return builder.build()


class TestIndirect:
    """The root lists its intermediates' revocations. An entry without an issuer has the issuer of the entry before it."""

    OF = named(point(LIST, crl_issuer=[x509.DirectoryName(root().parsed.subject)]))
    ELSEWHERE = name("C=DE, ST=Berlin, O=Acme, CN=Another intermediate")

    def listed(self, *entries: x509.RevokedCertificate, indirect: bool = True) -> dict[str, bytes]:
        status_spec = StatusSpec(by=root(), others=entries, scope=scope(indirect_crl=True) if indirect else None)
        return {LIST: revocation_list(self.OF, status_spec)}

    def test_good(self) -> None:
        assert verified_with_status(self.OF, self.listed()).warnings == ()
        assert unknown(self.OF, self.listed(indirect=False)).reason.code is Code.REVOCATION_UNKNOWN

    def test_an_entry_with_the_issuer_of_the_certificate_revokes_it(self) -> None:
        own = self.OF.parsed.issuer
        for entries in ([entry(self.OF, own)], [entry(signer("other"), own), entry(self.OF)]):
            assert status_refusal(self.OF, self.listed(*entries), SOFT).reason.code is Code.CERTIFICATE_REVOKED

    def test_the_same_serial_number_of_another_issuer_revokes_nothing(self) -> None:
        assert verified_with_status(self.OF, self.listed(entry(self.OF, self.ELSEWHERE))).warnings == ()
        assert verified_with_status(self.OF, self.listed(entry(self.OF))).warnings == (), "the root's own certificate"
        direct = self.listed(entry(self.OF), indirect=False)
        assert unknown(self.OF, direct).reason.code is Code.REVOCATION_UNKNOWN, "the root's own certificate"


class TestDelta:
    def lists(self, whole: StatusSpec, delta: StatusSpec | None, of: Issued | None = None) -> dict[str, bytes]:
        found = {LIST: revocation_list(of or by_list(), whole)}
        return found if delta is None else {**found, DELTA: revocation_list(of or by_list(), delta)}

    def test_a_delta_must_have_the_names_of_the_full_list(self) -> None:
        here = scope(full_name=[uri(LIST)])
        whole = StatusSpec(freshest=DELTA, scope=here)
        assert verified_with_status(by_list(), self.lists(whole, StatusSpec(number=8, base=7, scope=here))).warnings == ()
        revoked = StatusSpec("revoked", STOLEN, number=8, base=7, scope=here)
        assert status_refusal(by_list(), self.lists(whole, revoked), SOFT).reason.code is Code.CERTIFICATE_REVOKED
        other = StatusSpec(number=8, base=7, scope=scope(full_name=[uri(SECOND)]))
        assert unknown(by_list(), self.lists(whole, other)).reason.code is Code.REVOCATION_UNKNOWN

    @pytest.mark.parametrize("reason", [STOLEN, HOLD, None])
    def test_the_full_list_revokes_without_the_delta(self, reason: x509.ReasonFlags | None) -> None:
        error = status_refusal(by_list(), self.lists(StatusSpec("revoked", reason, freshest=DELTA), None), SOFT)
        assert error.reason.code is Code.CERTIFICATE_REVOKED
        assert error.until == (NOW + 60 if reason is HOLD else float("inf")), "the delta may lift a hold"

    def test_a_delta_lifts_only_a_hold(self) -> None:
        """A certificate that expired is removed from the lists, too, and stays revoked for its earlier signatures."""
        removed = StatusSpec("revoked", REMOVED, number=8, base=7)
        assert (
            verified_with_status(by_list(), self.lists(StatusSpec("revoked", HOLD, freshest=DELTA), removed)).warnings == ()
        )
        stolen = self.lists(StatusSpec("revoked", STOLEN, freshest=DELTA), removed)
        assert status_refusal(by_list(), stolen, SOFT).reason.code is Code.CERTIFICATE_REVOKED

    def test_a_delta_does_not_stand_in_for_the_full_list(self) -> None:
        """Lists come over plain HTTP. A delta list in the place of the full list would hide all earlier revocations."""
        of = named(point(LIST), also=(x509.FreshestCRL([point(DELTA)]),))
        delta = StatusSpec(number=8, base=7)
        assert unknown(of, self.lists(delta, delta, of)).reason.code is Code.REVOCATION_UNKNOWN

    def test_the_certificate_may_name_the_delta(self) -> None:
        of = named(point(LIST), also=(x509.FreshestCRL([point(DELTA)]),))
        assert verified_with_status(of, self.lists(StatusSpec(), StatusSpec(number=8, base=7), of)).warnings == ()
        revoked = self.lists(StatusSpec(), StatusSpec("revoked", STOLEN, number=8, base=7), of)
        assert status_refusal(of, revoked, SOFT).reason.code is Code.CERTIFICATE_REVOKED
