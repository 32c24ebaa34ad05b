"""Check a certificate chain for revocation, with responses that the caller fetches. This module does no I/O.

The specification is the Notary Project's trust-store-trust-policy.md, "Certificate Revocation Evaluation". Certificates are
checked from the root to the leaf. OCSP comes first, then revocation lists (CRLs) if OCSP does not settle the status. A
certificate that names neither cannot be revoked. The response "revoked" is accepted if the issuer, or a responder of the
issuer, signed it. The response "good" must meet more conditions: if it is too old, for example, the status is unknown.

The caller runs `examine` repeatedly. At first there are no responses, and the result lists the OCSP requests. The caller
sends them and calls again with the responses in the `Inquiry`. That may yield additional requests (a list, then its delta
list), until the status is settled. Inside this module, three exceptions carry the outcomes other than "good":

- `_Unanswered`: a request must be sent first.
- `Undecided`: the requests were sent, and the status is still unknown.
- `Refused` with the code `CertificateRevoked`: the certificate is revoked.

`Refused` with the code `RevocationUnknown` or `Malformed` means that a response is unusable. `_AnswerFailures` turns it into
`Undecided`. The parameter `ca_chain` always is the chain above the certificate, its issuer first.
"""

import math
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import NoReturn
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.x509.oid import AuthorityInformationAccessOID
from msgspec import Struct

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.verified import StatusRequest, StatusResponses
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.verify.certificates import Certificate
from controller.verify.keys.work import spend_work
from controller.verify.pki import crl, crl_lookup, distribution_points, ocsp
from controller.verify.pki.chain import Chain
from controller.verify.pki.distribution_points import ALL_REASONS, Point
from controller.verify.pki.status_errors import response_error


class ChainStatus(Struct, frozen=True):
    """The revocation status of a whole chain.

    Attributes:
        requests: The requests that the caller must still send, for the root first.
        unknown: An error for every certificate whose status stays unknown although all its requests were sent.
        until: When the status must be checked again (POSIX seconds).
    """

    requests: tuple[StatusRequest, ...]
    unknown: tuple[Undecided, ...]
    until: float


class Inquiry(Struct, frozen=True):
    """The responses so far, and the values against which they are checked.

    Attributes:
        answers: The responses so far.
        now: The current time (POSIX seconds).
        existed_by: A proven time at which the image's signature existed (POSIX seconds); None if there is no proof. A
            revocation with a later invalidity date does not affect the signature.
        limits: Bounds for the responses.
    """

    answers: StatusResponses
    now: float
    existed_by: float | None
    limits: Limits

    def unanswered(self, requests: Iterable[StatusRequest]) -> tuple[StatusRequest, ...]:
        """Return the requests that were not sent yet."""
        return tuple(request for request in requests if request not in self.answers)

    def answer(self, request: StatusRequest) -> bytes:
        """Return the response to a request.

        Raises:
            Undecided: The request was sent and got no response.
        """
        value = self.answers[request]
        if isinstance(value, Undecided):
            raise value
        return value


class _Unanswered(Exception):  # noqa: N818 - not an error
    """The status depends on requests that were not sent yet."""

    def __init__(self, requests: tuple[StatusRequest, ...]) -> None:
        self.requests = requests
        super().__init__()


class _AnswerFailures:
    """Collects why responses about a certificate did not show a good status, so that a loop can go on to the next one."""

    def __init__(self, certificate: Certificate) -> None:
        self._certificate = certificate
        self._further_requests: list[StatusRequest] = []
        self._errors: list[Undecided] = []
        self._latest_host = ""

    @contextmanager
    def collect(self, request: StatusRequest) -> Iterator[None]:
        """Record and suppress a failure of the `with` block, which checks the response to `request`.

        Raises:
            Refused: `CertificateRevoked`, which is never suppressed.
        """
        self._latest_host = urlsplit(request.url).netloc
        try:
            yield
        except _Unanswered as unanswered:
            self._further_requests.extend(unanswered.requests)
        except Undecided as error:
            self._errors.append(error.drop_frames())
        except Refused as error:
            if error.reason.code is Code.CERTIFICATE_REVOKED:
                raise
            # The number of signature verifications per image signature is limited. If `error` is due to that limit, it
            # must not count as an unusable response. `spend_work(0)` raises `LimitExceeded` then, and otherwise does
            # nothing.
            spend_work(0)
            self._errors.append(self._unknown_status(str(error.reason)))

    def raise_first(self) -> NoReturn:
        """Raise `_Unanswered` if additional requests may settle the status, or else the first error."""
        if self._further_requests:
            raise _Unanswered(tuple(self._further_requests))
        if self._errors:
            raise self._errors[0]
        # Every response was usable. The status can then be unknown only if the lists do not cover all revocation reasons.
        raise self._unknown_status("lists for some reasons only")

    def _unknown_status(self, details: str) -> Undecided:
        message = f"it is unknown whether certificate {self._certificate.subject[:120]} is revoked"
        return Undecided(Code.REVOCATION_UNKNOWN, message, source=self._latest_host, found=details[:200])


def examine(chain: Chain, inquiry: Inquiry) -> ChainStatus:
    """Return the status of all certificates in `chain` except the last: a root cannot be revoked.

    Raises:
        Refused: `CertificateRevoked`.
    """
    requests: list[StatusRequest] = []
    errors: list[Undecided] = []
    until = math.inf
    for index in reversed(range(len(chain) - 1)):
        try:
            until = min(until, _check_certificate(chain[index], chain[index + 1 :], inquiry))
        except _Unanswered as unanswered:
            requests.extend(unanswered.requests)
        except Undecided as error:
            errors.append(error.drop_frames())
    return ChainStatus(requests=tuple(dict.fromkeys(requests)), unknown=tuple(errors), until=until)


def _check_certificate(certificate: Certificate, ca_chain: Chain, inquiry: Inquiry, *, is_responder: bool = False) -> float:
    """Return until when the certificate is known to be good (POSIX seconds).

    `is_responder` is set if the certificate belongs to an OCSP responder.
    """
    ocsp_urls = _read_ocsp_urls(certificate)
    list_points = distribution_points.for_full_lists(certificate)
    if not ocsp_urls and not list_points:
        return math.inf
    ocsp_error: Undecided | None = None
    if ocsp_urls:
        try:
            return _check_ocsp(ocsp_urls, certificate, ca_chain, inquiry, is_responder=is_responder)
        except Undecided as error:
            if not list_points:
                raise
            ocsp_error = error.drop_frames()
    try:
        return _check_lists(list_points, certificate, ca_chain, inquiry)
    except Undecided as list_error:
        # If both OCSP and the lists have failed, report the failure of OCSP.
        raise ocsp_error or list_error from None


def _read_ocsp_urls(certificate: Certificate) -> tuple[str, ...]:
    """Return the URLs of the OCSP responders that a certificate names."""
    access = certificate.extension(x509.AuthorityInformationAccess)
    if not access:
        return ()
    locations = [
        entry.access_location for entry in access.value if entry.access_method == AuthorityInformationAccessOID.OCSP
    ]
    return tuple(location.value for location in locations if isinstance(location, x509.UniformResourceIdentifier))


def _check_ocsp(
    urls: tuple[str, ...], certificate: Certificate, ca_chain: Chain, inquiry: Inquiry, *, is_responder: bool
) -> float:
    """Return until when the certificate is good according to its OCSP responders.

    A single good response is enough. All responses are still checked, because any response may revoke the certificate.
    """
    body = ocsp.build_request(certificate, issuer=ca_chain[0])
    usable_urls = distribution_points.require_usable_urls(urls, certificate, inquiry.limits)
    requests = [StatusRequest(url, body) for url in usable_urls]
    _require_responses(requests, inquiry)

    good_until: list[float] = []
    failures = _AnswerFailures(certificate)
    for request in requests:
        with failures.collect(request):
            good_until.append(_check_ocsp_response(request, certificate, ca_chain, inquiry, is_responder=is_responder))
    if not good_until:
        failures.raise_first()
    return min(good_until)


def _require_responses(requests: Iterable[StatusRequest], inquiry: Inquiry) -> None:
    """Raise `_Unanswered` if a request was not sent yet."""
    unsent_requests = inquiry.unanswered(requests)
    if unsent_requests:
        raise _Unanswered(unsent_requests)


def _check_ocsp_response(
    request: StatusRequest, certificate: Certificate, ca_chain: Chain, inquiry: Inquiry, *, is_responder: bool
) -> float:
    """Return until when the certificate is good according to the response to `request`."""
    issuer = ca_chain[0]
    good_response = ocsp.check(inquiry.answer(request), certificate, issuer, inquiry.now, inquiry.limits, inquiry.existed_by)
    if good_response.responder is None:  # signed by the CA itself, or by a responder with id-pkix-ocsp-nocheck
        return good_response.until
    # A responder without that extension has signed, so the responder's certificate needs a revocation check, too.
    if is_responder:  # `certificate` already is that of a responder; do not follow a chain of responders
        raise response_error("is signed by a responder that may itself be revoked", good_response.responder.subject)
    return min(good_response.until, _check_responder(good_response.responder, ca_chain, inquiry))


def _check_responder(responder: Certificate, ca_chain: Chain, inquiry: Inquiry) -> float:
    """Return until when a responder without id-pkix-ocsp-nocheck is known to be good (RFC 6960 section 4.2.2.2.1).

    Raises:
        Refused: `RevocationUnknown` if the responder is revoked, or if its certificate names no source for its status.
    """
    if not _read_ocsp_urls(responder) and not distribution_points.for_full_lists(responder):
        why = "is signed by a responder whose certificate has neither id-pkix-ocsp-nocheck nor a revocation list"
        raise response_error(why, responder.subject)
    try:
        # The responder signed its response recently, so its revocation applies however early the image was signed.
        return _check_certificate(responder, ca_chain, replace(inquiry, existed_by=None), is_responder=True)
    except Refused as error:
        if error.reason.code is not Code.CERTIFICATE_REVOKED:
            raise
        raise response_error("is signed by a responder that was revoked", responder.subject) from None


def _check_lists(points: tuple[Point, ...], certificate: Certificate, ca_chain: Chain, inquiry: Inquiry) -> float:
    """Return until when the certificate is good according to the lists of all distribution points.

    Any list may revoke the certificate. The certificate is good if the usable lists together cover all reasons (RFC 5280
    section 6.3.3). Unusable lists do not matter then, because most certificates name several URLs of the same list.
    """
    good_results: list[crl_lookup.NotListed] = []
    failures = _AnswerFailures(certificate)
    for request, point in _require_lists(points, certificate, inquiry):
        with failures.collect(request):
            good_results.append(_check_list(request, point, certificate, ca_chain, inquiry))
    covered_reasons = frozenset(reason for result in good_results for reason in result.reasons)
    if covered_reasons != ALL_REASONS:
        failures.raise_first()
    return min(result.until for result in good_results)


def _require_lists(
    points: tuple[Point, ...], certificate: Certificate, inquiry: Inquiry
) -> list[tuple[StatusRequest, Point]]:
    """Return the request for every usable URL of `points`, with its point. Raise `_Unanswered` unless all were sent."""
    all_urls = tuple(url for point in points for url in point.urls)
    usable_urls = distribution_points.require_usable_urls(all_urls, certificate, inquiry.limits)
    _require_responses([StatusRequest(url) for url in usable_urls], inquiry)
    return [(StatusRequest(url), point) for point in points for url in point.urls if url in usable_urls]


def _check_list(
    request: StatusRequest, point: Point, certificate: Certificate, ca_chain: Chain, inquiry: Inquiry
) -> crl_lookup.NotListed:
    """Check the full list that was returned for `request`, and its delta lists."""
    full_list = crl.read(inquiry.answer(request), point, certificate, ca_chain, inquiry.now, inquiry.limits)
    delta_points = full_list.delta_points or distribution_points.for_delta_lists(certificate)
    if not delta_points:
        return crl_lookup.check_full_list(certificate, full_list, inquiry.existed_by)

    hold_error = _find_hold(certificate, full_list, inquiry)
    try:
        return _check_delta_lists(delta_points, full_list, hold_error, point, certificate, ca_chain, inquiry)
    except Undecided:
        if hold_error is None:
            raise
        # No delta list is usable, so the hold stays in force. Check again soon: a delta list may then release the hold.
        hold_error.until = min(hold_error.until, inquiry.now + inquiry.limits.revocation_retry)
        raise hold_error from None


def _find_hold(certificate: Certificate, full_list: crl.RevocationList, inquiry: Inquiry) -> Refused | None:
    """Return the error for a hold in a full list, or None. A hold is a revocation that a delta list may release.

    Raises:
        Refused: `CertificateRevoked` if the full list revokes the certificate permanently.
    """
    try:
        crl_lookup.check_full_list(certificate, full_list, inquiry.existed_by)
    except Refused as error:
        if error.reason.code is not Code.CERTIFICATE_REVOKED:
            # The full list is unusable, for example because it has expired. Go on: a delta list may still show a revocation.
            # This error is not lost, because `check_delta_list` checks the full list again before it reports "good".
            return None
        # `until` is when to check again: the list's next update for a hold, and infinity for any other revocation.
        is_permanent = math.isinf(error.until)
        if is_permanent:
            raise
        return error
    return None


def _check_delta_lists(
    delta_points: tuple[Point, ...],
    full_list: crl.RevocationList,
    hold_error: Refused | None,
    full_list_point: Point,
    certificate: Certificate,
    ca_chain: Chain,
    inquiry: Inquiry,
) -> crl_lookup.NotListed:
    """Check all delta lists of `full_list`, and return the first good result. `hold_error` is the result of `_find_hold`."""
    good_results: list[crl_lookup.NotListed] = []
    failures = _AnswerFailures(certificate)
    for request, delta_point in _require_lists(delta_points, certificate, inquiry):
        # `crl.read` checks that a list names the distribution point at which it is expected. A delta list may name the point
        # of the full list (RFC 5280 section 6.3.3 (c) (2)) or `delta_point`, so allow all these names.
        expected_point = replace(full_list_point, names=full_list_point.names | full_list.names | delta_point.names)
        with failures.collect(request):
            delta_list = crl.read(
                inquiry.answer(request), expected_point, certificate, ca_chain, inquiry.now, inquiry.limits
            )
            good_results.append(
                crl_lookup.check_delta_list(certificate, full_list, delta_list, inquiry.existed_by, hold_error)
            )
    if not good_results:
        failures.raise_first()
    return good_results[0]
