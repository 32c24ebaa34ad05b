"""Fixed values in the results of the readers. The decision recognises a result by them, without loading its reader."""

from typing import Final

EMPTY_SBOM_CONTENT: Final = ("no components",)
"""`Verified.content` of a document that needs `allowEmpty`."""
