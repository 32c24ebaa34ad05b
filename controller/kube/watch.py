"""The loop that watches a collection from the version of a list on, until a new list is needed.

The method is described in "Efficient detection of changes" of the Kubernetes API concepts. `Reflector` and `ObjectWatch` use
this loop, and differ in who lists and who stores the objects.
"""

import asyncio
import itertools
import math
import random
import time
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from controller.base.errors import Code, Reason, SigwardError
from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.kube.responses import GONE, OK, read_shallow, status_error, unexpected_response

METADATA_MEDIA_TYPE: Final = "application/json;as=PartialObjectMetadata{};g=meta.k8s.io;v=v1"
"""The media type of objects without spec and status. For a list, format it with `List`, otherwise with an empty text."""
FIRST_RETRY_PAUSE: Final = 0.2
"""Seconds before the first retry of a failed request."""
_MAX_DOUBLINGS: Final = 16
_SHORT_WATCH: Final = 1.0
"""Seconds. After a watch that ends earlier, even without an error, there is a delay before the next watch."""
_STEADY_WATCH: Final = 5.0
"""Seconds after which an open watch counts as working. The API server may take 3 to report that its cache is behind."""


class Gone(Exception):  # noqa: N818 - a request to list again, not an error
    """The API server does not remember the version from which a watch or list should continue (410). List again."""


class RetryPause:
    """Delays before the retries of a watch. The delay doubles with each failure, up to `longest` seconds.

    A random part of it is left out, so that replicas do not retry at the same time.
    """

    def __init__(self, longest: float) -> None:
        self._longest = longest
        self._failures = 0

    def reset(self) -> None:
        """Start with the shortest delay again, after a success."""
        self._failures = 0

    def next(self) -> float:
        """Return the seconds to wait before the next retry."""
        pause: float = min(FIRST_RETRY_PAUSE * 2**self._failures, self._longest)
        self._failures = min(self._failures + 1, _MAX_DOUBLINGS)
        return pause * random.uniform(0.5, 1.0)


class WatchEvent(NamedTuple):
    """An event of a watch. `type` is `ADDED`, `MODIFIED`, `DELETED` or `BOOKMARK`, which has a new version only."""

    type: str
    value: Mapping[str, Any]
    version: str


class Watch:
    """Watches a collection, and resumes after interruptions.

    Args:
        client: Sends the requests.
        limits: Limits and delays.
        path: The path of the collection.
        query: The selector of the list.
        accept: The media type to request.
        what: Names the watch in error messages.
        connected: Called when the API server has accepted a request.
        received: Called with every event, including bookmarks.
        failed: Called after every failure.
        resumed: Called at the end of an interruption.

    Attributes:
        interruption: The last failure since the watch has last worked; None without one.
        version: The `resourceVersion` from which the watch continues.
        pause: The delays before retries. They grow until the watch works again.
    """

    def __init__(
        self,
        client: ClusterClient,
        limits: Limits,
        *,
        path: str,
        query: Mapping[str, str],
        accept: str,
        what: str,
        connected: Callable[[], None] = lambda: None,
        received: Callable[[WatchEvent], None],
        failed: Callable[[Reason], None],
        resumed: Callable[[], None] = lambda: None,
    ) -> None:
        self._client = client
        self._limits = limits
        self._path = path
        self._query = query
        self._accept = accept
        self._what = what
        self._connected = connected
        self._received = received
        self._failed = failed
        self._resumed = resumed
        self._interrupted_at = math.inf  # monotonic seconds
        self.interruption: Reason | None = None
        self.version = ""
        self.pause = RetryPause(limits.watch_retry_longest)

    @property
    def keeps_failing(self) -> bool:
        """Whether the watch has been interrupted for `limits.watchResume`. A new list does not end that."""
        return time.monotonic() - self._interrupted_at >= self._limits.watch_resume

    async def follow(self, version: str, needs_list: Callable[[], bool] = lambda: False) -> None:
        """Watch from the version of a list on, and return when a new list is needed.

        That is the case if the version is lost, after an invalid event, after each `limits.watchResume` of an interruption,
        and if `needs_list` says so before another request.
        """
        self.version, listed_at = version, time.monotonic()
        for earlier_requests in itertools.count():
            try:
                if earlier_requests:
                    await self._check_version()
                started = time.monotonic()
                await self._request()
            except Gone:
                self.version = ""
            except SigwardError as error:
                self._failed(error.reason)
                self._note_interruption(error.reason)
            else:
                # The API server ends every watch after some minutes. That is not a failure, so watch again at once.
                if time.monotonic() - started >= _SHORT_WATCH:
                    self._note_progress()
                    if needs_list():
                        return
                    continue
                self._note_interruption(Reason(Code.CLUSTER_ERROR, f"{self._what}: the API server ends it at once"))
            await asyncio.sleep(self.pause.next())
            is_list_old = time.monotonic() - listed_at >= self._limits.watch_resume
            if not self.version or (self.keeps_failing and is_list_old) or needs_list():
                return

    async def _check_version(self) -> None:
        """Raise `Gone` if the cluster is behind `version`, as after a restore of etcd. A watch from it would be silent.

        A quiet cluster is silent, too, and must not be listed for that. The shortest page of a list has the current version.
        """
        query = {**self._query, "limit": "1"}
        response = await self._client.get(self._path, query, accept=METADATA_MEDIA_TYPE.format("List"))
        current = str((response.shallow_json().get("metadata") or {}).get("resourceVersion"))
        if current.isdecimal() and self.version.isdecimal() and int(current) < int(self.version):
            raise Gone

    async def _request(self) -> None:
        """Pass on the events of one request.

        Raises:
            Gone: The version is too old.
            Undecided: The API server refused the watch, the connection failed, or an event is invalid.
        """
        limits, what = self._limits, self._what
        query = {
            **self._query,
            "resourceVersion": self.version,
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(max(1, int(limits.watch_time * random.uniform(0.8, 1.2)))),
        }
        async with self._client.stream(self._path, query, accept=self._accept, silence=limits.watch_silence) as (
            status,
            lines,
        ):
            if status == GONE:
                raise Gone
            if status != OK:
                raise status_error(what, status)
            self._connected()
            # A collection without changes may get neither events nor bookmarks.
            steady = asyncio.get_running_loop().call_later(_STEADY_WATCH, self._note_progress)
            try:
                async for line in lines:
                    value = read_shallow(line, what)
                    self.version = ""  # if this event is lost, only a list can replace it
                    event = _read_event(value, what)
                    self._received(event)
                    self.version = event.version
                    self._note_progress()
            finally:
                steady.cancel()

    def _note_interruption(self, reason: Reason) -> None:
        self.interruption, self._interrupted_at = reason, min(self._interrupted_at, time.monotonic())

    def _note_progress(self) -> None:
        """End an interruption. A connection alone does not, because a proxy may accept requests that it cannot serve."""
        self.pause.reset()
        if self.interruption is not None:
            self.interruption, self._interrupted_at = None, math.inf
            self._resumed()


def _read_event(event: Mapping[str, Any], what: str) -> WatchEvent:
    """Read a decoded line of a watch.

    Raises:
        Gone: The version is too old.
        Undecided: The event reports another error, or it is invalid.
    """
    kind, value = event.get("type"), event.get("object")
    if not isinstance(value, dict):
        raise unexpected_response(what, "an event without an object")
    if kind == "ERROR":
        if value.get("code") == GONE:
            raise Gone
        raise status_error(what, int(value.get("code") or 0), str(value.get("message"))[:200])
    metadata = value.get("metadata")
    version = metadata.get("resourceVersion") if isinstance(metadata, dict) else None
    if not isinstance(version, str) or not version:
        raise unexpected_response(what, "an object without a version")
    if kind not in {"ADDED", "MODIFIED", "DELETED", "BOOKMARK"}:
        raise unexpected_response(what, f"an event of type {str(kind)[:40]!r}")
    return WatchEvent(str(kind), value, version)
