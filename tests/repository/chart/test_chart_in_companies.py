"""The chart with what companies add to every chart: labels, quotas, a parent's condition, and their own addresses."""

import asyncio
import errno
import socket
from typing import Any, Final

import pytest
from helm_python import HelmValuesError

from controller.base.net.listener import listen
from tests.support.drivers import chart

EVERYTHING: Final[dict[str, Any]] = {
    "platform": "aks",
    "signing": {"enabled": True},
    "networkPolicy": {"enabled": True},
    "serviceMonitor": {"enabled": True},
    "prometheusRule": {"enabled": True},
    "grafana": {"dashboard": {"enabled": True}},
}
SELECTED: Final = {f"app.kubernetes.io/{name}" for name in ("name", "instance", "component")}
PART_OF: Final = "app.kubernetes.io/part-of"


def metadata(values: dict[str, Any]) -> dict[tuple[str, str, bool], dict[str, Any]]:
    """Return the metadata of all objects and Pod templates, by kind, name, and whether it is that of a Pod."""
    found = {}
    for made in chart.documents(values):
        kind, name = made["kind"], made["metadata"]["name"]
        name = "check" if kind == "Job" else name  # the name of the Job has a hash of its Pod
        found[kind, name, kind == "Pod"] = made["metadata"]
        if template := made.get("spec", {}).get("template"):
            found[kind, name, True] = template["metadata"]
    return found


def test_a_user_may_repeat_every_label_and_annotation_and_replaces_none_that_selects() -> None:
    before = metadata(EVERYTHING)
    labels = {key for each in before.values() for key in each.get("labels", ())} | {"team"}
    annotations = {key for (_, _, is_pod), each in before.items() if is_pod for key in each.get("annotations", ())}
    annotations -= {"helm.sh/hook", "helm.sh/hook-delete-policy"}
    own = {
        "commonLabels": dict.fromkeys(labels, "common"),
        "podLabels": dict.fromkeys(labels, "pod"),
        "podAnnotations": dict.fromkeys(annotations, "pod"),
        "serviceMonitor": {"enabled": True, "labels": dict.fromkeys(labels, "own")},
        "prometheusRule": {"enabled": True, "labels": dict.fromkeys(labels, "own")},
        "grafana": {"dashboard": {"enabled": True, "labels": dict.fromkeys(labels, "own")}},
    }
    for (kind, name, is_pod), after in metadata(EVERYTHING | own).items():
        if kind in {"ServiceMonitor", "PrometheusRule"} or name == "sigward-dashboard":  # only the user's tools select them
            assert after["labels"] == dict.fromkeys(labels, "own"), kind
            continue
        earlier = before[kind, name, is_pod]
        kept = SELECTED | {"sigward.dev/metrics", "sidecar.istio.io/inject"} | (set() if is_pod else {PART_OF})
        kept |= {key for key in labels if key.startswith("rbac.")}
        for key in kept & earlier["labels"].keys():
            assert after["labels"][key] == earlier["labels"][key], (kind, name, key)
        assert after["labels"]["team"] == ("pod" if is_pod else "common"), (kind, name)
        assert not is_pod or after["labels"][PART_OF] == "pod"
        assert not (is_pod and kind == "Deployment") or after["annotations"]["checksum/settings"] != "pod"


def test_the_pod_of_helm_test_can_start_wherever_the_installation_check_can() -> None:
    values = {"nodeSelector": {"pool": "system"}, "operator": {"resources": {"limits": {"cpu": "1"}}}}
    by_kind = {made["kind"]: made for made in chart.documents(values)}
    test, check = by_kind["Pod"]["spec"], by_kind["Job"]["spec"]["template"]["spec"]
    for field in ("nodeSelector", "tolerations", "securityContext", "priorityClassName"):
        assert test.get(field) == check.get(field)
    assert test["containers"][0]["resources"] == check["containers"][0]["resources"]


def test_the_condition_of_a_parent_chart_is_accepted_and_a_misspelled_value_is_not() -> None:
    assert chart.documents({"enabled": True}) == chart.documents()
    with pytest.raises(HelmValuesError):
        chart.documents({"enable": True})


def test_a_host_in_extra_args_comes_after_that_of_the_chart() -> None:
    values = {"extraArgs": ["--host=10.0.0.1"], "operator": {"extraArgs": ["--metrics-host=10.0.0.2"]}}
    for name, flag, host in (("sigward", "--host=", "10.0.0.1"), ("sigward-operator", "--metrics-host=", "10.0.0.2")):
        (container,) = chart.one("Deployment", name, values)["spec"]["template"]["spec"]["containers"]
        assert [each.removeprefix(flag) for each in container["args"] if each.startswith(flag)] == ["", host]


async def test_a_host_of_both_families_works_on_a_kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    """The chart's empty host resolves to both families, too. Tests may listen only on loopback."""
    both = [(socket.AF_INET6, socket.SOCK_STREAM, 6, "", ("::1", 0, 0, 0))]
    both += socket.getaddrinfo("127.0.0.1", 0, type=socket.SOCK_STREAM)  # type: ignore[arg-type]

    class WithoutIpv6(socket.socket):
        def __init__(self, family: int = -1, *arguments: Any, **keywords: Any) -> None:
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
            super().__init__(family, *arguments, **keywords)

    with monkeypatch.context() as patch:
        patch.setattr(socket, "getaddrinfo", lambda *_, **__: both)
        patch.setattr(socket, "socket", WithoutIpv6)
        listener = await listen(asyncio.Protocol, "", 0)
    assert listener.port
    listener.close()


@pytest.mark.parametrize(
    ("enabled", "excluded", "is_noted"), [(True, [], True), (True, ["cert-manager"], False), (False, [], False)]
)
def test_the_notes_name_a_checked_cert_manager(excluded: list[str], *, enabled: bool, is_noted: bool) -> None:
    values = {"certManager": {"enabled": enabled}, "webhook": {"excludedNamespaces": ["kube-system", *excluded]}}
    assert ("Add the namespace of cert-manager" in chart.texts(values)["NOTES.txt"]) is is_noted
