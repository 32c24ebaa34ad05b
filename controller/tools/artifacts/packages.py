"""Attestations of Python packages, and registry signatures and attestations of npm packages.

- https://packaging.python.org/specifications/index-hosted-attestations/ (PEP 740)
- https://docs.npmjs.com/about-registry-signatures and https://github.com/npm/provenance

The functions check that an attestation names the expected package, and return `Piece`s: unverified evidence for a policy.
A `Piece` of an attestation also has the hash of the package file. The later verification requires that hash in the subject.
"""

import base64
import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final
from urllib.parse import unquote

from packaging.utils import parse_sdist_filename, parse_wheel_filename

from controller.base.errors import Code, Invalid, Refused
from controller.base.model.evidence import Envelope, Evidence
from controller.base.model.reference import Digest
from controller.base.model.validity import Window
from controller.base.parsing.strict_json import array_member, decode_member, object_member, optional_string_member
from controller.base.settings import Limits
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.json_signatures import parse_bundle
from controller.tools.artifacts.signed import MAX_SIGNATURES, Piece, wrap_signature
from controller.verify import keys
from controller.verify.formats import statement
from controller.verify.keys import NamedKey

PREDICATE_TYPES: Final = {
    "python": ("https://docs.pypi.org/attestations/publish/v1", "https://slsa.dev/provenance/v1"),
    "npm": ("https://slsa.dev/provenance/v1", "https://slsa.dev/provenance/v0.2"),
}
"""The predicate types of the attestations that publishers attach to packages, by ecosystem."""
_PYTHON_DOCUMENT: Final = "PEP 740 attestation"
_NPM_DOCUMENT: Final = "npm metadata"


def parse_distribution_name(filename: str) -> tuple[object, ...]:
    """Return the normalized parts of the name of a wheel or sdist. The first is the project."""
    try:
        return parse_wheel_filename(filename) if filename.endswith(".whl") else parse_sdist_filename(filename)
    except ValueError:
        raise Refused(Code.WRONG_FORMAT, "not the name of a wheel or sdist", found=filename[:200]) from None


def read_python_attestations(document: Mapping[str, Any], filename: str, sha256: Digest, limits: Limits) -> list[Piece]:
    """Read an attestation, or the provenance object of an index. Its `publisher` is not signed, and is ignored."""
    attestations = [document]
    if "attestation_bundles" in document:
        groups = object_array(document, "attestation_bundles", _PYTHON_DOCUMENT)
        attestations = [item for group in groups for item in object_array(group, "attestations", _PYTHON_DOCUMENT)]
    if any(item.get("version") != 1 for item in (document, *attestations)):
        raise Refused(Code.MALFORMED, f"not a {_PYTHON_DOCUMENT} of version 1")
    pieces = []
    for attestation in attestations:
        evidence = parse_bundle(json.dumps(_as_bundle(attestation)).encode(), limits)
        name = _subject_name(evidence, limits)
        # Compare the parsed names, because one file can be spelled in several ways, such as `Foo_Bar` and `foo_bar`.
        if parse_distribution_name(name) != parse_distribution_name(filename):
            raise _wrong_package_error(filename, name)
        pieces.append(Piece(evidence, sha256))
    return pieces


def _as_bundle(attestation: Mapping[str, Any]) -> dict[str, Any]:
    """Return a PEP 740 attestation as a Sigstore bundle, which has the same parts under different names."""
    material = object_member(attestation, "verification_material", _PYTHON_DOCUMENT)
    envelope = object_member(attestation, "envelope", _PYTHON_DOCUMENT)
    return {
        "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
        "verificationMaterial": {
            "certificate": {"rawBytes": material.get("certificate")},
            "tlogEntries": material.get("transparency_entries"),
        },
        "dsseEnvelope": {
            "payloadType": statement.PAYLOAD_TYPE,
            "payload": envelope.get("statement"),
            "signatures": [{"sig": envelope.get("signature")}],
        },
    }


def read_npm_evidence(document: Mapping[str, Any], package: str, sha512: Digest, limits: Limits) -> list[Piece]:
    """Read the metadata of a version, the registry's list of attestations, or a bundle. `package` is `NAME@VERSION`."""
    # The registry signs the text `NAME@VERSION:sha512-HASH`. Build it from the expected name and the file's own hash,
    # because the name and hash in the metadata are not trusted.
    base64_hash = base64.b64encode(bytes.fromhex(sha512.hex)).decode()
    message = f"{package}:sha512-{base64_hash}".encode()
    signatures = object_array(object_member(document, "dist", _NPM_DOCUMENT), "signatures", _NPM_DOCUMENT)
    pieces = [wrap_signature(Content.of(message), decode_member(entry, "sig", _NPM_DOCUMENT)) for entry in signatures]
    bundles = [entry.get("bundle") for entry in object_array(document, "attestations", _NPM_DOCUMENT)]
    if "mediaType" in document:  # the document is itself a bundle
        bundles = [document]
    for bundle in bundles:
        evidence = parse_bundle(json.dumps(bundle).encode(), limits)
        name = unquote(_subject_name(evidence, limits))
        if name != f"pkg:npm/{package}":
            raise _wrong_package_error(f"pkg:npm/{package}", name)
        pieces.append(Piece(evidence, sha512))
    return pieces


def registry_keys(document: Mapping[str, Any]) -> list[NamedKey]:
    """Read the response of an npm registry at `/-/npm/v1/keys`."""
    field = "registry_keys"
    named_keys = []
    try:
        for entry in object_array(document, "keys", field):
            expires = optional_string_member(entry, "expires", field)
            window = Window(start=None, end=datetime.fromisoformat(expires).timestamp() if expires else None)
            key = keys.parse(decode_member(entry, "key", field), field)
            named_keys.append(NamedKey(name="", key=key, window=window))
    except (Refused, ValueError) as error:
        raise Invalid(Code.INVALID_KEY, "is invalid", field=field, found=str(error)[:120]) from None
    return named_keys


def object_array(
    document: Mapping[str, Any], name: str, document_name: str, limit: int = MAX_SIGNATURES
) -> list[Mapping[str, Any]]:
    """Return the array of objects `name`; empty if it is missing."""
    items = array_member(document, name, document_name, limit=limit)
    if not all(isinstance(item, dict) for item in items):
        raise Refused(Code.MALFORMED, f"{document_name}.{name} must contain objects")
    return items


def _subject_name(evidence: Evidence, limits: Limits) -> str:
    subjects = statement.parse(evidence.content.payload, limits).subjects if isinstance(evidence.content, Envelope) else ()
    if len(subjects) != 1:
        raise Refused(Code.MALFORMED, "the attestation of a package must have one subject", found=str(len(subjects)))
    return subjects[0].name


def _wrong_package_error(expected: str, found: str) -> Refused:
    return Refused(Code.WRONG_IDENTITY, "the attestation is for another package", expected=expected, found=found[:200])
