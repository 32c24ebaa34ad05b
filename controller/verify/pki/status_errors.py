"""The errors that the checks of OCSP responses and of revocation lists share."""

import math
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm

from controller.base.errors import Code, Refused
from controller.verify.certificates import Certificate

PARSE_ERRORS: Final = (
    ValueError,
    TypeError,
    UnsupportedAlgorithm,
    x509.InvalidVersion,
    x509.DuplicateExtension,
    x509.UnsupportedGeneralNameType,
)
"""The exceptions of `cryptography` for malformed input. It parses lazily, so reading an attribute can raise them."""


def revoked_error(certificate: Certificate, found: str, *, until: float = math.inf) -> Refused:
    """Return the error for a revoked certificate. `until` is finite if the revocation may be withdrawn."""
    message = f"certificate {certificate.subject[:120]} was revoked"
    return Refused(Code.CERTIFICATE_REVOKED, message, found=found, until=until)


def response_error(why: str, found: str = "", *, expected: str = "") -> Refused:
    """Return the error for an OCSP response or revocation list that does not show the status of a certificate."""
    return Refused(Code.REVOCATION_UNKNOWN, f"the response {why}", expected=expected[:120], found=found[:120])
