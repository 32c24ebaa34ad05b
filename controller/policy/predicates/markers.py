"""Fixed values in the results of the readers. The decision recognizes a result by them, without loading its reader."""

from typing import Final

from controller.base.errors import Code, Reason

EMPTY_SBOM_CONTENT: Final = ("no components",)
"""`Verified.content` of a document that needs `allowEmpty`."""


def is_about_age(problem: Reason) -> bool:
    """Whether a statement fails because of `maxAge`. Its content has been read all the same."""
    return problem.code in {Code.TOO_OLD, Code.TIME_NOT_PROVEN}
