"""The accepted differences between a prediction and the webhook. Each has its sentence in the manual."""

from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from tests.integration.operator.agreement.cluster import RESTING, WITHOUT_TEMPLATE

PAGE: Final = Path("docs/explanation/operator.md")


class Case(NamedTuple):
    """`predicted` and `real` are `admitted`, `deadline` or `refused`. A prediction may also be `maybe`."""

    situation: str
    form: str
    predictor: str
    has_lost_pod: bool
    predicted: str
    real: str

    @property
    def is_observed(self) -> bool:
        """Whether only a Pod names the image that the situation is about."""
        return "sidecar" in self.situation or self.form in WITHOUT_TEMPLATE

    @property
    def has_no_pod(self) -> bool:
        """Whether neither a Pod nor a denial in the status of its controller shows a sidecar."""
        return self.form in RESTING or (self.has_lost_pod and self.form in {"statefulset", "daemonset", "job"})


ACCEPTED: Final[dict[str, Callable[[Case], bool]]] = {
    "A running image that fails is listed even if new Pods would not get it": lambda case: (
        case.predicted == "refused" and (case.situation.startswith("unsigned") or case.situation.endswith("running"))
    ),
    "but not if the author wrote it, and Sigward cannot tell which": lambda case: (
        case.predicted == "maybe"
        and case.is_observed
        and "tag moved" in case.situation
        and case.situation.startswith("good")
    ),
    "the injector may have been upgraded since": lambda case: (
        case.predicted == "maybe" and "sidecar" in case.situation and case.form in RESTING
    ),
    "no controller that would replace it": lambda case: case.predicted == "maybe" and case.form == "bare",
    "learn of injected containers only from running Pods": lambda case: (
        case.predicted == "admitted" and "sidecar" in case.situation and case.predictor != "status" and case.has_no_pod
    ),
    "`verify -f` sees no injected containers": lambda case: (
        case.predicted == "admitted" and "sidecar" in case.situation and case.predictor == "verify -f"
    ),
    "`status` does not list idle workloads as failing": lambda case: (
        (case.predicted, case.real, case.form, case.predictor) == ("admitted", "refused", "idle", "status")
    ),
}
