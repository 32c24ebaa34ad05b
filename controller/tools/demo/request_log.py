"""A log of all requests to the registry, with their headers and the status of the response.

Tests use it to check that credentials are sent only to the right hosts, and that an operation stays within its budget:
the number of requests that it may send.
"""

import re
from collections import deque
from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Final

from msgspec import Struct

_MAX_REQUESTS: Final = 100_000


class Kind(StrEnum):
    """The endpoints of the distribution specification."""

    PING = "ping"
    TOKEN = "token"  # noqa: S105 - the endpoint, not a token
    MANIFEST = "manifest"
    BLOB = "blob"
    REFERRERS = "referrers"
    TAGS = "tags"
    UPLOAD = "upload"
    OTHER = "other"


_PATH_PATTERNS: Final = (
    (Kind.PING, re.compile(r"/v2/?")),
    (Kind.TOKEN, re.compile(r"/token")),
    (Kind.UPLOAD, re.compile(r"/v2/.+/blobs/uploads/.*")),
    (Kind.BLOB, re.compile(r"/v2/.+/blobs/[^/]+")),
    (Kind.MANIFEST, re.compile(r"/v2/.+/manifests/[^/]+")),
    (Kind.REFERRERS, re.compile(r"/v2/.+/referrers/[^/]+")),
    (Kind.TAGS, re.compile(r"/v2/.+/tags/list")),
)


def kind_of(path: str) -> Kind:
    """Return the endpoint of a path."""
    return next((kind for kind, pattern in _PATH_PATTERNS if pattern.fullmatch(path)), Kind.OTHER)


class RecordedRequest(Struct, frozen=True):
    """A request. The names in `headers` are case-insensitive. `status` is 0 if no response was sent."""

    method: str
    path: str
    query: str
    headers: Mapping[str, str]
    status: int

    @property
    def kind(self) -> Kind:
        """The endpoint."""
        return kind_of(self.path)

    @property
    def authorized(self) -> bool:
        """Whether the request contains a credential."""
        return "Authorization" in self.headers

    @property
    def is_authentication(self) -> bool:
        """Whether it is for authentication: a ping, a token request, or a 401 response. Budgets do not count these."""
        return self.kind in {Kind.PING, Kind.TOKEN} or self.status == 401  # noqa: PLR2004 - Unauthorized

    def __str__(self) -> str:
        target = f"{self.path}?{self.query}" if self.query else self.path
        return f"{self.method} {target} -> {self.status or 'no response'}"


class RequestLog:
    """The last 100,000 requests, in the order of their responses."""

    def __init__(self) -> None:
        self._entries: deque[RecordedRequest] = deque(maxlen=_MAX_REQUESTS)

    def append(self, entry: RecordedRequest) -> None:
        """Add a request."""
        self._entries.append(entry)

    def clear(self) -> None:
        """Remove all requests."""
        self._entries.clear()

    def of(self, *kinds: Kind) -> list[RecordedRequest]:
        """Return the requests to these endpoints."""
        return [entry for entry in self._entries if entry.kind in kinds]

    @property
    def counted(self) -> list[RecordedRequest]:
        """The requests that count towards a budget: all requests that are not for authentication."""
        return [entry for entry in self._entries if not entry.is_authentication]

    @property
    def authorized(self) -> list[RecordedRequest]:
        """The requests with a credential."""
        return [entry for entry in self._entries if entry.authorized]

    def __iter__(self) -> Iterator[RecordedRequest]:
        return iter(tuple(self._entries))

    def __len__(self) -> int:
        return len(self._entries)

    def __getitem__(self, index: int) -> RecordedRequest:
        return self._entries[index]

    def __repr__(self) -> str:
        return f"RequestLog({', '.join(map(str, self))})"
