"""A row of the table, with documents that prove it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Row:
    """How a policy field reads a member of a document.

    Args:
        field: The policy field, as in docs/reference/policy.md: `provenance.source`.
        tool: The tool and, where it has several, the format or build type.
        member: The field's path in the predicate, as Markdown.
        meaning: Its meaning by the tool's documentation.
        link: That documentation.
        absent: The effect of an absent or unknown value.
        require: The requirement of the policy, without its `name`.
        predicate_type: The statement's predicate type.
        good: A predicate that satisfies the requirement.
        bad: The same predicate with another value of the field.
        bad_code: The reason code of `bad`; empty if the field must not matter, and `bad` is admitted.
        without: The same predicate without the field, or with an unknown value.
        without_code: The reason code of `without`; empty if it is admitted.
        beside: Additional statements about the image, as predicate type and predicate: the scan beside an OpenVEX document.
    """

    field: str
    tool: str
    member: str
    meaning: str
    link: str
    absent: str
    require: Mapping[str, Any]
    predicate_type: str
    good: Any
    bad: Any
    bad_code: str
    without: Any
    without_code: str
    beside: Sequence[tuple[str, Any]] = ()

    @property
    def id(self) -> str:
        """Identifies the row in the test's output."""
        return f"{self.field}, {self.tool}, {self.member}".replace("`", "")
