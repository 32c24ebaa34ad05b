"""The chart's signing service is off by default, and shares nothing with the webhook replicas."""

from typing import Any

import pytest

from tests.support.drivers import chart


def test_signing_adds_objects_and_changes_none() -> None:
    volume = {"name": "hsm", "emptyDir": {}}
    values = {"signing": {"enabled": True, "extraVolumes": [volume]}}
    assert [each for each in chart.release(values) if "signing" not in each["metadata"]["name"]] == chart.release()
    pod = chart.one("Deployment", "sigward-signing", values)["spec"]["template"]["spec"]
    assert (pod["serviceAccountName"], volume in pod["volumes"]) == ("sigward-signing", True)
    assert "kind: SigningRequest" in chart.texts(values)["crds.yaml"]
    assert "kind: SigningRequest" not in chart.texts()["crds.yaml"]


@pytest.mark.parametrize("rbac", [{"secrets": "Cluster"}, {"secrets": "Namespaces", "secretNamespaces": [chart.NAMESPACE]}])
def test_replicas_must_not_be_able_to_read_keys(rbac: dict[str, Any]) -> None:
    signing = {"enabled": True, "keySecrets": ["key"]}
    with pytest.raises(Exception, match="the webhook could read these Secrets"):
        chart.texts({"signing": signing, "rbac": rbac})
    values = {"signing": signing, "rbac": {"secrets": "Namespaces", "secretNamespaces": ["shop"]}}
    assert chart.one("Role", "sigward-signing", values)["rules"][-1]["resourceNames"] == ["key"]


def test_the_network_rules_of_the_platform_apply() -> None:
    vault, peers = {"ports": [{"port": 8200}]}, [{"ipBlock": {"cidr": "192.0.2.0/24"}}]
    network = {"enabled": True, "webhookFrom": peers, "metricsFrom": peers, "egress": [{"ports": [{"port": 443}]}]}
    values = {"platform": "gke", "networkPolicy": network, "signing": {"enabled": True, "extraEgress": [vault]}}
    webhook, signing = (chart.one("NetworkPolicy", name, values)["spec"] for name in ("sigward", "sigward-signing"))
    assert (signing["ingress"], signing["egress"]) == (webhook["ingress"], [*webhook["egress"], vault])
    (container,) = chart.one("Deployment", "sigward-signing", values)["spec"]["template"]["spec"]["containers"]
    assert ("--port=10250" in container["args"], container["ports"][0]["containerPort"]) == (True, 10250)


def test_prometheus_scrapes_the_service_and_has_its_alerts_only_if_it_is_installed() -> None:
    monitored = {"serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}}
    values = {**monitored, "signing": {"enabled": True}}
    assert "SigwardSigning" not in chart.texts(monitored)["monitoring.yaml"]
    assert chart.texts(values)["monitoring.yaml"].count("alert: SigwardSigning") == 3

    # The ServiceMonitor selects a Service, whose port leads to the Pod's port, which the NetworkPolicy opens.
    monitor, service = (
        chart.one("ServiceMonitor", values=values)["spec"],
        chart.one("Service", "sigward-signing-metrics", values),
    )
    pod = chart.one("Deployment", "sigward-signing", values)["spec"]["template"]
    assert monitor["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert service["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    (port,) = service["spec"]["ports"]
    assert port["name"] == monitor["endpoints"][0]["port"]
    assert port["targetPort"] in [each["name"] for each in pod["spec"]["containers"][0]["ports"]]
    ingress = chart.one("NetworkPolicy", "sigward-signing", values)["spec"]["ingress"]
    assert {"ports": [{"port": port["targetPort"], "protocol": "TCP"}]} in ingress
