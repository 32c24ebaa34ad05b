"""The Pod templates of workloads, for re-verification.

A list of running Pods misses a Pod that was denied, because that Pod does not exist. It also misses the Pod that a
controller will create next. So the templates of workloads are verified, too, each in the form of a `Pod`.

A workload is *waiting* if it lacks Pods, or is a CronJob. It is *active* if it is waiting, or would replace a lost Pod.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, Final

from controller.base.errors import Code, SigwardError
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.gate.admission.pods import ImageTable
from controller.kube.client import ClusterClient
from controller.kube.events import Regarding
from controller.kube.owners import controller_of
from controller.kube.reflector import WatchEvent
from controller.kube.resources import ApiResource
from controller.kube.responses import NOT_FOUND
from controller.kube.running_pods import Pod, PodChanged, PodKey, PodWatch, list_objects, read_pod, running_pods

_KINDS: Final = {
    "": ("ReplicationController",),
    "apps": ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
    "batch": ("CronJob", "Job"),
}
RESOURCES: Final = tuple(
    ApiResource(group, "v1", f"{kind.lower()}s", kind, namespaced=True) for group, kinds in _KINDS.items() for kind in kinds
)
_JOB_ENDED: Final = frozenset({"Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"})
# The callback `changed` ignores a change if the reported generation equals that of the `Pod` that was last verified. These
# two values differ on purpose, so that it ignores no change of a template.
_TEMPLATE_GENERATION: Final = 0
_REPORTED_GENERATION: Final = None
_UNKNOWN_REVISION: Final = "?"
"""Differs from every label, because no Pod is made from a template that its controller has not seen."""
_WEBHOOK: Final = 'webhook "validate.sigward.dev"'
_LOG: Final = logging.getLogger("sigward.reverification")


class PodsAndTemplates:
    """Lists and reads Pods and the templates of workloads. It watches only the workloads.

    A template is a `Pod` named `resource/name`, such as `cronjobs/backup`. `table` finds the images of an object. `changed`
    is called for a changed workload. `missed` is called if a watch has lost events; the caller must then list again.
    """

    def __init__(
        self,
        client: ClusterClient,
        table: ImageTable,
        limits: Limits,
        telemetry: Telemetry,
        changed: PodChanged,
        missed: Callable[[], None],
    ) -> None:
        self._client = client
        self._table = table
        self._limits = limits
        self._watches = {
            resource.plural: _WorkloadWatch(client, limits, telemetry, changed, missed, resource) for resource in RESOURCES
        }

    async def with_pods(
        self, on_list_version: Callable[[str], None], on_incomplete: Callable[[], None], *, follow: bool
    ) -> AsyncIterator[Pod]:
        """Yield the running Pods, and then the templates of active workloads.

        Args:
            on_list_version: Called with the resourceVersion of the list of Pods, from which a watch can start.
            on_incomplete: Called if a list is forbidden or longer than `scanned_pods`, or an object's images are unreadable.
            follow: Whether to watch the workloads from these lists on, and to call `changed` for them.

        Raises:
            Undecided: The API server did not respond.
        """
        async for pod in running_pods(self._client, self._table, self._limits, on_list_version, on_incomplete):
            yield pod
        for watch in self._watches.values():
            try:
                async for value in watch.list_active(on_incomplete, follow=follow):
                    if template := template_of(watch.resource, value, self._table):
                        yield template
                    elif has_template(value):
                        on_incomplete()
            except SigwardError as error:
                if error.reason.code is not Code.UNAUTHORIZED:
                    raise
                on_incomplete()
                _LOG.warning("%s without Pods are not counted: %s", watch.resource.plural, error.reason)

    async def read(self, key: PodKey) -> Pod | None:
        """Read a Pod, or the template of an active workload."""
        namespace, full_name = key
        plural, _, name = full_name.rpartition("/")  # `cronjobs/backup` for a template; a Pod's name has no slash
        if not plural:
            return await read_pod(self._client, self._table, key)
        resource = self._watches[plural].resource
        answer = await self._client.get(resource.path(namespace, name))
        if answer.status == NOT_FOUND:
            return None
        value = answer.json()
        return template_of(resource, value, self._table) if is_active(resource.kind, value) else None

    async def stop(self) -> None:
        """Stop watching."""
        await asyncio.gather(*(watch.stop() for watch in self._watches.values()))


class _WorkloadWatch(PodWatch):
    """Reports every change of a waiting workload, and changes of the spec of other active workloads.

    A workload that is no longer active is reported as deleted.
    """

    _query: Mapping[str, str] = {}
    _accept = "application/json"
    # The last seen `metadata.generation` of every active workload, to notice a change of its spec. It is None for a waiting
    # workload, so that the end of its waiting counts as a change, too.
    _active_generations: dict[PodKey, int | None]
    # True while `list_active` runs. Then `_active_generations` is incomplete and cannot tell whether an event is a change,
    # so every event is reported.
    _is_listing: bool

    async def list_active(self, on_incomplete: Callable[[], None], *, follow: bool) -> AsyncIterator[Mapping[str, Any]]:
        """Yield the active workloads, and remember their generations. With `follow`, start the watch at this list."""
        self._active_generations, self._is_listing = {}, True
        # `list_objects` calls this with the resourceVersion of the first page. Without `follow`, the call does nothing.
        start_watch = self.start if follow else lambda _: None
        async for value in list_objects(self._client, self.resource, {}, self._limits, start_watch):
            if not is_active(self.resource.kind, value):
                continue
            if len(self._active_generations) < self._limits.scanned_pods:
                self._active_generations[_key(self.resource, value)] = self._generation_unless_waiting(value)
                yield value
            else:
                on_incomplete()
        self._is_listing = False

    def _report(self, event: WatchEvent) -> None:
        """Call `changed` if the event concerns a workload that is active, or was active before."""
        key = _key(self.resource, event.value)
        if event.type != "DELETED" and is_active(self.resource.kind, event.value):
            generation = self._generation_unless_waiting(event.value)
            may_have_new_refusal = generation is None  # the status of a waiting workload holds the refusal of its Pods
            has_new_spec = self._active_generations.get(key) != generation
            if may_have_new_refusal or has_new_spec or self._is_listing:
                self._active_generations[key] = generation
                self._report_change(key, is_gone=False)
        elif self._is_listing or key in self._active_generations:  # it was deleted, or has become inactive
            self._active_generations.pop(key, None)
            self._report_change(key, is_gone=True)

    def _report_change(self, key: PodKey, *, is_gone: bool) -> None:
        self._changed(key, _REPORTED_GENERATION, is_gone)

    def _generation_unless_waiting(self, value: Mapping[str, Any]) -> int | None:
        """Return `metadata.generation`, which counts the changes of the spec; None for a waiting workload."""
        return None if is_waiting(self.resource.kind, value) else int(value["metadata"].get("generation", 0))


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
    """Return the template of a workload as a Pod; None if its images cannot be read."""
    namespace, name = _key(resource, value)
    metadata = value["metadata"]
    try:
        subjects = table.images((resource.group, resource.kind), value, namespace)
    except SigwardError:
        return None
    owner = Regarding(resource.api_version, resource.kind, metadata["name"], namespace, metadata.get("uid", ""))
    if resource.kind in {"ReplicaSet", "Job"}:  # users know the Deployment or the CronJob that owns it
        owner = controller_of(metadata, owner, table)
    revision = _revision(resource.kind, value)
    template = Pod(namespace, name, owner, subjects, generation=_TEMPLATE_GENERATION, is_template=True, revision=revision)
    lacks_pods = is_waiting(resource.kind, value)
    if lacks_pods or not subjects or is_idle(resource.kind, value):
        return replace(template, waiting=lacks_pods, refusal=_refusal_in_status(value))
    # The workload has all its Pods, so the question is whether a replacement for a lost Pod would be admitted. At that
    # admission, the CEL variable `object` would be the Pod, and not the workload.
    pod_workload = replace(subjects[0].workload, object=_next_pod(resource, value))
    return replace(template, subjects=tuple(replace(subject, workload=pod_workload) for subject in subjects))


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


def _next_pod(resource: ApiResource, value: Mapping[str, Any]) -> dict[str, Any]:
    """Return the Pod that the controller would create from the template. Its name is made up: `WORKLOAD-0`."""
    workload_metadata, template = value["metadata"], value["spec"]["template"]
    controller = {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "name": workload_metadata["name"],
        "uid": workload_metadata.get("uid", ""),
    }
    metadata = {
        **(template.get("metadata") or {}),
        "namespace": workload_metadata.get("namespace", ""),
        "generateName": f"{workload_metadata['name']}-",
        "name": f"{workload_metadata['name']}-0",
        "ownerReferences": [{**controller, "controller": True}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}
