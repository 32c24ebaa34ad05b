"""Transports with settings that allow the registries of a test."""

from typing import Any, Protocol

from controller.base.settings import Limits, RegistrySettings, Settings
from controller.registry.transport import RegistryTransport

QUICK = Limits(retry_base=0.001, connect_timeout=60, read_timeout=60, lookup_timeout=60)
"""Limits with short delays, so that tests of retries are fast."""


class Hosted(Protocol):
    """A registry or another server."""

    @property
    def host(self) -> str:
        """Address and port."""


def transport(
    *servers: Hosted, limits: Limits = QUICK, own: dict[str, dict[str, Any]] | None = None, **more: Any
) -> RegistryTransport:
    """A transport that allows plain HTTP and private addresses for `servers`. `own`: additional settings by host."""
    registries = {server.host: {"insecure": True, "private_address": True} for server in servers}
    for host, entry in (own or {}).items():
        registries[host] = {**registries.get(host, {}), **entry}
    settings = Settings(limits=limits, registries={host: RegistrySettings(**entry) for host, entry in registries.items()})
    return RegistryTransport(settings, **more)
