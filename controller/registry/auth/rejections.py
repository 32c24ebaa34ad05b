"""Keep a rejected password from being sent again for `cache.refusalTtl` (ADR 0101).

Some registries count failed logins, and then suspend the account or ban the address. So a request that carries a password,
and that was rejected a moment ago, is not sent. Its caller gets the earlier response, and cannot tell it from a new one.

A rejection applies only to the same request: the same registry, address, method and password. At a token service, that is
the token for one repository. With Basic authentication, it is one manifest, blob or listing. Tenants choose repositories and
tags, so a wider rule would let them block valid credentials, and `onUnavailable: Warn` would then admit any image.
"""

import asyncio
import hashlib
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus
from typing import Final

from cachetools import LRUCache

from controller.base.concurrency.cache import LruCache
from controller.base.errors import SigwardError
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.units import MIB
from controller.registry.http.calls import Call, Response

_MAX_BYTES: Final = 8 * MIB
"""The size of all remembered responses. If they do not fit, passwords are only sent sooner."""
_EXTENSION_SECONDS: Final = 600.0
"""How long after a repository's rejection the operator may hold requests back, and how long an acceptance prevents that."""
_PATIENCE_SECONDS: Final = 2.0
"""How long the operator waits for a running request to the same repository, which may show that the password is wrong."""
_TOKEN_REJECTIONS: Final = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN})
"""The statuses with which a token service rejects credentials. A registry's own 403 may mean "absent" (`absence.py`)."""


class _Password:
    """What is known about a password at one registry or token service. Times are those of the event loop.

    Attributes:
        accepted_at: When a repository last accepted the password.
        retried_at: When it was last sent to a repository that had rejected it.
        fails_login: Whether a login without a repository has been rejected since `retried_at`; None if none was tried.
        login_lock: Lets concurrent requests share that login.
    """

    def __init__(self) -> None:
        self.accepted_at = self.retried_at = -math.inf
        self.fails_login: bool | None = None
        self.login_lock = asyncio.Lock()

    @property
    def is_accepted(self) -> bool:
        """Whether a repository has recently accepted the password."""
        return _now() < self.accepted_at + _EXTENSION_SECONDS


class RejectedPasswords:
    """Sends requests, except those whose password was just rejected. All clients of a transport share the same object.

    Args:
        fetch: Sends a request.
        limits: `tokens` limits the number of remembered rejections and passwords.
        refusal_ttl: The seconds for which a rejection is remembered.
        extends: Whether a password that is wrong everywhere is retried in only one of the repositories that rejected it.
            This can delay valid credentials beyond `refusal_ttl`, so it is only for the operator, which admits nothing.
    """

    def __init__(
        self, fetch: Callable[[Call], Awaitable[Response]], limits: Limits, refusal_ttl: float, *, extends: bool
    ) -> None:
        self._fetch_from_host = fetch
        self._limits = limits
        self._refusal_ttl = refusal_ttl
        self._extends = extends
        self._running: dict[bytes, asyncio.Future[None]] = {}  # the latest request in progress, by `_repository_key`
        self._failed_at: LRUCache[bytes, float] = LRUCache(limits.tokens)  # the last 5xx, by `_failure_key`
        self.forget()

    def forget(self) -> None:
        """Let every password be sent again at once."""
        self._rejections: LruCache[bytes, Response] = LruCache(self._limits.tokens, _MAX_BYTES)
        self._passwords: LRUCache[bytes, _Password] = LRUCache(self._limits.tokens)

    async def fetch(self, call: Call) -> Response:
        """Like `RegistryTransport.fetch`, but return the earlier response if the same request was just rejected."""
        if not _carries_password(call):
            return await self._fetch(call)
        if rejection := self._rejection(call, _request_key(call), within=self._refusal_ttl):
            return rejection
        return await (self._send_unless_wrong(call) if self._extends else self._send(call))

    def _rejection(self, call: Call, key: bytes, within: float) -> Response | None:
        """Return a rejection of the last `within` seconds, unless its repository has had a 5xx since then.

        Without its database, Gitea rejects every password. Only the 500 for the anonymous request that follows shows that
        this is an outage.
        """
        entry = self._rejections.get(key)
        if entry is None or entry.since <= self._failed_at.get(_failure_key(call), -math.inf):
            return None
        return entry.value if entry.is_fresh(_now(), within) else None

    async def _fetch(self, call: Call) -> Response:
        response = await self._fetch_from_host(call)
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._failed_at[_failure_key(call)] = _now()
        return response

    async def _send(self, call: Call, *more_keys: bytes) -> Response:
        """Send a request, and remember its rejection, also under `more_keys`."""
        sent_at = _now()
        response = await self._fetch(call)
        for key in (_request_key(call), *more_keys):
            if _is_rejection(call, response):
                self._rejections.put(key, response, since=sent_at, weight=_size(response))
            elif _is_acceptance(response):
                self._rejections.forget(key)
        return response

    # The remaining methods are for `extends`.

    async def _send_unless_wrong(self, call: Call) -> Response:
        """Send a request, unless its repository has rejected the password earlier, and the password is wrong everywhere."""
        password, key = self._password_of(call), _repository_key(call)
        if not password.is_accepted:
            # The operator asks for an image's tag and digest at the same time. One rejection is enough for both.
            if running := self._running.get(key):
                await asyncio.wait([running], timeout=_PATIENCE_SECONDS)
            rejection = self._rejection(call, key, within=_EXTENSION_SECONDS)
            if rejection and await self._is_wrong_everywhere(password, call):
                return rejection
        ended = self._running[key] = asyncio.get_running_loop().create_future()
        try:
            response = await self._send(call, key)
        finally:
            ended.set_result(None)
            if self._running.get(key) is ended:
                del self._running[key]
        if _is_acceptance(response):
            password.accepted_at = _now()
        return response

    async def _is_wrong_everywhere(self, password: _Password, call: Call) -> bool:
        """Whether no repository has recently accepted the password of a request, and a login without one is rejected too.

        In each `refusal_ttl`, the first request that asks gets False, so that it is sent. Credentials that are limited to
        one path may always fail the login, and only such a request shows that they work.
        """
        if _now() >= password.retried_at + self._refusal_ttl:
            password.retried_at, password.fails_login = _now(), None
            return False
        async with password.login_lock:
            if password.fails_login is None:
                password.fails_login = await self._fails_login(call)
            return password.fails_login and not password.is_accepted  # the first request may have succeeded meanwhile

    async def _fails_login(self, call: Call) -> bool:
        """Send the password of a request without naming a repository, as `docker login` does. Return whether it gets 401."""
        if call.for_token:
            url = call.url.with_query([(name, value) for name, value in call.url.query.items() if name != "scope"])
            login = replace(call, url=url, form={name: value for name, value in call.form.items() if name != "scope"})
        else:
            url, limit = call.url.with_path("/v2/"), self._limits.error_body_bytes
            login = Call(call.endpoint, url, "login", limit, "limits.errorBodyBytes", authorization=call.authorization)
        with suppress(SigwardError):  # an outage says nothing about the password
            response = await self._fetch(login)
            return response.status == HTTPStatus.UNAUTHORIZED and _is_rejection(login, response)
        return False

    def _password_of(self, call: Call) -> _Password:
        receiver = call.url.with_query(None) if call.for_token else call.url.origin()
        return self._passwords.setdefault(_hash(call, str(receiver)), _Password())


def _now() -> float:
    return asyncio.get_running_loop().time()


def _carries_password(call: Call) -> bool:
    """Whether a request has a password or a refresh token. A bearer token is not a login, and is replaced if it fails."""
    return call.authorization.startswith("Basic ") or "refresh_token" in call.form


def _is_rejection(call: Call, response: Response) -> bool:
    # The target of a redirect to another host has not seen the password. With an empty challenge, Harbor has not looked at
    # it, and may be half down (`half_down.py`).
    if response.url.origin() != call.url.origin() or response.has_empty_challenge:
        return False
    return response.status in _TOKEN_REJECTIONS if call.for_token else response.status == HTTPStatus.UNAUTHORIZED


def _is_acceptance(response: Response) -> bool:
    return response.good or response.absent


def _request_key(call: Call) -> bytes:
    return _hash(call, call.method, str(call.url), call.form.get("service", ""), call.form.get("scope", ""))


def _repository_key(call: Call) -> bytes:
    if call.for_token:
        return _request_key(call)
    return _hash(call, str(call.url.parent.parent))  # without `manifests/NAME`, `blobs/DIGEST` or the like


def _failure_key(call: Call) -> bytes:
    """Identify the repository of a request or of its token, with or without a password."""
    if call.for_token:
        scope = call.form.get("scope", "") or call.url.query.get("scope", "")
        path = scope.removeprefix("repository:").partition(":")[0]
    else:
        path = call.url.parent.parent.path.removeprefix("/v2/")
    return hashlib.sha256(repr((call.endpoint.name, path)).encode()).digest()


def _hash(call: Call, *parts: str) -> bytes:
    """Identify the registry and the password of a request, and `parts`. The size does not depend on what a tenant writes."""
    values = (call.endpoint.name, call.authorization, call.form.get("refresh_token", ""), *parts)
    return hashlib.sha256(repr(values).encode()).digest()


def _size(response: Response) -> int:
    header_bytes = sum(len(name) + len(value) for name, value in response.headers.items())
    return len(response.body) + len(str(response.url)) + len(response.phrase) + header_bytes
