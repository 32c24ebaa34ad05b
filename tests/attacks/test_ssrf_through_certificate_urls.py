"""Attacks 30 and 34 on revocation checks: a certificate contains an internal URL, or the URL of a slow host.

CVE-2026-24117 and similar; Kyverno 5714, Ratify 1623.
"""

from typing import Any

import pytest

from controller.base.settings import Limits
from controller.gate.decision.report import Report, Verdict
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.gates import Clock, RunningGate, codes, local
from tests.support.scenes.certificate_urls import fetching_policies, image_signed_by
from tests.support.scenes.certificate_urls import inside as inside  # noqa: PLC0414 - a fixture
from tests.support.servers.servers import HangingListener
from tests.support.signers.pki import NOW, Issued, Responder, StatusSpec, intermediate, ocsp_response, revocation_list
from tests.support.signers.pki import signer as issue


def certificate_with_status_url(place: str, url: str) -> Issued:
    """A certificate with the status address `url`."""
    return issue(ocsp=(url,)) if place == "ocsp" else issue(lists=(url,))


def all_reasons(report: Report) -> str:
    return " ".join(str(requirement.reason) for result in report.policies for requirement in result.requirements)


async def evaluate(registry: EmbeddedRegistry, image: Image, hosts: tuple[str, ...], **limits: Any) -> Report:
    settings = local(registry.host, revocation_hosts=hosts, limits=Limits(**limits))
    async with RunningGate(settings, Clock(NOW)) as running_gate:
        return await running_gate.evaluate(image.reference, fetching_policies())


@pytest.mark.parametrize("place", ["ocsp", "lists"])
async def test_a_host_that_the_settings_do_not_list_is_not_contacted(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, inside: Responder, place: str
) -> None:
    by = certificate_with_status_url(place, inside.url("/secret"))
    inside.answers["/secret"] = ocsp_response(by) if place == "ocsp" else revocation_list(by)
    image = image_signed_by(images, signer, by)
    name, _, port = inside.host.partition(":")
    for hosts in ((), ("ocsp.acme.example",), (name,), (f"{name}:{int(port) ^ 1}",), (f"x.{inside.host}",)):
        report = await evaluate(registry, image, hosts)
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["AddressNotAllowed"])
        assert inside.host in all_reasons(report)
    assert inside.asked == []
    assert (await evaluate(registry, image, (inside.host,))).verdict is Verdict.ALLOW


async def test_an_untrusted_chain_causes_no_request(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, inside: Responder
) -> None:
    by = issue(issuer=intermediate("Evil"), ocsp=(inside.url("/ocsp"),))
    report = await evaluate(registry, image_signed_by(images, signer, by), (inside.host,))
    assert codes(report) == ["CertificateUntrusted"]
    assert inside.asked == []


async def test_redirects_are_not_followed(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, inside: Responder
) -> None:
    by = issue(ocsp=(inside.url("/ocsp"),))
    inside.answers["/ocsp"] = 307
    report = await evaluate(registry, image_signed_by(images, signer, by), (inside.host, "127.0.0.1:1"))
    assert codes(report) == ["RevocationUnknown"]
    assert inside.asked == ["/ocsp"]


async def test_a_delta_crl_on_another_host_is_not_fetched(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, inside: Responder
) -> None:
    """The CRL is signed, but its issuer does not choose which hosts Sigward contacts."""
    async with Responder() as other:
        by = issue(lists=(inside.url("/list"),))
        inside.answers["/list"] = revocation_list(by, StatusSpec(freshest=other.url("/delta")))
        report = await evaluate(registry, image_signed_by(images, signer, by), (inside.host,))
        assert codes(report) == ["AddressNotAllowed"]
        assert other.asked == []


@pytest.mark.parametrize("place", ["ocsp", "lists"])
async def test_a_slow_responder_is_named_at_its_timeout(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, place: str
) -> None:
    with HangingListener() as slow:
        image = image_signed_by(images, signer, certificate_with_status_url(place, f"http://{slow.host}/"))
        report = await evaluate(registry, image, (slow.host,), **{**PATIENT, "ocsp_timeout": 0.2, "crl_timeout": 0.2})
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["Unreachable"])
        assert report.undecided
        assert slow.host in all_reasons(report)


async def test_at_the_deadline_the_reason_names_the_slow_responder(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    with HangingListener() as slow:
        image = image_signed_by(images, signer, issue(ocsp=(f"http://{slow.host}/",)))
        limits = Limits(ocsp_timeout=3600, **PATIENT)
        async with RunningGate(
            local(registry.host, revocation_hosts=(slow.host,), limits=limits), Clock(NOW)
        ) as running_gate:
            report = await timed_out(running_gate.evaluate(image.reference, fetching_policies(), within=60), 60, slow.called)
        assert codes(report) == ["Deadline"]
        assert report.undecided
        assert slow.host in all_reasons(report)
