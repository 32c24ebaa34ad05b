"""Several running replicas behind a Service."""

from contextlib import ExitStack

from tests.e2e.network import Address
from tests.e2e.processes import free_port
from tests.e2e.replicas import Installation, Replica


class Pair:
    """The running replicas. `ready` corresponds to the endpoints of a Service."""

    def __init__(self, installation: Installation, stack: ExitStack) -> None:
        self.installation = installation
        self.replicas: list[Replica] = []
        self._stack = stack

    def start(self) -> Replica:
        at = ("127.0.0.1", free_port())
        replica = self._stack.enter_context(self.installation.replica(at=at, name=f"replica-{at[1]}"))
        self.replicas.append(replica)
        return replica

    def ready(self) -> list[Address]:
        return [replica.place for replica in self.replicas if not replica.ready()]
