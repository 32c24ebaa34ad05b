"""The identity of this process towards an API server: the base class `ApiLogin`, and `PodIdentity` for use in a Pod.

The module `kubeconfig` has the subclass for use outside a cluster.
"""

import os
import ssl
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Final

from aiohttp import ClientSession, DummyCookieJar, TCPConnector

from controller import __version__
from controller.base.errors import Code, Invalid, Undecided
from controller.kube.responses import short_error_text, unreachable

_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_TOKEN_AGE: Final = 60.0
"""Seconds until the token file is read again, as in client-go: the kubelet replaces the token."""
_READ_BUFFER: Final = 64 * 1024

Headers = tuple[tuple[str, str], ...]
"""Names and values. A name may be repeated."""


class ApiLogin(ABC):
    """An API server, its trusted CA, and our credentials.

    Attributes:
        host: The URL of the API server.
        proxy: The URL of a proxy for it.
        server_name: The name in its certificate, if the URL has another name.
        has_certificate: Whether connections present a client certificate.
        impersonation: The headers by which we act as another user.
    """

    host: str
    proxy: str | None = None
    server_name: str | None = None
    has_certificate: bool = False
    impersonation: Headers = ()

    @abstractmethod
    async def _authorization(self) -> str:
        """Return the value of the `Authorization` header; empty without a token."""

    @abstractmethod
    def _tls_context(self) -> ssl.SSLContext:
        """Return a new TLS context with the cluster's CA, and the client certificate if there is one."""

    async def authorization(self) -> dict[str, str]:
        """Return the `Authorization` header, if there is a token.

        Raises:
            Undecided: `Unauthorized`: the token file cannot be read.
        """
        try:
            value = await self._authorization()
        except OSError as error:
            raise unreadable_token(error) from None
        return {"Authorization": value.strip()} if value else {}

    def tls_context(self) -> ssl.SSLContext:
        """Return a TLS context that trusts the cluster's CA and presents our client certificate.

        Raises:
            Undecided: `Unreachable`: a certificate cannot be read.
        """
        try:
            context = self._tls_context()
        except OSError as error:  # SSLError is a subclass
            raise unreachable(
                "TLS", f"the cluster's CA or our certificate cannot be read: {short_error_text(error)}"
            ) from None
        # The chain is verified, but without the strict checks of RFC 5280 (Python 3.13): the CAs of some clusters fail them.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context

    def new_session(self) -> ClientSession:
        """Return a session with this identity. The token changes, so the caller adds `authorization()` to every request.

        Raises:
            Undecided: For the reasons that `tls_context` lists.
        """
        return ClientSession(
            # `limit=0` allows any number of connections, because each watch holds one. The callers limit their requests.
            connector=TCPConnector(ssl=self.tls_context(), limit=0),
            headers=[("User-Agent", f"sigward/{__version__}"), *self.impersonation],
            cookie_jar=DummyCookieJar(),
            read_bufsize=_READ_BUFFER,
        )


class PodIdentity(ApiLogin):
    """The Pod's ServiceAccount. It is read without `kubernetes`, whose import would delay every replica (ADR 0038).

    https://kubernetes.io/docs/tasks/run-application/access-api-from-pod/#directly-accessing-the-rest-api

    Raises:
        Invalid: `InvalidSettings`: this process does not run in a Pod.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        host, port = os.environ.get("KUBERNETES_SERVICE_HOST"), os.environ.get("KUBERNETES_SERVICE_PORT")
        if not host or not port:
            raise _no_cluster("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
        self.host = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
        self._clock = clock
        try:
            self._token, self._read_at = _read_account_file("token"), clock()
            _read_account_file("ca.crt")  # only to fail early if it is missing; `_tls_context` loads it
        except OSError as error:
            raise _no_cluster(str(error)) from None

    async def _authorization(self) -> str:
        if self._clock() - self._read_at >= _TOKEN_AGE:
            self._token, self._read_at = _read_account_file("token"), self._clock()
        return f"Bearer {self._token}"

    def _tls_context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=_ACCOUNT / "ca.crt")


def own_namespace() -> str:
    """Return the Pod's namespace, or an empty text outside a Pod."""
    try:
        return _read_account_file("namespace")
    except OSError:
        return ""


def unreadable_token(error: Exception) -> Undecided:
    """Return the error for a token that cannot be read. It leaves out the message of `error`, which may quote the token."""
    return Undecided(Code.UNAUTHORIZED, "the ServiceAccount's token cannot be read", found=type(error).__name__)


def _read_account_file(name: str) -> str:
    if text := (_ACCOUNT / name).read_text(encoding="utf-8", errors="replace").strip():
        return text
    raise OSError(f"the ServiceAccount's file {name} is empty")


def _no_cluster(found: str) -> Invalid:
    expected = "a kubeconfig (--kubeconfig FILE, $KUBECONFIG or ~/.kube/config), or the ServiceAccount of a Pod"
    return Invalid(Code.INVALID_SETTINGS, "no cluster is configured", expected=expected, found=found)
