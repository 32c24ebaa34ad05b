"""Extends a suggested `cosign attest` command, so that it first creates the SBOM or scan from the same image (ADR 0047).

Many documents name no digest. A file that is left over from another image or platform would be accepted for this image.
So the command writes a new temporary file, and attests it only if the tool succeeded.
"""

import re
from typing import Final

from controller.policy.api.predicate_types import ALIASES, IN_TOTO_VULNS, matches_type

_TOOLS: Final = {
    "cyclonedx": 'syft --from registry -o cyclonedx-json="$f"',
    "spdxjson": 'syft --from registry -o spdx-json="$f"',
    "vuln": 'trivy image --image-src remote --scanners vuln --format cosign-vuln -o "$f"',
}
"""The command that writes a document to the file `$f`, by cosign's name for the predicate type.

`--from registry` and `--image-src remote` are needed, or the tools would read a local image of the same name.
"""
_ATTEST: Final = re.compile(r"(?P<head>cosign attest .*--type (?P<type>\S+) --predicate) \S+ (?P<image>\S+)")


def with_creation(command: str) -> str:
    """Let a command that attests an SBOM or a scan create it first. Any other command is returned unchanged.

    `cosign attest --type cyclonedx --predicate sbom.json IMAGE` becomes
    `f=$(mktemp) && syft … IMAGE && cosign attest --type cyclonedx --predicate "$f" IMAGE`.
    """
    parts = _ATTEST.fullmatch(command)
    if parts is None:
        return command
    type_uri = ALIASES.get(parts["type"], parts["type"])  # `--type` is a short name or a URI
    tool = _tool(type_uri)
    if not tool:
        return command
    return f'f=$(mktemp) && {tool} {parts["image"]} && {parts["head"]} "$f" {parts["image"]}'


def is_document_type(predicate_type: str) -> bool:
    """Return whether the type is that of an SBOM or a scan."""
    return bool(_tool(predicate_type)) or predicate_type in IN_TOTO_VULNS


def _tool(predicate_type: str) -> str:
    """Return the command that creates a document of this type (a URI); empty if there is none."""
    for short_name, tool in _TOOLS.items():
        if matches_type(predicate_type, ALIASES[short_name]):
            return tool
    return ""
