"""A real API server accepts the rendered chart, and the match conditions exclude exactly the documented requests."""

import base64
from collections.abc import Iterator
from typing import Any, Final

import pytest
import yaml

from controller.base.net.self_signed import self_signed
from tests.e2e.cluster import Cluster
from tests.e2e.objects import NOT_SOON
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers import chart
from tests.support.scenes.chart import SETS

pytestmark = pytest.mark.e2e

ELSEWHERE: Final = {"Certificate", "Issuer"}
"""Kinds of cert-manager, which is not in the cluster."""
NAME: Final = "sigward-conditions"
KINDS: Final = ("Pod", "Deployment", "CronJob", "PodTemplate")


@pytest.mark.parametrize("name", SETS)
def test_the_api_server_accepts_every_object(cluster: Cluster, name: str) -> None:
    """The API server checks fields strictly and compiles the CEL expressions."""
    for namespace in (chart.NAMESPACE, "shop", "payments"):
        cluster.add_namespace(namespace)
    values, _ = SETS[name]
    made = [document for document in chart.documents(values) if document["kind"] not in ELSEWHERE]
    text = "---\n".join(yaml.safe_dump(document) for document in [*made, *chart.definitions(values)])
    flags = ("--server-side", "--force-conflicts", "--dry-run=server", "--validate=strict")
    done = cluster.kubectl("apply", *flags, "-f", "-", stdin=text, check=False)
    assert done.returncode == 0, done.stderr
    assert "unknown field" not in done.stderr


def test_every_pod_meets_the_restricted_pod_security_standard(cluster: Cluster, namespace: str) -> None:
    cluster.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
    cluster.catch_up()
    values, _ = SETS["full"]
    made = chart.documents({**values, "priorityClassName": ""})
    pods = [each["spec"]["template"]["spec"] for each in made if each["kind"] == "Deployment"]
    pods += [each["spec"] for each in made if each["kind"] == "Pod"]
    assert len(pods) == 3
    for number, spec in enumerate(pods):
        spec.pop("serviceAccountName", None)
        pod = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": f"pod-{number}", "namespace": namespace},
            "spec": spec,
        }
        done = cluster.create(pod, "--dry-run=server")
        assert done.returncode == 0, done.stderr
        spec["containers"][0]["securityContext"]["capabilities"] = {"drop": []}
        assert "violates PodSecurity" in cluster.create(pod, "--dry-run=server").stderr


@pytest.fixture
def shop(cluster: Cluster, namespace: str) -> Iterator[str]:
    """A namespace with workloads, covered by a webhook that never responds."""
    for kind in KINDS:
        cluster.apply(labeled(kind, namespace))
    selector = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [namespace]}
    values = {"nameOverride": NAME, "webhook": {"namespaceSelector": {"matchExpressions": [selector]}}}
    configuration = chart.one("ValidatingWebhookConfiguration", NAME, values)
    bundle = base64.b64encode(self_signed(["nobody"]).certificate).decode()
    configuration["webhooks"] = [configuration["webhooks"][0]]
    configuration["webhooks"][0]["clientConfig"]["caBundle"] = bundle
    cluster.apply(configuration)
    cluster.catch_up()
    yield namespace
    cluster.kubectl("delete", "validatingwebhookconfiguration", NAME)


def labeled(kind: str, namespace: str, image: str = "registry.invalid/shop/web:1", **labels: str) -> Any:
    ends = {"restartPolicy": "Never"} if kind == "CronJob" else {}
    document = workload(kind, pod_spec(image, **ends), namespace=namespace)
    document["metadata"] |= {"name": kind.lower(), "labels": labels}
    if kind == "CronJob":
        document["spec"]["schedule"] = NOT_SOON
    if kind == "Deployment":
        document["spec"] |= {"selector": {"matchLabels": {"app": "web"}}, "replicas": 1}
        document["spec"]["template"]["metadata"] = {"labels": {"app": "web"}}
    return document


def test_changes_without_a_new_pod_template_pass_without_a_replica(cluster: Cluster, shop: str) -> None:
    for kind in KINDS:
        done = cluster.apply(labeled(kind, shop, changed="yes"), check=False)
        assert done.returncode == 0, done.stderr
    scaled = cluster.kubectl("-n", shop, "scale", "deployment", "deployment", "--replicas=0", check=False)
    assert scaled.returncode == 0, scaled.stderr
    for kind in KINDS:
        done = cluster.apply(labeled(kind, shop, "registry.invalid/shop/other:1"), check=False)
        assert done.returncode != 0, kind
        assert 'failed calling webhook "validate.sigward.dev"' in done.stderr
    assert cluster.kubectl("-n", shop, "delete", "deployment", "deployment", check=False).returncode == 0
