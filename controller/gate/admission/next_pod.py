"""The Pod that a workload's controller creates next, as the webhook will see it (ADR 0110). No I/O."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from controller.base.structs import replace
from controller.gate.admission.pods import BUILT_IN
from controller.gate.admission.subject import AdmissionRequest, Subject, Workload, by_workload

_CONTROLLERS: Final = {
    "CronJob": "cronjob",
    "DaemonSet": "daemon-set",
    "Deployment": "deployment",
    "Job": "job",
    "ReplicaSet": "replicaset",
    "ReplicationController": "replication",
    "StatefulSet": "statefulset",
}
"""The names of their service accounts, without `-controller`."""
KINDS_WITH_TEMPLATE: Final = frozenset(_CONTROLLERS)
_GROUPS: Final = {kind: group for group, kind in BUILT_IN}
_MADE_UP: Final = "0"
"""Stands for a hash, a uid or the end of a name, which only the controller knows."""
_LABELS: Final = {
    "Deployment": {"pod-template-hash": _MADE_UP},
    "DaemonSet": {"controller-revision-hash": _MADE_UP, "pod-template-generation": "1"},
    "StatefulSet": {
        "controller-revision-hash": "{name}-0",
        "statefulset.kubernetes.io/pod-name": "{name}-0",
        "apps.kubernetes.io/pod-index": "0",
    },
    "Job": {
        "job-name": "{name}",
        "batch.kubernetes.io/job-name": "{name}",
        "controller-uid": _MADE_UP,
        "batch.kubernetes.io/controller-uid": _MADE_UP,
    },
}
"""See https://kubernetes.io/docs/reference/labels-annotations-taints/."""
_COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"
LABELS_OF_CONTROLLERS: Final = frozenset({_COMPLETION_INDEX}.union(*_LABELS.values()))
"""The labels that Kubernetes adds to those of a template."""


@lru_cache(maxsize=64)
def usual_request(kind: str, creator: str = "") -> AdmissionRequest:
    """Return the request with which the controller of the kind `creator` creates an object, or else some user."""
    request = AdmissionRequest("CREATE", (_GROUPS.get(kind, ""), kind), user="somebody", groups=("system:authenticated",))
    if creator not in _CONTROLLERS:
        return request
    groups = ("system:serviceaccounts", "system:serviceaccounts:kube-system", *request.groups)
    return replace(request, user=f"system:serviceaccount:kube-system:{_CONTROLLERS[creator]}-controller", groups=groups)


def next_pod(subjects: Sequence[Subject], *, is_applied: bool) -> tuple[Subject, ...]:
    """Return the images of objects as those of their next Pods. Unless an object `is_applied`, it must pass, too."""
    result: list[Subject] = []
    for group in by_workload(subjects):
        written = replace(group[0].workload, usual_request=usual_request(group[0].workload.kind or "Pod"))
        *before, pod = chain = _chain(written)
        if len(chain) == 1 and written.kind != "Pod":  # the Pods of a custom kind or a mere name are unknown
            before, pod = chain, replace(written, is_pod_unknown=True)
        if before and written.object and not is_applied:
            before = [*before, replace(written, usual_request=replace(usual_request(written.kind), operation="UPDATE"))]
        pod = replace(pod, kind=written.kind, name=written.name, created_through=tuple(before[1:] if is_applied else before))
        result += [replace(subject, workload=pod) for subject in group]
    return tuple(result)


def _chain(workload: Workload) -> list[Workload]:
    """Return an object and all that is created from it, such as a CronJob, its Job, and the Job's Pod."""
    kind, value = workload.kind, workload.object or {}
    if kind not in _CONTROLLERS or str(value.get("apiVersion")).rpartition("/")[0] != _GROUPS[kind]:
        return [workload]
    spec, name = value["spec"], f"{workload.name}-{_MADE_UP}"
    if kind == "CronJob":  # the API server has added the labels to a Job's template when the webhook sees it
        created, template = "Job", spec["jobTemplate"]
        labels = {**_labels_by("Job", name, template["spec"]), **workload.labels}
        metadata = template["metadata"] if isinstance(template.get("metadata"), dict) else {}
    else:
        labels = {**_labels_by(kind, workload.name, spec), **workload.labels}
        created, template = ("ReplicaSet", value) if kind == "Deployment" else ("Pod", spec["template"])
        metadata = {**(template.get("metadata") or {}), "labels": labels}
    uid = (value.get("metadata") or {}).get("uid", _MADE_UP)
    owner = {"apiVersion": value.get("apiVersion"), "kind": kind, "name": workload.name, "uid": uid, "controller": True}
    own = {"name": name, "generateName": f"{workload.name}-", "namespace": workload.namespace, "ownerReferences": [owner]}
    version = f"{_GROUPS[created]}/v1".removeprefix("/")
    document = {"apiVersion": version, "kind": created, "metadata": metadata | own, "spec": template["spec"]}
    request = usual_request(created, kind)
    return [
        workload,
        *_chain(replace(workload, kind=created, name=name, labels=labels, object=document, usual_request=request)),
    ]


def _labels_by(kind: str, name: str, spec: Mapping[str, Any]) -> dict[str, str]:
    forms = {} if spec.get("manualSelector") else _LABELS.get(kind, {})
    labels = {key: form.format(name=name) for key, form in forms.items()}
    return labels | {_COMPLETION_INDEX: "0"} if spec.get("completionMode") == "Indexed" else labels
