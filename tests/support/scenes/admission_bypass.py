"""Malformed AdmissionReviews: with no possible response, or with a refusal as the response."""

import json
from typing import Any

from tests.support.builders.reviews import UID, body, pod, review, workload


def with_request_fields(**request: Any) -> bytes:
    return body(review(pod("nginx"), **request))


def without_request_fields(*names: str) -> bytes:
    document = review(pod("nginx"))
    for name in names:
        document["request"].pop(name)
    return body(document)


UNANSWERABLE: dict[str, bytes] = {
    "nothing": b"",
    "null": b"null",
    "a list": b"[]",
    "half of it": with_request_fields()[:300],
    "two documents": with_request_fields() * 2,
    "not JSON": b"uid: 1",
    "not text": b"\xff\xfe" + with_request_fields(),
    "null request": body({**review(pod("nginx")), "request": None}),
    "no request": body({"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1"}),
    "response instead": body(
        {"kind": "AdmissionReview", "apiVersion": "admission.k8s.io/v1", "response": {"uid": UID, "allowed": True}}
    ),
    "no uid": without_request_fields("uid"),
    "null uid": with_request_fields(uid=None),
    "number as uid": with_request_fields(uid=7),
    "list as uid": with_request_fields(uid=[UID]),
    "empty uid": with_request_fields(uid=""),
    "wrong kind": body({**review(pod("nginx")), "kind": "SubjectAccessReview"}),
    "no kind": body({"request": {"uid": UID}}),
    "unknown version": body(review(pod("nginx"), version="admission.k8s.io/v3")),
    "huge": with_request_fields(note="x" * 1_000_001),
    "endlessly deep": b'{"a":' * 100_000,
    "deep and whole": with_request_fields(note=json.loads("[" * 900 + "]" * 900))
    .replace(b"[" * 900, b"[" * 300_000)
    .replace(b"]" * 900, b"]" * 300_000),
}
"""Reviews without a readable uid, which get HTTP 400."""

REFUSED: dict[str, tuple[bytes, str]] = {
    "null object": (with_request_fields(object=None), "request.object: must be an object"),
    "list as object": (with_request_fields(object=[]), "request.object: must be an object"),
    "text as object": (with_request_fields(object="Pod"), "request.object: must be an object"),
    "object of another kind": (
        with_request_fields(object={**pod("nginx"), "kind": "ConfigMap"}),
        "request.object: is a different kind",
    ),
    "kind of another object": (
        with_request_fields(kind={"group": "", "version": "v1", "kind": "ConfigMap"}),
        "request.object: is a different kind",
    ),
    "no kind in the request": (without_request_fields("kind"), "request.kind: must be an object"),
    "no operation": (without_request_fields("operation"), "request.operation: is unknown"),
    "operation of no kind": (with_request_fields(operation="PATCH"), "request.operation: is unknown"),
    "no namespace": (without_request_fields("namespace"), "request.namespace: is missing"),
    "another namespace": (
        with_request_fields(namespace="kube-system"),
        "/metadata/namespace: is not the namespace of the request",
    ),
    "no containers": (with_request_fields(object=workload("Pod", {})), "/spec/containers: names no image"),
    "containers as a map": (
        with_request_fields(object=workload("Pod", {"containers": {"image": "nginx"}})),
        "/spec/containers: must be an array",
    ),
    "image as a list": (
        with_request_fields(object=workload("Pod", {"containers": [{"image": ["nginx"]}]})),
        "/spec/containers/0/image: must name an image",
    ),
    "no spec": (with_request_fields(object={"kind": "Pod", "apiVersion": "v1", "metadata": {}}), "/spec: must be an object"),
    "image twice": (with_request_fields().replace(b'"image":"nginx"', b'"image":"evil","image":"nginx"'), "occurs twice"),
    "image twice, escaped": (
        with_request_fields().replace(b'"image":"nginx"', b'"im\\u0061ge":"evil","image":"nginx"'),
        "occurs twice",
    ),
    "operation twice": (with_request_fields().replace(b'"operation"', b'"operation":"DELETE","operation"'), "occurs twice"),
    "uid twice": (with_request_fields().replace(b'"uid":', b'"uid":"other","uid":', 1), "occurs twice"),
    "too many images": (with_request_fields(object=pod(*["nginx"] * 600)), "names too many images"),
}
"""Malformed reviews with a uid, and the reason of their denial."""
