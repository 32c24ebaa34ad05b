"""Installations and upgrades that depend on the state of the cluster, under Helm 3 and Helm 4."""

import itertools
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.e2e.cluster import Cluster
from tests.e2e.helm import HelmError
from tests.e2e.processes import until
from tests.e2e.replicas import CHART, NO_CHECK, VALIDATING, Helm3Installation, Installation
from tests.e2e.scenes.release_changes import empty as empty  # noqa: PLC0414 - a fixture
from tests.support.tables.lint import corp

pytestmark = [pytest.mark.e2e, pytest.mark.release]

_NUMBERS = itertools.count(1)


@pytest.fixture(params=[Helm3Installation, Installation], ids=["helm3", "helm4"])
def release(request: pytest.FixtureRequest, empty: Cluster, tmp_path: Path) -> Iterator[Installation]:
    made = request.param(empty, tmp_path, f"release-{next(_NUMBERS)}", {})
    yield made
    made.uninstall()
    empty.kubectl("delete", "crd", "--all")
    until(lambda: "sigward.dev" not in empty.kubectl("api-versions").stdout, "no definitions")


def create_namespace(release: Installation) -> None:
    release.cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": release.name}})


def install(release: Installation, **values: Any) -> None:
    create_namespace(release)
    release.helm.install(CHART, values | NO_CHECK)
    release.cluster.wait_for_definitions()


def install_and_wait(release: Installation, **values: Any) -> None:
    """`helm install --wait`. No kubelet runs, so this reports the Pod as ready, when a real replica could be."""
    cluster, place = release.cluster, ("-n", release.name)
    values |= {"replicaCount": 1, "priorityQuota": False}  # no controller maintains quotas here
    ready = '{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}'
    with ThreadPoolExecutor(1) as thread:
        installing = thread.submit(release.helm.install, CHART, values | NO_CHECK, "--wait", "--timeout=120s")
        until(lambda: cluster.kubectl("get", "ctp,tp,tr,tx", check=False).returncode == 0, "the kinds")
        until(lambda: bool(cluster.get(*place, "pods")["items"]), "a Pod")
        (pod,) = cluster.get(*place, "pods")["items"]
        cluster.kubectl(*place, "patch", "pod", pod["metadata"]["name"], "--subresource=status", "-p", ready)
        installing.result()
    cluster.catch_up()


def upgrade(release: Installation, **values: Any) -> None:
    release.helm.upgrade(CHART, values | NO_CHECK)
    release.cluster.catch_up()


def test_autoscaling_keeps_the_running_replicas(empty: Cluster, release: Installation) -> None:
    deployment = ("-n", release.name, "deployment", "sigward")
    install(release)
    upgrade(release, autoscaling={"enabled": True})
    assert empty.get(*deployment)["spec"]["replicas"] == 3
    empty.kubectl("scale", *deployment, "--replicas=5")  # the autoscaler writes the same subresource
    upgrade(release, autoscaling={"enabled": True})
    assert empty.get(*deployment)["spec"]["replicas"] == 5


def test_another_namespace_uses_the_retained_definitions(empty: Cluster, release: Installation) -> None:
    install(release)
    release.uninstall()
    empty.apply(corp())
    release.name += "-moved"
    install(release)
    upgrade(release)
    assert empty.get("ctp", "corp")

    # A definition of another version is never left as it is: the release must adopt it, by the documented command.
    definitions = ("annotate", "crd", "-l", "app.kubernetes.io/part-of=sigward", "--overwrite")
    empty.kubectl(*definitions, "checksum/definition-")
    with pytest.raises(HelmError, match="invalid ownership metadata"):
        upgrade(release)
    empty.kubectl(
        *definitions, f"meta.helm.sh/release-name={release.name}", f"meta.helm.sh/release-namespace={release.name}"
    )
    upgrade(release)
    assert all("checksum/definition" in each["metadata"]["annotations"] for each in empty.get("crd")["items"])


def test_policies_in_extra_objects_exist_from_the_first_install_on(empty: Cluster, release: Installation) -> None:
    def uids() -> dict[str, str]:
        return {each["metadata"]["name"]: each["metadata"]["uid"] for each in empty.get("ctp,tp", "-A")["items"]}

    text = yaml.safe_dump_all([corp("second"), corp("own", kind="TrustPolicy", namespace="default")])
    create_namespace(release)
    values = {"nameOverride": release.name, "settings": {"roots": {"refresh": "0s"}}, **release._certificate_values()}
    install_and_wait(release, extraObjects=[corp(), text], **values)
    installed = uids()
    assert installed.keys() == {"corp", "second", "own"}
    for other in (corp("other"), corp(mode="Warn")):
        assert 'failed calling webhook "policies.sigward.dev"' in empty.apply(other, check=False).stderr

    release.address = empty.get("-n", release.name, "service", release.name)["spec"]["clusterIP"]
    with release.replica(kubeconfig=empty.service_account(release.name, release.name)):
        if isinstance(release, Helm3Installation):
            with pytest.raises(HelmError, match="Helm would ignore the change of ClusterTrustPolicy corp"):
                upgrade(release, extraObjects=[corp(mode="Warn"), text], **values)
            upgrade(release, extraObjects=[corp(), text], **values)
        upgrade(release, extraObjects=[corp(mode="Warn"), text], **values)
        assert empty.get("ctp", "corp")["spec"]["mode"] == "Warn"
        assert "matchConditions" not in empty.get(VALIDATING, release.name)["webhooks"][1]
        release.helm.rollback(1)
    assert uids() == installed
