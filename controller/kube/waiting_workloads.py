"""The Pod templates of workloads, for re-verification.

A list of running Pods misses a Pod that was denied, because that Pod does not exist. It also misses the Pod that a
controller will create next. So the templates of workloads are verified, too, each in the form of a `Pod`.

A workload is *waiting* if it is missing Pods, or is a CronJob. It is *active* if it is waiting, or would replace a lost Pod.
"""

from collections.abc import Mapping
from typing import Any, Final

from controller.base.errors import SigwardError
from controller.base.structs import replace
from controller.gate.admission.next_pod import next_pod
from controller.gate.admission.pods import ImageTable, is_placeholder
from controller.kube.events import Regarding
from controller.kube.injected_containers import denied_containers, denied_in_place_of
from controller.kube.owners import controller_of
from controller.kube.resources import ApiResource
from controller.kube.running_pods import Pod, PodKey

_KINDS: Final = {
    "": ("ReplicationController",),
    "apps": ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "batch": ("CronJob", "Job"),
}
RESOURCES: Final = tuple(
    ApiResource(group, "v1", f"{kind.lower()}s", kind, namespaced=True) for group, kinds in _KINDS.items() for kind in kinds
)
_JOB_ENDED: Final = frozenset({"Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"})
_UNKNOWN_REVISION: Final = "?"
"""Differs from every label, because no Pod is made from a template that its controller has not seen."""
_WEBHOOK: Final = 'webhook "validate.sigward.dev"'


def _key(resource: ApiResource, value: Mapping[str, Any]) -> PodKey:
    return value["metadata"].get("namespace", ""), f"{resource.plural}/{value['metadata']['name']}"


def is_waiting(kind: str, value: Mapping[str, Any]) -> bool:
    """Whether the controller has Pods to create.

    See https://kubernetes.io/docs/reference/kubernetes-api/workload-resources/.
    """
    spec, status = value.get("spec") or {}, value.get("status") or {}
    conditions = status.get("conditions") or ()
    if value["metadata"].get("deletionTimestamp") or spec.get("suspend"):
        return False
    match kind:
        case "CronJob":
            return True
        case "Job":
            return not _has_ended(value) and not status.get("active")
        case "Deployment":  # it waits only if it cannot create its ReplicaSet; missing Pods count for the ReplicaSet
            return any(condition.get("reason") == "ReplicaSetCreateError" for condition in conditions)
        case "DaemonSet":
            return bool(status.get("currentNumberScheduled", 0) < status.get("desiredNumberScheduled", 0))
        case _:
            return bool(status.get("replicas", 0) < spec.get("replicas", 1))


def is_active(kind: str, value: Mapping[str, Any]) -> bool:
    """Whether the controller has Pods to create, or would replace a Pod that is lost."""
    if is_waiting(kind, value):
        return True
    spec, status = value.get("spec") or {}, value.get("status") or {}
    if value["metadata"].get("deletionTimestamp") or spec.get("suspend"):
        return False
    match kind:
        case "Job":
            return bool(status.get("active"))
        case "Deployment":  # its ReplicaSets create the Pods
            return False
        case "DaemonSet":
            return bool(status.get("desiredNumberScheduled"))
        case _:
            return bool(spec.get("replicas", 1))


def is_idle(kind: str, value: Mapping[str, Any]) -> bool:
    """Whether a workload creates no Pods at present, but may later: it is suspended, scaled to zero, or has no nodes."""
    metadata = value["metadata"]
    if metadata.get("deletionTimestamp") or is_active(kind, value):
        return False
    match kind:
        case "Job":
            return not _has_ended(value)
        case "Deployment":
            return (value.get("spec") or {}).get("replicas") == 0
        case "ReplicaSet":  # with a controller, it is an old revision, or its controller is idle
            return not any(owner.get("controller") for owner in metadata.get("ownerReferences") or ())
        case _:
            return True


def _has_ended(job: Mapping[str, Any]) -> bool:
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(condition.get("type") in _JOB_ENDED and condition.get("status") == "True" for condition in conditions)


def has_template(value: Mapping[str, Any]) -> bool:
    """Whether a workload has a template. Without one it creates no Pods."""
    spec = value.get("spec") or {}
    return bool(spec.get("template") or spec.get("jobTemplate"))


def template_of(resource: ApiResource, value: Mapping[str, Any], table: ImageTable) -> Pod | None:
    """Return the next Pod of a workload; None if its images cannot be read."""
    namespace, name = _key(resource, value)
    metadata = value["metadata"]
    try:
        fields = table.image_fields((resource.group, resource.kind), value, namespace)
    except SigwardError:
        return None
    subjects = tuple(each for each in fields if not is_placeholder((resource.group, resource.kind), each))
    has_only_placeholders = not subjects
    owner = Regarding(resource.api_version, resource.kind, metadata["name"], namespace, metadata.get("uid", ""))
    if resource.kind in {"ReplicaSet", "Job"}:  # users know the Deployment or the CronJob that owns it
        owner = controller_of(metadata, owner, table)
    lacks_pods = is_waiting(resource.kind, value)
    refusal = _refusal_in_status(value) if lacks_pods or has_only_placeholders else ""
    subjects = next_pod(denied_in_place_of(fields, refusal) if has_only_placeholders else subjects, is_applied=True)
    # Only the Pod must be admitted if no other object has its images, or if the Deployment's ReplicaSet exists.
    if has_only_placeholders or (resource.kind == "Deployment" and is_idle(resource.kind, value)):
        subjects = tuple(replace(each, workload=replace(each.workload, created_through=())) for each in subjects)
    revision = _revision(resource.kind, value)
    template = Pod(namespace, name, owner, subjects, lacks_pods, refusal, is_template=True, revision=revision)
    rolling_update = ((value.get("spec") or {}).get("updateStrategy") or {}).get("rollingUpdate") or {}
    return replace(
        template,
        injected=denied_containers(template),
        is_partitioned=bool(rolling_update.get("partition")),
        has_only_placeholders=has_only_placeholders,
    )


def _revision(kind: str, value: Mapping[str, Any]) -> str:
    """Return `Pod.revision` of a workload's template: the value that its controller writes into a label of new Pods."""
    match kind:
        case "StatefulSet":
            status = value.get("status") or {}
            is_current = status.get("observedGeneration") == value["metadata"].get("generation")
            return str(status.get("updateRevision") or "") if is_current else _UNKNOWN_REVISION
        case "DaemonSet":
            return str((value["metadata"].get("annotations") or {}).get("deprecated.daemonset.template.generation") or "")
        case _:
            return ""


def _refusal_in_status(value: Mapping[str, Any]) -> str:
    """Return Sigward's denial of a Pod, which a controller copies into a condition of its workload; empty without one."""
    status = value.get("status") or {}
    for condition in status.get("conditions") or ():
        message = str(condition.get("message"))
        if _WEBHOOK in message:
            return message[message.index(_WEBHOOK) :]
    return ""
