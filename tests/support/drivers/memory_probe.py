"""A separate process that sends requests to a hostile registry and reports the memory use.

The peak resident memory of a process never decreases. The test's own process also runs the registry, so its memory is not
usable for the measurement.

Arguments of this program: the registry's host, a case to warm up with, then cases: `manifest PATH`,
`blob PATH DIGEST SIZE`, `image PATH DIGEST`. Prints a JSON object per case: the reasons (code and text), and the
growth in MiB since the warm-up.
"""

import asyncio
import json
import re
import sys
from pathlib import Path

from controller.base.errors import SigwardError
from controller.base.model.attachments import EvidenceKind
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.registry.client import RegistryClient
from controller.registry.discovery import discover
from controller.registry.transport import RegistryTransport

LIMITS = Limits(retry_base=0.001, retries=1, read_timeout=60, connect_timeout=60, lookup_timeout=60)


def highest() -> float:
    """Peak resident memory in MiB. (`ru_maxrss` would include the memory of the test's process at the fork.)"""
    status = Path("/proc/self/status").read_text(encoding="ascii")
    return int(re.search(r"VmHWM:\s+(\d+) kB", status)[1]) / 1024  # type: ignore[index]


async def ask(client: RegistryClient, host: str, case: str) -> list[tuple[str, str]]:
    """Make a lookup and return the reasons of its failure."""
    kind, path, *rest = case.split(" ")
    repository = Repository(host, path)
    try:
        if kind == "manifest":
            await client.manifest(repository, "latest")
        elif kind == "blob":
            descriptor = Descriptor("application/x", Digest.parse(rest[0]), int(rest[1]))
            await client.blob(repository, descriptor, limit=LIMITS.signature_bytes)
        else:
            found = await discover(
                client,
                [repository],
                Digest.parse(rest[0]),
                frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS}),
                LIMITS,
            )
            return [(gap.reason.code, str(gap.reason)) for gap in found.gaps]
    except SigwardError as error:
        return [(error.reason.code, str(error.reason))]
    return []


async def main(host: str, warm_up: str, *cases: str) -> None:
    """Run all cases in order."""
    settings = Settings(limits=LIMITS, registries={host: RegistrySettings(insecure=True, private_address=True)})
    async with RegistryTransport(settings) as connections:
        client = RegistryClient(connections)
        print(json.dumps({"case": warm_up, "reasons": await ask(client, host, warm_up), "growth": 0.0}), flush=True)  # noqa: T201
        before = highest()
        for case in cases:
            reasons = await ask(client, host, case)
            print(json.dumps({"case": case, "reasons": reasons, "growth": highest() - before}), flush=True)  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
