"""A strict reader of untrusted X.509 certificates."""

from controller.verify.certificates.x509 import (
    ANY_USAGE,
    CODE_SIGNING,
    FULCIO_CLAIMS,
    TIME_STAMPING,
    AlternativeName,
    Certificate,
    parse,
)

__all__ = [
    "ANY_USAGE",
    "CODE_SIGNING",
    "FULCIO_CLAIMS",
    "TIME_STAMPING",
    "AlternativeName",
    "Certificate",
    "parse",
]
