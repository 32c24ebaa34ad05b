"""Send Pods to replicas as an API server does through a Service, and compare each response with the oracle."""

import asyncio
import itertools
import math
import random
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from bench.client import Answer, Client, NoResponseError
from bench.cluster import Cluster, without_digest
from bench.soak.oracle import Image, Oracle
from bench.soak.results import Miss, Results
from controller.tools.demo.signing_keys import SigningKey

NEW_EVERY: Final = 50
"""Every fiftieth Pod has an image that was just pushed."""
NEW_FOLDER: Final = "new"
_DEADLINE: Final = 10
"""Seconds that an API server waits for a webhook by default."""
_SIGNERS: Final = ("release",) * 21 + ("blue", "green", "untrusted", "")
"""The policy always trusts `release`, and `blue` and `green` in turns."""


@dataclass(eq=False)
class Replica:
    """A running replica. `admitted` has the time at which it first admitted each image."""

    name: str
    client: Client
    since: float = field(default_factory=time.monotonic)
    admitted: dict[Image, float] = field(default_factory=dict)


class Traffic:
    """Pods of an application and two signed sidecars. They go to the members of `replicas`."""

    def __init__(self, cluster: Cluster) -> None:
        self.replicas: list[Replica] = []
        self.results = Results()
        self.oracle = Oracle("release", "blue")
        self._cluster = cluster
        self._random = random.Random(0)
        self._keys = {name: SigningKey.generate() for name in set(_SIGNERS) if name}
        self._sidecars = [self._push("release") for _ in range(2)]
        self._measured_from = math.inf
        self.pods = [(self._push(signer), *self._sidecars) for signer in _SIGNERS * 4]
        self.trust("blue")

    def trust(self, signer: str) -> None:
        """Change the policy: it trusts `release` and `signer`."""
        self.oracle.trust(time.monotonic(), "release", signer)
        self._cluster.trust(self._keys["release"], self._keys[signer])

    def _push(self, signer: str, folder: str = "shop") -> Image:
        return Image(self._cluster.push(*([self._keys[signer]] if signer else []), folder=folder), signer)

    async def throughput(self, seconds: float) -> float:
        """Return the Pods per second with known images, if eight are sent at a time."""
        start, before, pods = time.monotonic(), self.results.verdicts.total(), itertools.cycle(self.pods)

        async def send() -> None:
            while (now := time.monotonic()) < start + seconds:
                await self.validate(next(pods), now)

        await asyncio.gather(*(send() for _ in range(8)))
        return (self.results.verdicts.total() - before) / (time.monotonic() - start)

    async def run(self, rate: float, seconds: float, warm_up: float) -> None:
        """Create Pods at fixed times, whether or not earlier Pods have a response. Latency counts from these times."""
        start = time.monotonic()
        self._measured_from = start + warm_up
        async with asyncio.TaskGroup() as tasks:
            for number in range(int(rate * seconds)):
                due = start + number / rate
                if (wait := due - time.monotonic()) > 0 or not number % 256:  # yield even if the schedule is far ahead
                    await asyncio.sleep(wait)
                is_new = not number % NEW_EVERY
                tasks.create_task(self.create_new(due) if is_new else self.validate(self._random.choice(self.pods), due))

    async def create_new(self, due: float) -> None:
        """Push an image, pin its tag and validate a Pod with it."""
        image, sent = self._push(self._random.choice(_SIGNERS), NEW_FOLDER), time.monotonic()
        self.results.events["new images"] += 1
        if asked := await self._ask("/mutate", [without_digest(image.name)], due):
            replica, response = asked
            if not response.allowed or not self.oracle.may_pin(image, response.pinned, sent, time.monotonic()):
                self.results.miss(Miss.DIGEST, f"{replica.name}: {image}: {response.pinned}")
            await self.validate((image, *self._sidecars), max(due, time.monotonic()))  # each webhook has its own deadline

    async def validate(self, images: Sequence[Image], due: float) -> None:
        sent = time.monotonic()
        asked = await self._ask("/validate", [image.name for image in images], due)
        if asked is None:
            return
        (replica, response), now = asked, time.monotonic()
        admitted = [image for image in images if replica.admitted.get(image, math.inf) < sent]
        correct = self.oracle.verdicts(images, sent, now, admitted)
        self.results.verdicts[response.allowed] += 1
        self.results.certain += len(correct) == 1
        if response.allowed not in correct:
            kind = Miss.ADMISSION if response.allowed else Miss.DENIAL
            self.results.miss(
                kind, f"{replica.name} after {now - replica.since:.1f} s: {images[0]} {response.status.message}"
            )
        for image in images if response.allowed else ():
            replica.admitted.setdefault(image, now)

    async def _ask(self, path: str, images: Sequence[str], due: float) -> tuple[Replica, Answer] | None:
        """Return None after a miss. If a replica is killed, its requests go to another one, with the same deadline."""
        replica = self._random.choice(self.replicas)
        try:
            response = await replica.client.ask(path, images, until=due + _DEADLINE)
        except TimeoutError:
            self.results.miss(Miss.DEADLINE, f"{replica.name} after {due - replica.since:.1f} s: {path} {images[0]}")
            return None
        except NoResponseError as error:
            if replica not in self.replicas:
                self.results.events["requests to the killed replica that were sent again"] += 1
                return await self._ask(path, images, due)
            self.results.miss(Miss.NO_ANSWER, f"{replica.name}: {error}")
            return None
        if due > self._measured_from:
            self.results.latencies.append(time.monotonic() - due)
        return replica, response
