"""Collects the `Basis` of a report, from which the operator learns when to evaluate an image again."""

import math
from collections.abc import Iterable

from controller.gate.decision.feed_state import next_change_by_feeds
from controller.gate.decision.findings import Findings
from controller.gate.decision.report import Basis
from controller.gate.decision.signature_conditions import next_change_by_age
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.requirements import CompiledSbom


def next_change(policy: CompiledPolicy, findings: Findings) -> float:
    """Return when the result of a policy may next change with the same evidence (POSIX seconds)."""
    return min(findings.expires, next_change_by_age([policy], findings), next_change_by_feeds(policy, findings))


def basis_of(cases: Iterable[tuple[CompiledPolicy, Findings]]) -> Basis:
    """Return what the results of these policies are based on."""
    expires, revocable, packages = math.inf, set[object](), set[bytes]()
    for policy, image in cases:
        expires = min(expires, next_change(policy, image))
        rules = [each.rule for each in policy.requirements if isinstance(each.rule, CompiledSbom)]
        sbom_readers = {authority.verifier.fingerprint for rule in rules for authority in rule.content_authorities}
        for findings in (image, *(each.findings for each in image.platforms if isinstance(each.findings, Findings))):
            revocable.update((findings.digest, *findings.child_digests))
            for fact in findings.verified_facts():
                revocable.update((fact.signer.id, *fact.depends_on))
            packages.update(listed for _, listed in findings.document_contents(sbom_readers) if listed)
    return Basis(expires, tuple(revocable), tuple(packages))
