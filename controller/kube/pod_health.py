"""Why a Pod of Sigward is not ready, from its status. No I/O.

See https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct

_PULL_ERRORS: Final = frozenset({"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"})
_PULL_STEP: Final = (
    "correct image.registry, image.repository, image.tag or imagePullSecrets. If the registry runs in this cluster, its "
    "Pods may be waiting for Sigward: turn Sigward off (break-glass), and add their namespace to webhook.excludedNamespaces"
)
_LONGEST_MESSAGE: Final = 300


class NotReady(Struct, frozen=True):
    """The reason, and the next step if it is known."""

    why: str
    next: str = ""


def not_ready(pod: Mapping[str, Any]) -> NotReady | None:
    """Return why a Pod is not ready; None if it is."""
    metadata, spec, status = pod["metadata"], pod.get("spec") or {}, pod.get("status") or {}
    conditions = {condition.get("type"): condition for condition in status.get("conditions") or ()}

    def is_true(kind: str) -> bool:
        return bool(conditions.get(kind, {}).get("status") == "True")

    if is_true("Ready"):
        return None
    pod_arguments = f"-n {metadata.get('namespace')} {metadata['name']}"
    if status.get("phase") in {"Failed", "Succeeded"}:
        return NotReady(_describe_state(status, "it has ended"), f"kubectl delete pod {pod_arguments}")
    if conditions.get("PodScheduled", {}).get("status") == "False":
        return NotReady(
            _describe_state(conditions["PodScheduled"], "it is not scheduled"), f"kubectl describe pod {pod_arguments}"
        )
    # The containers are ready, but the Pod is not. Unless a readiness gate explains that, its node has stopped answering:
    # the node controller then sets `Ready` to False, and no kubelet updates `ContainersReady`.
    if is_true("ContainersReady") and not spec.get("readinessGates"):
        node = spec.get("nodeName")
        return NotReady(f"node {node} is not ready, or does not answer", f"kubectl describe node {node}")
    if metadata.get("deletionTimestamp"):
        return NotReady("it is being deleted")
    return _container_problem(status, pod_arguments)


def _container_problem(status: Mapping[str, Any], pod_arguments: str) -> NotReady:
    """Return the reason from the states of the containers. `pod_arguments` are for kubectl: `-n NAMESPACE NAME`."""
    describe, logs = f"kubectl describe pod {pod_arguments}", f"kubectl logs {pod_arguments}"
    containers = (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
    for container in containers:
        if waiting := (container.get("state") or {}).get("waiting"):
            reason = waiting.get("reason")
            if reason in _PULL_ERRORS:
                step = _PULL_STEP
            elif reason == "CrashLoopBackOff":
                step = f"{logs} --previous"
            else:
                step = describe
            last_exit = (container.get("lastState") or {}).get("terminated") or {}
            exit_text = f" (last exit: {last_exit.get('reason')}, status {last_exit.get('exitCode')})" if last_exit else ""
            return NotReady(_describe_state(waiting, "its container waits") + exit_text, step)
    if any("running" in (container_status.get("state") or {}) for container_status in containers):
        return NotReady("it runs, but its readiness probe has not passed", logs)
    return NotReady("no container of it runs", describe)


def _describe_state(state: Mapping[str, Any], otherwise: str) -> str:
    """Return `reason: message` of a status or condition, with `otherwise` in place of a missing reason."""
    reason = state.get("reason") or otherwise
    message = str(state.get("message") or "")[:_LONGEST_MESSAGE]
    return f"{reason}: {message}" if message else reason
