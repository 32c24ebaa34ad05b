"""Keyless signatures in the webhook: every format is admitted, and denied after a single change."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import SPDX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers.authorities import T0, Identity
from tests.support.signers.keyless import ATTESTATIONS, PRIVATE_REPOSITORY, SHAPES, Attach, trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

PRIVATE = PrivateSigstore("private")
SPARE = PrivateSigstore("spare")
CLAIMS = {"sourceRepositoryURI": "https://github.com/acme/shop", "runnerEnvironment": "github-hosted"}
HOLDER = PRIVATE.holder(Identity(claims=CLAIMS))
OPTIONAL = {**trusting(), "transparencyLog": "Optional"}


def with_logs_of(other: PrivateSigstore) -> PrivateSigstore:
    """The private Sigstore with the logs and the timestamp authority of another."""
    mixed = PrivateSigstore("private")
    mixed.rekor1, mixed.rekor2, mixed.tsa = other.rekor1, other.rekor2, other.tsa
    return mixed


@dataclass
class Cluster:
    """A registry, and webhooks with a policy that requires the evidence of the last image: a signature or an SBOM."""

    registry: EmbeddedRegistry
    images: ImageBuilder
    folder: Path
    attested: bool = False

    def image(self, attach: Attach, by: PrivateSigstore = PRIVATE, holder: Any = HOLDER, tag: str = "1") -> Image:
        image = self.images.image("shop/web", tag, content=tag.encode())
        self.attested = attach in ATTESTATIONS.values()
        attach(self.registry, image, by, holder)
        return image

    @asynccontextmanager
    async def webhook(
        self, authority: dict[str, Any] | None = None, root: PrivateSigstore = PRIVATE
    ) -> AsyncIterator[Webhook]:
        require = [{"name": "proof", **({"attestation": {"predicateType": SPDX}} if self.attested else {"signature": {}})}]
        documents = {
            "corp": policy(authorities=[authority or trusting()], require=require),
            "private": trust_root_of(root),
        }
        settings = local(self.registry.host, limits=Limits(lame_duck=0))
        async with Webhook(self.folder / "app", documents, settings) as running:
            yield running

    async def evaluate(self, image: Image, authority: dict[str, Any] | None = None, root: PrivateSigstore = PRIVATE) -> Any:
        async with self.webhook(authority, root) as webhook:
            response = await webhook.validate(review(pod(str(image.reference))))
            return response.allowed, reasons(webhook, response)


@pytest.fixture
def cluster(registry: EmbeddedRegistry, images: ImageBuilder, tmp_path: Path) -> Cluster:
    return Cluster(registry, images, tmp_path)


in_each_format = pytest.mark.parametrize("attach", [*SHAPES.values(), *ATTESTATIONS.values()], ids=[*SHAPES, *ATTESTATIONS])


@in_each_format
class TestLogged:
    @pytest.mark.slow
    async def test_admitted(self, cluster: Cluster, attach: Attach) -> None:
        assert await cluster.evaluate(cluster.image(attach)) == (True, [])

    @pytest.mark.slow
    @pytest.mark.parametrize(
        ("changes", "code"),
        [
            ({"subject": {"glob": "https://github.com/acme/shop/.github/workflows/*@refs/heads/dev"}}, "WrongSubject"),
            ({"subject": {"regex": "https://github[.]com/acme/shop"}}, "WrongSubject"),
            ({"issuer": {"exact": "https://accounts.example.com"}}, "WrongIssuer"),
            ({"claims": {**CLAIMS, "runnerEnvironment": "self-hosted"}}, "WrongClaim"),
            ({"claims": {"sourceRepositoryRef": "refs/heads/main"}}, "WrongClaim"),
        ],
    )
    async def test_another_identity(self, cluster: Cluster, attach: Attach, changes: dict[str, Any], code: str) -> None:
        assert await cluster.evaluate(cluster.image(attach), trusting(**changes)) == (False, [code])

    @pytest.mark.slow
    async def test_signed_after_the_certificate_expired(self, cluster: Cluster, attach: Attach) -> None:
        holder = PRIVATE.holder(time=T0 - 86400)
        assert await cluster.evaluate(cluster.image(attach, holder=holder)) == (False, ["OutsideValidity"])

    async def test_copied_to_another_image(self, cluster: Cluster, attach: Attach) -> None:
        good, bad = cluster.image(attach), cluster.images.image("shop/web", "2", content=b"bad")
        Signer(cluster.registry).copy(good, bad)
        assert await cluster.evaluate(bad) == (False, ["WrongDigest"])

    @pytest.mark.slow
    async def test_logged_in_an_untrusted_log(self, cluster: Cluster, attach: Attach) -> None:
        image = cluster.image(attach, with_logs_of(SPARE))
        assert await cluster.evaluate(image) == (False, ["LogUntrusted"])

    async def test_under_another_root(self, cluster: Cluster, attach: Attach) -> None:
        allowed, codes = await cluster.evaluate(cluster.image(attach), root=SPARE)
        assert (allowed, codes) == (False, ["LogUntrusted"])

    async def test_certificate_of_an_untrusted_ca(self, cluster: Cluster, attach: Attach) -> None:
        image = cluster.image(attach, holder=SPARE.holder())
        assert await cluster.evaluate(image) == (False, ["CertificateUntrusted"])


class TestPrivateRepository:
    """A timestamp and no log entry, as GitHub signs for private repositories."""

    async def test_admitted(self, cluster: Cluster) -> None:
        assert await cluster.evaluate(cluster.image(PRIVATE_REPOSITORY), OPTIONAL) == (True, [])

    async def test_denied_if_the_policy_requires_a_log(self, cluster: Cluster) -> None:
        assert await cluster.evaluate(cluster.image(PRIVATE_REPOSITORY)) == (False, ["LogRequired"])

    async def test_timestamp_of_an_untrusted_authority(self, cluster: Cluster) -> None:
        image = cluster.image(PRIVATE_REPOSITORY, with_logs_of(SPARE))
        assert await cluster.evaluate(image, OPTIONAL) == (False, ["TimestampUntrusted"])

    async def test_signed_after_the_certificate_expired(self, cluster: Cluster) -> None:
        image = cluster.image(PRIVATE_REPOSITORY, holder=PRIVATE.holder(time=T0 - 86400))
        assert await cluster.evaluate(image, OPTIONAL) == (False, ["OutsideValidity"])

    async def test_under_another_root(self, cluster: Cluster) -> None:
        image = cluster.image(PRIVATE_REPOSITORY)
        assert await cluster.evaluate(image, OPTIONAL, SPARE) == (False, ["CertificateUntrusted"])

    async def test_another_identity(self, cluster: Cluster) -> None:
        authority = {**trusting(subject={"exact": "jane@example.com"}), "transparencyLog": "Optional"}
        assert await cluster.evaluate(cluster.image(PRIVATE_REPOSITORY), authority) == (False, ["WrongSubject"])

    async def test_copied_to_another_image(self, cluster: Cluster) -> None:
        good, bad = cluster.image(PRIVATE_REPOSITORY), cluster.images.image("shop/web", "2", content=b"bad")
        Signer(cluster.registry).copy(good, bad)
        assert await cluster.evaluate(bad, OPTIONAL) == (False, ["WrongDigest"])


class TestChangedTrustRoots:
    async def test_a_changed_trust_root_applies_to_the_next_request(self, cluster: Cluster) -> None:
        image = cluster.image(SHAPES["bundle, Rekor 1"])
        async with cluster.webhook(root=SPARE) as webhook:

            async def allowed() -> bool:
                return (await webhook.validate(review(pod(str(image.reference))))).allowed

            assert not await allowed()
            for root, expected in (
                (PRIVATE, True),
                (SPARE, False),
            ):  # evaluated twice, because cached verdicts must not stay
                webhook.write_policy("private", trust_root_of(root))
                assert await webhook.app.policies.refresh()
                assert (await allowed(), await allowed()) == (expected, expected)

    async def test_a_deleted_trust_root_is_undecided(self, cluster: Cluster) -> None:
        image = cluster.image(SHAPES["bundle, Rekor 1"])
        async with cluster.webhook() as webhook:
            (webhook.policies / "private.yaml").unlink()
            assert await webhook.app.policies.refresh()
            response = await webhook.validate(review(pod(str(image.reference))))
            assert (response.allowed, reasons(webhook, response)) == (False, ["TrustedRootUnavailable"])
            webhook.write_policy("private", trust_root_of(PRIVATE))
            assert await webhook.app.policies.refresh()
            assert (await webhook.validate(review(pod(str(image.reference))))).allowed

    async def test_two_certificates_of_an_identity_are_a_single_signer(self, cluster: Cluster) -> None:
        """Rule 5: the signer is issuer and subject, never the ephemeral key."""
        image = cluster.image(SHAPES["cosign 2, annotations"])
        twice = [trusting(), {**trusting(claims=CLAIMS), "name": "again"}]
        spec: dict[str, Any] = {
            "authorities": twice,
            "require": [{"name": "two", "signature": {"threshold": 2, "of": ["ci", "again"]}}],
        }
        other_key = PRIVATE.ca.certify(signing_key("another ephemeral"), Identity(claims=CLAIMS))
        SHAPES["bundle, Rekor 1"](cluster.registry, image, PRIVATE, other_key)
        async with cluster.webhook() as webhook:
            webhook.write_policy("corp", policy(**spec))
            assert await webhook.app.policies.refresh()
            response = await webhook.validate(review(pod(str(image.reference))))
            assert (response.allowed, reasons(webhook, response)) == (False, ["ThresholdNotMet"])
