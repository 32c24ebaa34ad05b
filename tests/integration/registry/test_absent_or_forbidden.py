"""Registries that respond with 403: for absent evidence, as Artifactory does, or to credentials without permission."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import pytest
from aiohttp import web

from controller.base.model.reference import Repository
from controller.base.settings import Limits
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.registry.auth.credentials import Anonymous
from controller.registry.client import RegistryClient
from controller.registry.http.calls import Credential
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.faults import Behavior, Call
from tests.support.servers.registry import FaultyRegistry, sign_elsewhere
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
ALICE = Account("alice", "wonderland")
SIGNED = {"name": "signed", "signature": {"of": ["release"]}}
BILL = {"name": "bill", "onMissing": "Warn", "sbom": {"of": ["release"]}}


def corp(*require: dict[str, Any], **spec: Any) -> dict[str, Any]:
    """A policy that warns while the registry is unavailable."""
    return policy(authorities=[authority("release", RELEASE)], require=list(require), **{"onUnavailable": "Warn", **spec})


LENIENT = snapshot(corp(SIGNED))
WITH_BILL = snapshot(corp(SIGNED, BILL, onUnavailable="Deny"))


def like_artifactory(registry: FaultyRegistry) -> None:
    """Respond with 403 for every absent manifest and for the referrers API."""
    registry.inject(faults.instead_of_404(403), Kind.MANIFEST)
    registry.inject(faults.status(403), Kind.REFERRERS)


@pytest.fixture
async def gate(faulty_registry: FaultyRegistry) -> AsyncIterator[RunningGate]:
    async with RunningGate(local(faulty_registry.host, limits=Limits(retries=0))) as running:
        yield running


@pytest.fixture
def image(faulty_registry: FaultyRegistry) -> Image:
    return ImageBuilder(faulty_registry).image("shop/web", "1", content=b"web")


@dataclass
class TokenFor(Anonymous):
    """A token for a single host."""

    host: str

    async def find(self, repository: Repository) -> Credential | None:
        return Credential(registry_token="secret") if repository.registry == self.host else None


def outcome(report: Report) -> tuple[Verdict, list[str]]:
    return report.verdict, codes(report)


def login_checks(registry: EmbeddedRegistry, image: Image) -> list[int]:
    """Positions of the requests for the image's manifest by digest."""
    return [place for place, asked in enumerate(registry.requests) if asked.path.endswith(f"/manifests/{image.digest}")]


class TestAbsent:
    async def test_an_unsigned_image_is_denied_after_a_single_extra_request(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        """All tags share the check of the credentials, which follows the last 403."""
        like_artifactory(faulty_registry)
        faulty_registry.inject(faults.slow(0.1), Kind.REFERRERS)
        report = await gate.evaluate(image.reference, snapshot(corp(SIGNED, BILL)))
        assert outcome(report) == (Verdict.DENY, ["NoEvidence", "NoEvidence"])
        asked = [request.status for request in faulty_registry.requests]
        assert asked == [200, 403, 403, 403, 403, 200]
        assert login_checks(faulty_registry, image) == [5]

    async def test_a_404_needs_no_extra_request(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.DENY, ["NoEvidence"])
        assert login_checks(faulty_registry, image) == []
        assert len(faulty_registry.requests) == 4

    @pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
    async def test_a_signed_image_without_an_sbom_is_admitted_with_a_warning(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image, style: Style
    ) -> None:
        faulty_registry.referrers_api = False
        Signer(faulty_registry).sign(image, RELEASE, style=style)
        like_artifactory(faulty_registry)
        report = await gate.evaluate(image.reference, WITH_BILL)
        assert outcome(report) == (Verdict.WARN, ["NoEvidence"])
        assert [each.outcome for each in report.policies[0].requirements] == [Outcome.PASS, Outcome.MISSING]

    async def test_an_absence_behind_403_is_cached_as_long_as_a_404(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        like_artifactory(faulty_registry)
        await gate.evaluate(image.pinned, LENIENT)
        first = login_checks(faulty_registry, image)
        Signer(faulty_registry).sign(image, RELEASE)
        gate.clock.pass_(19)
        assert outcome(await gate.evaluate(image.pinned, LENIENT)) == (Verdict.DENY, ["NoEvidence"])
        assert login_checks(faulty_registry, image) == first
        gate.clock.pass_(2)
        assert outcome(await gate.evaluate(image.pinned, LENIENT)) == (Verdict.ALLOW, [])

    async def test_a_403_of_a_mirror_needs_no_extra_request(self, faulty_registry: FaultyRegistry, image: Image) -> None:
        Signer(faulty_registry).sign(image, RELEASE)
        async with FaultyRegistry() as mirror:
            ImageBuilder(mirror).image("shop/web", "1", content=b"web")
            like_artifactory(mirror)
            settings = local(faulty_registry.host, mirror.host)
            own = settings.registries[faulty_registry.host].model_copy(update={"mirrors": (mirror.host,)})
            mirrored = settings.model_copy(update={"registries": {**settings.registries, faulty_registry.host: own}})
            async with RunningGate(mirrored) as gate:
                assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.ALLOW, [])
            assert login_checks(mirror, image) == login_checks(faulty_registry, image) == []

    async def test_the_login_for_a_mirror_is_not_sent_to_the_registry(
        self, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        """The mirror redirects to the registry, which responds with 403 to the request without credentials."""
        like_artifactory(faulty_registry)
        async with FaultyRegistry() as mirror:
            mirror.inject(faults.redirect(f"http://{faulty_registry.host}"))
            settings = local(faulty_registry.host, mirror.host)
            own = settings.registries[faulty_registry.host].model_copy(update={"mirrors": (mirror.host,)})
            mirrored = settings.model_copy(update={"registries": {**settings.registries, faulty_registry.host: own}})
            async with RunningGate(mirrored) as gate:
                gate.source = RegistryClient(gate.transport, TokenFor(mirror.host))
                assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.DENY, ["NoEvidence"])
            assert any(request.authorized for request in mirror.requests)
        assert not any(request.authorized for request in faulty_registry.requests)


class TestForbidden:
    @pytest.mark.parametrize("status", [401, 403])
    async def test_a_registry_that_refuses_everything_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image, status: int
    ) -> None:
        faulty_registry.inject(faults.status(status))
        report = await gate.evaluate(image.pinned, LENIENT)
        assert (outcome(report), report.undecided) == ((Verdict.WARN, ["Unauthorized"]), True)
        strict = snapshot(corp(SIGNED, onUnavailable="Deny"), number=2)
        assert outcome(await gate.evaluate(image.pinned, strict)) == (Verdict.DENY, ["Unauthorized"])

    async def test_a_401_for_a_tag_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        faulty_registry.inject(faults.instead_of_404(401), Kind.MANIFEST)
        assert outcome(await gate.evaluate(image.pinned, LENIENT)) == (Verdict.WARN, ["Unauthorized"])
        assert login_checks(faulty_registry, image) == []

    async def test_a_login_revoked_during_the_lookup_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        """The image is signed. The credentials can read the image before the 403, but not after it."""
        Signer(faulty_registry).sign(image, RELEASE)
        faulty_registry.inject(faults.status(403), Kind.MANIFEST, path="/sha256")
        assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.WARN, ["Unauthorized"])
        assert len(login_checks(faulty_registry, image)) == 1

    @pytest.mark.parametrize(("status", "code"), [(503, "RegistryError"), (429, "RateLimited"), (404, "Unauthorized")])
    async def test_a_failed_check_of_the_login_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image, status: int, code: str
    ) -> None:
        faulty_registry.inject(faults.status(status), Kind.MANIFEST, path="/sha256:")
        like_artifactory(faulty_registry)
        assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.WARN, [code])

    async def test_a_web_page_instead_of_the_manifest_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        page = faults.status(200, {"Content-Type": "text/html"}, b"<html>Log in</html>")
        faulty_registry.inject(page, Kind.MANIFEST, path="/sha256:")
        like_artifactory(faulty_registry)
        assert outcome(await gate.evaluate(image.reference, LENIENT)) == (Verdict.WARN, ["Unauthorized"])

    async def test_a_403_of_only_the_referrers_api_is_undecided(
        self, gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
    ) -> None:
        """The registry responds with 404 for absent tags, so its 403 says that these credentials may not list referrers."""
        Signer(faulty_registry).sign(image, RELEASE)
        faulty_registry.inject(faults.status(403), Kind.REFERRERS)
        report = await gate.evaluate(image.reference, WITH_BILL)
        assert outcome(report) == (Verdict.DENY, ["Unauthorized"])


class AsAlice(Anonymous):
    """Alice's credentials for every repository."""

    async def find(self, repository: Repository) -> Credential | None:  # noqa: ARG002 - the protocol's
        return Credential(ALICE.name, ALICE.password)


def refuse_stale_tokens_with_403() -> Behavior:
    """A registry that responds with 403, and not 401, to credentials that have expired."""

    async def behave(call: Call) -> web.StreamResponse:
        try:
            return await call.proceed()
        except web.HTTPUnauthorized:
            if "Authorization" not in call.request.headers:
                raise
            return web.Response(status=403)

    return behave


class TestExpiredLogin:
    @pytest.fixture
    async def guarded(self) -> AsyncIterator[FaultyRegistry]:
        async with FaultyRegistry(authentication=TokenAuthentication(ALICE)) as running:
            running.inject(refuse_stale_tokens_with_403(), Kind.MANIFEST, Kind.REFERRERS, before_authentication=True)
            yield running

    @pytest.fixture
    async def gate(self, guarded: FaultyRegistry) -> AsyncIterator[RunningGate]:
        async with RunningGate(local(guarded.host)) as running:
            running.source = RegistryClient(running.transport, AsAlice())
            yield running

    @pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
    async def test_an_expired_token_is_renewed_once_and_the_signature_is_found(
        self, guarded: FaultyRegistry, gate: RunningGate, style: Style
    ) -> None:
        images, signer = ImageBuilder(guarded), Signer(guarded)
        first, second, third = (images.image("shop/web", tag) for tag in "123")
        signer.sign(first, RELEASE, style=style)
        signer.sign(second, RELEASE, style=style)
        assert outcome(await gate.evaluate(first.pinned, LENIENT)) == (Verdict.ALLOW, [])
        assert isinstance(guarded.authentication, TokenAuthentication)
        for image, expected in ((second, (Verdict.ALLOW, [])), (third, (Verdict.DENY, ["NoEvidence"]))):
            guarded.authentication.revoke_all()
            assert outcome(await gate.evaluate(image.pinned, LENIENT)) == expected

    async def test_an_expired_token_that_cannot_be_renewed_is_undecided(
        self, guarded: FaultyRegistry, gate: RunningGate
    ) -> None:
        images = ImageBuilder(guarded)
        first, second = (images.image("shop/web", tag) for tag in "12")
        await gate.evaluate(first.pinned, LENIENT)
        guarded.authentication = TokenAuthentication(Account("alice", "another password"))
        assert outcome(await gate.evaluate(second.pinned, LENIENT)) == (Verdict.WARN, ["Unauthorized"])


class TestSignatureRepositories:
    """Evidence in a repository without the image: reading a manifest from its tag list proves the credentials valid."""

    async def test_absent_evidence_behind_403_is_absent(
        self, registry: EmbeddedRegistry, faulty_registry: FaultyRegistry
    ) -> None:
        other = ImageBuilder(registry).image("shop/other", "1", content=b"web")
        place = sign_elsewhere(faulty_registry, other, RELEASE)
        unsigned = ImageBuilder(registry).image("shop/unsigned", "1")
        like_artifactory(faulty_registry)
        policies = snapshot(corp(SIGNED, BILL, signatureRepositories=[place], onUnavailable="Warn"))
        async with RunningGate(local(registry.host, faulty_registry.host)) as gate:
            assert outcome(await gate.evaluate(other.reference, policies)) == (Verdict.WARN, ["NoEvidence"])
            faulty_registry.requests.clear()
            report = await gate.evaluate(unsigned.reference, policies)
            assert outcome(report) == (Verdict.DENY, ["NoEvidence", "NoEvidence"])
            assert [request.status for request in faulty_registry.requests] == [403, 403, 403, 403, 200, 200]

    async def test_a_403_of_an_empty_repository_is_undecided(
        self, registry: EmbeddedRegistry, faulty_registry: FaultyRegistry
    ) -> None:
        unsigned = ImageBuilder(registry).image("shop/unsigned", "1")
        like_artifactory(faulty_registry)
        policies = snapshot(corp(SIGNED, signatureRepositories=[f"{faulty_registry.host}/sigs"]))
        async with RunningGate(local(registry.host, faulty_registry.host)) as gate:
            assert outcome(await gate.evaluate(unsigned.reference, policies)) == (Verdict.WARN, ["Unauthorized"])
