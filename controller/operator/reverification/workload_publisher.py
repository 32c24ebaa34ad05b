"""Lists the failing workloads in a ConfigMap. Warns of admitted workloads that mode Enforce would refuse.

The results come from re-verification, which checks the images of all running Pods again. One such check is a *round*. Its
results carry the *fingerprint* of the policies with which it began.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from controller.base.errors import SigwardError
from controller.base.settings import Limits
from controller.kube import resources
from controller.kube.events import Regarding
from controller.kube.policies import PolicyWatch
from controller.kube.writer import Writer
from controller.operator.reverification import failing_workloads
from controller.operator.status.calculate import RunningCounts
from controller.report.status_models import FailingImage, OutageCoverage

_RETRY: Final = 15.0
"""Seconds after which a failed write is repeated."""
_REWRITE: Final = 600.0
"""Seconds without a change after which the list is written again, in case it was deleted."""
_LOG: Final = logging.getLogger("sigward.reverification")


class WorkloadPublisher:
    """Keeps the list up to date. It runs in the leader.

    Args:
        writer: Sends the writes to the API server.
        namespace: The namespace of the ConfigMap.
        config_map_name: The name of the ConfigMap.
        policies: The policies in force.
        get_results: Returns the results; None before the first round has finished.
        limits: `listed_images`.
        warn: Called for every image that `Enforce` would newly refuse, except in the first round of a leader.

    Attributes:
        changed: Set it after a change of the policies, the results or `outages`.
        outages: How many running images can start again in an outage.
    """

    def __init__(
        self,
        writer: Writer,
        *,
        namespace: str,
        config_map_name: str,
        policies: PolicyWatch,
        get_results: Callable[[], RunningCounts | None],
        limits: Limits,
        warn: Callable[[Regarding, FailingImage], None],
    ) -> None:
        self._writer = writer
        self._namespace = namespace
        self._config_map_name = config_map_name
        self._policies = policies
        self._get_results = get_results
        self._limits = limits
        self._warn = warn
        self._written: dict[str, str] = {}  # the data of the ConfigMap as last written
        # The failures of the last results, by workload and image name. None before the first results.
        self._known_failures: set[tuple[Regarding, str]] | None = None
        self.changed = asyncio.Event()
        self.outages: OutageCoverage | None = None

    async def run(self) -> None:
        """Publish until cancelled."""
        while True:
            self.changed.clear()
            running = self._get_results()
            pause = _REWRITE
            if running is not None:
                self._warn_of_new(running)
            try:
                # Until the first round has finished, this writes an empty list, which `_write` marks as incomplete.
                await self._write(running or RunningCounts())
            except SigwardError as error:
                _LOG.warning("the list of failing workloads could not be written: %s", error.reason)
                pause = _RETRY
            try:
                async with asyncio.timeout(pause):
                    await self.changed.wait()
            except TimeoutError:
                self._written = {}  # forget what was written, so that the next pass writes the list even if it is the same

    def _warn_of_new(self, running: RunningCounts) -> None:
        """Warn of the images that Enforce would newly refuse, and remember the present failures for the next call."""
        # A new leader cannot tell which failures the previous leader has warned of. So its first results cause no warning.
        is_first_round = self._known_failures is None
        known_before = self._known_failures or set()
        known_now = set()
        for key, image in running.failures.items():
            if not is_first_round and key not in known_before and image.state == "WouldBeRefused":
                workload, _ = key
                self._warn(workload, image)
            # "Undecided" means that the image could not be checked, for example during a registry outage. A known failure
            # then stays known, so that its warning is not repeated. A new image is not added, so that it can still warn.
            if image.state != "Undecided" or key in known_before:
                known_now.add(key)
        self._known_failures = known_now

    async def _write(self, running: RunningCounts) -> None:
        current, images = self._policies.current, list(running.failures.values())
        # The list is complete if no Pod was left out, and the policies have not changed since the round began.
        complete = running.is_complete and current is not None and current.fingerprint == running.fingerprint
        data = await asyncio.to_thread(
            failing_workloads.encode,
            images,
            self._limits.listed_images,
            complete=complete,
            notices=running.notices,
            outages=self.outages,
        )
        if data != self._written:
            metadata = {"name": self._config_map_name, "namespace": self._namespace}
            config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "binaryData": data}
            await self._writer.apply(resources.CONFIG_MAPS, config_map, self._namespace)
            self._written = data
