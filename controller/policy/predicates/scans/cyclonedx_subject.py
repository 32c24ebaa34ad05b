"""Kind and subject of a CycloneDX document with vulnerabilities: a scan of an image, or another kind of document.

CycloneDX has one format for bills of materials, scans (VDR) and statements of exploitability (VEX). A scan lists the
scanned components. A VEX document usually lists none (https://github.com/CycloneDX/specification/discussions/286).
"""

from collections.abc import Mapping
from typing import Any, Final

from controller.policy.predicates import digests
from controller.policy.predicates.fields import member, text
from controller.policy.predicates.sbom import cyclonedx
from controller.policy.predicates.scans.model import NoScanError, not_an_image, texts_under

_CONTAINER: Final = "container"
_SCANNERS_WITHOUT_VEX: Final = frozenset({"trivy", "grype"})
"""Their documents are scans even without components, which older releases of `trivy sbom` leave out."""
_SCANNERS_WITH_ANALYSIS: Final = frozenset({"owasp-depscan", "dependency-track"})
"""Scanners that add an `analysis` to their findings, so that their scans look like VEX."""
_TRIVY: Final = "aquasecurity:trivy:"
"""Prefix of Trivy's properties (pkg/sbom/cyclonedx/marshal.go)."""


def is_image_report_by_grype(bom: Mapping[str, Any]) -> bool:
    """Whether Grype alone wrote the document, and about an image. Unlike Trivy, Grype writes no SBOM without a scan."""
    metadata = member(bom, "metadata")
    is_only_tool = cyclonedx.tools(bom) == {"grype"} and not member(metadata, "tools").get("services")
    return is_only_tool and member(metadata, "component").get("type") == _CONTAINER


def check_scan(bom: Mapping[str, Any]) -> None:
    """Check that the document is the report of a scanner.

    Raises:
        NoScanError: The document is a VEX document, a bill of materials with VEX inside, or a list of vulnerabilities.
    """
    tools, root = cyclonedx.tools(bom), member(member(bom, "metadata"), "component")
    has_components = bool(bom.get("components") or root.get("components"))
    if not has_components and tools.isdisjoint(_SCANNERS_WITHOUT_VEX):
        raise NoScanError("vulnerabilities without the components that were scanned, as in VEX")
    vulnerabilities = bom.get("vulnerabilities")
    entries = vulnerabilities if isinstance(vulnerabilities, list) else []
    # The last test recognizes VEX by an `analysis` in every vulnerability. It would wrongly reject a scan without findings,
    # and a scan by a scanner that adds an analysis itself.
    if not entries or not tools.isdisjoint(_SCANNERS_WITH_ANALYSIS):
        return
    if all(text(member(entry, "analysis").get("state")) for entry in entries):
        raise NoScanError("statements of exploitability (VEX)")


def check_image(bom: Mapping[str, Any]) -> None:
    """Check that the document does not state another subject than an image.

    Raises:
        Refused: `Malformed`.
    """
    root = member(member(bom, "metadata"), "component")
    kind = text(root.get("type"))
    # For an image, Grype always writes `metadata.component` (syft, to_format_model.go).
    if not root and cyclonedx.tools(bom) == {"grype"}:
        raise not_an_image(_CONTAINER, found="")
    # A subject with an image's digest is accepted as an image, whatever its type.
    if kind not in {"", _CONTAINER} and not cyclonedx.subject_digests(bom):
        raise not_an_image(_CONTAINER, found=kind)
    properties = _properties(root)
    # Trivy also gives a virtual machine the type `container`. Only an image has an `ImageID` (sbom/io/encode.go).
    if f"{_TRIVY}SchemaVersion" in properties and kind == _CONTAINER and f"{_TRIVY}ImageID" not in properties:
        raise not_an_image(f"{_CONTAINER} with the property {_TRIVY}ImageID", "a virtual machine")


def subject_digests(bom: Mapping[str, Any]) -> frozenset[str]:
    """The SHA-256 digests (lower-case hex) of the image in the document, and in Trivy's properties."""
    properties = _properties(member(member(bom, "metadata"), "component"))
    values = (*properties.get(f"{_TRIVY}RepoDigest", ()), *properties.get(f"{_TRIVY}ImageID", ()))
    # Trivy 0.43 joins several digests with commas.
    trivy_digests = {digests.sha256_in_text(name) for value in values for name in value.split(",")}
    return cyclonedx.subject_digests(bom) | (trivy_digests - {""})


def _properties(component: Mapping[str, Any]) -> Mapping[str, tuple[str, ...]]:
    """Return the values of all properties, by the name of the property."""
    properties = component.get("properties")
    entries = [entry for entry in properties if isinstance(entry, Mapping)] if isinstance(properties, list) else []
    entries_by_name: dict[str, list[Mapping[str, Any]]] = {}
    for entry in entries:
        if isinstance(name := entry.get("name"), str):
            entries_by_name.setdefault(name, []).append(entry)
    # `texts_under(objects, key)` returns the distinct strings, except empty ones, that the objects have under `key`.
    return {name: texts_under(entries_by_name.get(name), "value") for name in texts_under(entries, "name")}
