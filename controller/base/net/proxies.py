"""Choose the proxy for a URL by the rules of Go, which most programs in a cluster follow.

See https://pkg.go.dev/golang.org/x/net/http/httpproxy. aiohttp and urllib3 read `NO_PROXY` differently (no CIDR, no port),
so every client passes the result of `Proxies.proxy_for` with its request.
"""

import ipaddress
import os
import ssl
from collections.abc import Iterable
from contextlib import suppress
from urllib.parse import unquote

from yarl import URL

from controller.base.errors import Code, Invalid
from controller.base.settings.registries import ProxySettings, proxy_url


class Proxies:
    """The proxies of the settings, or the proxies of the environment variables if there are no settings.

    Raises:
        Invalid: `InvalidSettings` if the settings name an unusable CA file, or ask for variables that are invalid.
    """

    def __init__(self, settings: ProxySettings | None = None) -> None:
        is_configured = settings is not None
        if settings is None:
            settings = ProxySettings(from_environment=True)
        self._proxy_by_scheme: dict[str, URL] = {}
        for scheme, configured_url in (("https", settings.https_proxy), ("http", settings.http_proxy)):
            variable = f"{scheme.upper()}_PROXY"
            text = configured_url
            if not text and settings.from_environment:
                text = _read_variable(variable)
            if not text:
                continue
            try:
                self._proxy_by_scheme[scheme] = _with_latin1_login(URL(proxy_url(text, variable)))
            except ValueError as error:
                # Without settings, the variable may be meant for other programs, so an invalid value is ignored.
                if is_configured:
                    raise Invalid(Code.INVALID_SETTINGS, str(error), field="proxy.fromEnvironment") from None

        self._no_proxy_lists = list(settings.no_proxy)  # an item may have several hosts, separated by commas
        if settings.from_environment:
            self._no_proxy_lists.append(_read_variable("NO_PROXY"))
        if is_configured:  # the API server's Service has a cluster-internal address, which a configured proxy cannot reach
            self._no_proxy_lists.append(os.environ.get("KUBERNETES_SERVICE_HOST", ""))

        self._ca_file = settings.ca_file
        # Load the CA file into a throwaway context, so that a wrong path is reported at the start and not at the first
        # request.
        self.add_proxy_ca(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))

    def proxy_for(self, url: URL) -> URL | None:
        """Return the proxy for `url`; None for a direct connection."""
        address = _parse_address(url.raw_host or "")
        if url.raw_host == "localhost" or (address and address.is_loopback):
            return None
        if is_listed(url, self._no_proxy_lists):
            return None
        return self._proxy_by_scheme.get(url.scheme)

    def add_proxy_ca(self, context: ssl.SSLContext) -> ssl.SSLContext:
        """Add the proxy's CA to a context for connections through the proxy, and return the context."""
        if self._ca_file:
            try:
                context.load_verify_locations(self._ca_file)
            except OSError as error:  # includes SSLError
                message = f"CA file {self._ca_file.name} cannot be loaded: {error.strerror or error}"
                raise Invalid(Code.INVALID_SETTINGS, message, field="proxy.caFile") from None
        return context


def _with_latin1_login(url: URL) -> URL:
    """Return the URL with its user and password rewritten, so that the proxy receives the bytes that the URL spells.

    aiohttp and urllib3 decode credentials as UTF-8 but send them as Latin-1: `%C3%A4` would be sent as the single byte E4.
    Go sends C3 A4. Turning each byte into a character of its own makes them send the same as Go.
    """
    if url.raw_user is None:
        return url
    user = unquote(url.raw_user, encoding="latin-1")
    password = unquote(url.raw_password or "", encoding="latin-1")
    return url if f"{user}{password}".isascii() else url.with_user(user).with_password(password)


def is_listed(url: URL, lists: Iterable[str]) -> bool:
    """Return whether the host of `url` matches any of the lists, which have the form of `NO_PROXY`. No name is resolved."""
    host = (url.raw_host or "").lower()
    for entries in lists:
        for entry in entries.split(","):
            if _matches(entry.strip().lower(), host, url.port):
                return True
    return False


def _matches(entry: str, host: str, port: int | None) -> bool:
    """Return whether an entry of `NO_PROXY` matches a host.

    An entry is `*`, an IP address, a CIDR range or a domain. Addresses and domains may have a port. `example.com` matches
    this host and its subdomains; `.example.com` and `*.example.com` match only the subdomains.
    """
    address = _parse_address(host)
    if entry == "*":
        return True
    network = _parse_network(entry)
    if network is not None:
        return address is not None and address in network
    name, entry_port = entry, ""
    if ":" in entry:
        name, _, entry_port = entry.rpartition(":")
    is_wrong_port = entry_port not in {"", str(port)}
    if not name or is_wrong_port:
        return False
    if address:
        return address == _parse_address(name.strip("[]"))
    with suppress(UnicodeError):  # `host` is in Punycode, so the entry must be too
        name = ".".join(label.encode("idna").decode() for label in name.split("."))
    if name.startswith((".", "*.")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _parse_network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Parse a CIDR range or an IP address; None for a domain, or for an address with a port."""
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None


def _parse_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse an IP address; None for a name. `::ffff:10.0.0.1` becomes `10.0.0.1`."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address


def _read_variable(name: str) -> str:
    return (os.environ.get(name) or os.environ.get(name.lower(), "")).strip()
