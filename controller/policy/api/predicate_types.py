"""Predicate types of in-toto statements, and cosign's short names for them.

They are the values of `cosign attest --type` (cosign, pkg/cosign/attestation and cmd/cosign/cli/options/predicate.go).

A policy may write `predicateType: cyclonedx`. `resolve` turns this into the URI when the policy is compiled, and
`matches_type` compares the URI with the type of a signed statement.
"""

import difflib
import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from controller.base.errors import Code, Invalid
from controller.base.model.evidence import COSIGN_SIGN_PREDICATE

SPDX: Final = "https://spdx.dev/Document"
CYCLONEDX: Final = "https://cyclonedx.org/bom"
VULN: Final = "https://cosign.sigstore.dev/attestation/vuln/v1"
OPENVEX: Final = "https://openvex.dev/ns"
IN_TOTO_VULNS: Final = tuple(f"https://in-toto.io/attestation/vulns{version}" for version in ("/v0.2", "/v0.1", ""))
"""in-toto's type for scans. Its specification defines the type without a version, but its example has a version."""

ALIASES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "custom": "https://cosign.sigstore.dev/attestation/v1",
        "slsaprovenance": "https://slsa.dev/provenance/v0.2",
        "slsaprovenance02": "https://slsa.dev/provenance/v0.2",
        "slsaprovenance1": "https://slsa.dev/provenance/v1",
        "spdx": SPDX,
        "spdxjson": SPDX,
        "cyclonedx": CYCLONEDX,
        "link": "https://in-toto.io/Link/v1",
        "vuln": VULN,
        "openvex": OPENVEX,
    }
)

_TYPES_BY_COSIGN_1_NAME: Final = {
    "https://cyclonedx.org/schema": CYCLONEDX,
    "cosign.sigstore.dev/attestation/vuln/v1": VULN,
    "cosign.sigstore.dev/attestation/v1": ALIASES["custom"],
}
"""The names that cosign 1 wrote for the same types (CycloneDX: https://github.com/in-toto/in-toto-golang/pull/188)."""
_VERSIONED_TYPES: Final = frozenset({SPDX, CYCLONEDX, OPENVEX})
_URI: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]{0,31}:[\x21-\x7e]{1,1000}", re.ASCII)
_VERSION_SUFFIX: Final = re.compile(r"/v[0-9]{1,4}(\.[0-9]{1,4}){0,3}", re.ASCII)


def resolve(written: str, field: str) -> str:
    """Return the predicate type for a short name or URI.

    Raises:
        Invalid: `InvalidPolicy` for an unknown short name. Also for the type of cosign's image signatures, because a
            signature must never count as an attestation.
    """
    uri = ALIASES.get(written, written)
    if uri == COSIGN_SIGN_PREDICATE:
        raise Invalid(
            Code.INVALID_POLICY,
            "this predicate type is an image signature, not an attestation",
            field=field,
            expected="a `signature` requirement",
        )
    if _URI.fullmatch(uri):
        return uri
    similar_names = difflib.get_close_matches(written, ALIASES, n=1)
    hint = f"{similar_names[0]} (did you mean it?)" if similar_names else f"a URI or one of {', '.join(ALIASES)}"
    raise Invalid(Code.INVALID_POLICY, "is not a predicate type", field=field, expected=hint, found=repr(written[:80]))


def matches_type(statement_type: str, required_type: str) -> bool:
    """Whether the predicate type of a signed statement is the type that a policy requires.

    The statement may use cosign 1's name for the type. For SPDX, CycloneDX and OpenVEX, it may also append a version
    (`https://spdx.dev/Document/v2.3`).
    """
    if statement_type == required_type:
        return True
    if _TYPES_BY_COSIGN_1_NAME.get(statement_type) == required_type:
        return True
    if required_type not in _VERSIONED_TYPES or not statement_type.startswith(required_type):
        return False
    suffix = statement_type.removeprefix(required_type)
    return _VERSION_SUFFIX.fullmatch(suffix) is not None
