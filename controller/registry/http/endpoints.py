"""The hosts of each registry (address, mirrors, TLS settings), and the requests to a host and its answers as values.

An error status never means "the content is absent"; it means that Sigward does not know. The only exceptions are
404, and a 403 that `absence.py` has explained.

An `Endpoint` is one host to ask for a registry: the registry itself, a mirror, or a lookaside server with OpenPGP
signatures. `Endpoints` builds them from the settings. A `Call` is a request and an `Answer` its response; `transport.py`
turns the one into the other.
"""

import json
import re
import ssl
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from types import MappingProxyType
from typing import Final, Protocol

from aiohttp import ClientResponse
from msgspec import Struct
from multidict import CIMultiDictProxy
from yarl import URL

from controller.base.errors import Code, Invalid, Undecided
from controller.base.model.reference import DEFAULT_REGISTRY, Repository, registry_name
from controller.base.net.tls import client_context
from controller.base.settings import RegistrySettings
from controller.base.structs import replace

# References name Docker Hub docker.io, but that host serves a web page. The API has a different host.
_API_HOSTS: Final = {DEFAULT_REGISTRY: "registry-1.docker.io"}
_DEFAULTS: Final = RegistrySettings()
_OK: Final = 200
_NOT_FOUND: Final = 404
_ERROR_CODES: Final = {401: Code.UNAUTHORIZED, 403: Code.UNAUTHORIZED, 429: Code.RATE_LIMITED}
_UNAUTHORIZED: Final = 401
RETRIED: Final = frozenset({429, 500, 502, 503, 504})
"""Statuses after which the transport repeats a request."""
_ERROR_TEXT_CHARACTERS: Final = 200
_URL_CHARACTERS: Final = 8192
_CACHED_REGISTRIES: Final = 256
_NO_FORM: Final[Mapping[str, str]] = MappingProxyType({})


@dataclass(frozen=True, slots=True)
class Credential:
    """A login at a registry. `registry_token` is a ready bearer token; `identity_token` is exchanged for such tokens."""

    username: str = ""
    password: str = field(default="", repr=False)
    identity_token: str = field(default="", repr=False)
    registry_token: str = field(default="", repr=False)
    cloud: "CloudLogin | None" = field(default=None, repr=False)


class CloudLogin(Protocol):
    """Provides the short-lived password of a credential (`cloud/logins.py`). Its methods raise `Undecided`."""

    async def authorize(self, realm: str, header: Callable[[Credential], Awaitable[str]]) -> str:
        """Call `header` with the current password, and return the `Authorization` header that it makes.

        `realm` is the token service that will receive the password; empty for Basic.
        """

    async def repeat_if_expired(
        self, answer: "Answer", what: str, repeat: Callable[[], Awaitable["Answer | None"]]
    ) -> "Answer":
        """If the answer may mean that the password has expired, renew it and call `repeat`. Return the last answer."""


Login = Credential | None
"""A credential to log in with; None stands for a request without a login."""


class Endpoint(Struct, frozen=True):
    """A host that receives requests for a registry.

    Attributes:
        name: The canonical name, which identifies its settings and credentials.
        url: The root of its API.
        settings: Its settings.
        tls: The CAs for its certificate; None for the system's CAs.
        prefix: The path below which a mirror has the registry's repositories, with a slash at the end; usually empty.
    """

    name: str
    url: URL
    settings: RegistrySettings
    tls: ssl.SSLContext | None
    prefix: str = ""

    def copy_of(self, repository: Repository) -> Repository:
        """Return the name that a repository of the registry has at this host. Logins and tokens are for this name."""
        return Repository(self.name, self.prefix + repository.path)


class Endpoints:
    """Finds the hosts for a registry, whether the settings contain it or not."""

    def __init__(self, settings: Mapping[str, RegistrySettings]) -> None:
        """Check the host names in the settings, and load the CA files.

        Raises:
            Invalid: `InvalidSettings` for an invalid host name, two spellings of the same host, or an unreadable CA file.
        """
        self._settings: dict[str, RegistrySettings] = {}
        self._contexts: dict[Path, ssl.SSLContext] = {}
        for key, host_settings in settings.items():
            name = registry_name(key, f"registries.{key}")
            if name in self._settings:
                raise Invalid(Code.INVALID_SETTINGS, f"is the same host as another key: {name}", field=f"registries.{key}")
            self._settings[name] = host_settings
            if host_settings.ca_file:
                self._contexts[host_settings.ca_file] = _context(host_settings.ca_file, f"registries.{key}.caFile")
        self._mirrors = {
            name: tuple(self._mirror(mirror, f"registries.{name}.mirrors") for mirror in host_settings.mirrors)
            for name, host_settings in self._settings.items()
        }
        self._lookasides = {
            name: tuple(map(self._lookaside, host_settings.lookaside)) for name, host_settings in self._settings.items()
        }
        self._by_registry: dict[str, tuple[Endpoint, ...]] = {}
        self._lookaside_hosts = frozenset(server.name for servers in self._lookasides.values() for server in servers)

    def of(self, name: str) -> tuple[Endpoint, ...]:
        """Return the hosts for the registry `name` in order: its mirrors, then the registry itself."""
        endpoints = self._by_registry.get(name)
        if endpoints is None:
            if len(self._by_registry) >= _CACHED_REGISTRIES:  # Pods can name any number of registries
                self._by_registry.clear()
            endpoints = self._by_registry[name] = (*self._mirrors.get(name, ()), self._endpoint(name))
        return endpoints

    def lookasides(self, name: str) -> tuple[Endpoint, ...]:
        """Return the web servers with OpenPGP signatures for the registry `name`. Their `url` is the base address."""
        return self._lookasides.get(name, ())

    def allows_private(self, name: str) -> bool:
        """Return whether the settings allow a private address for the host `name`, as they do for lookaside servers."""
        host_settings = self.settings(name)
        return host_settings.private_address or name in host_settings.hosts or name in self._lookaside_hosts

    def settings(self, name: str) -> RegistrySettings:
        """Return the settings for the host `name`."""
        return self._settings.get(name, _DEFAULTS)

    def tls(self, name: str) -> ssl.SSLContext | None:
        """Return the CAs for the certificate of the host `name`; None for the system's CAs."""
        path = self.settings(name).ca_file
        return self._contexts[path] if path else None

    def _endpoint(self, name: str) -> Endpoint:
        host_settings = self.settings(name)
        scheme = "http" if host_settings.insecure else "https"
        url = URL(f"{scheme}://{_API_HOSTS.get(name, name)}/")
        return Endpoint(name, url, host_settings, self.tls(name))

    def _mirror(self, written: str, field: str) -> Endpoint:
        """Parse `host` or `host/path`."""
        host, slash, path = written.partition("/")
        if "://" in written:
            raise _invalid_mirror(written, field)
        endpoint = self._endpoint(registry_name(host, field))
        if not slash:
            return endpoint
        try:
            # The path is a prefix for repositories. Check it by parsing it with a made-up repository `x` at its end.
            Repository.parse(f"{endpoint.name}/{path}/x")
        except Invalid:
            raise _invalid_mirror(written, field) from None
        return replace(endpoint, prefix=f"{path}/")

    def _lookaside(self, base: str) -> Endpoint:
        url = URL(base)
        name = host_and_port(url)
        host_settings = self.settings(name)
        # Whoever writes an `http` address into the settings has chosen plain HTTP, and need not set `insecure` as well.
        insecure = url.scheme == "http" or host_settings.insecure
        return Endpoint(name, url, host_settings.model_copy(update={"insecure": insecure}), self.tls(name))


def _invalid_mirror(written: str, field: str) -> Invalid:
    expected = "a host with an optional port and path, such as harbor.example.com/cache"
    return Invalid(Code.INVALID_SETTINGS, "not a mirror", field=field, expected=expected, found=repr(written[:80]))


def all_hosts(settings: Mapping[str, RegistrySettings]) -> frozenset[str]:
    """Return all hosts in the settings, without ports: registries, mirrors, lookaside servers, token services, storage."""
    names: set[str] = set()
    for key, registry in settings.items():
        lookaside_hosts = (host_and_port(URL(base)) for base in registry.lookaside)
        names.update((key, *registry.mirror_hosts, *registry.token_realms, *registry.hosts, *lookaside_hosts))
    return frozenset(map(api_host, names))


def hosts_setting(endpoint: Endpoint, host: str) -> str:
    """Return the text of a setting that would allow `host` for the registry, as advice in an error message.

    It keeps the hosts that are already listed. For ECR it adds the bucket of the layers, which would be refused next.
    """
    hosts = [*endpoint.settings.hosts, host]
    if ecr := re.fullmatch(r"\d{12}\.dkr\.ecr(?:-fips)?\.([a-z0-9-]+)\.amazonaws\.com", endpoint.name):
        hosts.append(f"prod-{ecr[1]}-starport-layer-bucket.s3.{ecr[1]}.amazonaws.com")
    return f"registries.{endpoint.name}.hosts: [{', '.join(dict.fromkeys(hosts))}]"


def api_host(name: str) -> str:
    """Return the host of a registry's API, without the port."""
    api_name = _API_HOSTS.get(name.lower(), name.lower())
    host, _, port = api_name.rpartition(":")
    return host if host and port.isdigit() else api_name


def host_and_port(url: URL) -> str:
    """Return the host and port of a URL as they are written in the settings."""
    host, port = (url.raw_host or "").lower(), url.port
    if ":" in host:  # an IPv6 address
        host = f"[{host}]"
    return host if port in {443, None} else f"{host}:{port}"


def _context(path: Path, field: str) -> ssl.SSLContext:
    context = client_context()
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_verify_locations(cafile=path)
    except OSError as error:  # ssl.SSLError is one
        raise Invalid(
            Code.INVALID_SETTINGS,
            f"CA file {path.name} cannot be loaded: {getattr(error, 'strerror', None) or error}",
            field=field,
        ) from None
    return context


class Call(Struct, frozen=True):
    """An HTTP request.

    Attributes:
        endpoint: The registry or mirror for which the request is sent.
        url: The address.
        what: Names the requested content in error messages.
        limit: The maximum length of the body of a good answer, in bytes.
        limit_name: The setting that holds `limit`.
        accept: The `Accept` header.
        authorization: The `Authorization` header. It is sent to the origin of `url` only.
        form: The form of a POST request. Without it, the request is a GET.
        upload: The method, media type and body of a request that writes. It follows no redirect.
        for_token: Whether the request goes to a token service that the registry named.
        see_other: Whether to follow a 303, which leads to different content than the requested (RFC 9110, section 15.4.4).
        head: Whether the request is a HEAD.
        is_long: Whether the answer is known to be long, such as an SBOM.
    """

    endpoint: Endpoint
    url: URL
    what: str
    limit: int
    limit_name: str
    accept: str = "*/*"
    authorization: str = ""
    form: Mapping[str, str] = _NO_FORM
    for_token: bool = False
    see_other: bool = True
    upload: tuple[str, str, bytes] | None = None
    head: bool = False
    is_long: bool = False

    def __repr__(self) -> str:
        """Leave out the header and the bodies, which may hold secrets."""
        return f"Call({self.what!r}, {self.url!r})"


class SentAs(Struct, frozen=True):
    """The login of a request and the `Authorization` header made from it; both are empty for a request without a login.

    `host` is the host to which the request and the header were sent. After a redirect it differs from `Answer.host`, which
    has not received the header.
    """

    login: Login = None
    authorization: str = ""
    host: str = ""

    def __repr__(self) -> str:
        """Leave out the header, which is a secret."""
        return f"SentAs({self.login!r}, host={self.host!r})"


class Answer(Struct, frozen=True):
    """A complete HTTP answer.

    Attributes:
        status: The HTTP status.
        headers: The headers.
        body: The body. The body of an error is cut at `error_body_bytes`.
        url: The address that answered, after redirects.
        sent_as: The login of the request.
        login_proven: Whether this is a 403 for a login that can read the image, see `absence.py`.
        phrase: The text after the status in the status line.
    """

    status: int
    headers: CIMultiDictProxy[str]
    body: bytes
    url: URL
    sent_as: SentAs = SentAs()
    login_proven: bool = False
    phrase: str = ""

    @property
    def good(self) -> bool:
        """Whether the answer holds the requested content. No request here expects a success status other than 200."""
        return self.status == _OK

    @property
    def absent(self) -> bool:
        """Whether the registry says that the content does not exist."""
        return self.status == _NOT_FOUND or self.login_proven

    @property
    def is_final_for_head(self) -> bool:
        """Whether this answer to a HEAD is an error that a GET would only repeat.

        A 401 or 404 from the target of a redirect is not final: only the body of a GET shows what it means.
        """
        return self.status in RETRIED or (self.status in {_UNAUTHORIZED, _NOT_FOUND} and self.host == self.sent_as.host)

    @property
    def is_json(self) -> bool:
        """Whether the content type is a kind of JSON, unspecific or missing."""
        kind = self.headers.get("Content-Type", "").partition(";")[0].strip().lower()
        return not kind or kind.endswith(("json", "octet-stream"))

    @property
    def host(self) -> str:
        """The host that answered."""
        return host_and_port(self.url)


def read_url(text: str, base: URL | None = None) -> URL | None:
    """Read a URL from a registry's answer and join it with `base`. None if it is invalid or has a user name or password.

    The encoding stays unchanged: a signed storage address is invalid in a different encoding.
    """
    if not text.isascii() or not text.isprintable() or " " in text or not 0 < len(text) <= _URL_CHARACTERS:
        return None
    try:
        url = URL(text, encoded=True)
        url = base.join(url) if base else url
        valid = bool(url.raw_host) and (url.port or 0) > 0 and "@" not in url.raw_authority
    except ValueError:
        return None
    return url.with_fragment(None) if valid else None


async def read_body(response: ClientResponse, limit: int) -> bytes:
    """Read a body. Stop and close the connection when more than `limit` bytes have arrived; return all of them."""
    pieces, length = [], 0
    while length <= limit and (piece := await response.content.readany()):
        pieces.append(piece)
        length += len(piece)
    if length > limit:
        response.close()
    return b"".join(pieces)


def unreachable(what: str, host: str, found: str) -> Undecided:
    """Return the error for a host that gave no answer."""
    return Undecided(Code.UNREACHABLE, f"{what}: {host} did not answer", source=host, found=found)


def undecided(answer: Answer, what: str, *, hint: str = "", refused: bool = False) -> Undecided:
    """Return the error for an answer that is neither good nor "not found".

    Docker Hub and GitHub answer 401 and 403 for repositories that do not exist, so these statuses do not show whether the
    content exists.

    Args:
        answer: The answer.
        what: Names the requested content.
        hint: Says whether a login was sent, and why not.
        refused: Whether the host rejected the login, whatever the status.
    """
    code = Code.UNAUTHORIZED if refused else _ERROR_CODES.get(answer.status, Code.REGISTRY_ERROR)
    message = {
        Code.UNAUTHORIZED: f"{what}: {answer.host} requires a login with access",
        Code.RATE_LIMITED: f"{what}: {answer.host} limits the rate of requests",
    }.get(code, f"{what}: {answer.host} answered with an error")
    return Undecided(code, f"{message} ({hint})" if hint else message, source=answer.host, found=describe_error(answer))


def describe_error(answer: Answer) -> str:
    """Return the status, with the first error of an OCI error document."""
    found = f"HTTP {answer.status}"
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        error = json.loads(answer.body)["errors"][0]
        code = error.get("code") or error["status"]  # Artifactory's own errors have a status instead
        found += " " + f"{code}: {error.get('message') or ''}"[:_ERROR_TEXT_CHARACTERS]
    return found
