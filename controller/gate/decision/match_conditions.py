"""The match conditions of policies, and the values of a request that CEL expressions can read.

A value may be unknown: on the command line there is no request, and a namespace may be unavailable. An unknown variable is
left out, and an unknown item of a map is set to `UNKNOWN`. An expression that reads either ends with an error. A match
condition with an error does not count as false: the policy applies.
"""

from collections.abc import Mapping
from typing import Any, Final

from controller.base.errors import Code, Reason, Refused
from controller.base.model.reference import Reference
from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.policy.cel import UNKNOWN, StepBudget, Timestamp
from controller.policy.compile.compiled import CompiledCondition, CompiledPolicy, PolicyId, Snapshot
from controller.policy.predicates.validations import PathHashes

NAME_LABEL: Final = "kubernetes.io/metadata.name"
"""The API server sets this label to the name of the namespace, and refuses changes. So it is known without a lookup."""

_MIN_STEPS: Final = 500
"""Evaluation steps that each policy may use, however many policies exist: enough to compare some labels and a short list."""


class MatchConditions:
    """Evaluates match conditions for the images of a workload.

    The cluster policies share `limits.conditionSteps` equally, and so do the policies of a namespace. So a costly condition
    takes no steps from other policies.

    Args:
        workload: The object, its namespace and its request.
        snapshot: Contains the labels and annotations of the namespace.
        limits: Limits for evaluation steps and for the size of values.
        now: POSIX seconds; None if the time is unknown.

    Attributes:
        value_hashes: Hashes of the values that expressions read. They become part of cache keys.
    """

    def __init__(self, workload: Workload, snapshot: Snapshot, limits: Limits, now: float | None) -> None:
        self.value_hashes = PathHashes(limits)
        self._snapshot = snapshot
        self._limits = limits
        self._budgets: dict[PolicyId, StepBudget] = {}
        self._results: dict[int, bool | Reason] = {}  # by `id(condition)`, for conditions that do not read the image
        self._workload_values = _workload_values(workload, snapshot, now)

    def values(self, image: str, reference: Reference) -> Mapping[str, Any]:
        """Return the variables for an image; `image` is its name as written."""
        values = self._workload_values | {
            "image.name": image,
            "image.registry": reference.repository.registry,
            "image.repository": str(reference.repository),
            "image.tag": reference.tag or reference.wanted_tag or "",  # `latest` if the name has neither tag nor digest
        }
        if reference.digest:
            values["image.digest"] = str(reference.digest)
        return values

    def evaluate(self, policy: CompiledPolicy, values: Mapping[str, Any]) -> bool | Reason:
        """Whether all match conditions of a policy are true; the reason if this is unknown.

        A false condition decides even if other conditions cannot be evaluated, as in `matchConditions` of Kubernetes.
        """
        budget = self._budget_of(policy)
        undecided_reasons = []
        for condition in policy.scope.conditions:
            result = self._evaluate_condition(condition, values, budget)
            if result is False:
                return False
            if isinstance(result, Reason):
                undecided_reasons.append(result)
        if undecided_reasons:
            return undecided_reasons[0]
        return True

    def _budget_of(self, policy: CompiledPolicy) -> StepBudget:
        """Return the evaluation steps that a policy has left for this workload."""
        if policy.id not in self._budgets:
            # The policies with conditions in this namespace share the steps. Cluster policies have the empty namespace.
            policy_count = self._snapshot.match_condition_counts.get(policy.scope.namespace, 1)
            steps = self._limits.condition_steps // max(1, policy_count)
            self._budgets[policy.id] = StepBudget(max(steps, _MIN_STEPS), self._limits)
        return self._budgets[policy.id]

    def _evaluate_condition(
        self, condition: CompiledCondition, values: Mapping[str, Any], budget: StepBudget
    ) -> bool | Reason:
        result = self._results.get(id(condition))
        if result is not None:
            return result
        message = f"the condition {condition.name} could not be decided"
        try:
            result = condition.expression.evaluate(values, budget)
        except Refused as error:
            result = Reason(error.reason.code, message, error.reason.expected, error.reason.found, clues=error.reason.clues)
        except Exception as error:  # noqa: BLE001 - an internal error must not exclude the policy
            result = Reason(Code.INTERNAL, message, found=type(error).__name__)
        if not any(name.startswith("image.") for name in condition.expression.variables):
            self._results[id(condition)] = result  # the result is the same for all images of the workload
        return result


def _workload_values(workload: Workload, snapshot: Snapshot, now: float | None) -> dict[str, Any]:
    """Return the variables that are the same for all images of a workload."""
    values: dict[str, Any] = {} if now is None else {"now": Timestamp.of(now)}
    if workload.object is not None:
        values["object"] = dict(workload.object)  # a command keeps the object compressed until here
    if workload.namespace:
        values["namespace.name"] = workload.namespace
        if namespace := snapshot.namespaces.get(workload.namespace):
            values["namespace.labels"] = {**namespace.labels, NAME_LABEL: workload.namespace}
            # The snapshot does not keep the values of long annotations. They are marked as unknown, and not as absent.
            values["namespace.annotations"] = {**namespace.annotations, **dict.fromkeys(namespace.long_annotations, UNKNOWN)}
    if request := workload.request:
        group, kind = request.kind
        values |= {
            "request.operation": request.operation,
            "request.name": request.name,
            "request.namespace": request.namespace,
            "request.subResource": request.subresource,
            "request.dryRun": request.dry_run,
            "request.kind.group": group,
            "request.kind.kind": kind,
            "request.userInfo.username": request.user,
            "request.userInfo.groups": list(request.groups),
        }
    return values
