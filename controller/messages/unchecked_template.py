"""The warning for a template that is admitted before its registry credentials work (ADR 0098)."""

from controller.gate.admission.review import MAX_WARNING
from controller.messages.sanitize import clean, clip_middle


def unchecked_warning(image: str, *, is_update: bool) -> str:
    """Return a line of at most `MAX_WARNING` characters. An update gets this warning only as a dry run."""
    checked_later = "The real update" if is_update else "Its Pods"
    start = "Sigward did not check "
    end = (
        ", because the workload's ServiceAccount or pull secret does not exist yet, or the registry rejected the secret. "
        f"{checked_later} will be checked, and may be refused."
    )
    return start + clip_middle(clean(image), MAX_WARNING - len(start) - len(end)) + end
