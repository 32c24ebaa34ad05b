"""A case in which a single field changes the verdict, and its evaluation."""

from dataclasses import dataclass, field
from typing import Any

from controller.base.model.evidence import Evidence
from controller.base.structs import replace
from controller.gate.decision.report import STRICTNESS, Report, Verdict
from controller.gate.decision.verdict import deny_unpinned
from tests.support.builders.evidence import IMAGE
from tests.support.builders.policies import (
    namespace,
    policy_document,
    reason_codes,
    spec,
    verdict,
    without,
)
from tests.support.tables.policy_fields.specs import ROOTS, SIGNED


@dataclass(frozen=True)
class FieldCase:
    """Two policies that differ in a single field, the evidence for both, and the two verdicts."""

    before: dict[str, Any]
    after: dict[str, Any]
    expected: tuple[str, str]
    code: str  # reason code of the stricter verdict
    evidence: tuple[Evidence, ...] = SIGNED
    context: dict[str, Any] = field(default_factory=dict)


def evaluate(case: FieldCase, written: dict[str, Any]) -> Report:
    # A policy that always passes covers the image, so that an image that the case's policy does not match is admitted.
    cover = {**without(spec(), "authorities"), "require": [{"name": "any", "digests": [str(IMAGE)]}]}
    context = dict(case.context)
    if context.pop("unpinned", False):  # a Pod with a tag under `unpinned: Deny`; the covering policy would pin it
        report = verdict(policy_document(written), *case.evidence, **context)
        return deny_unpinned(replace(report, container_image=replace(report.container_image, in_pod=True)))
    named = any("trustRoot" in {**each, **each.get("keyless", {})} for each in written.get("authorities", ()))
    documents = [
        policy_document(written),
        policy_document(cover, "cover"),
        namespace("shop", tier="prod"),
        *(ROOTS if named else ()),
    ]
    return verdict([*documents, *context.pop("documents", ())], *case.evidence, **context)


def holds(case: FieldCase, before: Report, after: Report) -> bool:
    """Whether the two reports have the expected verdicts and reason code."""
    stricter = max((before, after), key=lambda report: STRICTNESS.index(report.verdict))
    return (before.verdict, after.verdict) == tuple(map(Verdict, case.expected)) and case.code in reason_codes(stricter)
