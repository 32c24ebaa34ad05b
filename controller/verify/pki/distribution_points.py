"""Distribution points of revocation lists (RFC 5280 section 4.2.1.13): their URLs, names and reasons.

A certificate names the distribution points where its issuer publishes revocation lists. `revocation.py` requests the lists
from their URLs. `crl.py` compares a point's names with the names that the fetched list states, so that an attacker cannot
substitute the list of a different point.
"""

from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

from cryptography import x509
from msgspec import Struct

from controller.base.errors import Code, Undecided
from controller.base.settings import Limits
from controller.verify.certificates import Certificate

_LONGEST_URL: Final = 2048
ALL_REASONS: Final = frozenset(x509.ReasonFlags) - {x509.ReasonFlags.unspecified, x509.ReasonFlags.remove_from_crl}
"""The reasons to which a list may be limited (RFC 5280 section 4.2.1.13, ReasonFlags).

A certificate is good only if the lists without an entry for it cover all these reasons together."""


class Point(Struct, frozen=True):
    """A distribution point.

    Attributes:
        urls: The URLs of the list.
        names: All names of the distribution point.
        reasons: The revocation reasons that the list covers.
        issuers: The names of the issuers that may sign the list; empty if the issuer of the certificate signs it.
    """

    urls: tuple[str, ...]
    names: frozenset[x509.GeneralName]
    reasons: frozenset[x509.ReasonFlags] = ALL_REASONS
    issuers: tuple[x509.Name, ...] = ()


def for_full_lists(certificate: Certificate) -> tuple[Point, ...]:
    """Return the distribution points of full lists that the certificate names."""
    extension = certificate.extension(x509.CRLDistributionPoints)
    return read(extension.value if extension else (), certificate.parsed.issuer)


def for_delta_lists(certificate: Certificate) -> tuple[Point, ...]:
    """Return the distribution points of delta lists that the certificate names (section 4.2.1.15)."""
    extension = certificate.extension(x509.FreshestCRL)
    return read(extension.value if extension else (), certificate.parsed.issuer)


def read(points: Iterable[x509.DistributionPoint], issuer: x509.Name) -> tuple[Point, ...]:
    """Read distribution points; `issuer` is the name to which relative names are added."""
    return tuple(_read_point(point, issuer) for point in points)


def _read_point(point: x509.DistributionPoint, issuer: x509.Name) -> Point:
    # `crl_issuer` is set if another CA signs the list. A relative name is then relative to that CA's name.
    crl_issuer_names = point.crl_issuer or ()
    list_issuers = tuple(name.value for name in crl_issuer_names if isinstance(name, x509.DirectoryName))
    base_name = list_issuers[0] if list_issuers else issuer
    names = normalize_names(point.full_name, point.relative_name, base_name)
    if not names:
        # A distribution point without a name has the name of the issuer of its list (section 6.3.3 (b) (2) (i)).
        names = frozenset(crl_issuer_names)
    urls = tuple(name.value for name in point.full_name or () if isinstance(name, x509.UniformResourceIdentifier))
    return Point(urls=urls, names=names, reasons=covered_reasons(point.reasons), issuers=list_issuers)


def covered_reasons(stated: frozenset[x509.ReasonFlags] | None) -> frozenset[x509.ReasonFlags]:
    """Return the reasons that a list covers: all if the field is absent (None). An empty set covers no reason."""
    return ALL_REASONS if stated is None else stated


def normalize_names(
    full: Iterable[x509.GeneralName] | None, relative: x509.RelativeDistinguishedName | None, issuer: x509.Name
) -> frozenset[x509.GeneralName]:
    """Return the names of a distribution point in a form that can be compared.

    Schemes and hosts of URLs are case-insensitive (RFC 5280 section 7.4). A relative name is appended to the issuer's name.
    """
    if relative is not None:
        return frozenset({x509.DirectoryName(x509.Name([*issuer.rdns, relative]))})
    return frozenset({_normalize_name(name) for name in full or ()})


def _normalize_name(name: x509.GeneralName) -> x509.GeneralName:
    """Return a URL with its host in lower case and without port 80. A name that is not a URL is returned unchanged."""
    if not isinstance(name, x509.UniformResourceIdentifier) or not name.value.isascii():
        return name
    try:
        parts = urlsplit(name.value)
    except ValueError:
        return name
    host = parts.netloc.lower().removesuffix(":80")
    return x509.UniformResourceIdentifier(parts._replace(netloc=host).geturl())


def format_names(names: Iterable[x509.GeneralName]) -> str:
    """Return the names as text for messages."""
    return ", ".join(sorted(str(name.value) for name in names))


def require_usable_urls(urls: tuple[str, ...], certificate: Certificate, limits: Limits) -> tuple[str, ...]:
    """Return the URLs that can be fetched, in order.

    Raises:
        Undecided: `RevocationUnknown` if no URL can be fetched, or if `urls` has more than `revocation_urls` entries.
    """
    usable_urls = tuple(url for url in urls if is_usable(url))
    if usable_urls and len(urls) <= limits.revocation_urls:
        return usable_urls
    if usable_urls:
        problem = f"{len(urls)} places"  # too many URLs
    elif urls:
        problem = urls[0][:120]  # an example of the unusable URLs
    else:
        problem = "none"
    raise Undecided(
        Code.REVOCATION_UNKNOWN,
        f"cannot check whether certificate {certificate.subject[:120]} is revoked",
        expected=f"at most {limits.revocation_urls} places, by http",
        found=problem,
    )


def is_usable(url: str) -> bool:
    """Return whether `url` is a valid URL with plain HTTP. TLS is not needed: responses are signed (RFC 5280 section 8)."""
    try:
        parts = urlsplit(url)
        return (
            len(url) <= _LONGEST_URL
            and url.isascii()
            and url.isprintable()
            and parts.scheme == "http"
            and bool(parts.hostname)
            and "@" not in parts.netloc
            # Reading `port` also raises ValueError for a port that is not a number or is too large.
            and parts.port != 0
        )
    except ValueError:
        return False
