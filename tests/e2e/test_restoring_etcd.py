"""A replica and the operator keep running while etcd is restored without a revision bump."""

import shutil
import signal
import urllib.request
from pathlib import Path

import pytest

from tests.e2e.cluster import PROGRAMS, Own, without_controllers
from tests.e2e.conftest import require, settings
from tests.e2e.fresh import Fresh
from tests.e2e.processes import until
from tests.e2e.replicas import fetch
from tests.e2e.shop import OTHER, Shop
from tests.support.builders.policies import exception
from tests.support.servers.registry import FaultyRegistry

pytestmark = [pytest.mark.e2e, pytest.mark.release]


def advance(own: Own, revisions: int) -> None:
    """Use up revisions of etcd, as the other writers of a cluster do."""
    put = urllib.request.Request(f"{own.etcd}/v3/kv/put", b'{"key": "eA=="}')  # noqa: S310 - our own etcd
    for _ in range(revisions):
        until(lambda: fetch(put)[0] == 200, "etcd")


def test_changes_after_a_restore_take_effect(registry: FaultyRegistry, tmp_path: Path) -> None:
    require(*PROGRAMS)
    with without_controllers(tmp_path) as cluster:
        own, shop = cluster.own, Shop(cluster, registry, "shop")
        cluster.add_namespace("shop")
        release = Fresh(cluster, tmp_path, "sigward", settings(registry.host), namespace="shop", crds=True)
        release.install()
        cluster.wait_for_definitions()
        good, excepted = shop.signed(), shop.unsigned()
        match = {"images": [f"{registry.host}/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}
        night = exception("night", match={"images": [str(excepted.repository)], "namespaces": ["*"]}).value

        def operator_counts(**counts: int) -> None:
            until(lambda: counts.items() <= cluster.get("ctp", "corp").get("status", {}).items(), str(counts), operator.log)

        with release.operator() as operator, release.replica() as replica:
            until(lambda: "" not in release.bundles(), "caBundle", operator.log)
            shop.kubectl("label", "namespace", "shop", "tier=prod")
            shop.enforce(shop.corp(match=match))
            cluster.apply({**night, "metadata": {"name": "night"}})
            shop.settles(excepted, admitted=True, saying="exception night")
            shop.admit("web", excepted)
            operator_counts(failing=1, failingWorkloads=0)

            own.etcd_program.stop()
            shutil.copytree(tmp_path / "etcd", tmp_path / "backup")
            own.etcd_program.restart()
            advance(own, 300)
            until(lambda: not shop.kubectl("label", "tx/night", "ctp/corp", "ns/shop", "lost=yes").returncode, "labels")
            shop.settles(good, admitted=True)

            # The replica reconnects only after the cluster has passed the versions of its watches again.
            replica.process.send_signal(signal.SIGSTOP)
            try:
                own.program.process.kill()
                own.etcd_program.stop()
                shutil.rmtree(tmp_path / "etcd")
                (tmp_path / "backup").rename(tmp_path / "etcd")
                own.etcd_program.restart()
                own.restart()
                assert "lost" not in cluster.get("namespace", "shop")["metadata"]["labels"]
                cluster.kubectl("delete", "tx", "night")
                advance(own, 600)
            finally:
                replica.process.send_signal(signal.SIGCONT)

            shop.settles(excepted, admitted=False, saying="policy corp")
            operator_counts(failingWorkloads=1)
            cluster.apply(shop.corp(OTHER, match=match))
            shop.settles(good, admitted=False, saying="another key")
            shop.kubectl("label", "namespace", "shop", "tier=dev", "--overwrite")
            shop.settles(good, admitted=True)
            operator_counts(matched=0)
            own.program.process.kill()  # a graceful shutdown waits for the watches
