"""Reports TrustRoots with a log or authority that has no `validFor.start`.

Sigward rejects such a `trusted_root.json` as a whole. This rule reads the raw JSON, and names the fields to correct, such
as `tlogs[0].publicKey.validFor.start`. The JSON may have any shape, so every step tolerates a wrong type.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from controller.base.errors import Refused
from controller.base.parsing.strict_json import read_object
from controller.base.settings import Limits
from controller.base.wording import first_few
from controller.policy.api.authorities import DataRef
from controller.policy.api.files import CONFIG_MAP, Document
from controller.policy.compile.references import ReferencedObjects
from controller.policy.lint.finding import LintFinding, finding

_RULE: Final = "trust-root-without-start"
_LOGS: Final = ("tlogs", "ctlogs")
_AUTHORITIES: Final = ("certificateAuthorities", "timestampAuthorities")
_MAX_REPORTED_PATHS: Final = 4
"""The number of missing fields that a finding names."""


def check(document: Document, referenced_objects: ReferencedObjects, limits: Limits) -> Iterator[LintFinding]:
    """Name every log and authority without a start.

    Args:
        document: A TrustRoot that matches its schema. If it names a TUF repository, it has no JSON to check.
        referenced_objects: The ConfigMaps that the TrustRoot may name.
        limits: The size limit for a trusted root.
    """
    spec = document.value["spec"]
    field, raw = "spec.inline", (spec.get("inline") or "").encode()
    if spec.get("configMapKeyRef"):
        field = "spec.configMapKeyRef"
        reference = DataRef.model_validate(spec["configMapKeyRef"])
        content = referenced_objects.find(CONFIG_MAP, reference, policy_namespace="")  # a TrustRoot is cluster-scoped
        # An unreadable ConfigMap is treated as empty text, which gives no finding here.
        raw = content if isinstance(content, bytes) else b""
    missing_paths = _find_missing_starts(raw, limits)
    if missing_paths:
        yield finding(document, _RULE, field, first_few(missing_paths, _MAX_REPORTED_PATHS))


def _find_missing_starts(raw: bytes, limits: Limits) -> list[str]:
    """Return the paths of the missing `validFor.start` fields in the JSON of a trusted root."""
    try:
        root = read_object(raw, "trusted root", limit=limits.trusted_root_bytes)
    except Refused:  # not a JSON object: rule `invalid` reports it
        return []
    missing_paths: list[str] = []
    for name, index, log in _entries(root, _LOGS):
        if not _has_start(_as_object(log).get("publicKey")):
            missing_paths.append(f"{name}[{index}].publicKey.validFor.start")
    for name, index, authority in _entries(root, _AUTHORITIES):
        if not _has_start(authority):
            missing_paths.append(f"{name}[{index}].validFor.start")
    return missing_paths


def _has_start(key_or_authority: object) -> bool:
    validity = _as_object(key_or_authority).get("validFor")
    return bool(_as_object(validity).get("start"))


def _entries(root: Mapping[str, Any], names: tuple[str, ...]) -> Iterator[tuple[str, int, object]]:
    """Yield the name of the list, the index and the entry, for all entries in the lists `names`."""
    for name in names:
        entries = root.get(name)
        if isinstance(entries, list):
            for index, entry in enumerate(entries):
                yield name, index, entry


def _as_object(value: object) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}
