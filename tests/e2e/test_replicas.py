"""Two replicas behind a Service: no admission fails while a replica stops or the certificate changes."""

import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import settings
from tests.e2e.load import Load
from tests.e2e.network import Network
from tests.e2e.objects import pod
from tests.e2e.processes import PATIENCE, until
from tests.e2e.replicas import Installation
from tests.e2e.scenes.replicas import Pair
from tests.e2e.shop import Shop, namespace_shop
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def service(
    cluster: Cluster, loop: Loop, open_registry: FaultyRegistry, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[Pair, Network]]:
    """Two replicas behind the address of a Service, which forwards to the ready replicas."""
    folder = tmp_path_factory.mktemp("pair")
    made = Installation(cluster, folder, "sigward-pair", settings(open_registry.host, limits={"connectionAge": "2s"}))
    made.install()
    with ExitStack() as stack:
        two = Pair(made, stack)
        two.start()
        two.start()
        network = stack.enter_context(Network(loop, (made.address, 443), two.ready))
        made.configure()
        yield two, network
        made.uninstall()


@pytest.fixture
def pair(service: tuple[Pair, Network]) -> Pair:
    return service[0]


@pytest.fixture
def shop(cluster: Cluster, registry: FaultyRegistry, namespace: str, pair: Pair) -> Iterator[Shop]:
    with namespace_shop(cluster, registry, namespace, "sigward-pair", *pair.replicas) as shop:
        yield shop


def under_load(shop: Shop, loop: Loop, own: Own, act: Callable[[], None], max_failures: int = 0) -> Load:
    """Call `act` while workers create Pods. At most `max_failures` may fail, and none afterwards."""
    image = shop.signed("shop/busy")
    shop.enforce()
    shop.settles(image, admitted=True)
    load = Load(own, pod("load", shop.namespace, f"{image.reference}@{image.digest}"))
    with loop.beside(load.run()):
        until(lambda: load.admitted > 20, "some load")
        act()
        before = load.admitted
        until(lambda: load.admitted > before + 50 or len(load.failed) > max_failures, "more load")
    assert len(load.failed) <= max_failures, load.failed
    return load


def test_stopping_a_replica_fails_no_admission(shop: Shop, loop: Loop, own: Own, pair: Pair) -> None:
    leaving = pair.replicas[0]

    def stop() -> None:
        until(lambda: len(leaving.audit(shop.namespace)) > 5, "calls for it")
        leaving.process.send_signal(signal.SIGTERM)
        leaving.process.wait(PATIENCE)

    under_load(shop, loop, own, stop)
    assert leaving.process.returncode == 0
    pair.replicas.remove(leaving)


def test_a_request_that_crosses_the_end_of_an_idle_connection_is_repeated(shop: Shop, service: tuple[Pair, Network]) -> None:
    pair, network = service
    image = shop.signed("shop/busy")
    shop.enforce()
    shop.settles(image, admitted=True)
    staying, leaving = list(pair.replicas), pair.start()
    until(lambda: not leaving.ready(), "a ready replica", leaving.log)
    with network.cut():
        pair.replicas = [leaving]
    shop.settles(image, admitted=True)  # the API server keeps the connections
    pair.replicas = staying

    with ThreadPoolExecutor(1) as pool:
        with network.delaying_responses():
            leaving.process.send_signal(signal.SIGTERM)
            assert leaving.process.wait(PATIENCE) == 0
            before, opened = network.sent, network.opened
            admitting = pool.submit(shop.admit, "crossing", str(image.reference))
            until(lambda: network.sent > before or admitting.done(), "the request")
            assert network.opened == opened, "the request has used the idle connection"
        admitting.result()


def test_a_killed_replica_fails_only_its_open_requests(shop: Shop, loop: Loop, own: Own, pair: Pair) -> None:
    """The API server does not repeat a broken call. The user gets an error, and the next attempt is admitted."""
    doomed = pair.start()

    def kill() -> None:
        until(lambda: len(doomed.audit()) > 5, "calls for it")
        doomed.process.kill()
        doomed.process.wait(PATIENCE)

    load = under_load(shop, loop, own, kill, max_failures=Load.workers)
    assert all("failed calling webhook" in each for each in load.failed), "refused, and never let through"
    pair.replicas.remove(doomed)


def test_a_new_replica_receives_requests(shop: Shop, loop: Loop, own: Own, pair: Pair) -> None:
    """Replicas close connections after some time. The API server then reconnects, also to the new replica."""

    def join() -> None:
        joined = pair.start()
        until(lambda: len(joined.audit()) > 10, "calls for the new replica")

    under_load(shop, loop, own, join)


def test_a_certificate_rotation_fails_no_admission(shop: Shop, loop: Loop, own: Own, pair: Pair) -> None:
    """The new CA is trusted beside the old CA before the new leaf is served. Open connections continue."""

    def rotate() -> None:
        expiry = "sigward_certificate_expiry_timestamp_seconds"
        earlier = pair.replicas[0].metric(expiry)
        pair.installation.exchange_certificate()
        until(lambda: all(each.metric(expiry) > earlier for each in pair.replicas), "every replica has the new certificate")

    under_load(shop, loop, own, rotate)
