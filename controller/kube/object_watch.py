"""A watch that passes its events on, and stores nothing. Unlike a `Reflector`, it leaves the lists to its caller."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Final

from controller.base.concurrency.background import cancel
from controller.base.errors import Code, Reason
from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube.client import ClusterClient
from controller.kube.resources import ApiResource
from controller.kube.watch import Watch, WatchEvent

_LONG_PAUSE: Final = 60.0
"""Seconds before the next attempt after an internal error."""
_LOG: Final = logging.getLogger("sigward.reverification")


class ObjectWatch:
    """Watches a resource in all namespaces, from the version of a list on.

    Args:
        client: Sends the requests.
        resource: The watched resource.
        query: The selector of the list.
        limits: Limits of the watch.
        telemetry: Counts failures.
        changed: Called for every change.
        missed: Called if changes were missed. The watch has ended, and needs a new list.
        resumed: Called at the end of an interruption.
    """

    def __init__(
        self,
        client: ClusterClient,
        resource: ApiResource,
        query: Mapping[str, str],
        limits: Limits,
        telemetry: Telemetry,
        *,
        changed: Callable[[ApiResource, WatchEvent], None],
        missed: Callable[[], None],
        resumed: Callable[[], None],
    ) -> None:
        self.resource = resource
        self.query = query
        self._client = client
        self._telemetry = telemetry
        self._changed = changed
        self._missed = missed
        self._watch = Watch(
            client,
            limits,
            path=resource.path(),
            query=query,
            accept="application/json",
            what=f"watch {resource.plural}",
            received=self._receive,
            failed=self._note_failure,
            resumed=resumed,
        )
        self._task: asyncio.Task[None] | None = None

    @property
    def is_running(self) -> bool:
        """Whether it will report all later changes, or else ask for a list."""
        return self._task is not None and not self._task.done()

    @property
    def is_following(self) -> bool:
        """Whether it runs, and the API server has not refused it."""
        interruption = self._watch.interruption
        return self.is_running and not (interruption and interruption.code in {Code.NOT_FOUND, Code.UNAUTHORIZED})

    @property
    def lasting_failure(self) -> Reason | None:
        """Why the watch has not worked for `limits.watchResume`; None if it has."""
        return self._watch.interruption if self._watch.keeps_failing else None

    def start(self, version: str) -> None:
        """Watch from `version` on. A watch that still runs is kept, because it reports all these changes, too."""
        if version and not self.is_running:
            self._task = asyncio.create_task(self._run(version), name=f"watch {self.resource.plural}")

    async def stop(self) -> None:
        """Stop watching."""
        task, self._task = self._task, None
        await cancel(task)

    async def _run(self, version: str) -> None:
        try:
            await self._watch.follow(version)
            if self._watch.interruption is None:  # the API server has forgotten the version; failures are counted already
                self._telemetry.count_disconnection(self.resource.plural)
        except Exception:  # noqa: BLE001 - after an internal error, a list repairs what the watch has missed
            _LOG.exception("watching %ss failed", self.resource.kind)
            await asyncio.sleep(_LONG_PAUSE)
        self._missed()

    def _receive(self, event: WatchEvent) -> None:
        if event.type != "BOOKMARK":
            self._changed(self.resource, event)

    def _note_failure(self, reason: Reason) -> None:
        self._telemetry.count_disconnection(self.resource.plural)
        if self._watch.interruption is None:
            _LOG.warning("the watch of %ss is interrupted, so new ones may be verified late: %s", self.resource.kind, reason)
