"""Signatures by keys and company certificates with log entries and timestamps: admitted, and denied after a change.

Keyless signatures are in `test_keyless.py`, the Notary Project in `test_webhook_certificates.py`, OpenPGP in
`test_webhook_openpgp.py`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest

from controller.base.settings import Limits
from controller.base.structs import replace
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import PLACES, SigningParties
from tests.support.signers.pki import DAY, NOW, Issued, intermediate, issue, root
from tests.support.signers.pki import ca_spec as company
from tests.support.signers.pki import signer as holder
from tests.support.signers.sigstore import PrivateSigstore, written

pytestmark = pytest.mark.slow

PRIVATE, SPARE = PrivateSigstore("private"), PrivateSigstore("spare")
RELEASE, OTHER = signing_key("release"), signing_key("other")
SIGNED_AT: Final = NOW - DAY
REQUIRED: Final = {"trustRoot": "private", "transparencyLog": "Required"}


def keyed(**changes: Any) -> dict[str, Any]:
    return {"name": "release", "keys": [{"pem": RELEASE.public_pem, **changes}]}


def certified(anchor: Issued | None = None, **stores: Any) -> dict[str, Any]:
    ca = {"pem": (anchor or root()).pem.decode()}
    return {
        "name": "release",
        "x509": {"stores": {"ca": ca, **stores}, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]},
    }


@dataclass(frozen=True, slots=True)
class Scenario:
    """A registry and a storage format. `evaluate` returns the response of a webhook with a policy for the authority."""

    folder: Path
    registry: EmbeddedRegistry
    images: ImageBuilder
    place: str

    def image(self, by: SigningParties, content: str = "") -> Image:
        image = self.images.image("shop/web", "1", content=content.encode())
        PLACES[self.place][0](Signer(self.registry), image, by)
        return image

    async def evaluate(
        self, image: Image, authority: Mapping[str, Any], trusted: PrivateSigstore = PRIVATE
    ) -> tuple[bool, list[str]]:
        documents = {
            "corp": policy(authorities=[authority], require=[PLACES[self.place][1]]),
            "private": trust_root_of(trusted),
        }
        async with Webhook(self.folder / "app", documents, local(self.registry.host, limits=Limits(lame_duck=0))) as webhook:
            response = await webhook.validate(review(pod(str(image.reference))))
            return response.allowed, reasons(webhook, response)


@pytest.fixture(params=PLACES)
def scenario(request: pytest.FixtureRequest, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder) -> Scenario:
    return Scenario(tmp_path, registry, images, request.param)


class TestKey:
    good = SigningParties(RELEASE, SIGNED_AT, PRIVATE.rekor1, PRIVATE.tsa)
    trust: Final = {**keyed(), **REQUIRED}

    async def test_admitted(self, scenario: Scenario) -> None:
        assert await scenario.evaluate(scenario.image(self.good), self.trust) == (True, [])

    @pytest.mark.parametrize(
        ("change", "code"),
        [
            ({"who": OTHER}, "WrongKey"),
            ({"log": None}, "LogRequired"),
            ({"log": SPARE.rekor1}, "LogUntrusted"),
            ({"time": NOW + 3650 * DAY}, "OutsideValidity"),
        ],
        ids=["identity", "no log", "another log", "time"],
    )
    async def test_denied_after_a_single_change(self, scenario: Scenario, change: dict[str, Any], code: str) -> None:
        assert await scenario.evaluate(scenario.image(replace(self.good, **change)), self.trust) == (False, [code])

    @pytest.mark.parametrize("window", [{"notAfter": SIGNED_AT - 1}, {"notBefore": SIGNED_AT + 1}], ids=str)
    async def test_denied_outside_the_validity_of_the_key(self, scenario: Scenario, window: dict[str, float]) -> None:
        trust = {**keyed(**{end: written(time) for end, time in window.items()}), **REQUIRED}
        assert await scenario.evaluate(scenario.image(self.good), trust) == (False, ["OutsideValidity"])

    async def test_denied_under_another_root(self, scenario: Scenario) -> None:
        assert await scenario.evaluate(scenario.image(self.good), self.trust, SPARE) == (False, ["LogUntrusted"])

    async def test_denied_for_another_image(self, scenario: Scenario) -> None:
        good, bad = scenario.image(self.good, "good"), scenario.images.image("shop/web", "2", content=b"bad")
        Signer(scenario.registry).copy(good, bad)
        assert await scenario.evaluate(bad, self.trust) == (False, ["WrongDigest"])

    async def test_admitted_without_a_log_if_the_policy_requires_none(self, scenario: Scenario) -> None:
        """A bundle signed with a key and without log entry. Other admission controllers cannot read it."""
        assert await scenario.evaluate(scenario.image(SigningParties(RELEASE, SIGNED_AT)), keyed()) == (True, [])


class TestCertificate:
    good = SigningParties(holder(), SIGNED_AT, PRIVATE.rekor1)
    trust: Final = {**certified(), **REQUIRED}

    async def test_admitted(self, scenario: Scenario) -> None:
        assert await scenario.evaluate(scenario.image(self.good), self.trust) == (True, [])

    @pytest.mark.parametrize(
        ("change", "code"),
        [
            ({"who": holder("other")}, "WrongSubject"),
            ({"who": holder(end=SIGNED_AT - 1)}, "OutsideValidity"),
            (
                {"who": holder(issuer=issue(company("C=DE, ST=Berlin, O=Acme, CN=Old", end=SIGNED_AT - 1), root()))},
                "OutsideValidity",
            ),
            ({"who": holder(issuer=intermediate("Evil"))}, "CertificateUntrusted"),
            ({"log": None}, "LogRequired"),
            ({"log": SPARE.rekor1}, "LogUntrusted"),
        ],
        ids=["identity", "time", "time of the issuer", "root", "no log", "another log"],
    )
    async def test_denied_after_a_single_change(self, scenario: Scenario, change: dict[str, Any], code: str) -> None:
        assert await scenario.evaluate(scenario.image(replace(self.good, **change)), self.trust) == (False, [code])

    async def test_denied_under_another_root(self, scenario: Scenario) -> None:
        trust = {**certified(root("Evil")), **REQUIRED}
        assert await scenario.evaluate(scenario.image(self.good), trust) == (False, ["CertificateUntrusted"])

    async def test_denied_with_the_log_of_another_trust_root(self, scenario: Scenario) -> None:
        assert await scenario.evaluate(scenario.image(self.good), self.trust, SPARE) == (False, ["LogUntrusted"])

    async def test_denied_for_another_image(self, scenario: Scenario) -> None:
        good, bad = scenario.image(self.good, "good"), scenario.images.image("shop/web", "2", content=b"bad")
        Signer(scenario.registry).copy(good, bad)
        assert await scenario.evaluate(bad, self.trust) == (False, ["WrongDigest"])

    @pytest.mark.parametrize(("clock", "expected"), [(PRIVATE.tsa, (True, [])), (SPARE.tsa, (False, ["OutsideValidity"]))])
    async def test_an_expired_certificate_needs_a_trusted_timestamp(
        self, scenario: Scenario, clock: Any, expected: tuple[bool, list[str]]
    ) -> None:
        image = scenario.image(SigningParties(holder(end=SIGNED_AT + 1), SIGNED_AT, clock=clock))
        trust = certified(tsa={"pem": PRIVATE.tsa.signer.pem.decode()})
        assert await scenario.evaluate(image, trust) == expected
