"""`helm uninstall` and `kubectl delete namespace` leave no blocking webhook, and no status or report that looks current."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import settings
from tests.e2e.operators import Operated
from tests.e2e.processes import until
from tests.e2e.replicas import MUTATING, VALIDATING
from tests.e2e.report_definitions import REPORTS, definition
from tests.e2e.shop import Shop, namespace_shop
from tests.support.builders.policies import config_map
from tests.support.servers.registry import FaultyRegistry

pytestmark = [pytest.mark.e2e, pytest.mark.release]

BOTH = f"{VALIDATING},{MUTATING}"
CLUSTER_SCOPED = f"{BOTH},clusterrole,clusterrolebinding,validatingadmissionpolicy,validatingadmissionpolicybinding"


@pytest.fixture
def release(cluster: Cluster, registry: FaultyRegistry, namespace: str, tmp_path: Path) -> Iterator[Operated]:
    """A release without webhook configurations and without running processes."""
    quick = settings(registry.host, reverification={"delay": "500ms"}, roots={"refresh": "0s"})
    made = Operated(cluster, tmp_path, f"sigward-{namespace}", quick)
    made.install()
    yield made
    cluster.kubectl("delete", CLUSTER_SCOPED, "-l", f"app.kubernetes.io/instance={made.name}", "--ignore-not-found")
    cluster.catch_up()
    delete_namespace(made)


@pytest.fixture
def shop(cluster: Cluster, registry: FaultyRegistry, namespace: str, release: Operated) -> Iterator[Shop]:
    with namespace_shop(cluster, registry, namespace, release.name) as shop:
        cluster.apply(shop.corp())
        yield shop


@pytest.fixture
def reports(cluster: Cluster) -> Iterator[None]:
    cluster.apply(definition(REPORTS))
    cluster.wait_for_definitions()
    yield
    cluster.kubectl("delete", "crd", REPORTS)


@pytest.fixture
def cert_manager(cluster: Cluster, release: Operated) -> Iterator[None]:
    """The kinds of cert-manager, and a release that uses them. Its controllers do not run."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    for kind, plural in (("Issuer", "issuers"), ("Certificate", "certificates")):
        names = {"kind": kind, "plural": plural}
        spec = {"group": "cert-manager.io", "scope": "Namespaced", "names": names, "versions": versions}
        head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        cluster.apply({**head, "metadata": {"name": f"{plural}.cert-manager.io"}, "spec": spec})
    cluster.wait_for_definitions()
    release.values["certManager"] = {"enabled": True}
    yield
    cluster.kubectl("delete", "crd", "issuers.cert-manager.io", "certificates.cert-manager.io")


def delete_namespace(release: Operated) -> None:
    release.cluster.kubectl("delete", "namespace", release.name, "--wait=false", "--ignore-not-found")


def objects(release: Operated, kinds: str) -> list[Any]:
    return list(release.cluster.get(kinds, "-l", f"app.kubernetes.io/instance={release.name}")["items"])


def owners(release: Operated) -> list[list[str]]:
    """The owners of the validating and of the mutating configuration."""
    return [[owner["name"] for owner in each["metadata"].get("ownerReferences", ())] for each in objects(release, BOTH)]


def statuses(shop: Shop) -> list[Any]:
    return [each.get("status", {}) for each in shop.cluster.get("-n", shop.namespace, "ctp,tp")["items"]]


def reasons(shop: Shop) -> set[str]:
    return {condition["reason"] for status in statuses(shop) for condition in status.get("conditions", ())}


def test_the_configurations_go_with_the_namespace_while_no_operator_runs(release: Operated, shop: Shop) -> None:
    release.configure()
    with release.operator() as operator:
        until(lambda: owners(release) == [[release.name]] * 2 and all(release.bundles()), "owners", operator.log)
    release.configure(workloads=False)
    shop.settles(shop.unsigned(), admitted=False)
    delete_namespace(release)
    until(lambda: not objects(release, BOTH), "no configuration")
    shop.settles(shop.unsigned(), admitted=True)


@pytest.mark.usefixtures("cert_manager")
def test_a_namespace_that_hangs_in_terminating_blocks_no_pod(cluster: Cluster, release: Operated, shop: Shop) -> None:
    release.configure()
    held = config_map("held", release.name).value
    cluster.apply({**held, "metadata": {**held["metadata"], "finalizers": ["example.com/never"]}})
    cluster.kubectl("annotate", VALIDATING, release.name, "meta.helm.sh/release-name-")  # as under Argo CD
    with release.operator() as operator:
        until(lambda: "InForce" in reasons(shop), "a status", operator.log)
        until(lambda: owners(release) == [[], [release.name]], "an owner only under Helm", operator.log)
        shop.settles(shop.unsigned(), admitted=False)
        delete_namespace(release)
        until(lambda: not objects(release, BOTH), "no configuration", operator.log)
        until(lambda: reasons(shop) == {"Uninstalled"}, "a marked status", operator.log)
    shop.settles(shop.unsigned(), admitted=True)
    assert cluster.get("namespace", release.name)["status"]["phase"] == "Terminating"
    cluster.kubectl("-n", release.name, "patch", "configmap", "held", "-p", '{"metadata": {"finalizers": null}}')


def test_the_configuration_of_an_installation_elsewhere_stays(cluster: Cluster, release: Operated, shop: Shop) -> None:
    release.configure()
    moved = '[{"op": "replace", "path": "/webhooks/0/clientConfig/service/namespace", "value": "elsewhere"}]'
    cluster.kubectl("patch", VALIDATING, release.name, "--type=json", "-p", moved)
    with release.operator() as operator:
        until(lambda: owners(release) == [[], [release.name]], "an owner", operator.log)
        delete_namespace(release)
        until(lambda: not objects(release, MUTATING), "no mutating configuration", operator.log)
    assert owners(release) == [[]]
    shop.settles(shop.unsigned(), admitted=False)


@pytest.mark.usefixtures("reports")
def test_an_uninstall_withdraws_status_and_reports_and_a_restart_does_not(
    cluster: Cluster, release: Operated, shop: Shop, own: Own
) -> None:
    cluster.apply(shop.corp(name="own", kind="TrustPolicy", namespace=shop.namespace))
    foreign = {"name": "scanner", "namespace": shop.namespace}
    cluster.apply({"apiVersion": "wgpolicyk8s.io/v1alpha2", "kind": "PolicyReport", "metadata": foreign})
    shop.admit("running", shop.unsigned())

    def reported() -> set[str]:
        return {each["metadata"]["name"] for each in cluster.get("-n", shop.namespace, REPORTS)["items"]}

    with release.operator("first") as operator:
        until(lambda: "sigward" in reported() and all("images" in each for each in statuses(shop)), "results", operator.log)
    assert "Uninstalled" not in reasons(shop)
    assert "sigward" in reported()
    earlier = len(own.requests(release.operator_user))

    def watched_by_name() -> set[str]:
        watches = [each for each in own.requests(release.operator_user)[earlier:] if each["stage"] == "ResponseStarted"]
        return {each["objectRef"]["resource"] for each in watches if "name" in each["objectRef"]}

    with release.operator("second") as operator:
        until(operator.leads, "a leader", operator.log)
        until(lambda: {"deployments", "namespaces"} <= watched_by_name(), "it has seen its installation", operator.log)
        release.helm.uninstall()
    assert reasons(shop) == {"Uninstalled"}, operator.log.read_text(encoding="utf-8")
    assert [list(each) for each in statuses(shop)] == [["conditions"]] * 2
    assert reported() == {"scanner"}
    until(lambda: not objects(release, CLUSTER_SCOPED), "no role", operator.log)
