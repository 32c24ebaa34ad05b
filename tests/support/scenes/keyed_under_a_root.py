"""Bundles that are signed with a key and recorded in a private transparency log."""

from typing import Any

import pytest

from controller.base.errors import Reason, Refused
from controller.base.model.evidence import Evidence
from controller.base.model.validity import ALWAYS, Window
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE
from controller.tools.demo.signing_keys import SigningKey
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.keys import NamedKey
from controller.verify.roots import TrustedRoot
from tests.support.builders.evidence import IMAGE, statement
from tests.support.signers import rekor
from tests.support.signers.authorities import b64
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import NOW, PrivateSigstore, raw_signature

SIGSTORE = PrivateSigstore()
ROOT = SIGSTORE.root()
KEY = signing_key("managed")


def verifier_with_root(
    *, root: TrustedRoot | None = ROOT, window: Window = ALWAYS, log_required: bool = False, key: SigningKey = KEY
) -> KeyedAuthority:
    named = NamedKey("h1", keys.parse(key.public_pem.encode()), window)
    return KeyedAuthority("release", [named], root=root, log_required=log_required)


def keyed_bundle(*, logged: bool = True, stamp: float | None = None) -> dict[str, Any]:
    envelope = payloads.envelope(statement(COSIGN_SIGN), KEY)
    material: dict[str, Any] = {}
    if logged:
        material["tlogEntries"] = [SIGSTORE.rekor1.entry(rekor.dsse(b"", envelope, KEY.public_pem.encode()))]
    if stamp is not None:
        stamped = b64(SIGSTORE.tsa.stamp(raw_signature(envelope), stamp))
        material["timestampVerificationData"] = {"rfc3161Timestamps": [{"signedTimestamp": stamped}]}
    return {
        "mediaType": SIGSTORE_BUNDLE,
        "verificationMaterial": {"publicKey": {"hint": KEY.hint}, **material},
        **payloads.bundle_envelope(envelope),
    }


def stamped_bundle(content: bytes, key: SigningKey, time: float) -> bytes:
    """A bundle of a statement with a timestamp."""
    envelope = payloads.envelope(content, key)
    stamps = {"rfc3161Timestamps": [{"signedTimestamp": b64(SIGSTORE.tsa.stamp(raw_signature(envelope), time))}]}
    return payloads.bundle(payloads.bundle_envelope(envelope), key.hint, timestampVerificationData=stamps)


def refusal_reason(verifier: KeyedAuthority, piece: Evidence, now: float = NOW) -> Reason:
    with pytest.raises(Refused) as caught:
        verifier.verify(piece, IMAGE, now)
    return caught.value.reason
