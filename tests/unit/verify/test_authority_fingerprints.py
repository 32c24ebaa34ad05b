"""Results are cached by an authority's fingerprint, so two authorities that can give different results must not share one.

The table changes each input of each kind of authority in turn. An *input* is a parameter of the constructor, or a field of
a value in it: `keys.window.end` is the end of the window of the first key.
"""

import dataclasses
import importlib
import inspect
import pkgutil
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import pytest
from msgspec import Struct

from controller.base.errors import Code, Reason
from controller.base.model.document_places import StoredAs
from controller.base.model.validity import Window
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.verify import authorities, keys
from controller.verify.authorities.identity import IdentityPattern, TrustedIdentity
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.authorities.keyring import KeyRing
from controller.verify.authorities.openpgp import OpenPgpAuthority
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.stored_documents import DocumentAuthority
from controller.verify.authorities.unavailable import DisabledAuthority, IncompleteAuthority, UnavailableAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation, VerifyTimestamp
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.certificates import Certificate
from controller.verify.keys import NamedKey, PublicKey
from controller.verify.pki import subject
from controller.verify.roots import TrustedRoot
from tests.support.signers import openpgp, pki
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore


class Same(NamedTuple):
    """A change that is left out of the fingerprint on purpose, so that equal trust shares its results."""

    value: object


class Kind(NamedTuple):
    """The arguments for an authority, and the other values of each input."""

    arguments: Mapping[str, Any]
    changes: Mapping[str, list[object]]


WHOLE_VALUES = (Certificate, PublicKey, Reason, TrustedRoot)
"""No authority leaves out a part of these, so the table replaces them as a whole."""

KEY, SECOND_KEY, THIRD_KEY = (
    NamedKey(name, keys.parse(signing_key(name).public_pem.encode())) for name in ("release", "second", "third")
)
ROOT, OTHER_ROOT = PrivateSigstore().root(), PrivateSigstore("other").root()
ANCHOR, SECOND_ANCHOR, THIRD_ANCHOR = (pki.root(company).read for company in ("Acme", "Second", "Third"))
SUBJECT, SECOND_SUBJECT, THIRD_SUBJECT = (subject.parse(f"C=DE, ST=Berlin, O=Acme, CN={name}") for name in "abc")
IDENTITY, SECOND_IDENTITY = (
    TrustedIdentity(IdentityPattern("exact", "https://issuer.example.com"), IdentityPattern("exact", f"{name}@example.com"))
    for name in ("ci", "second")
)
ANCHORS = (ANCHOR, SECOND_ANCHOR)
STORE_CHANGES: list[object] = [(ANCHOR, THIRD_ANCHOR), (ANCHOR,), (), Same(ANCHORS[::-1])]
SMALLER_LIMITS = Limits(attestation_bytes=1 << 20)
REVOKED = frozenset({"ab" * 32})
REASON = Reason(Code.KEY_UNAVAILABLE, "Secret shop/keys does not exist")


def key_ring(*names: str) -> KeyRing:
    return KeyRing.parse(openpgp.ring(*map(openpgp.openpgp_key, names)), "keyring", Limits())


INNER_CHANGES = [KeyedAuthority("ci", [SECOND_KEY]), Same(KeyedAuthority("renamed", [KEY]))]
TABLE: Mapping[type, Kind] = {
    KeyedAuthority: Kind(
        {"name": "ci", "keys": (KEY, SECOND_KEY), "root": ROOT},
        {
            "name": [Same("renamed")],
            "keys": [(KEY,), (KEY, SECOND_KEY, THIRD_KEY), Same((SECOND_KEY, KEY))],
            "keys.name": [Same("renamed")],
            "keys.key": [THIRD_KEY.key],
            "keys.window": [Window(1.0, 2.0)],
            "keys.window.start": [1.0],
            "keys.window.end": [1.0],
            "root": [OTHER_ROOT, None],
            "log_required": [True],
            "limits": [SMALLER_LIMITS],
        },
    ),
    KeylessAuthority: Kind(
        {"name": "ci", "root": ROOT, "identities": (IDENTITY, SECOND_IDENTITY)},
        {
            "name": [Same("renamed")],
            "root": [OTHER_ROOT, None],
            "identities": [(IDENTITY,), Same((SECOND_IDENTITY, IDENTITY))],
            "identities.issuer": [IdentityPattern("exact", "https://other"), IdentityPattern("glob", IDENTITY.issuer.text)],
            "identities.subject": [IdentityPattern("exact", "other"), IdentityPattern("regex", IDENTITY.subject.text)],
            "identities.claims": [{"sourceRepositoryRef": "refs/heads/main"}, {"sourceRepositoryRef": "refs/heads/next"}],
            "identities.claim_patterns": [
                (("sourceRepositoryRef", IdentityPattern("glob", pattern)),) for pattern in ("refs/tags/*", "refs/heads/*")
            ],
            "identities.insecure_any_subject": [True],
            "log_required": [False],
            "revoked": [REVOKED],
            "limits": [SMALLER_LIMITS],
        },
    ),
    X509Authority: Kind(
        {
            "name": "ci",
            "stores": TrustAnchors(ANCHORS, ANCHORS, ANCHORS),
            "identities": (SUBJECT, SECOND_SUBJECT),
            "root": ROOT,
        },
        {
            "name": [Same("renamed")],
            "stores": [TrustAnchors(ca=ANCHORS), TrustAnchors(signing_authority=ANCHORS)],
            "stores.ca": STORE_CHANGES,
            "stores.signing_authority": STORE_CHANGES,
            "stores.tsa": STORE_CHANGES,
            "identities": [(SUBJECT,), None, Same((SECOND_SUBJECT, SUBJECT))],
            "identities.values": [THIRD_SUBJECT.values],
            "identities.text": [Same("another spelling")],
            "level": [Level.PERMISSIVE, Level.AUDIT],
            "revocation": list(Revocation),
            "root": [OTHER_ROOT, None],
            "log_required": [True],
            "revoked": [REVOKED],
            "limits": [SMALLER_LIMITS],
            "verify_timestamp": [VerifyTimestamp.AFTER_CERT_EXPIRY],
            "signing_profiles": [[f"arn:aws:signer:eu-west-1:111122223333:/signing-profiles/{name}"] for name in "ab"],
        },
    ),
    OpenPgpAuthority: Kind(
        {"name": "ci", "ring": key_ring("a", "b")},
        {
            "name": [Same("renamed")],
            "ring": [key_ring("a"), key_ring("a", "c"), Same(key_ring("b", "a"))],
            "limits": [SMALLER_LIMITS],
        },
    ),
    DocumentAuthority: Kind(
        {"inner": KeyedAuthority("ci", [KEY]), "stored_as": frozenset({StoredAs.SIGNED_INDEX}), "limits": Limits()},
        {
            "inner": INNER_CHANGES,
            "stored_as": [frozenset({StoredAs.SIGNED_MANIFEST}), frozenset({StoredAs.SIGNED_INDEX, StoredAs.ATTESTATION})],
            "limits": [SMALLER_LIMITS],
        },
    ),
    UnavailableAuthority: Kind(
        {"name": "ci", "what": "key release", "reason": REASON},
        {
            "name": [Same("renamed")],
            "what": ["key second"],
            "reason": [replace(REASON, message="forbidden"), replace(REASON, code=Code.INVALID_KEY)],
            "code": [Code.KEY_UNAVAILABLE],
        },
    ),
    DisabledAuthority: Kind(
        {"name": "ci", "uris": ["hashivault://release"]},
        {"name": [Same("renamed")], "uris": [["hashivault://second"]]},
    ),
    IncompleteAuthority: Kind(
        {"known": KeyedAuthority("ci", [KEY]), "missing": UnavailableAuthority("ci", "key second", REASON)},
        {"known": INNER_CHANGES, "missing": [UnavailableAuthority("ci", "key third", REASON)]},
    ),
}


def with_change(holder: Any, path: list[str], value: object) -> Any:
    """Return a copy with `value` at the path. In a tuple, the path continues at the first item."""
    if not path:
        return value
    if isinstance(holder, tuple):
        return (with_change(holder[0], path, value), *holder[1:])
    name, *rest = path
    if isinstance(holder, Mapping):
        return {**holder, name: with_change(holder.get(name), rest, value)}
    return replace(holder, **{name: with_change(getattr(holder, name), rest, value)})


def inputs_in(path: str, value: Any) -> Iterator[str]:
    """Yield the path, and the paths of all fields in its value."""
    yield path
    value = value[0] if isinstance(value, tuple) and value else value
    names: tuple[str, ...] = ()
    if isinstance(value, Struct):
        names = value.__struct_fields__
    elif dataclasses.is_dataclass(value):
        names = tuple(field.name for field in dataclasses.fields(value))
    for name in () if isinstance(value, WHOLE_VALUES) else names:
        yield from inputs_in(f"{path}.{name}", getattr(value, name))


@pytest.mark.parametrize(
    ("kind", "path"),
    [(kind, path) for kind, entry in TABLE.items() for path in entry.changes],
    ids=lambda each: getattr(each, "__name__", each),
)
def test_an_input_changes_the_fingerprint_unless_it_is_left_out_on_purpose(kind: type, path: str) -> None:
    arguments, changes = TABLE[kind]
    original = kind(**arguments).fingerprint
    seen = {original}
    assert changes[path]
    for change in changes[path]:
        value = change.value if isinstance(change, Same) else change
        fingerprint = kind(**with_change(arguments, path.split("."), value)).fingerprint
        assert fingerprint == original if isinstance(change, Same) else fingerprint not in seen, change
        seen.add(fingerprint)


@pytest.mark.parametrize("kind", TABLE, ids=lambda kind: kind.__name__)
def test_every_input_has_a_row(kind: type) -> None:
    arguments, changes = TABLE[kind]
    parameters = inspect.signature(kind).parameters.values()
    assert {path for each in parameters for path in inputs_in(each.name, arguments.get(each.name, each.default))} == set(
        changes
    )


def test_every_kind_of_authority_is_in_the_table() -> None:
    modules = [
        importlib.import_module(each.name)
        for each in pkgutil.walk_packages(authorities.__path__, f"{authorities.__name__}.")
    ]
    classes = {
        each
        for module in modules
        for each in vars(module).values()
        if inspect.isclass(each) and each.__module__ == module.__name__
    }
    assert {each for each in classes if hasattr(each, "verify")} - {KeyRing} == set(TABLE)
