"""Read `operators.yaml`, and write the note that commands print before such an operator's Pods are pinned.

Mode Audit pins no Pod, so a rehearsal cannot show these failures.
"""

import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import msgspec
from msgspec import Struct

from controller.base.wording import first_few


class ComparingOperator(Struct, frozen=True, forbid_unknown_fields=True):
    """An operator that compares image names.

    Attributes:
        name: Its name.
        repositories: The ends of the names of its images, so that copies match. `*` stands for any text without `/`.
        effect: What happens if a Pod is pinned.
        fix: How to prevent that.
        evidence: The address of the comparison in its source code.
    """

    name: str
    repositories: tuple[str, ...]
    effect: str
    fix: str
    evidence: str

    def runs(self, repository: str) -> bool:
        """Whether a repository has one of its images. Some mirrors join the original path with hyphens."""
        endings = "|".join(re.escape(each).replace(r"\*", "[^/]*") for each in self.repositories)
        return re.search(f"[/-](?:{endings})$", repository) is not None


@cache
def read_operators() -> tuple[ComparingOperator, ...]:
    """Return the built-in list."""
    import yaml  # noqa: PLC0415 - `verify IMAGE` needs neither the list nor this slow import

    text = Path(__file__).with_name("operators.yaml").read_text(encoding="utf-8")
    return msgspec.convert(yaml.safe_load(text), tuple[ComparingOperator, ...])


def is_listed(repository: str) -> bool:
    """Whether a repository has an image of a listed operator."""
    return any(operator.runs(repository) for operator in read_operators())


def pinning_note(repositories: Iterable[str]) -> str:
    """Return the note for repositories whose images would be pinned, without a full stop; empty if none is listed."""
    names = sorted(set(repositories))
    sentences = [
        f"{operator.name} ({first_few(own)}): {operator.fix}."
        for operator in read_operators()
        if (own := list(filter(operator.runs, names)))
    ]
    if not sentences:
        return ""
    return (
        "operators that compare image names may fail in Warn or Enforce mode, in which Sigward pins their Pods to digests. "
        f"{' '.join(sentences)} Sigward's list of such operators is incomplete. "
        "See \"Operators that compare image names\" ('Pinning' in the manual)"
    )
