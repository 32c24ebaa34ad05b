"""Whether `sigward status` may show the operator's results as they are, or must mark them as old or incomplete."""

from controller.cli.commands.status.doubts import NO_OPERATOR, SILENT_OPERATOR
from controller.json_models.status_models import FailingWorkloads


def stopped_operator(workloads: FailingWorkloads | None) -> str:
    """Return the sentence that says that no operator keeps its results current; empty if one does, or may."""
    return workloads.unknown if workloads and workloads.unknown in {NO_OPERATOR, SILENT_OPERATOR} else ""


def for_counts(workloads: FailingWorkloads | None) -> str:
    """Return the words to put after each of the operator's counts; empty only if they are current and complete."""
    if workloads is None:
        return " (not confirmed by the operator's list)"
    if workloads.complete and (workloads.account is None or workloads.account.current):
        return ""
    state = "old" if workloads.old or stopped_operator(workloads) else "incomplete or outdated"
    return f" ({state}, as of {workloads.as_of or 'an unknown time'})"
