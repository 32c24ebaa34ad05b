"""A cluster that reaches only its own registry. The tests record every outgoing connection.

Trusted roots are inline or built in. They are never refreshed, and verification continues for years.
"""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, RootSettings
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import Clock, authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.keyless import PRIVATE_REPOSITORY, SHAPES, trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import EnvelopeSpec, envelope
from tests.support.signers.pki import NOW, root
from tests.support.signers.pki import signer as issued
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

PRIVATE, KEY, CLOCK = PrivateSigstore("private"), signing_key(), TimestampAuthority("air")
YEARS = 10 * 365 * 86400.0


class Outgoing:
    """Addresses of connections and names of DNS lookups, recorded with an audit hook of the interpreter."""

    def __init__(self) -> None:
        self.listening = False
        self.seen: set[str] = set()
        sys.addaudithook(self._note)

    def _note(self, event: str, arguments: tuple[Any, ...]) -> None:
        if not self.listening or event not in {"socket.connect", "socket.sendto", "socket.getaddrinfo"}:
            return
        where = arguments[:2] if event == "socket.getaddrinfo" else arguments[1]
        if isinstance(where, tuple):
            self.seen.add(":".join(map(str, where[:2])))


@pytest.fixture(scope="session")
def recorder() -> Outgoing:
    """An audit hook cannot be removed and slows the process down, so it is added late and only once."""
    return Outgoing()


@pytest.fixture
def outgoing(recorder: Outgoing) -> Iterator[set[str]]:
    recorder.seen.clear()
    recorder.listening = True
    yield recorder.seen
    recorder.listening = False


def keyless(name: str, root_name: str, **fields: Any) -> dict[str, Any]:
    identity = {"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}
    return {"name": name, "keyless": {"trustRoot": root_name, "identities": [identity]}, **fields}


def pki() -> dict[str, Any]:
    stores = {"ca": {"pem": root().pem.decode()}, "tsa": {"pem": CLOCK.root.pem.decode()}}
    return {"name": "pki", "x509": {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme"]}}


def stamped(raw: bytes) -> bytes:
    return CLOCK.token(raw, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,)))


def notarize(registry: EmbeddedRegistry, image: Any) -> None:
    described = image.descriptor()
    artifact = {name: described[name] for name in ("mediaType", "digest", "size")}
    raw = envelope(notation.JWS, issued(), EnvelopeSpec(artifact=artifact, stamp=stamped))
    Signer(registry).refer(image, notation.ARTIFACT, raw, {}, layer_type=notation.JWS)


@pytest.mark.slow
async def test_every_signature_format_is_verified_with_connections_only_to_the_registry(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, outgoing: set[str]
) -> None:
    authorities = [
        authority("release", KEY, trustRoot="private"),
        keyless("ci", "private"),
        keyless("private-repository", "private", transparencyLog="Optional"),
        pki(),
        keyless("public", "public-good"),
        keyless("github", "github", transparencyLog="Optional"),
    ]
    require = [{"name": "signed", "signature": {"threshold": 1, "of": [each["name"] for each in authorities]}}]
    documents = {"corp": policy(authorities=authorities, require=require), "private": trust_root_of(PRIVATE)}
    signed = {name: images.image("shop/web", f"v{n}", content=name.encode()) for n, name in enumerate((*SHAPES, "tail"))}
    by_key, by_company, unlogged, unsigned = (images.image("shop/web", tag, content=tag.encode()) for tag in "abcd")
    for name, attach in SHAPES.items():
        attach(registry, signed[name], PRIVATE, PRIVATE.holder())
    Signer(registry).sign(by_key, KEY)
    notarize(registry, by_company)
    PRIVATE_REPOSITORY(registry, unlogged, PRIVATE, PRIVATE.holder())
    good = [*(signed[name] for name in SHAPES), by_key, by_company, unlogged]
    clock = Clock(NOW)
    settings = local(registry.host, limits=Limits(lame_duck=0), roots=RootSettings(refresh=0, max_stale=1))
    async with Webhook(tmp_path / "app", documents, settings, clock) as webhook:
        for _ in range(2):
            for image in good:
                response = await webhook.validate(review(pod(str(image.reference))))
                assert (response.allowed, reasons(webhook, response)) == (True, []), image
            response = await webhook.validate(review(pod(str(unsigned.reference))))
            assert (response.allowed, reasons(webhook, response)) == (False, ["NoEvidence"])
            clock.pass_(YEARS)
            await webhook.app._engine.recompile_if_roots_changed(webhook.app.policies)
        ports = {registry.host.rpartition(":")[2], str(webhook.app.port), str(webhook.app.metrics_port)}
    assert {where.rpartition(":")[2] for where in outgoing} - ports == set(), outgoing
    assert {where.rpartition(":")[0] for where in outgoing} <= {"127.0.0.1", "localhost"}, outgoing
