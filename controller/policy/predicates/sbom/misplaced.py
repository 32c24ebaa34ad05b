"""Recognize an SBOM in a statement of another predicate type, to name the mistake. The SBOM is never read from there.

`cosign attest` without `--type` writes the type `custom`, and puts the file into the predicate as a string. The requirement
`sbom` then finds no SBOM. Only a message depends on this module, so a text is searched and not parsed.
"""

import re
from typing import Any, Final

from controller.base.errors import Code, DecidingClue, Reason
from controller.policy.predicates.fields import unwrapped

_FORMATS_BY_FIELD: Final = {
    "artifactRelationships": "Syft's own JSON",
    "bomFormat": "CycloneDX JSON",
    "spdxVersion": "SPDX JSON",
}
_SPDX3_CONTEXT: Final = "https://spdx.org/rdf/3."
_SEARCHED_CHARACTERS: Final = 4096
"""The start of a text, in which XML, tag-value and JSON-LD declare their format."""
_SPDX_TAG_VALUE: Final = re.compile(r"^SPDXVersion:", re.MULTILINE)


def misplaced_sbom_reason(predicate: Any) -> Reason | None:
    """Return a reason that names the format if the predicate looks like an SBOM; otherwise None."""
    content = unwrapped(predicate)
    name = _format_of_text(content) if isinstance(content, str) else _format_of_json(content)
    if not name:
        return None
    return Reason(Code.WRONG_PREDICATE_TYPE, f"an SBOM in {name} under another predicate type").noting(
        DecidingClue.MISPLACED_SBOM, name
    )


def _format_of_json(content: Any) -> str:
    if not isinstance(content, dict):
        return ""
    context = content.get("@context")
    if isinstance(context, str) and context.startswith(_SPDX3_CONTEXT):
        return "SPDX JSON"
    return next((name for field, name in _FORMATS_BY_FIELD.items() if field in content), "")


def _format_of_text(text: str) -> str:
    start = text[:_SEARCHED_CHARACTERS].lstrip("\ufeff \t\r\n")
    if start.startswith("<"):
        return "CycloneDX XML" if "cyclonedx.org/schema/bom" in start else ""
    if not start.startswith("{"):
        return "SPDX tag-value" if _SPDX_TAG_VALUE.search(start) else ""
    if _SPDX3_CONTEXT in start:
        return "SPDX JSON"
    return next((name for field, name in _FORMATS_BY_FIELD.items() if f'"{field}"' in text), "")
