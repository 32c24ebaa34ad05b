"""Resolve host names, and refuse addresses that must not be called (server-side request forgery).

An attacker may choose the host in an image reference, a token realm or a redirect, and may name a service inside the cluster
or the cloud's metadata server. So the resolved address is checked, not the name. The connection uses exactly the checked
address: a name is resolved once per connection, so that a second answer cannot differ.

The transport stacks the resolvers: `SystemResolver` asks the system, `TimedResolver` adds a timeout, and `PublicResolver`
refuses private addresses. `PublicConnector` refuses those that a URL contains literally.
"""

import asyncio
import functools
import ipaddress
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from aiohttp import ClientRequest, ClientTimeout, TCPConnector
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.connector import Connection
from aiohttp.tracing import Trace
from publicsuffixlist import PublicSuffixList

from controller.base.concurrency.budgets import Budget, Reservation, Share
from controller.base.concurrency.lookup import current_requesters
from controller.base.settings import Limits
from controller.registry.tasks import shared_result

_GLOBAL_V6: Final = ipaddress.IPv6Network("2000::/3")
_NAT64: Final = ipaddress.IPv6Network("64:ff9b::/96")
_DOMAIN_LABELS: Final = 2
"""The usual number of labels in a registered domain, as in `example.com`."""


class BlockedAddressError(OSError):
    """A host has an address that must not be called."""

    def __init__(self, host: str, address: str) -> None:
        self.host = host
        self.address = address
        super().__init__(f"{host} is {address}, a loopback, link-local or private address")


class ResolverBusyError(OSError):
    """A name was not resolved, because no thread was free in time, or because a share of the threads was used up."""


def is_public(text: str) -> bool:
    """Return whether `text` is an IP address of the public internet.

    If an IPv6 address contains an IPv4 address (mapped, NAT64, 6to4, Teredo), the IPv4 address decides. Of IPv6, only
    2000::/3 is global unicast (RFC 4291, section 2.4). This excludes unique local, link-local, site-local and
    IPv4-compatible addresses.
    """
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return False
    if isinstance(address, ipaddress.IPv4Address):
        return address.is_global and not address.is_multicast and not address.is_reserved
    embedded_ipv4 = _embedded_ipv4(address)
    if embedded_ipv4:
        return is_public(str(embedded_ipv4))
    return address in _GLOBAL_V6 and address.is_global and address.scope_id is None


def _embedded_ipv4(address: ipaddress.IPv6Address) -> ipaddress.IPv4Address | None:
    """Return the IPv4 address to which an IPv6 address leads; None for an ordinary IPv6 address."""
    if address in _NAT64:
        return ipaddress.IPv4Address(int(address) & 0xFFFFFFFF)  # the last 32 bits
    if address.teredo:
        _server, client = address.teredo
        return client
    return address.ipv4_mapped or address.sixtofour


def looks_like_ip_address(host: str) -> bool:
    """Return whether `host` is written as an IP address, valid or not: it has a colon, or only digits and dots."""
    return ":" in host or host.replace(".", "").isdigit()


def registrable_domain(host: str) -> str:
    """Return the domain that the owner of `host` registered, by the Public Suffix List.

    `registry.shop.co.uk` belongs to `shop.co.uk`. The result is empty for IP addresses and public suffixes.
    """
    if looks_like_ip_address(host):
        return ""
    return _public_suffixes().privatesuffix(host) or ""


def is_public_name(host: str) -> bool:
    """Return whether `host` is in a domain of the public DNS, unlike `vault`, `db.shop.svc` and `metadata.internal`."""
    name = host.rstrip(".").lower()
    return not name.endswith(".arpa") and bool(_public_suffixes().privatesuffix(name, accept_unknown=False))


@functools.cache
def _public_suffixes() -> PublicSuffixList:
    # The list is loaded on first use: it takes 2.5 MB and a fifth of a second, and most processes never need it.
    return PublicSuffixList()


class PublicResolver(AbstractResolver):
    """Resolves names, and fails if any address of a name is not public.

    A single private address is enough to fail, because the owner of the name decides which address is used.
    """

    def __init__(self, resolver: AbstractResolver) -> None:
        self._resolver = resolver

    async def resolve(self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET) -> list[ResolveResult]:
        """Return the addresses of a host.

        Raises:
            BlockedAddressError: The name has an address that must not be called.
        """
        results = await self._resolver.resolve(host, port, family)
        for result in results:
            if not is_public(result["host"]):
                raise BlockedAddressError(host, result["host"])
        return results

    async def close(self) -> None:
        """Do nothing: the caller owns the inner resolver."""


class SystemResolver(AbstractResolver):
    """The system's resolver in its own threads. Concurrent requests for a name share one lookup.

    If the DNS servers of a name do not respond, a thread may be blocked for half a minute. An attacker can choose such
    names. In the threads of asyncio, a few of them would block all other work. So this class has its own threads.

    A *share* is the most threads that one party can occupy. Every lookup counts towards two shares: that of the Kubernetes
    namespace whose request needs it, and that of the name's registered domain. A host that is listed in the settings or in
    the cluster's policies has its own share instead of its domain's, because the registries of a cloud have a common domain.

    Args:
        limits: `names_resolved` is the number of threads. A lookup waits at most half of `connect_timeout` for a thread.
        is_configured_host: Whether the settings or policies of the cluster name a host.
    """

    def __init__(self, limits: Limits, is_configured_host: Callable[[str], bool] = lambda _: False) -> None:
        self._is_configured_host = is_configured_host
        self._suffixes_loaded: asyncio.Future[str] | None = None
        threads = limits.names_resolved
        domain_share = Share.of(threads, limits.registry_share, "limits.registryShare")
        namespace_share = Share.of(threads, limits.namespace_share, "limits.namespaceShare")
        self._queue_timeout = limits.connect_timeout / 2
        self._thread_budget = Budget(threads, "names being resolved", domain_share, namespace_share)
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix="resolver")
        self._lookups: dict[tuple[str, int, int], asyncio.Future[list[ResolveResult]]] = {}

    async def resolve(self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET) -> list[ResolveResult]:
        """Return the addresses of a host.

        Raises:
            ResolverBusyError: No thread was free in time.
        """
        key = (host, port, family)
        if key not in self._lookups:
            share_owner = await self._find_share_owner(host)
            reservation = await self._reserve_thread(share_owner)
            if key in self._lookups:  # a concurrent request has started the lookup
                reservation.release()
            else:
                self._start_lookup(key, reservation)
        return (await shared_result(self._lookups[key])).copy()

    def _start_lookup(self, key: tuple[str, int, int], reservation: Reservation) -> None:
        """Resolve a name in a thread. Its reservation lasts until the thread ends, even if the callers give up."""

        def finish(done: asyncio.Future[list[ResolveResult]]) -> None:
            del self._lookups[key]
            reservation.release()
            if not done.cancelled():
                done.exception()  # retrieve the exception even if no caller is left: asyncio would log it otherwise

        self._lookups[key] = asyncio.get_running_loop().run_in_executor(self._threads, _call_getaddrinfo, *key)
        self._lookups[key].add_done_callback(finish)

    async def _find_share_owner(self, host: str) -> str:
        """Return the host or domain whose share of the threads the lookup uses."""
        name = host.rstrip(".").lower()
        if self._is_configured_host(name):
            return f"host {name}"
        # Loading the Public Suffix List is slow, so two cases use the last two labels as the domain instead. For a name with
        # two labels that is exact. And without a requesting namespace, as on the command line, no tenants share the threads.
        labels = name.split(".")
        if len(labels) <= _DOMAIN_LABELS or not any(current_requesters().namespaces):
            return f"domain {'.'.join(labels[-_DOMAIN_LABELS:])}"
        if self._suffixes_loaded is None:
            # The first call of `registrable_domain` loads the list, which takes a fifth of a second: do that in a thread.
            self._suffixes_loaded = asyncio.get_running_loop().run_in_executor(self._threads, registrable_domain, name)
        await shared_result(self._suffixes_loaded)
        return f"domain {registrable_domain(name) or name}"

    async def _reserve_thread(self, share_owner: str) -> Reservation:
        """Wait for a free thread within the share of `share_owner`, which is a host or a domain."""
        requesters = current_requesters()
        try:
            async with asyncio.timeout(self._queue_timeout):
                return await self._thread_budget.reserve(1, share_owner, requesters)
        except TimeoutError:
            # `delay_within(0)` gives the reason for the wait that has just timed out, such as the share that was used up.
            raise ResolverBusyError(requesters.delay_within(0) or "too many names are being resolved") from None

    async def close(self) -> None:
        """Release the threads. A thread that waits for a silent DNS server ends by itself."""
        self._threads.shutdown(wait=False, cancel_futures=True)


class TimedResolver(AbstractResolver):
    """A resolver with a timeout."""

    def __init__(self, resolver: AbstractResolver, seconds: float) -> None:
        self._resolver = resolver
        self._seconds = seconds

    async def resolve(self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET) -> list[ResolveResult]:
        """Return the addresses of a host; raises OSError after the timeout."""
        try:
            async with asyncio.timeout(self._seconds):
                return await self._resolver.resolve(host, port, family)
        except TimeoutError:
            raise OSError(f"{host} was not resolved within {self._seconds:g} s") from None

    async def close(self) -> None:
        """Close the inner resolver."""
        await self._resolver.close()


class PublicConnector(TCPConnector):
    """Connects to public addresses only. An IP address in a URL never reaches a resolver, so it is checked here."""

    async def connect(self, req: ClientRequest, traces: list[Trace], timeout: ClientTimeout) -> Connection:  # noqa: ASYNC109 - aiohttp's signature
        """Open a connection, or take one from the pool.

        Raises:
            BlockedAddressError: The URL contains an address that must not be called.
        """
        host = req.url.raw_host or ""
        if looks_like_ip_address(host) and not is_public(host):
            raise BlockedAddressError(host, host)
        return await super().connect(req, traces, timeout)


def _call_getaddrinfo(host: str, port: int, family: int) -> list[ResolveResult]:
    """Call the system's resolver. Link-local IPv6 addresses are omitted, because `ResolveResult` cannot hold their scope."""
    flags = socket.AI_ADDRCONFIG
    address_infos = socket.getaddrinfo(host, port, family=family, type=socket.SOCK_STREAM, flags=flags)
    results = []
    for address_family, _type, protocol, _canonical_name, address in address_infos:
        if address_family == socket.AF_INET6 and not _is_unscoped(address):
            continue
        results.append(
            ResolveResult(
                hostname=host,
                host=str(address[0]),
                port=int(address[1]),
                family=address_family,
                proto=protocol,
                flags=socket.AI_NUMERICHOST | socket.AI_NUMERICSERV,
            )
        )
    return results


def _is_unscoped(ipv6_address: tuple[object, ...]) -> bool:
    """Return whether the scope of a socket address is 0. Only a link-local address has a different scope."""
    match ipv6_address:
        case (_host, _port, _flow, scope):
            return not scope
        case _:
            return False
