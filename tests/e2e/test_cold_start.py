"""A real API server judges the warning about a cold start, and the page that ends a deadlock is followed."""

import asyncio
import base64
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from controller.base.net.self_signed import KeyPair, self_signed
from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, without_controllers
from tests.e2e.conftest import require
from tests.e2e.processes import until
from tests.e2e.runbook import INSTALLATION, Day, following
from tests.e2e.shop import SCOPE
from tests.support.drivers.commandline import sigward
from tests.support.tables.add_ons import CASES, KUEUE, OWN, AddOn, Case, Document, all_but

pytestmark = [pytest.mark.e2e, pytest.mark.release]

PAGE = "guides/operations/cold-start.md"
CONFIGURATIONS = "mutatingwebhookconfigurations,validatingwebhookconfigurations"
RISK = "all nodes are replaced"
WORKLOADS = {"Deployment": "replicaset", "DaemonSet": "daemon-set"}
"""The controllers that create their Pods."""


@pytest.fixture(scope="module")
def bare(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """An API server in which no webhook responds, and no Pod is created."""
    require("etcd", "kube-apiserver", "kubectl")
    with without_controllers(tmp_path_factory.mktemp("cold-start")) as cluster:
        yield cluster


def install(cluster: Cluster, documents: list[Document]) -> None:
    """Apply the webhook configurations last, because they refuse the other objects."""
    templates = [
        (each["metadata"]["namespace"], each["spec"]["template"]) for each in documents if each["kind"] in WORKLOADS
    ]
    accounts = [
        {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"name": template["spec"].get("serviceAccountName", "default"), "namespace": namespace},
        }
        for namespace, template in templates
    ]
    order = {"Namespace": 0, "MutatingWebhookConfiguration": 2, "ValidatingWebhookConfiguration": 2}
    cluster.apply(*sorted([*documents, *accounts], key=lambda each: order.get(each["kind"], 1)))
    cluster.catch_up()


def is_admitted(cluster: Cluster, workload: Document) -> bool:
    """Send the workload's next Pod as a dry run, as its controller."""
    template = workload["spec"]["template"]
    metadata = {**template["metadata"], "generateName": "next-", "namespace": workload["metadata"]["namespace"]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
    user = f"--as=system:serviceaccount:kube-system:{WORKLOADS[workload['kind']]}-controller"
    done = cluster.create(pod, "--dry-run=server", "--validate=false", user)
    assert done.returncode == 0 or "webhook" in done.stderr or "resulted in error" in done.stderr, done.stderr
    return done.returncode == 0


def stays_down(cluster: Cluster, case: Case) -> bool:
    """Start whatever can start. An add-on that is up admits every Pod, just as if its configuration were deleted."""
    if not all(is_admitted(cluster, each) for each in case.plugins if each["spec"]["template"]["spec"]["hostNetwork"]):
        return True  # without a network, no add-on comes up either
    (replicas,) = (each for each in case.sigward() if each["kind"] == "Deployment")
    down = list(case.add_ons)
    while not is_admitted(cluster, replicas):
        # A webhook that names another server does not come up with the add-on.
        starting = [each for each in down if "clientConfig" not in each.hook and is_admitted(cluster, each.workload())]
        if not starting:
            return True
        down = [each for each in down if each not in starting]
        cluster.kubectl("delete", CONFIGURATIONS, *(each.name for each in starting), "--ignore-not-found")
        cluster.catch_up()
    return False


@pytest.mark.parametrize("case", CASES.values(), ids=CASES.keys())
def test_status_warns_exactly_if_sigward_stays_down(bare: Cluster, case: Case) -> None:
    bare.kubectl("delete", CONFIGURATIONS, "--all", "--wait=false")
    bare.catch_up()
    bare.kubectl("delete", "deployments,daemonsets", "--all", "--all-namespaces", "--wait=false")
    install(bare, [*case.sigward(), *case.others()])

    done = asyncio.run(sigward("status", "-n", OWN, "--kubeconfig", bare.kubeconfig, "-o", "json"))
    warnings = [each for each in done.document["warnings"] if RISK in each]
    assert len(warnings) == len(case.warns_of), done.document
    assert (bool(warnings) == stays_down(bare, case)) == (not case.differs)


@contextmanager
def admitting(address: str, pair: KeyPair, folder: Path) -> Iterator[None]:
    """Serve the add-on's webhook, which admits everything."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            body = json.dumps({**review, "response": {"uid": review["request"]["uid"], "allowed": True}}).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None: ...

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pair.write(folder))
    with ThreadingHTTPServer((address, 443), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def has_pods(day: Day, namespace: str) -> bool:
    return bool(day.shop.cluster.kubectl("-n", namespace, "get", "pods", "-o", "name").stdout)


def failed_creations(day: Day, namespace: str) -> str:
    return day.must(f"kubectl -n {namespace} get events --field-selector reason=FailedCreate")


def install_kueue(day: Day, pair: KeyPair) -> tuple[AddOn, str]:
    """Start the add-on's Pod in a namespace that Sigward checks. Return it and its address, before it has any webhook."""
    cluster, place = day.shop.cluster, KUEUE.namespace
    client = {"service": {"namespace": place, "name": KUEUE.name}, "caBundle": base64.b64encode(pair.certificate).decode()}
    cluster.add_namespace(place)
    cluster.kubectl("label", "namespace", place, f"{SCOPE}={INSTALLATION}")
    _, service, deployment, *_ = KUEUE.objects()
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = str(day.shop.signed("shop/kueue").reference)
    cluster.apply(service, deployment)
    day.start_pods(place, "app=kueue")
    return KUEUE.changed(clientConfig=client), cluster.get("-n", place, "service", KUEUE.name)["spec"]["clusterIP"]


def test_the_warning_the_deadlock_and_the_way_out(tmp_path: Path, loop: Loop) -> None:
    with following(PAGE, tmp_path, loop, imagePaths=[]) as day, ExitStack() as running:
        cluster, release, place = day.shop.cluster, day.release, KUEUE.namespace
        day.values |= {f"{before}sigward ": f"{before}{INSTALLATION} " for before in ("configuration ", "deployment/")}
        day.shop.enforce(day.shop.corp())
        unsigned = day.shop.unsigned("shop/api")

        # The add-on is installed after Sigward.
        pair = self_signed([f"{KUEUE.name}.{place}.svc"])
        kueue, address = install_kueue(day, pair)
        running.enter_context(admitting(address, pair, tmp_path))
        cluster.apply(*kueue.configurations())
        with day.as_reader():
            assert "need mpod.kueue.test and vpod.kueue.test" in day.run("kubectl sigward status -o json").stdout

        # All nodes are replaced. Neither side gets a Pod, and `status` still names the cause.
        running.close()
        for process in (day.replica.process, day.operator.process):
            process.terminate()
            process.wait()
        cluster.catch_up()
        cluster.kubectl("delete", "pods", "--all", "--all-namespaces")
        until(lambda: "mpod.kueue.test" in failed_creations(day, INSTALLATION), "Sigward waits for the add-on")
        until(lambda: "validate.sigward.dev" in failed_creations(day, place), "the add-on waits for Sigward")
        assert not has_pods(day, INSTALLATION)
        assert not has_pods(day, place)
        with day.as_reader():
            assert RISK in day.run("kubectl sigward status -o json").stdout

        # The page's steps bring both back. A process starts only once its Pod exists.
        day.step(1)
        day.step(2)
        day.start_pods(place, "app=kueue")
        running.enter_context(admitting(address, pair, tmp_path))
        assert "validate.sigward.dev" in day.run(f"kubectl -n shop run probe --image {unsigned.reference}").stderr
        day.step(3)
        day.start_pods(INSTALLATION, "app.kubernetes.io/component=webhook")
        running.enter_context(release.replica(name="second-replica"))
        with release.operator("second-operator"):
            day.step(4)
        day.shop.settles(unsigned, admitted=False)
        assert "denied the request" in day.run(f"kubectl -n {place} run probe --image {unsigned.reference}").stderr
        assert "cold-start" not in day.must(f"kubectl get validatingwebhookconfiguration {INSTALLATION} -o json")

        # An operator that starts after the add-on warns at once, with the chart's roles.
        operator = running.enter_context(release.operator("third-operator"))
        until(lambda: operator.metric('sigward_cold_start_risks{cause="webhook"}') == 1, "the metric", operator.log)
        day.check(f"kubectl -n {INSTALLATION} get events --field-selector reason=ColdStartRisk", "…mpod.kueue.test…")

        # With the printed remedy, the warning ends, and Sigward's Pods are created while both sides are down.
        cluster.apply(*kueue.changed(namespaceSelector=all_but("kube-system", place, INSTALLATION)).configurations())
        assert RISK not in day.run("kubectl sigward status -o json").stdout
        running.close()
        cluster.catch_up()
        cluster.kubectl("delete", "pods", "--all", "--all-namespaces")
        day.start_pods(INSTALLATION, "app.kubernetes.io/component=webhook")
        running.enter_context(release.replica(name="third-replica"))
        day.must(f"kubectl annotate replicasets --all -n {place} --overwrite retried-at=again")
        until(lambda: has_pods(day, place), "the add-on's Pod")
