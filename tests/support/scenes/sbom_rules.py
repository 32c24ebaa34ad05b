"""The verdict of one SBOM rule on signed documents."""

from typing import Any

from controller.gate.decision.report import Report
from controller.messages.causes import deciding_causes
from controller.messages.sentences import sentence
from controller.messages.steps import in_words, steps_for
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from tests.support.builders import scans
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict


def report(*documents: dict[str, Any], **rule: Any) -> Report:
    written = policy_document(spec(require=[{"name": "bill", "onMissing": "Deny", "sbom": rule}]))
    return verdict(written, *(scans.signed_document(CYCLONEDX if "bomFormat" in each else SPDX, each) for each in documents))


def result(*documents: dict[str, Any], **rule: Any) -> str:
    """Return the verdict with its reason codes."""
    found = report(*documents, **rule)
    return " ".join((found.verdict.value, *reason_codes(found)))


def words(found: Report) -> str:
    """Return the causes and the steps."""
    return f"{'; '.join(map(sentence, deciding_causes(found)))}. Next: {in_words(steps_for(found))}"
