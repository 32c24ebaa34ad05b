"""The bytes of stored answers on the server of the shared cache, with `sharedCache.outages` (ADR 0023).

A replica asks for an entry only if the operator's Secrets point to it. So the server cannot bring back what the operator has
removed, and can only withhold. The name of an entry depends on its content and the key alone, so it survives upgrades.
"""

import itertools
import math
from collections.abc import Iterable, Mapping
from typing import Final

from valkey.exceptions import OutOfMemoryError

from controller.base.errors import Code, Undecided
from controller.base.settings import Settings, SharedCacheSettings
from controller.base.telemetry import Telemetry
from controller.base.units import MIB
from controller.gate.shared_cache.connections import Command, Connections
from controller.gate.shared_cache.sealing import SEALING_BYTES, KeyFile

_LABEL: Final = b"content for outages: "
"""Precedes the fingerprint, so that no entry can be taken for that of a lookup."""
_BATCH_COMMANDS: Final = 256
_BATCH_BYTES: Final = MIB
_SPARE_SECONDS: Final = 3600
"""An entry outlasts `cache.maxStale` by this time, because its listing may be renewed after the entry was last prolonged."""


class ContentServer:
    """Reads and writes compressed content by its fingerprint. The methods raise `Undecided` if the server is down.

    Attributes:
        settings: The settings of the server.
        max_bytes: The size of the largest content.
    """

    def __init__(self, cache_settings: SharedCacheSettings, settings: Settings, telemetry: Telemetry) -> None:
        """Read the files that the settings name. This does not connect.

        Raises:
            Invalid: `InvalidSettings`.
        """
        # No registry can stand in for these entries, so they get as much time as the Secrets.
        timeout = max(cache_settings.timeout, settings.limits.object_timeout)
        self.settings = cache_settings.model_copy(update={"timeout": timeout})
        self.max_bytes = cache_settings.entry_bytes - SEALING_BYTES
        self._key_file = KeyFile(cache_settings.keys_file)
        self._server = Connections(
            self.settings, settings.limits, lambda kind: telemetry.shared_cache_errors.labels(kind).inc()
        )
        self._milliseconds = math.ceil((settings.cache.max_stale + _SPARE_SECONDS) * 1000)

    async def read(self, fingerprint: bytes) -> bytes:
        """Return the content; empty if it is missing or forged."""
        for key in self._key_file.current():
            name = key.entry_name(_LABEL + fingerprint)
            (sealed,) = await self._server.send(("GETRANGE", name, 0, self.settings.entry_bytes - 1), outlasts_lag=True)
            if sealed and isinstance(sealed, bytes) and (packed := key.open(_LABEL + fingerprint, sealed)):
                return packed
        return b""

    async def write_some(self, contents: Mapping[bytes, bytes]) -> dict[bytes, bool]:
        """Write the first contents, as many as suit one request. Return for each of them whether the server had space."""
        key, size = self._key_file.current()[0], 0
        commands: dict[bytes, Command] = {}
        for fingerprint, packed in itertools.islice(contents.items(), _BATCH_COMMANDS):
            label = _LABEL + fingerprint
            commands[fingerprint] = ("SET", key.entry_name(label), key.seal(label, packed), "PX", self._milliseconds)
            if (size := size + len(packed)) >= _BATCH_BYTES:
                break
        replies = await self._server.send(*commands.values())
        if not all(reply == b"OK" or isinstance(reply, OutOfMemoryError) for reply in replies):
            raise Undecided(Code.UNREACHABLE, "the shared cache rejects the command SET")
        return {fingerprint: reply == b"OK" for fingerprint, reply in zip(commands, replies, strict=True)}

    async def prolong(self, fingerprints: Iterable[bytes]) -> set[bytes]:
        """Give entries their full lifetime again, and return those that exist."""
        return await self._for_each(fingerprints, "PEXPIRE", self._milliseconds)

    async def delete(self, fingerprints: Iterable[bytes]) -> None:
        """Delete entries."""
        await self._for_each(fingerprints, "DEL")

    async def _for_each(self, fingerprints: Iterable[bytes], verb: str, *arguments: int) -> set[bytes]:
        key, remaining, found = self._key_file.current()[0], iter(fingerprints), set[bytes]()
        while batch := list(itertools.islice(remaining, _BATCH_COMMANDS)):
            commands: list[Command] = [(verb, key.entry_name(_LABEL + each), *arguments) for each in batch]
            replies = await self._server.send(*commands)
            if not all(isinstance(reply, int) for reply in replies):
                raise Undecided(Code.UNREACHABLE, f"the shared cache rejects the command {verb}")
            found.update(itertools.compress(batch, replies))
        return found

    async def close(self) -> None:
        """Close the connections."""
        await self._server.close()
