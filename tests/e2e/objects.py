"""Complete objects for the real API server, of every workload kind."""

import time
from typing import Any, Final

from controller.tools.demo.images import Image
from tests.support.builders.reviews import KINDS, pod_spec, workload

Document = dict[str, Any]

PLACES: Final = ("containers", "initContainers", "volumes")
"""Fields of a pod spec with images at creation. Ephemeral containers need their subresource."""

POINTERS: Final = {
    "containers": "/containers/0/image",
    "initContainers": "/initContainers/0/image",
    "volumes": "/volumes/0/image/reference",
}
CUSTOM: Final = {"Rollout": "argoproj.io", "Service": "serving.knative.dev"}
"""Custom kinds with a pod template, by API group: Argo Rollouts and Knative."""
SENT: Final = [
    {"apiGroups": [group], "apiVersions": ["*"], "resources": [f"{kind.lower()}s"]} for kind, group in CUSTOM.items()
]
"""The chart's value `webhook.customKinds` for them."""

NOT_SOON: Final = f"0 0 1 {(time.gmtime().tm_mon + 5) % 12 + 1} *"
"""The schedule of a CronJob that starts in half a year."""

_LABELS: Final = {"app": "web"}


def named(image: Image | str) -> str:
    """The image's name and tag."""
    return image if isinstance(image, str) else str(image.reference)


def pod(name: str, namespace: str, image: Image | str, **more: Any) -> Document:
    """A Pod with a single container."""
    return _with_name(workload("Pod", pod_spec(named(image), **more), namespace=namespace, labels=dict(_LABELS)), name)


def spec_with(place: str, image: Image | str, other: Image | str) -> Document:
    """A pod spec with `image` in the field `place` and `other` in its container."""
    if place == "containers":
        return pod_spec(named(image))
    if place == "initContainers":
        return pod_spec(named(other), initContainers=[{"name": "first", "image": named(image)}])
    volume = {"name": "files", "image": {"reference": named(image), "pullPolicy": "IfNotPresent"}}
    return pod_spec(named(other), volumes=[volume])


def every_kind(namespace: str, spec: Document) -> list[Document]:
    """An object per kind, named after the kind."""
    return [workload_object(kind, namespace, spec) for kind in KINDS]


def workload_object(kind: str, namespace: str, spec: Document, name: str = "") -> Document:
    """An object of `kind` with the template and all required fields."""
    spec = {**spec, "restartPolicy": "Never"} if kind in {"Job", "CronJob"} else spec
    document = _with_name(workload(kind, spec, labels=dict(_LABELS), namespace=namespace), name or kind.lower())
    selector = {"selector": {"matchLabels": dict(_LABELS)}}
    more: dict[str, Document] = {
        "Deployment": {**selector, "replicas": 1},
        "ReplicaSet": {**selector, "replicas": 1},
        "StatefulSet": {**selector, "replicas": 1, "serviceName": "web"},
        "DaemonSet": selector,
        "ReplicationController": {"selector": dict(_LABELS), "replicas": 1},
        "CronJob": {"schedule": NOT_SOON},
    }
    if kind in more:
        document["spec"] |= more[kind]
    return document


def custom(kind: str, namespace: str, spec: Document, name: str = "") -> Document:
    """An object of a custom kind."""
    template = {"metadata": {"labels": dict(_LABELS)}, "spec": spec}
    metadata = {"name": name or kind.lower(), "namespace": namespace}
    return {"apiVersion": f"{CUSTOM[kind]}/v1", "kind": kind, "metadata": metadata, "spec": {"template": template}}


def definition(kind: str, group: str = "") -> Document:
    """The CustomResourceDefinition of a custom kind, with a schema that accepts all fields."""
    group, plural = group or CUSTOM[kind], f"{kind.lower()}s"
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural, "singular": kind.lower()}}
    metadata = {"name": f"{plural}.{group}"}
    head = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": metadata}
    return {**head, "spec": {**spec, "versions": [version]}}


def _with_name(document: Document, name: str) -> Document:
    document["metadata"]["name"] = name
    return document
