"""Keys, certificates and identities of policies are parsed at compile time, not per request."""

import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any, Final

import pytest

from controller.base.settings import CacheSettings, Limits, RootSettings
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers import openpgp
from tests.support.signers.keyless import SHAPES, trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import root
from tests.support.signers.sigstore import PrivateSigstore

PRIVATE, KEY = PrivateSigstore("private"), signing_key()
AUTHORITIES: Final = (
    authority("release", KEY, trustRoot="public-good"),
    trusting(),
    {
        "name": "pki",
        "x509": {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme"]},
    },
    {"name": "vendor", "openpgp": {"keyring": {"armored": openpgp.armored(openpgp.openpgp_key())}}},
)
PARSERS: Final = {
    ("controller/verify/roots/trusted_root_json.py", "parse"),
    ("controller/verify/authorities/keyring.py", "KeyRing.parse"),
    ("controller/verify/authorities/x509_trust.py", "read_store"),
    ("controller/verify/pki/subject.py", "parse_all"),
    ("controller/verify/authorities/identity.py", "IdentityPattern.__init__"),
    ("controller/policy/compile/snapshot.py", "compile_policies"),
}


@contextmanager
def calls() -> Iterator[list[tuple[str, str]]]:
    """Record calls of the parsers in this thread and in new threads, because policies are compiled in a thread."""
    seen: list[tuple[str, str]] = []

    def note(frame: FrameType, event: str, _: Any) -> None:
        code = frame.f_code
        if event == "call":
            seen.extend(each for each in PARSERS if code.co_qualname == each[1] and code.co_filename.endswith(each[0]))

    for places in (sys, threading):
        places.setprofile(note)
    try:
        yield seen
    finally:
        for places in (sys, threading):
            places.setprofile(None)


@pytest.mark.slow
async def test_a_request_does_not_parse_keys_or_certificates_of_policies(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    of = [each["name"] for each in AUTHORITIES]
    require = [{"name": "signed", "signature": {"threshold": 2, "of": of}}]
    documents = {"corp": policy(authorities=list(AUTHORITIES), require=require), "private": trust_root_of(PRIVATE)}
    settings = local(
        registry.host,
        limits=Limits(lame_duck=0),
        cache=CacheSettings(tag_ttl=0, refusal_ttl=0),
        roots=RootSettings(refresh=0),
    )
    with calls() as compiled:
        async with Webhook(tmp_path / "app", documents, settings) as webhook:
            assert set(compiled) == PARSERS, "each of them, when policies are compiled"
            compiled.clear()
            for number in range(3):
                image = images.image("shop/web", str(number), content=str(number).encode())
                Signer(registry).sign(image, KEY)
                SHAPES["bundle, Rekor 2"](registry, image, PRIVATE, PRIVATE.holder())
                response = await webhook.validate(review(pod(str(image.reference))))
                assert (response.allowed, reasons(webhook, response)) == (True, [])
            assert compiled == []
