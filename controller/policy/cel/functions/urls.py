"""The CEL functions for URLs (https://pkg.go.dev/k8s.io/apiserver/pkg/cel/library#URLs).

The grammar is that of `net/url` in Go. `urlsplit` in Python removes line breaks and accepts backslashes, so it would find a
trusted host in strings that Kubernetes refuses.

An example is `url('https://example.com/a').getHost()`. `OVERLOADS` at the end pairs a signature in CEL with its
implementation, which takes the step budget and then the arguments. A *step* is the unit of work in which the cost of an
expression is limited.
"""

import re
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv6Address
from typing import ClassVar, Final
from urllib.parse import quote, unquote, unquote_to_bytes

from controller.policy.cel.budget import CHARACTERS_PER_STEP, StepBudget
from controller.policy.cel.functions.overload import function, method, succeeds
from controller.policy.cel.values import EvaluationError, Opaque

_SCHEME: Final = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*+):")
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f]")
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2})")
_USER: Final = re.compile(r"[\w.~!$&'()*+,;=:%@-]*", re.ASCII)
_HOST: Final = re.compile(r"""(?:[\w.~!$&'()*+,;=:\]<>"-]|[^\x00-\x7f]|%25|%[89A-Fa-f][0-9A-Fa-f])*+""", re.ASCII)
"""A host with its port. Percent escapes may be used only for `%` itself and for bytes outside of ASCII."""
_PORT: Final = re.compile(r":([0-9]*+)\Z")
_ESCAPED: Final = re.compile(r"[\w.~!$&'()*+,;=:@\[\]%/?-]*", re.ASCII)
"""A path or fragment that needs no additional escapes."""
_PARSE_STEPS: Final = 20


@dataclass(frozen=True, slots=True)
class _Url(Opaque):
    """The parts of a URL. `query` includes its `?`. `opaque` follows a scheme without a slash, as in `pkg:npm/left-pad`."""

    TYPE_NAME: ClassVar[str] = "kubernetes.URL"
    scheme: str
    query: str
    fragment: str
    opaque: str = ""
    user_and_password: tuple[bytes, ...] = ()
    host: str = ""
    hostname: str = ""
    port: str = ""
    path: str = ""
    has_authority: bool = False

    @property
    def steps(self) -> int:
        """The steps to compare this URL with another URL."""
        parts = (self.scheme, self.query, self.fragment, self.opaque, self.host, self.path, *self.user_and_password)
        return 4 + sum(map(len, parts)) // CHARACTERS_PER_STEP


def _require(condition: object) -> None:
    if not condition:
        raise EvaluationError("text that is not an absolute URL or an absolute path")


def _parse_url(budget: StepBudget, text: str) -> _Url:
    """Parse twice, as Kubernetes does: the first pass refuses relative URLs, and the second splits off the fragment."""
    _parse(budget, text, is_request=True)
    return _parse(budget, text, is_request=False)


def _parse(budget: StepBudget, text: str, *, is_request: bool) -> _Url:
    """Split `scheme://user@host:port/path?query#fragment` into its parts, or raise `EvaluationError`.

    With `is_request`, it reads the target of an HTTP request, as Go's `ParseRequestURI` does: `#` is an ordinary character,
    and `//a/b` without a scheme is a path. Otherwise it reads as Go's `Parse` does.
    """
    budget.spend(_PARSE_STEPS + len(text) // 4 + text.count("%"))
    _require(not _CONTROL.search(text))
    fragment = ""
    if not is_request:
        text, _, fragment = text.partition("#")
    scheme, rest = _split_scheme(text)
    path, question_mark, parameters = rest.partition("?")
    query = question_mark + parameters
    fragment = _escape(fragment, also_safe="?!()*")
    # Without a leading slash, the URL is opaque, such as `pkg:npm/left-pad`, and needs a scheme. The exception is a
    # single `*`, as in the request `OPTIONS *`, which Go reads as a path.
    if text != "*" and not path.startswith("/"):
        _require(scheme)
        return _Url(scheme, query, fragment, opaque=path)
    has_authority = path.startswith("//")  # the authority is `user:password@host:port`
    # Without a scheme, `//a/b` in a request and `///a` anywhere are paths, as in Go.
    if not scheme and (is_request or path.startswith("///")):
        has_authority = False
    if not has_authority:
        return _Url(scheme, query, fragment, path=_escape(path))
    authority, slash, path = path.removeprefix("//").partition("/")
    login, at_sign, host = authority.rpartition("@")
    _require(_USER.fullmatch(login) and not _BAD_ESCAPE.search(login))
    user_and_password = tuple(map(unquote_to_bytes, login.split(":", 1))) if at_sign else ()
    hostname, port = _split_host(scheme, host)
    return _Url(
        scheme,
        query,
        fragment,
        user_and_password=user_and_password,
        host=_decode(host),
        hostname=hostname,
        port=port,
        path=_escape(slash + path),
        has_authority=True,
    )


def _split_scheme(text: str) -> tuple[str, str]:
    """Return the scheme in lower case, and the text after its colon. The scheme is empty if the text has none."""
    match = _SCHEME.match(text)
    if match is None:
        return "", text
    return match[1].lower(), text[match.end() :]


def _split_host(scheme: str, host: str) -> tuple[str, str]:
    """Return the name and the port of a host. An IPv6 address loses its brackets: `[::1]:80` gives `::1` and `80`."""
    # A `[` is allowed only at the start, so `_HOST` does not accept it.
    _require(_HOST.fullmatch(host.removeprefix("[")))
    name, port = _decode(host), ""
    if port_match := _PORT.search(host):
        name, port = _decode(host[: port_match.start()]), port_match[1]
    if name.startswith("["):
        _require(name.endswith("]") and _is_ipv6(name[1:-1]))
        return name[1:-1], port
    # A colon that remains in the name is accepted only for a list of hosts, as in `postgres://a:5432,b:5432`: the text
    # must end in a port, and the scheme must not be HTTP.
    if ":" in name:
        _require(port_match and scheme not in {"http", "https"})
    return name, port


def _is_ipv6(text: str) -> bool:
    try:
        IPv6Address(text)
    except ValueError:
        return False
    return True


def _decode(text: str) -> str:
    """Decode percent escapes. Different bytes stay different, even if they are not UTF-8."""
    return unquote(text, errors="surrogateescape")


def _escape(text: str, also_safe: str = "") -> str:
    """Return a path or fragment as it is written if that is a valid encoding, and otherwise encode it."""
    _require(not _BAD_ESCAPE.search(text))
    if _ESCAPED.fullmatch(text):
        return text
    return quote(unquote_to_bytes(text), safe=f"$&+,/:;=@{also_safe}")


def _parse_query(budget: StepBudget, url: _Url) -> dict[str, list[str]]:
    """Return the values by name. As in Go, a pair with a semicolon or an invalid escape is left out."""
    budget.spend(2 * len(url.query))
    budget.check_items(url.query.count("&") + 1)
    values: dict[str, list[str]] = {}
    for pair in url.query.removeprefix("?").replace("+", " ").split("&"):
        if pair and ";" not in pair and not _BAD_ESCAPE.search(pair):
            name, _, value = pair.partition("=")
            values.setdefault(_decode(name), []).append(_decode(value))
    return values


is_url: Final = succeeds(partial(_parse, is_request=True))  # as in Kubernetes, only the first pass of `_parse_url`

OVERLOADS: Final = (
    function("url(string) -> kubernetes.URL", _parse_url),
    function("isURL(string) -> bool", is_url),
    method("kubernetes.URL.getScheme() -> string", lambda _, url: url.scheme),
    method("kubernetes.URL.getHost() -> string", lambda _, url: url.host),
    method("kubernetes.URL.getHostname() -> string", lambda _, url: url.hostname),
    method("kubernetes.URL.getPort() -> string", lambda _, url: url.port),
    method("kubernetes.URL.getEscapedPath() -> string", lambda _, url: url.path),
    method("kubernetes.URL.getQuery() -> map<string,list<string>>", _parse_query),
)
