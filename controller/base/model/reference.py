"""Image references, digests and image patterns.

A reference is parsed as Docker and containerd parse it (distribution/reference, grammar in its package comment). It is then
converted to a canonical form, so that another spelling of a registry does not bypass a policy.

In the private functions, `value` is the whole text that the user wrote. Those that parse a part take it for error messages.
"""

import hashlib
import ipaddress
import re
from functools import lru_cache
from typing import Final

import re2
from msgspec import Struct

from controller.base.errors import Code, Invalid, Refused

DEFAULT_REGISTRY: Final = "docker.io"
_MAX_REFERENCE: Final = 1024
_MAX_REPOSITORY: Final = 255
_MAX_PORT: Final = 65535
_MAX_PATTERN: Final = 512
_MAX_WILDCARDS: Final = 16
_IMAGE_ID: Final = re.compile(r"sha(256|384|512):")
_HEX_LENGTH: Final = {"sha256": 64, "sha512": 128}
_HASHES: Final = {"sha256": hashlib.sha256, "sha512": hashlib.sha512}
# Other host names of docker.io.
_ALIASES: Final = {"index.docker.io": DEFAULT_REGISTRY, "registry-1.docker.io": DEFAULT_REGISTRY}

# The expressions below match in linear time: two adjacent parts never match the same character.
_LABEL: Final = r"[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_HOST: Final = re.compile(rf"(?:{_LABEL}(?:\.{_LABEL})*|\[[0-9a-fA-F:.]+\])", re.ASCII)
_PORT: Final = re.compile(r"[0-9]{1,8}", re.ASCII)
_COMPONENT: Final = re.compile(r"[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*", re.ASCII)
_PATH: Final = re.compile(rf"{_COMPONENT.pattern}(?:/{_COMPONENT.pattern})*", re.ASCII)
_TAG: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}", re.ASCII)
_HEX: Final = re.compile(r"[0-9a-f]+", re.ASCII)
_PATTERN_FORM: Final = "'*/**' matches every image; otherwise write registry/path with '*' and '**', without tag and digest"
_SCHEME: Final = re.compile(r"(?:https?|docker|oci)://")
_PATTERN: Final = re.compile(r"[a-z0-9*\[\]:._-]+(?:/[a-z0-9*._-]+)+", re.ASCII)


class Digest(Struct, frozen=True, gc=False):
    """A content digest (OCI image specification, descriptor, "Digests"): `sha256` or `sha512` and lower-case hex."""

    algorithm: str
    hex: str

    @classmethod
    def parse(cls, value: str) -> "Digest":
        """Parse `sha256:<64 hex>` or `sha512:<128 hex>`.

        Raises:
            Invalid: `InvalidReference` for another algorithm, length or character.
        """
        algorithm, _, encoded = value.partition(":")
        if _HEX_LENGTH.get(algorithm) != len(encoded) or not _HEX.fullmatch(encoded):
            raise Invalid(
                Code.INVALID_REFERENCE,
                "not a digest",
                expected="sha256:<64 hex digits> or sha512:<128 hex digits>",
                found=repr(value[:160]),
            )
        return cls(algorithm, encoded)

    @classmethod
    def of(cls, content: bytes, algorithm: str = "sha256") -> "Digest":
        """Return the digest of `content`; `algorithm` is `sha256` or `sha512`."""
        return cls(algorithm, _HASHES[algorithm](content).hexdigest())

    def check(self, content: bytes, what: str) -> None:
        """Check that `content` has this digest; `what` names the content in the error.

        Raises:
            Refused: `DigestMismatch`.
        """
        found = Digest.of(content, self.algorithm)
        if found != self:
            raise Refused(Code.DIGEST_MISMATCH, f"{what} does not match its digest", expected=str(self), found=str(found))

    @property
    def short(self) -> str:
        """The first twelve hex digits, for people: `sha256:ab12…`."""
        return f"{self.algorithm}:{self.hex[:12]}"

    def __str__(self) -> str:
        return f"{self.algorithm}:{self.hex}"


class Repository(Struct, frozen=True, gc=False):
    """A repository: the canonical registry host (`registry.example.com:5000`) and the path (`shop/web`)."""

    registry: str
    path: str

    @classmethod
    def parse(cls, value: str) -> "Repository":
        """Parse a repository name without tag and digest.

        Raises:
            Invalid: `InvalidReference`.
        """
        reference = Reference.parse(value)
        if reference.tag or reference.digest:
            raise _invalid(value, "a repository has no tag and no digest")
        return reference.repository

    @classmethod
    def exact(cls, value: str) -> "Repository":
        """Parse a repository name as `parse` does, but require the registry: `nginx` is an error, not a name on docker.io.

        Use this for names in policies, whose image patterns must include the registry too.

        Raises:
            Invalid: `InvalidReference`.
        """
        registry, slash, _ = value.partition("/")
        if not slash or not _is_registry(registry):
            raise _invalid(value, "write the registry, and no '*': registry.example.com/signatures")
        return cls.parse(value)

    def __str__(self) -> str:
        return f"{self.registry}/{self.path}"


class Reference(Struct, frozen=True, gc=False):
    """An image reference in canonical form. Without tag and digest, the tag is `latest` (see `wanted_tag`)."""

    repository: Repository
    tag: str | None = None
    digest: Digest | None = None

    @classmethod
    def parse(cls, value: str) -> "Reference":
        """Parse a reference as container runtimes do, and return its canonical form.

        `nginx` becomes `docker.io/library/nginx`. `index.docker.io`, upper-case hosts and port 443 are other spellings of a
        registry. If there are both tag and digest, both are kept, and the digest determines the image.

        Raises:
            Invalid: `InvalidReference`. The message names the wrong part.
        """
        if not value or len(value) > _MAX_REFERENCE:
            raise _invalid(value, f"a reference has 1 to {_MAX_REFERENCE} characters")
        if scheme := _SCHEME.match(value):
            raise _invalid(value, f"write it without {scheme[0]}")
        _check_no_id(value)
        rest, at, digest_text = value.partition("@")
        digest = _digest(value, digest_text) if at else None
        rest, tag = _split_tag(value, rest)
        host, path = _split_host(rest)
        try:
            registry = _canonical_registry(host)
        except ValueError as error:
            raise _invalid(value, str(error)) from None
        if registry == DEFAULT_REGISTRY and "/" not in path:
            path = f"library/{path}"
        _check_path(value, path)
        return cls(Repository(registry, path), tag, digest)

    @property
    def wanted_tag(self) -> str | None:
        """The tag to resolve; None if the reference has a digest."""
        if self.digest:
            return None
        return self.tag or "latest"

    def pinned(self, digest: Digest) -> "Reference":
        """Return the reference with `digest`. The tag is kept for people."""
        return Reference(self.repository, self.tag, digest)

    def __str__(self) -> str:
        tag = f":{self.tag}" if self.tag else ""
        digest = f"@{self.digest}" if self.digest else ""
        return f"{self.repository}{tag}{digest}"


class ImagePattern:
    """A pattern for the repositories that a policy matches: `registry.example.com/shop/**`.

    `*` matches any characters within a path segment, and `**` matches across segments. Both may match nothing. The pattern
    must match the whole canonical repository name. The first segment is the registry, which may contain `*` but not `**`.
    `*/**` matches every image.
    """

    __slots__ = ("_expression", "_prefix", "text")

    def __init__(self, value: str) -> None:
        """Compile `value`.

        Raises:
            Invalid: `InvalidReference` if the pattern is malformed or can never match.
        """
        _check_pattern(value)
        self.text = value
        # The text before the first `*` is compared directly. Most patterns end there or with `**`, and need no expression.
        self._prefix = value.partition("*")[0]
        tail = value[len(self._prefix) :]
        self._expression = None if tail in {"", "**"} else re2.compile(_to_expression(tail))

    def matches(self, repository: Repository) -> bool:
        """Return whether the pattern matches the name `registry/path`."""
        name = f"{repository.registry}/{repository.path}"
        if self._expression is None:
            return name.startswith(self._prefix) if self.text.endswith("**") else name == self._prefix
        return name.startswith(self._prefix) and self._expression.fullmatch(name[len(self._prefix) :]) is not None

    def __repr__(self) -> str:
        return f"ImagePattern({self.text!r})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ImagePattern) and other.text == self.text

    def __hash__(self) -> int:
        return hash(self.text)


def _invalid(value: str, why: str) -> Invalid:
    return Invalid(Code.INVALID_REFERENCE, f"image reference {value[:160]!r}: {why}")


def _digest(value: str, text: str) -> Digest:
    try:
        return Digest.parse(text)
    except Invalid as error:
        raise _invalid(value, str(error)) from None


def _check_no_id(value: str) -> None:
    """Reject `sha256:…`: container runtimes take it for the ID of a local image, and not for a repository and a tag."""
    if _IMAGE_ID.match(value):
        raise _invalid(value, "this is an image ID, which only a node can resolve; write registry/repository@sha256:…")


def _split_tag(value: str, rest: str) -> tuple[str, str | None]:
    """Split `host:5000/app:1` into `host:5000/app` and `1`. Only a colon in the last segment begins a tag."""
    head, slash, last = rest.rpartition("/")
    name, colon, tag = last.partition(":")
    if not colon:
        return rest, None
    if not _TAG.fullmatch(tag):
        raise _invalid(value, "a tag has 1 to 128 letters, digits, '_', '.' or '-', and does not begin with '.' or '-'")
    return f"{head}{slash}{name}", tag


def _split_host(rest: str) -> tuple[str, str]:
    """Split a name into registry and path. Without a registry in the name, it is docker.io.

    The first segment is a registry if it is `localhost`, or has a dot, a colon or an upper-case letter
    (distribution/reference, splitDockerDomain).
    """
    first, slash, path = rest.partition("/")
    if slash and (first == "localhost" or "." in first or ":" in first or first != first.lower()):
        return first, path
    return DEFAULT_REGISTRY, rest


@lru_cache(maxsize=256)
def _canonical_registry(host: str) -> str:
    """Return the canonical form of a host with an optional port: `Registry.Example:443` becomes `registry.example`.

    Raises:
        ValueError: The host or the port is invalid.
    """
    name, colon, port = host, "", ""
    if not host.endswith("]"):  # `[::1]` is an IPv6 address without a port, so its last colon must not be split
        before_colon, colon, port = host.rpartition(":")
        name = before_colon if colon else host
    if not _HOST.fullmatch(name):
        raise ValueError("the registry is not a host name")
    name = _canonical_host(name.lower())
    if not colon:
        return _without_port(name)
    if not _PORT.fullmatch(port) or not 0 < int(port) <= _MAX_PORT:
        raise ValueError(f"the port is a number from 1 to {_MAX_PORT}")
    if int(port) == 443:  # noqa: PLR2004 - the default port (HTTPS)
        return _without_port(name)
    return f"{name}:{int(port)}"


def _without_port(name: str) -> str:
    """Return the canonical name of a host on port 443: without the port, and with aliases of docker.io resolved.

    A host without a dot keeps `:443`. If `registry:443/x` became `registry/x`, it would be read as a path on docker.io.
    """
    if "." in name or ":" in name or name == "localhost":
        return _ALIASES.get(name, name)
    return f"{name}:443"


def _canonical_host(name: str) -> str:
    """Return an IPv6 address in its shortest form, and any other host as it is."""
    if not name.startswith("["):
        return name
    try:
        return f"[{ipaddress.IPv6Address(name[1:-1]).compressed}]"
    except ValueError:
        raise ValueError("the registry is not an IPv6 address") from None


def _check_path(value: str, path: str) -> None:
    if not path or len(path) > _MAX_REPOSITORY:
        raise _invalid(value, f"the repository has 1 to {_MAX_REPOSITORY} characters")
    if not _PATH.fullmatch(path):
        raise _invalid(value, "a repository has lower-case segments of letters and digits, joined by '.', '_', '__' or '-'")
    bare = path.removeprefix("library/")
    if "/" not in bare and len(bare) == _HEX_LENGTH["sha256"] and _HEX.fullmatch(bare):
        raise _invalid(value, "64 hex digits are an image ID, not a repository")


def _check_pattern(value: str) -> None:
    why = _wrong_in_pattern(value)
    # `_PATTERN_FORM` only describes the correct form. Replace it with the specific mistake, or else add a suggestion.
    if why == _PATTERN_FORM:
        why = _common_mistake(value) or why + _suggest_pattern(value)
    if why:
        raise Invalid(Code.INVALID_REFERENCE, f"image pattern {value[:160]!r}: {why}")


def _common_mistake(value: str) -> str:
    """Name the cause of a malformed pattern; empty if it is none of the common ones."""
    if scheme := _SCHEME.match(value):
        return f"write it without {scheme[0]}"
    if value != value.strip():
        return "remove the spaces around it"
    if re.search(r"/[^/,;|\s]*[,;|\s][^/]*/", value[:_MAX_PATTERN]):  # a separator between two slashes: `a.io/x, b.io/y`
        return "this text has several patterns; write each as an item of the list"
    if value.endswith("/") and not _wrong_in_pattern(f"{value}**"):
        return f"it ends with a slash; write {value[:160]}** for all repositories below it"
    return ""


def _wrong_in_pattern(value: str) -> str:
    """Return what is wrong with a pattern; empty for a valid pattern."""
    registry = value.partition("/")[0]
    why = ""
    if len(value) > _MAX_PATTERN or value.count("*") > _MAX_WILDCARDS:
        why = f"at most {_MAX_PATTERN} characters and {_MAX_WILDCARDS} '*'"
    elif value != value.lower():
        why = "image names are lower case"
    elif not _PATTERN.fullmatch(value) or ":" in value[len(registry) :]:
        why = _PATTERN_FORM
    elif "**" in registry or "***" in value:
        why = "'**' is allowed in the path, but not in the registry, and '***' is not allowed"
    elif "*" not in registry and not _is_registry(registry):
        why = f"the registry is missing; write docker.io/{'' if '/' in value else 'library/'}{value}"
    else:
        why = _why_never(registry, value[len(registry) + 1 :])
    return why


def _suggest_pattern(value: str) -> str:
    """Suggest the pattern without tag and digest, and with docker.io if needed; empty if that is invalid, too."""
    head, slash, last = value.partition("@")[0].rpartition("/")
    bare = head + slash + last.partition(":")[0]
    if not slash and ("." in bare or "*" in bare):  # `ghcr.io` alone could mean a registry or an image, so do not guess
        return ""
    candidates = (bare, f"{DEFAULT_REGISTRY}/{bare}") if slash else (f"{DEFAULT_REGISTRY}/library/{bare}",)
    valid = next((pattern for pattern in candidates if not _wrong_in_pattern(pattern)), "")
    return f" (did you mean {valid}?)" if valid else ""


def _why_never(registry: str, path: str) -> str:
    """Return why the pattern cannot match a canonical name. Such a policy would silently match no image."""
    if "*" not in registry:
        # Parse the registry with a dummy path to get its canonical spelling: `index.docker.io` gives `docker.io`.
        canonical = Reference.parse(f"{registry}/x/x").repository.registry
        if canonical != registry:
            return f"would never match; write {canonical}"
    if registry == DEFAULT_REGISTRY and "/" not in path and "**" not in path:
        return f"would never match; write {DEFAULT_REGISTRY}/library/{path}"
    if not all("*" in segment or _COMPONENT.fullmatch(segment) for segment in path.split("/")):
        return "would never match: a segment is not valid in a repository name"
    return ""


def _is_registry(segment: str) -> bool:
    return segment == "localhost" or "." in segment or ":" in segment


def _to_expression(tail: str) -> str:
    """Translate the wildcards of a pattern into a regular expression."""
    parts = re.split(r"(\*\*|\*)", tail)
    translated = {"**": ".*", "*": "[^/]*"}
    return "".join(translated.get(part) or re2.escape(part) for part in parts)


def registry_name(text: str, field: str) -> str:
    """Return the canonical name of the registry `text`.

    Raises:
        Invalid: `InvalidSettings` if it is not a host with an optional port.
    """
    try:
        # Parse it with a dummy path. If the path comes back changed, `text` was not just a host.
        repository = Repository.parse(f"{text}/x/x")
    except Invalid:
        repository = None
    if repository is None or repository.path != "x/x":
        raise Invalid(
            Code.INVALID_SETTINGS, "not a registry host", field=field, expected="host or host:port", found=repr(text[:80])
        )
    return repository.registry
