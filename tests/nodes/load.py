"""Steady admission requests: dry runs of a signed and an unsigned Pod in turn."""

import http.client
import json
import socket
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from tests.nodes.cluster import Cluster
from tests.nodes.commands import PATIENCE, wait_until
from tests.nodes.publisher import Image
from tests.nodes.quickstart import DENIED, SHOP
from tests.support.drivers.pace import stretched

_PAUSE: Final = 0.1


@dataclass
class Answers:
    """The responses for an image.

    Attributes:
        admitted: The images of the admitted Pods.
        denied: Sigward's messages.
        errors: The remaining responses.
    """

    image: Image
    admitted: list[str] = field(default_factory=list)
    denied: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    @property
    def count(self) -> int:
        return len(self.admitted) + len(self.denied) + len(self.errors)


@dataclass(frozen=True)
class Load:
    signed: Answers
    unsigned: Answers

    def assert_no_wrong_admission(self) -> None:
        assert self.unsigned.admitted == []
        assert set(self.signed.admitted) == {self.signed.image.pinned}

    def assert_undisturbed(self) -> None:
        self.assert_no_wrong_admission()
        assert self.signed.denied + self.signed.errors + self.unsigned.errors == []


@contextmanager
def steady(cluster: Cluster, signed: Image, unsigned: Image) -> Iterator[Load]:
    """Send requests from before the block until after it."""
    load, stop, path = Load(Answers(signed), Answers(unsigned)), threading.Event(), cluster.folder / "api"

    def send() -> None:
        while not stop.wait(stretched(_PAUSE)):
            _create(path, load.signed)
            _create(path, load.unsigned)

    def wait_for_more() -> None:
        enough = load.unsigned.count + 5
        wait_until("more requests are answered", lambda: load.unsigned.count >= enough, _PAUSE)

    path.unlink(missing_ok=True)
    with cluster.proxy(f"--unix-socket={path}"):  # Unlike a port, a file is reachable from outside the lab's network.
        sender = threading.Thread(target=send)
        sender.start()
        try:
            wait_for_more()
            yield load
            wait_for_more()
        finally:
            stop.set()
            sender.join()


def _create(path: Path, answers: Answers) -> None:
    containers = [{"name": "main", "image": answers.image.name}]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "load-"}, "spec": {"containers": containers}}
    try:
        with closing(http.client.HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(PATIENCE)
            connection.sock.connect(str(path))
            url = f"/api/v1/namespaces/{SHOP}/pods?dryRun=All"
            connection.request("POST", url, json.dumps(pod), {"Content-Type": "application/json"})
            response = connection.getresponse()
            status, body = response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        answers.errors.append(repr(error))
        return
    if status == http.HTTPStatus.CREATED:
        answers.admitted.append(json.loads(body)["spec"]["containers"][0]["image"])
    elif DENIED in body.replace('\\"', '"'):
        answers.denied.append(body)
    else:
        answers.errors.append(f"{status} {body}")
