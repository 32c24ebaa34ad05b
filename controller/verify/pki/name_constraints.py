"""Name constraints: check that every CA may certify the names below it (RFC 5280 sections 4.2.1.10, 6.1.3 (b), (c)).

If a constraint applies to a name that cannot be compared, the certificate is refused, as section 4.2.1.10 demands.

A CA certificate may list permitted and excluded *subtrees* of names. With the permitted email subtree `acme.com`, for
example, a certificate below it may name `anna@acme.com` but not `anna@other.com`. `chain.py` calls `check`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.x509.oid import NameOID

from controller.base.errors import Code, Refused, over_fixed_limit
from controller.verify.certificates import Certificate
from controller.verify.pki.subject import canonical

_MAX_COMPARISONS: Final = 100_000
"""The limit for the number of a certificate's names times the number of constraints of a CA above it."""
_HOST: Final = re.compile(r"[a-z0-9_-]+(\.[a-z0-9_-]+)*\.?", re.ASCII)


class _IncomparableError(Exception):
    """The name is malformed and cannot be compared."""


def check(chain: Sequence[Certificate]) -> None:
    """Check the names of every certificate against the constraints of every CA above it.

    `chain` begins with the signer's certificate and ends with the trust anchor. The constraints of the anchor apply, too
    (RFC 5937): an administrator sees them in the trust store and relies on them.

    Raises:
        Refused: `CertificateInvalid`, `LimitExceeded`.
    """
    for issuer_index, issuer in enumerate(chain):
        constraints = issuer.extension(x509.NameConstraints)
        if constraints is None:
            continue
        for index, certificate in enumerate(chain[:issuer_index]):
            # A self-issued CA certificate is exempt (section 6.1.3 (b)). The signer's certificate (index 0) never is.
            is_exempt = index > 0 and certificate.self_issued
            if not is_exempt:
                _check_names(certificate, issuer, constraints.value)


def _check_names(certificate: Certificate, issuer: Certificate, constraints: x509.NameConstraints) -> None:
    names = _constrained_names(certificate)
    permitted, excluded = constraints.permitted_subtrees or (), constraints.excluded_subtrees or ()
    count = len(names) * (len(permitted) + len(excluded))
    if count > _MAX_COMPARISONS:
        message = f"certificate {certificate.subject[:120]} has too many names for its name constraints"
        raise over_fixed_limit(message, expected=f"at most {_MAX_COMPARISONS} comparisons", found=str(count))
    for kind, name in names:
        permitted_of_kind = [tree.value for tree in permitted if type(tree) is kind]
        excluded_of_kind = [tree.value for tree in excluded if type(tree) is kind]
        if not permitted_of_kind and not excluded_of_kind:
            continue
        if not _is_allowed(kind, name, permitted_of_kind, excluded_of_kind):
            name_text = name.rfc4514_string() if isinstance(name, x509.Name) else str(name)
            raise Refused(
                Code.CERTIFICATE_INVALID,
                f"certificate {certificate.subject[:120]} has a name that its CA may not certify (RFC 5280)",
                expected=f"a name within the constraints of {issuer.subject[:120]}",
                found=name_text[:160],
            )


def _constrained_names(certificate: Certificate) -> list[tuple[type[x509.GeneralName], Any]]:
    """Return the subject, the email addresses in it, and the subject alternative names, as pairs of kind and name."""
    names: list[tuple[type[x509.GeneralName], Any]] = []
    subject = certificate.parsed.subject
    if subject.rdns:
        names.append((x509.DirectoryName, subject))
    emails = subject.get_attributes_for_oid(NameOID.EMAIL_ADDRESS)
    names += [(x509.RFC822Name, str(email.value)) for email in emails]
    alternatives = certificate.extension(x509.SubjectAlternativeName)
    if alternatives:
        names += [(type(name), name.value) for name in alternatives.value]
    return names


def _is_allowed(kind: type[x509.GeneralName], name: Any, permitted: Sequence[Any], excluded: Sequence[Any]) -> bool:
    """Return whether the name is in a permitted subtree and in no excluded subtree. An empty `permitted` permits all."""
    contains = _CONTAINS_BY_KIND.get(kind)
    if contains is None:  # names of this kind cannot be compared
        return False
    try:
        if permitted and not any(contains(subtree, name) for subtree in permitted):
            return False
        return not any(contains(subtree, name) for subtree in excluded)
    except _IncomparableError:
        return False


def _contains_host(subtree: str, host: str, *, with_subdomains: bool = False) -> bool:
    """Return whether `subtree` contains the host.

    A subtree contains the host of the same name; with a leading period, or `with_subdomains`, also the hosts below it. The
    empty subtree contains every host.
    """
    if not _HOST.fullmatch(host.lower()):
        raise _IncomparableError
    subtree, host = subtree.lower().removesuffix("."), host.lower().removesuffix(".")
    if not subtree or host == subtree:
        return True
    if subtree.startswith("."):
        return host.endswith(subtree)
    return with_subdomains and host.endswith(f".{subtree}")


def _contains_email(subtree: str, name: str) -> bool:
    """Return whether `subtree` contains the address. A subtree is a whole address, a host, or a `.domain`."""
    if "@" not in name:
        raise _IncomparableError
    local_part, _, host = name.rpartition("@")
    subtree_local_part, _, subtree_host = subtree.rpartition("@")
    if "@" in subtree and subtree_local_part != local_part:
        return False
    return _contains_host(subtree_host, host)


def _contains_uri(subtree: str, name: str) -> bool:
    """Compare the host. A URI without a host name (relative, or with an IP address) is refused (section 4.2.1.10)."""
    try:
        parts = urlsplit(name)
        host = parts.hostname
    except ValueError:
        raise _IncomparableError from None
    if not parts.scheme or not host:
        raise _IncomparableError
    is_ipv4_address = host.rpartition(".")[2].isdecimal()  # no host name ends with a label of digits
    if is_ipv4_address:
        raise _IncomparableError
    return _contains_host(subtree, host)


def _contains_name(subtree: x509.Name, name: x509.Name) -> bool:
    """Return whether a distinguished name begins with the parts of `subtree`."""
    prefix = canonical(subtree)
    return canonical(name)[: len(prefix)] == prefix


_CONTAINS_BY_KIND: Final[Mapping[type[x509.GeneralName], Callable[[Any, Any], bool]]] = {
    x509.DNSName: lambda subtree, name: _contains_host(subtree, name, with_subdomains=True),
    x509.RFC822Name: _contains_email,
    x509.UniformResourceIdentifier: _contains_uri,
    x509.DirectoryName: _contains_name,
    x509.IPAddress: lambda subtree, address: address in subtree,
}
"""Whether a subtree contains a name. If a constraint applies to a name of another kind, the certificate is refused."""
