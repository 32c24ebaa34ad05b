"""What can happen to a workload. A situation prepares the cluster, and goes on after its `yield`, when the Pods run."""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import product
from typing import Final

from tests.integration.operator.agreement.cluster import DATE, Cluster
from tests.support.scenes.deadlines import DAY

Situation = Callable[[Cluster], Iterator[None]]
FINDINGS: Final = ("CVE-2026-3001", "CVE-2026-3002")


def _push(cluster: Cluster, name: str, state: str) -> None:
    if state == "deleted":
        cluster.registry.delete_tag(f"shop/{name}", "1")
    elif state:
        cluster.push(name, *(FINDINGS if state == "aging" else ()), is_signed=state != "unsigned")


def _images(name: str, first: str, then: str, keeps_tags: str, cluster: Cluster) -> Iterator[None]:
    if name == "sidecar":
        cluster.push("app")
        cluster.sidecar = cluster.name(name)
    _keep_tags(cluster, keeps_tags)
    _push(cluster, name, first)
    yield
    _push(cluster, name, then)


def _keep_tags(cluster: Cluster, way: str) -> None:
    if way == "unsafeKeepTag":
        cluster.spec[way] = {"reason": "its operator compares names"}
    elif way == "invalid policy":
        cluster.spec["unknown"] = True
    elif way == "no mutation":
        cluster.settings["mutate"] = False


def _exception(state: str, keeps_tags: str, cluster: Cluster) -> Iterator[None]:
    _keep_tags(cluster, keeps_tags)
    cluster.except_digest(cluster.push("app", *FINDINGS, is_signed=state != "unsigned"), DATE + 4 * DAY)
    yield


def _debugging(state: str, cluster: Cluster) -> Iterator[None]:
    cluster.push("app", *FINDINGS)
    cluster.debug = str(cluster.push("tools", is_signed=False).pinned), state
    yield


def _excepted_debugging(cluster: Cluster) -> Iterator[None]:
    cluster.push("app")
    cluster.except_digest(tools := cluster.push("tools", is_signed=False), DATE)
    cluster.debug = str(tools.pinned), "terminated"
    yield


def _condition(expression: str, state: str, unmatched: str, cluster: Cluster) -> Iterator[None]:
    cluster.match["matchConditions"] = [{"name": "only", "expression": expression}]
    cluster.settings["unmatchedImages"], cluster.annotations["tier"] = unmatched, "web"
    _push(cluster, "app", state)
    yield


def _exempt_tag(cluster: Cluster) -> Iterator[None]:
    _keep_tags(cluster, "unsafeKeepTag")
    yield from _condition("!image.name.endsWith(':1')", "unsigned", "Allow", cluster)


def _job_label(cluster: Cluster) -> Iterator[None]:
    cluster.match["objectSelector"] = {"matchExpressions": [{"key": "job-name", "operator": "Exists"}]}
    _push(cluster, "app", "unsigned")
    yield


def _scans(places: tuple[str, str], cluster: Cluster) -> Iterator[None]:
    cluster.push("app", *FINDINGS, places=places)
    yield


_ANNOTATED: Final = "has(object.metadata.annotations) && 'tier' in object.metadata.annotations"
_HISTORIES: Final = [
    ("good", ""),
    ("aging", ""),
    ("good", "unsigned"),
    ("good", "deleted"),
    ("good", "aging"),
    ("unsigned", "aging"),
]
SITUATIONS: Final[dict[str, Situation]] = {
    **{
        f"{first} {name}{then and f', tag moved: {then}'}": partial(_images, name, first, then, "")
        for name, (first, then) in product(("app", "sidecar"), _HISTORIES)
    },
    **{
        f"{way}, {name}{then and f', tag moved: {then}'}": partial(_images, name, "good", then, way)
        for way, name, then in (
            ("unsafeKeepTag", "app", ""),
            ("no mutation", "sidecar", ""),
            ("no mutation", "app", "aging"),
            ("unsafeKeepTag", "sidecar", "unsigned"),
        )
    },
    **{
        f"exception for an {state} digest, {way}": partial(_exception, state, way)
        for state, way in product(("aging", "unsigned"), ("pinned", "unsafeKeepTag", "no mutation"))
    },
    "exception under an invalid policy": partial(_exception, "unsigned", "invalid policy"),
    **{f"debug container, {state}": partial(_debugging, state) for state in ("running", "terminated")},
    "debug container with an exception": _excepted_debugging,
    "all users but one": partial(
        _condition, "request.userInfo.username != 'system:serviceaccount:ops:restore'", "aging", "Deny"
    ),
    "only another user": partial(_condition, "request.userInfo.username == 'ci'", "good", "Deny"),
    "only Pods": partial(_condition, "object.kind == 'Pod'", "unsigned", "Allow"),
    "only annotated objects": partial(_condition, _ANNOTATED, "aging", "Allow"),
    "no annotated objects": partial(_condition, f"!({_ANNOTATED})", "unsigned", "Allow"),
    "only pinned names": partial(_condition, "image.name.contains('@')", "unsigned", "Allow"),
    "an exempt tag that pinning defeats": _exempt_tag,
    "only the Pods of Jobs": _job_label,
    **{
        f"passing scan at the {first}, failing one at the {second}": partial(_scans, (first, second))
        for first, second in product(("index", "platform"), repeat=2)
    },
}
