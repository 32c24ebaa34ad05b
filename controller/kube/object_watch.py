"""A watch that passes its events on, and stores nothing. Unlike a `Reflector`, it leaves the lists to its caller."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from typing import Final

from controller.base.concurrency.background import cancel
from controller.base.errors import Code, SigwardError
from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube.client import ClusterClient
from controller.kube.reflector import Gone, RetryPause, WatchEvent, open_watch, read_event
from controller.kube.resources import ApiResource
from controller.kube.responses import read_shallow

_LONG_PAUSE: Final = 60.0
"""Seconds before the next attempt after a refusal or an internal error."""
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
    ) -> None:
        self.resource = resource
        self.query = query
        self._client = client
        self._limits = limits
        self._telemetry = telemetry
        self._changed = changed
        self._missed = missed
        self._version = ""
        self._is_broken = False
        self._pause = RetryPause(limits.watch_retry_longest)
        self._task: asyncio.Task[None] | None = None

    @property
    def is_running(self) -> bool:
        """Whether it will report all further changes."""
        return self._task is not None and not self._task.done() and not self._is_broken

    def start(self, version: str) -> None:
        """Watch from `version` on. A watch that still runs is kept, because it reports all these changes, too."""
        if version and not self.is_running:
            if self._task:
                self._task.cancel()
            self._version, self._is_broken = version, False
            self._pause.reset()
            self._task = asyncio.create_task(self._run(), name=f"watch {self.resource.plural}")

    async def stop(self) -> None:
        """Stop watching."""
        task, self._task = self._task, None
        await cancel(task)

    async def _run(self) -> None:
        while True:
            try:
                await self._watch()
            except Gone:  # the API server has forgotten the changes since `_version`
                self._telemetry.count_disconnection(self.resource.plural)
                await asyncio.sleep(self._pause.next())
                self._missed()
                return
            except SigwardError as error:
                self._telemetry.count_disconnection(self.resource.plural)
                if error.reason.code in {Code.NOT_FOUND, Code.UNAUTHORIZED} and not self._is_broken:
                    _LOG.warning(
                        "cannot watch %ss; new ones are verified by the next full re-verification: %s",
                        self.resource.kind,
                        error.reason,
                    )
                    self._is_broken = True
            except Exception:  # noqa: BLE001 - after an internal error, a list repairs what the watch has missed
                _LOG.exception("watching %ss failed", self.resource.kind)
                await asyncio.sleep(_LONG_PAUSE)
                self._missed()
                return
            await asyncio.sleep(_LONG_PAUSE if self._is_broken else self._pause.next())

    async def _watch(self) -> None:
        path, what, accept = self.resource.path(), f"watch {self.resource.plural}", "application/json"
        async with open_watch(self._client, path, self.query, self._version, self._limits, accept, what) as lines:
            self._is_broken = False
            async for line in lines:
                event = read_event(read_shallow(line, what), what)
                self._version = event.version
                if event.type != "BOOKMARK":
                    self._changed(self.resource, event)
                self._pause.reset()
