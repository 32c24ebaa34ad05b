"""Resource definitions for both kinds of reports, with the fields that Sigward writes.

Names, types, allowed values and required fields come from:
https://github.com/openreports/reports-api/blob/6e36367da1fba084d29385a3685ced74809ead6e/apis/openreports.io/v1alpha1/report_types.go
https://github.com/kyverno/kyverno/blob/19b26c8b5d1eaa5b35abb60cfcd3d1b73bbb4faa/config/crds/policyreport/wgpolicyk8s.io_policyreports.yaml
"""

from typing import Any, Final

REPORTS: Final = "policyreports.wgpolicyk8s.io"
OPEN: Final = "reports.openreports.io"

_KINDS: Final = {REPORTS: ("PolicyReport", "v1alpha2"), OPEN: ("Report", "v1alpha1")}
_TEXT: Final = {"type": "string"}
_NUMBER: Final = {"type": "integer"}
_RESULTS: Final = ["pass", "fail", "warn", "error", "skip"]


def _object(members: dict[str, Any], *required: str) -> dict[str, Any]:
    return {"type": "object", "properties": members, "required": list(required)}


def _result() -> dict[str, Any]:
    reference = _object(dict.fromkeys(("apiVersion", "kind", "namespace", "name", "uid"), _TEXT))
    members = {
        **dict.fromkeys(("source", "policy", "rule", "category", "message"), _TEXT),
        "result": {**_TEXT, "enum": _RESULTS},
        "severity": {**_TEXT, "enum": ["critical", "high", "medium", "low", "info"]},
        "scored": {"type": "boolean"},
        "timestamp": _object({"seconds": _NUMBER, "nanos": _NUMBER}, "seconds", "nanos"),
        "resources": {"type": "array", "items": reference},
        "properties": {"type": "object", "additionalProperties": _TEXT},
    }
    return _object(members, "policy")


def definition(name: str) -> dict[str, Any]:
    """Return the definition of `REPORTS` or `OPEN`."""
    plural, _, group = name.partition(".")
    kind, version = _KINDS[name]
    members = {"summary": _object(dict.fromkeys(_RESULTS, _NUMBER)), "results": {"type": "array", "items": _result()}}
    if name == OPEN:
        members["source"] = _TEXT
    schema = {"openAPIV3Schema": _object(members)}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": name},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }
