"""Cases for keys and certificates in Secrets and ConfigMaps."""

from collections.abc import Callable
from typing import Any

from controller.base.model.evidence import Evidence
from controller.policy.api.files import Document
from tests.support.builders.policies import (
    IMAGE_NAME,
    config_map,
    secret,
    spec,
)
from tests.support.signers import openpgp
from tests.support.signers import pki as certificates
from tests.support.signers.keys import signing_key
from tests.support.signers.timestamps import TimestampAuthority
from tests.support.tables.policy_fields.case import FieldCase
from tests.support.tables.policy_fields.specs import ANCHOR, BY_AUTHORITY, CLOCK, SIGNED, STAMPED, notary, pki

CASES: dict[str, FieldCase] = {}
RIGHT = {"namespace": "sec", "name": "right", "key": "right"}
WRONG = {"namespace": "other", "name": "wrong", "key": "wrong"}
KINDS_OF_OBJECTS = {"secretKeyRef": secret, "configMapKeyRef": config_map}


def objects(reference: str, right: str, wrong: str) -> tuple[Document, ...]:
    """An object with the right content in the right key, and three that each differ in one field of the reference."""
    make = KINDS_OF_OBJECTS[reference]
    return (make("right", right=right, wrong=wrong), make("wrong", right=wrong), make("right", "other", right=wrong))


def reference_cases(
    path: str, right: str, wrong: str, build: Callable[[dict[str, Any]], dict[str, Any]], code: str, *evidence: Evidence
) -> dict[str, FieldCase]:
    """Cases for all kinds of references, and for all their fields."""
    cases = {}
    for kind in KINDS_OF_OBJECTS:
        good = build({kind: RIGHT})
        context = {"documents": objects(kind, right, wrong)}
        for name in ("", *RIGHT):
            other = build({kind: {**RIGHT, name: WRONG[name]} if name else {**RIGHT, "name": "wrong"}})
            where = f"{path}.{kind}.{name}".rstrip(".")
            cases[where] = FieldCase(good, other, ("Allow", "Deny"), code, evidence, context)
    return cases


def key_from(reference: dict[str, Any]) -> dict[str, Any]:
    return spec({"name": "release", "keys": [reference]})


def ring_from(reference: dict[str, Any]) -> dict[str, Any]:
    return spec({"name": "vendor", "openpgp": {"keyring": reference}})


ROOT, EVIL = certificates.root().pem.decode(), certificates.root("Evil").pem.decode()
CASES |= reference_cases(
    "authorities.keys", signing_key().public_pem, signing_key("foreign").public_pem, key_from, "WrongKey", *SIGNED
)
CASES |= reference_cases(
    "authorities.openpgp.keyring",
    openpgp.armored(openpgp.openpgp_key()),
    openpgp.armored(openpgp.openpgp_key("old")),
    ring_from,
    "WrongKey",
    openpgp.claim_signature(openpgp.openpgp_key(), name=f"{IMAGE_NAME}:latest"),
)
CASES |= reference_cases(
    "authorities.x509.stores.ca", ROOT, EVIL, lambda ref: pki(stores={"ca": ref}), "CertificateUntrusted", notary()
)
CASES |= reference_cases(
    "authorities.x509.stores.signingAuthority",
    ROOT,
    EVIL,
    lambda ref: pki(stores={"signingAuthority": ref}),
    "CertificateUntrusted",
    BY_AUTHORITY,
)
CASES |= reference_cases(
    "authorities.x509.stores.tsa",
    CLOCK.root.pem.decode(),
    TimestampAuthority("other clock").root.pem.decode(),
    lambda ref: pki(stores={"ca": ANCHOR, "tsa": ref}),
    "TimestampUntrusted",
    STAMPED,
)
