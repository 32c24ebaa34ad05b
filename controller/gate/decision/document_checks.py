"""Builds the lines of a report (`Check`) for the attestations of a requirement: one per authority and attestation.

The verification of an attestation does not see all problems. That a document is about another image, or that vulnerabilities
remain after OpenVEX, is only found by `statements.py`. This module adds these problems to the checks, and names the
attestations that make the requirement fail, so that a user can find them in the registry.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from controller.base.model.evidence import Origin
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.gate.decision.findings import AuthorityResult, explain_results
from controller.gate.decision.report import Check

_IN_TAG: Final = re.compile(r"tag \S+\.(?P<suffix>\w+), (?P<layer>layer \d+)")
"""Matches the origin that `registry/discovery.py` records for a layer of a tag, such as `tag sha256-ab12.att, layer 2`."""


def document_checks(
    results: Sequence[AuthorityResult],
    is_required_kind: Callable[[Verified], bool],
    evaluated_facts: Sequence[Verified],
    failing_facts: Sequence[Verified],
) -> Iterator[Check]:
    """Yield a check for every result.

    Args:
        results: The results of the authorities.
        is_required_kind: Whether a fact is of the kind that the requirement needs.
        evaluated_facts: The facts of this kind, with the problems that the evaluation found.
        failing_facts: The facts with which the requirement fails.
    """
    problems = {fact.evidence: fact.problem for fact in (*evaluated_facts, *failing_facts) if fact.problem}
    failing_by_id = {fact.evidence: fact for fact in failing_facts}
    for result, check in zip(results, explain_results(results, is_required_kind), strict=True):
        evidence_id = result.evidence.id
        is_verified = any(is_required_kind(fact) for fact in result.facts)
        if not is_verified or evidence_id not in problems:
            yield check
            continue
        failing_name = ""
        if evidence_id in failing_by_id:
            failing_name = registry_name(result.evidence.origin, failing_by_id[evidence_id])
        yield replace(check, reason=check.reason or problems[evidence_id], failing=failing_name)


def short_name(origin: Origin) -> str:
    """Return a name for a document that fits into a warning, such as `.att layer 2`."""
    if match := _IN_TAG.fullmatch(origin.place):
        return f".{match['suffix']} {match['layer']}"
    return origin.manifest.short


def registry_name(origin: Origin, fact: Verified, *, after_a_change: bool = False) -> str:
    """Return the name by which a user can find an attestation in the registry, in order to delete it.

    A referrer has a manifest of its own. An attestation under a tag shares its manifest with additional attestations of the
    image, which must not be deleted. So its name is like `only layer 2 of REPOSITORY:sha256-ab12….att`.
    If the user will attest something first, the number may shift, so `after_a_change` names the layer by its digest.
    """
    if match := _IN_TAG.fullmatch(origin.place):
        layer = f"the layer {origin.layer}" if after_a_change else match["layer"]
        return f"only {layer} of {origin.repository}:{fact.digest.algorithm}-{fact.digest.hex}.{match['suffix']}"
    return f"{origin.repository}@{origin.manifest}"
