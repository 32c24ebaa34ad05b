"""Mirror Pods: the objects by which a kubelet shows the static Pods that it runs from its own files (ADR 0042).

A kubelet starts no container for a Pod with the mirror annotation. It uses such an object only to report the status of the
static Pod with the same name (`GetPodAndMirrorPod` in
https://github.com/kubernetes/kubernetes/blob/ddd467a0/pkg/kubelet/pod/pod_manager.go). The API server rejects every update
that adds, changes or removes the annotation.

So Sigward neither refuses nor pins a mirror Pod. A refusal would not stop the static Pod, but only hide it from the API. A
pinned name would show a digest that may not be the one that runs.
"""

from typing import Final

from controller.gate.admission.review import Operation, Review

ANNOTATION: Final = "kubernetes.io/config.mirror"
_NODES_GROUP: Final = "system:nodes"


def creates_mirror_pod(review: Review) -> bool:
    """Whether a node creates a mirror Pod for itself. The annotation alone proves nothing: any user can set it.

    The result is False for an update, and for a Pod with ephemeral containers. Both are evaluated as usual.
    """
    if _NODES_GROUP not in review.groups or review.kind != ("", "Pod") or review.object is None:
        return False
    if review.operation is not Operation.CREATE or review.subresource:
        return False
    match review.object:
        case {"metadata": {"annotations": {**annotations}}, "spec": {"nodeName": str(node), **spec}} if node:
            has_annotation = isinstance(annotations.get(ANNOTATION), str)
            is_sent_by_its_node = review.user == f"system:node:{node}"
            return has_annotation and is_sent_by_its_node and not spec.get("ephemeralContainers")
    return False
