"""Explain why no policy matches an image, so that the user can correct the policy or the command.

The explanation is stored in `Reason.expected` and printed after the word "expected", as in "expected that policy shop does
not exclude it". If a policy has a pattern for the image, the explanation names the unmet condition of that policy.
Otherwise it names the pattern that is most similar to the image.
"""

import difflib
from typing import NamedTuple

from controller.base.errors import Clue, Clues, Code
from controller.base.model.reference import Repository
from controller.base.structs import replace
from controller.gate.admission.subject import Workload
from controller.gate.decision.match_conditions import NAME_LABEL
from controller.gate.decision.report import Report
from controller.policy.api.selectors import Selector
from controller.policy.compile.compiled import CompiledPolicy, Snapshot


class _PolicyPattern(NamedTuple):
    text: str
    policy_id: str


class _Condition(NamedTuple):
    """An unmet condition of a policy, and the clues for the advice."""

    text: str
    clues: Clues = ()


def explain_unmatched(report: Report, workload: Workload, snapshot: Snapshot) -> Report:
    """Add the unmet condition of a policy to the report of an image that no policy matches."""
    reason, reference = report.reason, report.reference
    if reason is None or reference is None or reason.code is not Code.UNMATCHED:
        return report
    repository = reference.repository
    unmet = _first_unmet_condition(repository, workload, snapshot) or _Condition(_similar_pattern(repository, snapshot))
    reason = replace(reason, expected=unmet.text, clues=(*reason.clues, *unmet.clues))
    if report.policies and not any(policy.is_cluster for policy in snapshot.policies):
        reason = reason.noting(Clue.NEEDS_CLUSTER_POLICY)
    return replace(report, reason=reason)


def _first_unmet_condition(repository: Repository, workload: Workload, snapshot: Snapshot) -> _Condition | None:
    """Return the first unmet condition of a cluster policy that has a pattern for the image; None if there is none."""
    for policy in snapshot.policies:
        scope = policy.scope
        if not policy.is_cluster or not any(pattern.matches(repository) for pattern in scope.images or ()):
            continue
        if not scope.matches(repository):
            return _Condition(f"that policy {policy.id} does not exclude it (match.excludeImages)")
        # A policy without requirements only lists revocations. Its images still count as unmatched.
        if not policy.counts_as_match:
            return _Condition(f"a requirement in policy {policy.id}, which only revokes")
        if scope.namespace_selector is not None:
            condition = _unmet_namespace_condition(policy, scope.namespace_selector, workload, snapshot)
            if condition:
                return condition
        if scope.object_selector is not None and not scope.object_selector.matches(workload.labels):
            return _Condition(f"labels that policy {policy.id} selects (match.objectSelector); -f reads those of a manifest")
        if scope.conditions:
            return _Condition(f"that the conditions of policy {policy.id} are met (match.matchConditions)")
    return None


def _unmet_namespace_condition(
    policy: CompiledPolicy, selector: Selector, workload: Workload, snapshot: Snapshot
) -> _Condition | None:
    """Return why the policy's namespace selector does not select the workload; None if it does.

    This repeats the decision of gate/decision/matching.py. `NAME_LABEL` is `kubernetes.io/metadata.name`.
    """
    name = workload.namespace
    if not name:
        # There is no namespace. An object with a kind is then cluster-scoped, and as in Kubernetes a namespace selector
        # never excludes it. A bare image from the command line is compared as if its namespace had no labels.
        selects = bool(workload.kind) or selector.matches({})
        return (
            None
            if selects
            else _Condition(
                f"a namespace, because policy {policy.id} selects namespaces: add -n", ((Clue.NEEDS_NAMESPACE, ""),)
            )
        )
    namespace = snapshot.namespaces.get(name)
    # If the namespace is None, its labels are unknown. A selector that reads only `NAME_LABEL` can still be evaluated.
    if namespace is None and selector.keys != {NAME_LABEL}:
        return _Condition(
            f"the labels of namespace {name}, by which policy {policy.id} selects", ((Clue.NEEDS_NAMESPACE_LABELS, name),)
        )
    labels = namespace.labels if namespace else {}
    selects = selector.matches({**labels, NAME_LABEL: name})
    return None if selects else _Condition(f"that policy {policy.id} selects namespace {name} (match.namespaceSelector)")


def _similar_pattern(repository: Repository, snapshot: Snapshot) -> str:
    """Return the pattern of a cluster policy that is most similar to the name of the image."""
    patterns: list[_PolicyPattern] = []
    for policy in snapshot.policies:
        if policy.is_cluster:
            patterns += [_PolicyPattern(pattern.text, str(policy.id)) for pattern in policy.scope.images or ()]
    if not patterns:
        return "a ClusterTrustPolicy: there is none"
    name = str(repository)
    text, policy_id = max(patterns, key=lambda pattern: _similarity(pattern.text, name))
    remark = f", the most similar of {len(patterns)} patterns" if len(patterns) > 1 else ""
    return f"{text} (match.images of policy {policy_id}{remark})"


def _similarity(pattern: str, name: str) -> float:
    return difflib.SequenceMatcher(None, pattern.rstrip("*"), name).ratio()
