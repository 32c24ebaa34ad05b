"""The operator's check for deadlocks. It is repeated, because an add-on may be installed months after Sigward."""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from controller.base.errors import Code, Reason, SigwardError
from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube.client import ClusterClient
from controller.operator.cold_start.reader import Check, check
from controller.operator.cold_start.rules import Cause, Service

_INTERVAL: Final = 600.0
"""Seconds between two checks."""
_LOG: Final = logging.getLogger("sigward.webhooks")


class ColdStartWatch:
    """Exports the number of risks, and reports each new one. It runs in the leader.

    Args:
        client: Reads the cluster.
        own: Sigward's Service.
        limits: Limits of lists and expressions.
        telemetry: Exports the numbers.
        warn: Called with the message of a new risk.
    """

    def __init__(
        self, client: ClusterClient, own: Service, limits: Limits, telemetry: Telemetry, warn: Callable[[str], None]
    ) -> None:
        self._client = client
        self._own = own
        self._limits = limits
        self._telemetry = telemetry
        self._warn = warn
        self._known: dict[Cause, set[tuple[str, str]]] = {}  # the add-ons, for the causes that have a result
        self._logged: set[Code] = set()  # why the last check was incomplete

    async def run(self) -> None:
        """Check until canceled."""
        while True:
            try:
                result = await check(self._client, self._own, self._limits)
            except SigwardError as error:
                result = Check([], dict.fromkeys(Cause, error.reason))
            self._log_once({reason.code: reason for reason in result.incomplete.values()})
            self._publish(result)
            await asyncio.sleep(_INTERVAL)

    def _log_once(self, failures: dict[Code, Reason]) -> None:
        for code in failures.keys() - self._logged:
            _LOG.warning("cannot check whether an add-on would keep Sigward from starting: %s", failures[code])
        self._logged = set(failures)

    def _publish(self, result: Check) -> None:
        """An incomplete check can add a risk, but cannot end one, or show that there is none."""
        for risk in result.risks:
            if risk.add_on not in self._known.get(risk.cause, ()):
                self._warn(risk.message)
        for cause in Cause:
            add_ons = {risk.add_on for risk in result.risks if risk.cause is cause}
            if cause in result.incomplete:
                add_ons |= self._known.get(cause, set())
            if add_ons or cause not in result.incomplete:
                self._known[cause] = add_ons
                self._telemetry.cold_start_risks.labels(cause).set(len(add_ons))
