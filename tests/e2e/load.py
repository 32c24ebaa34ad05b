"""Load on the webhook: workers create Pods in dry runs and count the results."""

import asyncio
import ssl
from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import Any

from aiohttp import ClientError, ClientSession, TCPConnector

from tests.e2e.cluster import Own
from tests.support.drivers.pace import stretched


@dataclass
class Load:
    """Workers that create the same Pod again and again.

    Attributes:
        pause: Seconds that a worker waits before each Pod, on an idle machine.
        turn: If loads share this lock, only one of their requests is open at a time.
        admitted: The number of admitted Pods.
        failed: The error messages of the remaining Pods.
    """

    own: Own
    pod: dict[str, Any]
    workers: int = 4
    pause: float = 0.0
    turn: asyncio.Lock | None = None
    admitted: int = 0
    failed: list[str] = field(default_factory=list)

    @property
    def answers(self) -> int:
        """The number of Pods that were admitted, and that were not."""
        return self.admitted + len(self.failed)

    async def run(self) -> None:
        """Create Pods until canceled."""
        context = ssl.create_default_context(cafile=str(self.own.certificate))
        headers = {"Authorization": f"Bearer {self.own.token}"}
        async with ClientSession(connector=TCPConnector(ssl=context), headers=headers) as session:
            await asyncio.gather(*(self._work(session, number) for number in range(self.workers)))

    async def _work(self, session: ClientSession, worker: int) -> None:
        url = f"{self.own.server}/api/v1/namespaces/{self.pod['metadata']['namespace']}/pods?dryRun=All"
        document = {**self.pod, "metadata": {**self.pod["metadata"], "name": f"load-{worker}"}}
        while True:
            await asyncio.sleep(stretched(self.pause))
            try:
                async with self.turn or nullcontext(), session.post(url, json=document) as response:
                    status = await response.json()
            except (ClientError, TimeoutError) as error:
                self.failed.append(f"{type(error).__name__}: {error}")
                continue
            if response.status == 201:
                self.admitted += 1
            else:
                self.failed.append(str(status.get("message")))
