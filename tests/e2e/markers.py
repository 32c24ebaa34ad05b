"""Objects that show how far the API server's own caches are.

Admission and authorization read webhook configurations, roles, bindings and namespaces from watches, which lag behind a
write. A watch keeps the order of writes. So if a marker of each kind is in effect, every earlier write is in effect, too.
"""

from typing import Any, Final

NAME: Final = "e2e-marker"
_RBAC: Final = "rbac.authorization.k8s.io"
_PROBED: Final = (("ConfigMap", "ClusterRole", "Validating"), ("Secret", "Role", "Mutating"))
"""The kind of a probe, the kind of role that allows it, and the kind of webhook that refuses it."""


def objects(mark: str) -> list[dict[str, Any]]:
    """The markers. With all of them, the probes of the user `mark` reach webhooks that have no Service."""
    made = [_object("v1", "Namespace", metadata={"name": NAME, "labels": {NAME: mark}})]
    for kind, role, stage in _PROBED:
        resource = {"apiGroups": [""], "resources": [f"{kind.lower()}s"]}
        webhook = {
            "name": f"{mark}.marker.test",
            "clientConfig": {"service": {"namespace": NAME, "name": "missing"}},
            "rules": [{**resource, "apiVersions": ["v1"], "operations": ["CREATE"]}],
            "namespaceSelector": {"matchLabels": {NAME: mark}},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        reference = {"apiGroup": _RBAC, "kind": role, "name": NAME}
        made += [
            _object(f"{_RBAC}/v1", role, rules=[{**resource, "verbs": ["create", "patch"], "resourceNames": [mark]}]),
            _object(f"{_RBAC}/v1", f"{role}Binding", roleRef=reference, subjects=[{"kind": "User", "name": mark}]),
            _object("admissionregistration.k8s.io/v1", f"{stage}WebhookConfiguration", webhooks=[webhook]),
        ]
    return made


def probes(mark: str) -> list[dict[str, Any]]:
    """The objects to apply in a dry run, as the user `mark`."""
    return [_object("v1", kind, metadata={"name": mark, "namespace": NAME}) for kind, _, _ in _PROBED]


def are_in_effect(mark: str, errors: str) -> bool:
    """Whether kubectl's errors show that every probe reached its webhook."""
    return errors.count(f'failed calling webhook "{mark}.marker.test"') == len(_PROBED)


def _object(version: str, kind: str, **fields: Any) -> dict[str, Any]:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": NAME, "namespace": NAME}, **fields}
