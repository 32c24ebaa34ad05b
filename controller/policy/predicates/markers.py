"""Fixed values in the results of the readers. Verdicts and advice recognise a result by them, without loading its reader."""

from typing import Final

UNKNOWN_BUILD_TYPE: Final = "unknown build type"
"""Describes provenance whose parameters have no known meaning."""
ONLY_RECOGNIZED: Final = "only recognised licences"
"""The expectation in the refusal of a licence that is refused only because it is not recognised."""
ALLOW_EMPTY: Final = "at least one component, or sbom.allowEmpty in the policy"
"""`Reason.expected` for a document without components."""
IN_JSON: Final = "CycloneDX or SPDX in JSON"
"""`Reason.expected` for a document that must be converted."""
EMPTY_SBOM_CONTENT: Final = ("no components",)
"""`Verified.content` of a document that needs `allowEmpty`."""
UNPROVEN: Final = "no timestamp or log entry"
"""The value in a message about a statement whose signing time is not proven."""
