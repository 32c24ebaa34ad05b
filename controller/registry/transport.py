"""Send HTTP requests to registries. No other module opens connections to them.

Body length, time, redirects and repetitions are limited. `addresses.py` decides which addresses may be called. A redirect to
another origin does not receive the credentials. `fetch` returns answers with any status; the caller interprets the status.

`fetch` repeats and follows redirects, `_turn` queues each request fairly among namespaces, and `_exchange` sends it.
"""

import asyncio
import email.utils
import itertools
import os
import random
import re
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final, Self

from aiohttp import (
    ClientError,
    ClientResponse,
    ClientSession,
    ClientTimeout,
    DummyCookieJar,
    TCPConnector,
)
from aiohttp.abc import AbstractResolver
from multidict import CIMultiDict
from yarl import URL

from controller import __version__
from controller.base.concurrency.budgets import Budget, LendingBudget, RecalledError, Share
from controller.base.concurrency.cache import Lookup, current_lookup
from controller.base.errors import Code, Refused, Undecided
from controller.base.model.reference import registry_name
from controller.base.net.request_log import log_request
from controller.base.net.tls import LARGE_BUFFER, enlarge_buffer
from controller.base.settings import Settings
from controller.registry.auth.challenges import Authenticator
from controller.registry.auth.credentials import Logins
from controller.registry.auth.logins import AcceptedLogins
from controller.registry.http.addresses import (
    PublicConnector,
    PublicResolver,
    ResolverBusyError,
    SystemResolver,
    TimedResolver,
)
from controller.registry.http.connection_errors import cause, final_error, unused_proxy
from controller.registry.http.endpoints import (
    RETRIED,
    Answer,
    Call,
    Endpoint,
    Endpoints,
    host_and_port,
    read_body,
    read_url,
    unreachable,
)
from controller.registry.http.proxy_routes import ProxyRoutes, Route
from controller.registry.http.quotas import Quotas, ReportQuota, quota_header
from controller.registry.manifests import over_limit

if TYPE_CHECKING:
    from controller.registry.auth.cloud.logins import CloudLogins

_OK: Final = 200
_SEE_OTHER: Final = 303
_TOO_MANY_REQUESTS: Final = 429
_REDIRECTS: Final = frozenset({301, 302, _SEE_OTHER, 307, 308})
_KEEP_ALIVE: Final = 60.0
"""Seconds. A rollout admits its Pods over minutes, and a new connection costs two additional round trips."""
_CLOUD_WORDS: Final = re.compile(r"ecr|gcr\.io|pkg\.dev")
"""Every cloud registry has one of these in its name ("azurecr" contains "ecr"). For other names, `cloud` is not imported."""
_UNCHANGED: Final = frozenset({"", "identity", "aws-chunked"})
"""Content codings that leave the bytes unchanged. S3-compatible stores keep `aws-chunked` from the upload and repeat it in
their answers, although the bytes are plain."""


class RegistryTransport:
    """Connections to all registries. A process has a single transport.

    There are two connection pools. The first reaches public addresses only. The second serves hosts that the settings or a
    cluster policy name literally, and the proxy.

    Args:
        settings: Registries and limits.
        private_allowed: Whether a cluster policy names the registry literally, so that it may have a private address.
        resolver: Resolves names; by default the system's resolver. The transport closes it.
        report_quota: Receives the quotas that registries announce.
        on_answer: Receives the host of every response, whatever its status.
    """

    def __init__(
        self,
        settings: Settings,
        *,
        private_allowed: Callable[[str], bool] = lambda _: False,
        resolver: AbstractResolver | None = None,
        report_quota: ReportQuota = lambda *_: None,
        on_answer: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._on_answer = on_answer
        self.limits = settings.limits
        self.endpoints = Endpoints(settings.registries)
        self._private_allowed = private_allowed
        self.authenticator = Authenticator(self.fetch, settings.limits)
        self.logins = AcceptedLogins(settings.limits)
        self.quotas = Quotas(settings.cache, report_quota)
        total = self.limits.lookups_in_flight
        self._all_requests = Budget(total, "requests to registries", namespace=self._share_of(total))
        self._host_requests: dict[str, LendingBudget] = {}
        self._resolver: AbstractResolver = TimedResolver(
            resolver or SystemResolver(self.limits), self.limits.connect_timeout
        )
        self._settings = settings
        self._configured = frozenset(
            registry_name(host, "registries")
            for key, registry in settings.registries.items()
            for host in (key, *registry.mirror_hosts)
        )
        self._routes = ProxyRoutes(settings.proxy, self.endpoints, self._resolver, self.limits) if settings.proxy else None
        self._proxy_hint = "" if settings.proxy else unused_proxy()
        self._cloud: CloudLogins | None = None
        self._sessions: tuple[ClientSession, ClientSession] | None = None
        self._timeout = ClientTimeout(
            total=None, sock_connect=self.limits.connect_timeout, sock_read=self.limits.read_timeout
        )

    def _share_of(self, total: int) -> Share:
        return Share.of(total, self.limits.namespace_share, "limits.namespaceShare")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections."""
        await self.authenticator.close()
        if self._cloud:
            await self._cloud.close()
        sessions, self._sessions = self._sessions, None
        for session in sessions or ():
            await session.close()
        await self._resolver.close()

    def with_cloud_login(self, endpoint: Endpoint, logins: Logins, note: str) -> tuple[Logins, str]:
        """Add the login of a cloud identity."""
        if not endpoint.settings.cloud_identity and not _CLOUD_WORDS.search(endpoint.name):
            return logins, note
        if self._cloud is None:
            from controller.registry.auth.cloud.logins import CloudLogins  # noqa: PLC0415 - loaded on demand

            self._cloud = CloudLogins(self._settings, self.fetch)
        return self._cloud.add(endpoint, logins, note)

    async def fetch(self, call: Call) -> Answer:
        """Send a request and follow redirects. Repeat it after 429, 5xx and broken connections while the lookup has time.

        Raises:
            Refused: `LimitExceeded` (body, redirects) or `Malformed` (an encoding that was not requested).
            Undecided: `Busy`, `Unreachable`, `AddressNotAllowed` or `RegistryError`; the message names the host.
        """
        answer: Answer | str = ""  # a text is the reason why the connection broke
        with current_lookup(self.limits.lookup_timeout) as now:
            for attempt in itertools.count():
                url, authorization = call.url, call.authorization
                for _ in range(self.limits.redirects + 1):
                    answer = await self._complete_exchange(call, url, authorization, now)
                    target = _redirect_target(call, url, answer)
                    if target is None:
                        break
                    if target.origin() != url.origin():
                        # A later redirect back to the registry does not get the credentials again: otherwise a foreign host
                        # could choose the address to which they are sent.
                        authorization = ""
                    url = target
                else:  # every request of the loop was redirected
                    what = f"{call.what}: the number of redirects"
                    raise over_limit(what, "limits.redirects", self.limits.redirects, "more")

                pause = self._pause(attempt, answer)
                if pause is None or pause >= now.remaining:
                    break
                with now.waiting(host_and_port(call.url)):
                    await asyncio.sleep(pause)
        if isinstance(answer, str):
            raise unreachable(call.what, host_and_port(call.url), f"the connection broke: {answer}")
        return answer

    def _pause(self, attempt: int, answer: Answer | str) -> float | None:
        """Return the seconds to wait before the next attempt; None if there is none.

        The pause doubles with each attempt. It is random, so that the callers of a failing registry do not return at the
        same time, and never shorter than the registry demands.
        """
        if attempt >= self.limits.retries or (isinstance(answer, Answer) and answer.status not in RETRIED):
            return None
        pause = self.limits.retry_base * 2**attempt * random.uniform(0.5, 1.5)
        demanded = _demanded_pause(answer) if isinstance(answer, Answer) else 0.0
        return None if demanded > self.limits.retry_after_longest else max(pause, demanded)

    async def _complete_exchange(self, call: Call, url: URL, authorization: str, now: Lookup) -> Answer | str:
        """Send a request. If it is cancelled to free its slot for another namespace (`RecalledError`), queue it again."""
        while True:
            with suppress(RecalledError):
                return await self._exchange(call, url, authorization, now)

    async def _exchange(self, call: Call, url: URL, authorization: str, now: Lookup) -> Answer | str:
        """Send a single request. Return the answer, or the reason why the connection broke."""
        host, is_sent, route = host_and_port(url), False, None
        headers = CIMultiDict({"Accept": call.accept, "Accept-Encoding": "identity"})
        if authorization:
            headers["Authorization"] = authorization
        method, body = "HEAD" if call.head else "GET", None
        if call.form:
            method = "POST"
        if call.upload:
            method, headers["Content-Type"], body = call.upload
        log_result = log_request(method, url)
        try:
            with now.waiting(host):
                async with asyncio.timeout_at(now.deadline), self._turn(host, now, is_long=call.is_long):
                    is_sent = True
                    route = await self._route(call, url)
                    if route:
                        headers["Host"] = url.host_port_subcomponent or ""
                    async with self._session(private=bool(route) or self._may_be_private(call, url)).request(
                        method,
                        route.url if route else url,
                        proxy=route.proxy if route else None,
                        server_hostname=url.raw_host if route and route.by_address else None,
                        headers=headers,
                        data=call.form or body,
                        # The target's own CA if the settings name one, else the registry's.
                        ssl=route.tls if route else self.endpoints.tls(host) or call.endpoint.tls or True,
                        timeout=self._timeout,
                        allow_redirects=False,
                    ) as response:
                        log_result(response.status)
                        self._on_answer(host)
                        content = await self._body(call, response)
                        return Answer(response.status, response.headers, content, url, phrase=response.reason or "")
        except (ClientError, OSError, ValueError) as error:  # TimeoutError is an OSError
            log_result(type(error).__name__)
            # `delay` says why Sigward itself held the request up: no thread was free for DNS, or it waited in a queue.
            no_thread = cause(error, ResolverBusyError)
            delay = no_thread or (
                isinstance(error, TimeoutError) and now.requesters.delay_within(self.limits.lookup_timeout)
            )
            if delay:  # report `BUSY`, not an outage: the registry had too little time to answer
                message = f"timed out in the queue for {host}; the request was not sent"
                if is_sent and not no_thread:
                    message = f"too little time was left for {host} after the queue"
                raise Undecided(Code.BUSY, f"{call.what}: {message}: {delay}", source=host) from None
            if final := (route and route.explain(call, host, error)) or final_error(call, host, error, self._proxy_hint):
                raise final from None
            # The system's text for the error: the text of aiohttp repeats the address.
            error_number = error.errno if isinstance(error, OSError) else None
            return os.strerror(error_number).lower() if error_number else str(error)[:120] or type(error).__name__

    @asynccontextmanager
    async def _turn(self, host: str, now: Lookup, *, is_long: bool) -> AsyncIterator[None]:
        """Wait until a request to the host may be sent.

        The queue of aiohttp would not do: it does not distinguish namespaces, and does not report the delay. Long and
        short requests of a namespace take turns, so that a signature does not wait behind a hundred SBOMs.
        """
        host_requests = self._host_requests.get(host)
        if host_requests is None:
            total = self.limits.requests_per_registry
            host_requests = self._host_requests[host] = LendingBudget(total, f"requests to {host}", self._share_of(total))
        try:
            async with host_requests.unit(now.requesters, holder="long answers" if is_long else ""):
                with await self._all_requests.reserve(1, requesters=now.requesters):
                    yield
        finally:
            if not host_requests.is_used and self._host_requests.get(host) is host_requests:
                del self._host_requests[host]

    async def _body(self, call: Call, response: ClientResponse) -> bytes:
        """Read the body. If it is too long or has a wrong encoding, close the connection without reading the rest."""
        if response.status != _OK or call.head:
            limit = self.limits.error_body_bytes
            return (await read_body(response, limit))[:limit]
        encoding, announced = response.headers.get("Content-Encoding", "").strip().lower(), response.content_length
        if encoding not in _UNCHANGED:
            response.close()
            message = f"{call.what} has a content encoding that was not requested"
            raise Refused(Code.MALFORMED, message, expected="no Content-Encoding", found=encoding[:40])
        if announced is not None and announced > call.limit:
            response.close()
            raise over_limit(call.what, call.limit_name, call.limit, f"{announced} announced")
        if announced is not None and announced > LARGE_BUFFER and response.connection:
            enlarge_buffer(response.connection.transport)
        body = await read_body(response, call.limit)
        if len(body) > call.limit:
            raise over_limit(call.what, call.limit_name, call.limit, "more")
        return body

    async def _route(self, call: Call, url: URL) -> Route | None:
        """Return the route through a proxy. Its address check replaces the address check of the connection pool."""
        if self._routes is None:
            return None
        named = call.endpoint.name in self._configured or self._allowed(call.endpoint.name)
        return await self._routes.find(call, url, named=named, may_be_private=self._may_be_private(call, url))

    def _session(self, *, private: bool) -> ClientSession:
        if self._sessions is None:
            self._sessions = self._make_sessions()
        public_only, any_address = self._sessions
        return any_address if private else public_only

    def _may_be_private(self, call: Call, url: URL) -> bool:
        """Return whether the host of `url` may have a private address in this call.

        It may in three cases:

        1. The registry's setting `hosts` lists it.
        2. The call is for a token, and the registry's setting `tokenRealms` lists it.
        3. Both the host and the registry of the call are allowed a private address (`_allowed`). So a public registry
           cannot redirect to an internal one, although the internal one may be called for its own images.
        """
        registry, target = call.endpoint, host_and_port(url)
        if target in registry.settings.hosts:
            return True
        if call.for_token and {target, url.raw_host} & {realm.lower() for realm in registry.settings.token_realms}:
            return True
        if target == host_and_port(registry.url):
            target = registry.name  # the settings say `docker.io`, but its API is at `registry-1.docker.io`
        return self._allowed(target) and (target == registry.name or self._allowed(registry.name))

    def _allowed(self, name: str) -> bool:
        """Whether the settings or a cluster policy allow a private address for the host `name`."""
        return self.endpoints.allows_private(name) or self._private_allowed(name)

    def _make_sessions(self) -> tuple[ClientSession, ClientSession]:
        def session(kind: type[TCPConnector], resolver: AbstractResolver) -> ClientSession:
            return ClientSession(
                # Without a DNS cache, the address of each connection is checked at the time of the connection.
                # `_turn` limits the number of connections.
                connector=kind(resolver=resolver, use_dns_cache=False, limit=0, keepalive_timeout=_KEEP_ALIVE),
                headers={"User-Agent": f"sigward/{__version__}"},
                cookie_jar=DummyCookieJar(),
                auto_decompress=False,
                trust_env=False,
                raise_for_status=False,
                max_line_size=self.limits.headers_bytes,
                max_field_size=self.limits.headers_bytes,
            )

        return session(PublicConnector, PublicResolver(self._resolver)), session(TCPConnector, self._resolver)


def _redirect_target(call: Call, url: URL, answer: Answer | str) -> URL | None:
    """Return the address to which the answer redirects; None if the answer is final.

    Raises:
        Undecided: `RegistryError` for an invalid address, and for plain HTTP unless the settings call the registry insecure.
    """
    if isinstance(answer, str) or answer.status not in _REDIRECTS:
        return None
    if call.form or call.upload or (answer.status == _SEE_OTHER and not call.see_other):
        return None
    location = answer.headers.get("Location", "")
    schemes = ["http", "https"] if call.endpoint.settings.insecure else ["https"]
    target = read_url(location, url)
    if target is None or target.scheme not in schemes:
        host, found = host_and_port(url), f"{target.scheme}://{target.raw_host}" if target else repr(location[:80])
        message, expected = f"{call.what}: {host} redirects to an address that is not allowed", " or ".join(schemes)
        raise Undecided(Code.REGISTRY_ERROR, message, source=host, expected=f"an address with {expected}", found=found)
    return target


def _demanded_pause(answer: Answer) -> float:
    """Return the seconds until the registry accepts the next attempt; infinite if a quota is used up without a known end."""
    headers = answer.headers
    # `Retry-After` decides, except for a 429 without it whose quota is used up: then wait until the quota is reset.
    if "Retry-After" in headers or answer.status != _TOO_MANY_REQUESTS or quota_header(headers, "remaining") != 0:
        return _retry_after(headers.get("Retry-After", ""))
    reset = quota_header(headers, "reset")
    return float("inf") if reset is None else reset


def _retry_after(value: str) -> float:
    """Return the seconds in a `Retry-After` header (RFC 9110, section 10.2.3); 0 if it is invalid."""
    if value.isascii() and value.isdigit() and len(value) < 10:  # noqa: PLR2004 - 30 years
        return float(value)
    try:
        return max(0.0, email.utils.parsedate_to_datetime(value).timestamp() - time.time())
    except (ValueError, TypeError, OverflowError):
        return 0.0
