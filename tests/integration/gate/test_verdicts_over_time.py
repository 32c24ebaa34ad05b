"""A process with cached results and a new process give the same verdict at every time.

Each kind of verdict that can change over time has a case, with the seconds at which it changes.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

import pytest
from cryptography import x509

from controller.base.settings import Limits, RegistrySettings, Settings
from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.policy.api.predicate_types import OPENVEX, VULN
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE, SPDX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.gates import START, Clock, RunningGate, codes, local, policy, snapshot
from tests.support.servers.lookaside import LookasideServer
from tests.support.signers import openpgp
from tests.support.signers.authorities import T0
from tests.support.signers.keyless import SHAPES, trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attestation_tag, signature_bundle, signature_tag
from tests.support.signers.notation import EnvelopeSpec, envelope
from tests.support.signers.pki import DAY, NOW, Issued, Responder, StatusSpec, ocsp_response, root
from tests.support.signers.pki import signer as holder
from tests.support.signers.sigstore import PrivateSigstore, written

SKEW: Final = Limits().clock_skew
SOON, LATE = 600.0, 1200.0
RELEASE, OTHER = signing_key("release"), signing_key("other")
PRIVATE = PrivateSigstore("private")
UNDER_A_ROOT: Final = {"trustRoot": "private", "transparencyLog": "Optional"}
REVIEW: Final = "https://example.com/review/v1"
Attach = Callable[[Signer, Image], Any]


@dataclass(frozen=True, slots=True)
class Case:
    """An image with the evidence from `attach`, evaluated with `policies`.

    `turns` are the seconds after `start` at which the verdict changes. The first verdict is a denial unless `begins`.
    `admitted` is the verdict that alternates with it.
    """

    attach: Attach
    policies: Sequence[Mapping[str, Any]]
    turns: Sequence[float]
    begins: bool = False
    start: float = START
    admitted: Verdict = Verdict.ALLOW


def _by(*authorities: Any, **fields: Any) -> tuple[dict[str, Any], ...]:
    return policy(authorities=list(authorities), **fields), trust_root_of(PRIVATE)


def _within(start: float | None, end: float | None, **fields: Any) -> dict[str, Any]:
    window = {"notBefore": start, "notAfter": end}
    ends = {name: written(at) for name, at in window.items() if at is not None}
    return {"name": "release", "keys": [{"pem": RELEASE.public_pem, **ends}], **fields}


def _company(**fields: Any) -> dict[str, Any]:
    stores = {name: {"pem": root().pem.decode()} for name in ("ca", "signingAuthority")}
    return {"name": "release", "x509": {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme"], **fields}}


def _logged(at: float, who: Any = RELEASE) -> Attach:
    """Sign the image, with a log entry of the given time."""
    return lambda signer, image: signature_tag(signer, image, SigningParties(who, at, PRIVATE.rekor1))


def _stamped(at: float) -> Attach:
    return lambda signer, image: signature_bundle(signer, image, SigningParties(RELEASE, at, clock=PRIVATE.tsa))


def _certified(by: Issued) -> Attach:
    return lambda signer, image: signature_tag(signer, image, SigningParties(by, NOW))


def _keyless(shape: str) -> Attach:
    return lambda signer, image: SHAPES[shape](signer._registry, image, PRIVATE, PRIVATE.holder())


def _unlogged(signer: Signer, image: Image) -> None:
    """Sign keyless without log entry and timestamp: only the certificate's validity of ten minutes limits the time."""
    document = PRIVATE.sign_statement((), stamps=0, content=statement(COSIGN_SIGN, {}, image.digest))
    signer.refer(image, SIGSTORE_BUNDLE, payloads.encode(document), {})


def _notarized(wanted: EnvelopeSpec | None = None, by: Issued | None = None) -> Attach:
    def attach(signer: Signer, image: Image) -> None:
        described = image.descriptor()
        artifact = {name: described[name] for name in ("mediaType", "digest", "size")}
        content = envelope(notation.JWS, by or holder(), replace(wanted or EnvelopeSpec(), artifact=artifact))
        signer.refer(image, notation.ARTIFACT, content, {}, layer_type=notation.JWS)

    return attach


def _attested(predicate_type: str, predicate: Callable[[Image], Any]) -> Attach:
    return lambda signer, image: signer.attest(image, RELEASE, predicate_type=predicate_type, predicate=predicate(image))


def _all(*steps: Attach) -> Attach:
    def attach(signer: Signer, image: Image) -> None:
        for step in steps:
            step(signer, image)

    return attach


def _required(kind: str, **rule: Any) -> dict[str, Any]:
    return {"require": [{"name": kind, kind: rule}]}


def _future_vex_statement(image: Image) -> dict[str, Any]:
    """A VEX statement "not affected" with a timestamp in the future."""
    products = [{"@id": scans.product(image.digest)}]
    return scans.openvex(scans.vex_statement(products=products), timestamp=written(START + SOON))


_SCANNED: Final = _attested(VULN, lambda _: scans.predicate(scans.trivy(scans.trivy_vulnerability())))
_IGNORED: Final = {"id": "CVE-2026-1", "until": written(START + SOON), "reason": "not reachable"}
_NOT_YET: Final = f"now >= timestamp('{written(START + SOON)}')"
_BRIEF: Final = holder(start=NOW + SOON, end=NOW + LATE)

CASES: Final[Mapping[str, Case]] = {
    "key": Case(_logged(START), _by(_within(START + SOON, START + LATE)), (SOON, LATE)),
    "key under a root, no time proved": Case(
        lambda signer, image: signer.sign(image, RELEASE),
        _by(_within(START + SOON, START + LATE, **UNDER_A_ROOT)),
        (SOON, LATE),
    ),
    "key, logged in the future": Case(_logged(START + SOON), _by(_within(None, None, **UNDER_A_ROOT)), (SOON - SKEW,)),
    "key, stamped in the future": Case(_stamped(START + SOON), _by(_within(None, None, **UNDER_A_ROOT)), (SOON - SKEW,)),
    "keyless, signed in the future": Case(_keyless("bundle, Rekor 1"), _by(trusting()), (SOON + 1 - SKEW,), start=T0 - SOON),
    "keyless, no time proved": Case(
        _unlogged, _by({**trusting(), "transparencyLog": "Optional"}), (SOON, LATE), start=T0 - SOON, admitted=Verdict.WARN
    ),
    "company certificate": Case(_certified(_BRIEF), _by(_company()), (SOON, LATE), start=NOW),
    "company certificate, only reported": Case(
        _certified(_BRIEF), _by(_company(level="Permissive")), (SOON, LATE), start=NOW
    ),
    "company certificate, logged in the future": Case(
        _logged(NOW + SOON, holder()), _by({**_company(), **UNDER_A_ROOT}), (SOON - SKEW,), start=NOW
    ),
    "Notary Project, certificate": Case(_notarized(by=_BRIEF), _by(_company()), (SOON, LATE), start=NOW),
    "Notary Project, only reported": Case(_notarized(by=_BRIEF), _by(_company(level="Permissive")), (SOON, LATE), start=NOW),
    "Notary Project, expiry": Case(
        _notarized(EnvelopeSpec(expiry=NOW + SOON)), _by(_company()), (SOON,), begins=True, start=NOW
    ),
    "Notary Project, signed in the future": Case(
        _notarized(EnvelopeSpec(scheme=notation.SIGNING_AUTHORITY, time=NOW + SOON)),
        _by(_company()),
        (SOON - SKEW,),
        start=NOW,
    ),
    "age of a statement": Case(
        lambda signer, image: attestation_tag(signer, image, SigningParties(RELEASE, START, PRIVATE.rekor1)),
        _by(_within(None, None, **UNDER_A_ROOT), **_required("attestation", predicateType=SPDX, maxAge="1h")),
        (3600,),
        begins=True,
    ),
    "ignored vulnerability": Case(
        _SCANNED, _by(_within(None, None), **_required("vulnerabilities", ignore=[_IGNORED])), (SOON,), begins=True
    ),
    "OpenVEX from the future": Case(
        _all(_SCANNED, _attested(OPENVEX, _future_vex_statement)),
        _by(_within(None, None), **_required("vulnerabilities", vex={"of": ["release"]})),
        (SOON - SKEW,),
    ),
    "expression": Case(
        _attested(REVIEW, lambda _: {}),
        _by(
            _within(None, None),
            **_required("attestation", predicateType=REVIEW, validations=[{"expression": _NOT_YET}]),
        ),
        (SOON,),
    ),
}


def _seen(report: Report) -> tuple[Verdict, list[str]]:
    return report.verdict, codes(report)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
async def test_cached_verdicts_equal_those_of_a_new_process(
    case: Case, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    case.attach(signer, image)
    settings = local(registry.host, limits=Limits(expression_now=1))
    policies = snapshot(*case.policies, settings=settings)
    async with RunningGate(settings, Clock(case.start)) as warm:
        allowed = case.begins
        for turn in (0.0, *case.turns):
            for since in (-2, 2) if turn else (0,):
                warm.clock.now = case.start + turn + since
                async with RunningGate(settings, Clock(warm.clock.now)) as fresh:
                    expected = _seen(await fresh.evaluate(image.reference, policies))
                allowed ^= since > 0
                assert (expected[0] is case.admitted) is allowed, (turn, since, expected)
                assert _seen(await warm.evaluate(image.reference, policies)) == expected, (turn, since)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
async def test_the_end_of_each_admission_is_announced(
    case: Case, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    case.attach(signer, image)
    turns = [case.start + turn for turn in case.turns]
    begin, *ends = [case.start, *turns] if case.begins else turns
    end = ends[0] if ends else None

    async def report_at(time: float) -> Report:
        async with RunningGate(local(registry.host), Clock(time), forecasts=True) as gate:
            return await gate.evaluate(image.reference, snapshot(*case.policies))

    deadline = (await report_at(begin + 2)).forecast.deadline
    is_refused_later = end is not None and (await report_at(end + 2)).verdict is Verdict.DENY
    is_nightly = "maxAge" in str(case.policies)  # one hour is shorter than a nightly renewal
    assert (deadline and deadline.at) == (end if is_refused_later and not is_nightly else None)


async def test_a_certificate_on_hold_is_revoked_until_it_is_released(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """The responder's response changes when the previous response expires. Both processes then request it again."""
    async with Responder() as responder:
        by = holder(ocsp=(responder.url("/ocsp"),))
        held = StatusSpec("revoked", reason=x509.ReasonFlags.certificate_hold, next=NOW + SOON)
        status_spec = {
            0.0: held,
            SOON + 2: StatusSpec(this=NOW + SOON, next=NOW + LATE),
            LATE + 2: replace(held, next=NOW + DAY),
        }
        image = images.image("shop/web", "1")
        _notarized(by=by)(signer, image)
        settings, policies = local(registry.host, revocation_hosts=(responder.host,)), snapshot(*_by(_company()))
        async with RunningGate(settings, Clock(NOW)) as warm:
            for (at, answer), expected in zip(
                status_spec.items(), (["CertificateRevoked"], [], ["CertificateRevoked"]), strict=True
            ):
                responder.answers["/ocsp"] = ocsp_response(by, answer)
                warm.clock.now = NOW + at
                async with RunningGate(settings, Clock(NOW + at)) as fresh:
                    assert codes(await fresh.evaluate(image.reference, policies)) == expected
                assert codes(await warm.evaluate(image.reference, policies)) == expected


async def test_an_openpgp_signature_is_valid_only_from_its_creation_to_the_expiry_of_its_key(
    registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    """The OpenPGP library signs with the system clock, so the signature is from the future for an earlier test clock."""
    key, made = openpgp.openpgp_key("brief", days=1), time.time()
    vendor = policy(authorities=[{"name": "vendor", "openpgp": {"keyring": {"armored": openpgp.armored(key)}}}])
    async with LookasideServer() as lookaside:
        own = RegistrySettings(insecure=True, private_address=True, lookaside=(lookaside.base,))
        settings, image = Settings(registries={registry.host: own}), images.image("shop/web", "1")
        lookaside.add(image, openpgp.signed_message(openpgp.claim(image.digest, str(image.reference)), key))
        async with RunningGate(settings, Clock(), forecasts=True) as warm:
            for at, expected in ((made - 3600, ["OutsideValidity"]), (made + 5, []), (made + 2 * DAY, ["OutsideValidity"])):
                warm.clock.now = at
                report = await warm.evaluate(image.reference, snapshot(vendor))
                assert (codes(report), report.forecast.deadline is None) == (expected, bool(expected))
