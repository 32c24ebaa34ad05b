"""Read the workloads of a cluster once. Sigward need not be installed there. This module needs the extra `cluster`.

Pods are grouped by the workload that owns them, such as a Deployment. A "waiting" workload has Pods still to create, so its
Pod template is read too, and treated as a Pod. The `subjects` of a Pod are its images. A "gap" is a message about a part of
the cluster that could not be read.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final

from controller.base.errors import Code, Invalid, Undecided
from controller.cli.cluster.connection import LiveCluster
from controller.cli.cluster.policies import read_namespace
from controller.cli.evaluation.workloads import OwnedWorkload, Workloads, labels_of, owner_of
from controller.cli.output.messages import note
from controller.gate.admission.pods import ImageTable
from controller.kube import resources, running_pods, waiting_workloads
from controller.kube.owners import Owners
from controller.kube.running_pods import Pod
from controller.policy.api.files import Document

_ALL_NAMESPACES: Final = ""


async def read_running(cluster: LiveCluster, namespaces: Sequence[str], excluded: Sequence[str]) -> Workloads:
    """Return the workloads of `namespaces`; if it is empty, of all namespaces but the `excluded`.

    Raises:
        Invalid: There is no workload: an empty check must not look like a pass.
        Undecided: The Pods could not be listed.
    """
    for name in namespaces:
        if not resources.is_name(name):
            raise Invalid(Code.INVALID_USAGE, "is invalid", field="--namespace", expected="a single name", found=name)
    settings = cluster.settings
    table = ImageTable(settings.image_paths, settings.limits)
    pods, gaps = await _read_pods(cluster, table, namespaces, excluded)
    owners = Owners(cluster.client, table)
    pods_by_owner: dict[tuple[str, str, str], list[Pod]] = defaultdict(list)  # by namespace, kind and name
    for pod in pods:
        if pod.subjects:
            owner = await owners.of(pod.owner)  # follows the owners upwards, such as from a ReplicaSet to its Deployment
            pods_by_owner[pod.namespace, owner.kind, owner.name].append(pod)
    if not pods_by_owner and not gaps:
        scope = f"namespace {', '.join(namespaces)}" if namespaces else f"the cluster at {cluster.client.server}"
        raise Invalid(Code.INVALID_USAGE, f"no workload runs in {scope}", expected="at least one")

    namespace_objects: list[Document] = []
    for name in sorted({pod.namespace for pod in pods}):
        try:
            namespace_objects.append(await read_namespace(cluster.client, name))
        except Undecided as error:  # go on: only a policy that needs the labels gives an unknown result
            note(f"the labels of namespace {name} are unknown: {error.reason}")
    labels = labels_of(namespace_objects)
    items = []
    for namespace, kind, name in sorted(pods_by_owner):
        workload_pods = tuple(pods_by_owner[namespace, kind, name])
        subjects = tuple(subject for pod in workload_pods for subject in pod.subjects)
        team = owner_of(subjects[0], labels, settings)  # the responsible team, from a label of the Pod or the namespace
        items.append(OwnedWorkload(namespace, kind, name, team, subjects, workload_pods))
    return Workloads(items, namespace_objects, gaps)


async def _read_pods(
    cluster: LiveCluster, table: ImageTable, namespaces: Sequence[str], excluded: Sequence[str]
) -> tuple[list[Pod], list[str]]:
    """Return Pods and the templates of waiting workloads, and a description of everything that is left out."""
    pods: list[Pod] = []
    gaps: list[str] = []
    pod_limit = cluster.settings.limits.scanned_pods
    for resource in (resources.PODS, *waiting_workloads.RESOURCES):
        is_pod = resource is resources.PODS
        try:
            async for api_object in _list_objects(cluster, resource, namespaces, excluded):
                # A workload that has all its Pods is already covered by them. Only a waiting one adds its template.
                if not is_pod and not waiting_workloads.is_waiting(resource.kind, api_object):
                    continue
                if len(pods) >= pod_limit:
                    return pods, [*gaps, f"only {pod_limit} Pods were read (limits.scannedPods)"]
                if is_pod:
                    pod = running_pods.pod_of(api_object, table)
                else:
                    pod = waiting_workloads.template_of(resource, api_object, table)
                if pod:
                    pods.append(pod)
                else:
                    document = Document(api_object)
                    gaps.append(f"the images of {resource.kind} {document.namespace}/{document.name} could not be read")
        except Undecided as error:
            # A user may be allowed to list Pods but not, say, CronJobs. That is only a gap. Every other error is fatal.
            if is_pod or error.reason.code is not Code.UNAUTHORIZED:
                raise
            gaps.append(f"{resource.kind}s without Pods are left out: {error.reason}")
    return pods, gaps


async def _list_objects(
    cluster: LiveCluster, resource: resources.ApiResource, namespaces: Sequence[str], excluded: Sequence[str]
) -> AsyncIterator[Any]:
    """Yield the objects of `namespaces`, or of all namespaces but the `excluded`. Finished Pods are left out."""
    settings = cluster.settings
    selector = running_pods.NOT_FINISHED if resource is resources.PODS else {}
    for namespace in dict.fromkeys(namespaces or [_ALL_NAMESPACES]):
        objects = running_pods.list_objects(cluster.client, resource, selector, settings.limits, _ignore_version, namespace)
        async for api_object in objects:
            is_excluded = namespace == _ALL_NAMESPACES and Document(api_object).namespace in excluded
            if not is_excluded:
                yield api_object


def _ignore_version(_resource_version: str) -> None:
    """Do nothing: a command starts no watch, so it does not need the `resourceVersion` of a listing."""
