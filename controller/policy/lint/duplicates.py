"""The lint rule for an object that several files define. If both files reach one cluster, one copy replaces the other."""

import os
from collections.abc import Iterable, Iterator
from typing import Final

from controller.base.structs import replace
from controller.policy.api.files import Document
from controller.policy.lint.finding import RULES, LintFinding, LintRule, finding

DUPLICATE_NAME: Final = "duplicate-name"
_OVERRULED: Final = frozenset({"stricter-policy-applies", "still-demanded"})
"""The rules that call a field ineffective, because the policy in `found` applies too."""
_LAXER_COPY: Final = "this copy is laxer than another policy of the same name, and can replace it if both reach one cluster"


def check(documents: Iterable[Document]) -> Iterator[LintFinding]:
    """Report every later copy of an object, with the place of the first. A file that was named twice has no copies."""
    first_origins: dict[tuple[str, str, str], str] = {}
    for document in documents:
        if document.kind != "Namespace":
            first = first_origins.setdefault((document.kind, document.namespace, document.name), document.origin)
            if os.path.abspath(first) != os.path.abspath(document.origin):  # noqa: PTH100 - an origin ends with a line
                yield finding(document, DUPLICATE_NAME, "metadata.name", f"also at {first}")


def explain(original: LintFinding) -> LintFinding:
    """Correct a finding that takes two copies of a policy for two policies, of which the stricter one decides."""
    name = original.resource.partition(" ")[2]
    if original.rule not in _OVERRULED or original.found != f"policy {name}":
        return original
    return replace(original, special_case=LintRule(original.severity, _LAXER_COPY, RULES[DUPLICATE_NAME].fix))
