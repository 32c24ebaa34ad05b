"""Decides which images of a Pod `/mutate` pins, that is, to which names it adds the digest (ADR 0042).

`/validate` decides by itself whether a tag may stay. So a wrong choice here leads to a Pod that is pinned without need, or
that is refused as not pinned.

Pinning changes the input of match conditions: a condition on `image.digest` may be false for the tag and true for the
pinned name. So a condition is evaluated twice: for the Pod as `/mutate` sees it, and for the Pod as `/validate` may see it.
In the second evaluation, every value that may still change is `UNKNOWN`.
"""

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from controller.base.model.reference import Reference
from controller.base.settings import Limits, Unmatched
from controller.gate.admission.pods import CONTAINERS
from controller.gate.admission.subject import Workload
from controller.gate.decision.match_conditions import MatchConditions
from controller.gate.decision.matching import Candidates, ImageName, PolicySelector
from controller.policy.cel import UNKNOWN
from controller.policy.compile.compiled import CompiledPolicy, Snapshot

_SET_AT_CREATION: Final = ("name", "uid", "creationTimestamp", "generation")
"""Metadata that the API server may fill in between `/mutate` and `/validate`."""


class Pinning:
    """Decides which images of a Pod are pinned. `now` is in POSIX seconds."""

    def __init__(self, workload: Workload, snapshot: Snapshot, limits: Limits, now: float) -> None:
        self._workload = workload
        self._snapshot = snapshot
        self._selector = PolicySelector(workload, snapshot, limits, now)
        self._limits = limits
        self._now = now

    def selects(self, image: str, candidates: Candidates, unmatched: Unmatched) -> bool:
        """Whether `/mutate` pins a tag: a policy needs its digest, or only its digest can spare it `unmatchedImages`."""
        if self.is_needed(image, candidates):
            return True
        return unmatched is Unmatched.DENY and self._may_match_only_when_pinned(image, candidates)

    def is_needed(self, image: str, candidates: Candidates) -> bool:
        """Whether a policy needs the digest in this image's name. `candidates` are the policies with a matching pattern."""
        for policy in candidates.possible_in(self._workload.namespace, self._snapshot):
            may_pin = policy.would_pin and self._selector.may_select(policy)
            if may_pin and self._policy_needs_digest(policy, image, candidates):
                return True
        return False

    def would_change_match_if_enforced(self, image: str, candidates: Candidates) -> bool:
        """Whether a policy in mode Audit reads the pinned name, and the image is pinned once all policies enforce."""
        possible = [
            each
            for each in candidates.possible_in(self._workload.namespace, self._snapshot)
            if self._selector.may_select(each)
        ]
        if not any(not each.would_pin and each.scope.conditions and reads_pinned_name(each) for each in possible):
            return False
        return any(self._policy_needs_digest(each, image, candidates) for each in possible if not each.only_revokes_signers)

    def _may_match_only_when_pinned(self, image: str, candidates: Candidates) -> bool:
        """Whether no cluster policy matches the tag, but a policy in mode Audit may match the pinned name.

        Mode Audit usually pins nothing. But if unmatched images are denied, such an image must be pinned to be admitted.
        """
        # A policy matters here if all of this holds: its match spares an image from being denied as unmatched
        # (`counts_as_match`), pinning can change its match (it has conditions), and it does not pin by itself (mode Audit).
        audit_policies = [
            policy
            for policy in candidates.possible_in(self._workload.namespace, self._snapshot)
            if policy.counts_as_match and policy.scope.conditions and not policy.would_pin
        ]
        if not audit_policies:
            return False
        reference = Reference.parse(image)
        if self._selector.select(candidates, image, reference).is_covered:
            return False  # a cluster policy certainly matches the tag
        for policy in audit_policies:
            names = candidates.names_for(policy, image, reference)
            if self._selector.may_select(policy) and self._may_match_at_validate(policy, names):
                return True
        return False

    def _policy_needs_digest(self, policy: CompiledPolicy, image: str, candidates: Candidates) -> bool:
        """Whether a policy makes `/mutate` pin the image. The caller has checked the policy's selectors."""
        allows_tag = bool(policy.keep_tag_reason)  # the policy has `unsafeKeepTag`
        if not policy.scope.conditions:
            return not allows_tag
        names = candidates.names_for(policy, image, Reference.parse(image))
        if _may_match(self._conditions_at_mutate, policy, names, overrides={}):
            return not allows_tag
        # The policy does not match the tag. If it may match the pinned name, pin even with `unsafeKeepTag`: a Pod that kept
        # its tag would escape this policy altogether.
        return self._may_match_at_validate(policy, names)

    def _may_match_at_validate(self, policy: CompiledPolicy, names: Sequence[ImageName]) -> bool:
        return _may_match(self._conditions_at_validate, policy, names, overrides=self._unknown_at_validate)

    @cached_property
    def _conditions_at_mutate(self) -> MatchConditions:
        return MatchConditions(self._workload, self._snapshot, self._limits, self._now)

    @cached_property
    def _conditions_at_validate(self) -> MatchConditions:
        """A second evaluator, because an evaluator remembers the results of conditions."""
        return MatchConditions(self._workload, self._snapshot, self._limits, self._now)

    @cached_property
    def _unknown_at_validate(self) -> Mapping[str, Any]:
        """The variables of match conditions, with `UNKNOWN` for every value that may differ at `/validate`."""
        values: dict[str, Any] = {"image.name": UNKNOWN, "image.digest": UNKNOWN}
        request = self._workload.request
        if request is None or not request.name:
            values["request.name"] = UNKNOWN
        return values | {"object": _mask_changing_fields(self._workload.object or {})}


def reads_pinned_name(policy: CompiledPolicy) -> bool:
    """Whether pinning changes a variable of the policy's expressions."""
    return not policy.cel_variables.isdisjoint(("image", "image.name", "image.digest"))


def _may_match(
    conditions: MatchConditions, policy: CompiledPolicy, names: Sequence[ImageName], *, overrides: Mapping[str, Any]
) -> bool:
    """Whether the match conditions of a policy are true or unknown for any name. `overrides` replace variables."""
    return any(conditions.evaluate(policy, {**conditions.values(*name), **overrides}) is not False for name in names)


def _mask_changing_fields(pod: Mapping[str, Any]) -> dict[str, Any]:
    """Return a Pod with `UNKNOWN` for its images, and for the fields that the API server sets after all mutations.

    Changes by other webhooks need no `UNKNOWN`: after such a change, the API server calls `/mutate` again. The Pod's
    structure was validated when its images were read, so its fields have the expected types.
    """
    spec = dict(pod.get("spec") or {})  # the operator keeps only the fields that policies read
    for field in CONTAINERS:
        if spec.get(field):
            spec[field] = [{**container, "image": UNKNOWN} for container in spec[field]]
    if spec.get("volumes"):
        spec["volumes"] = [{**volume, "image": UNKNOWN} if volume.get("image") else volume for volume in spec["volumes"]]
    metadata = {**(pod.get("metadata") or {})}
    for name in _SET_AT_CREATION:
        if not metadata.get(name):
            metadata[name] = UNKNOWN
    return {**pod, "metadata": metadata, "spec": spec, "status": UNKNOWN}
