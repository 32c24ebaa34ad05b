"""The keys, trusted roots and feeds that a requirement needs, and that the user of a command may not read.

The cluster reads them with Sigward's own permissions, so it may know of a violation that the user cannot see.
"""

from collections.abc import Iterator

from controller.base.errors import Clue, Code, Reason
from controller.gate.decision.report import Outcome, RequirementResult
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.compiled_feed import CompiledFeed
from controller.policy.compile.requirements import CompiledAttestation
from controller.verify.authorities.unavailable import is_forbidden


def missing_permissions(policy: CompiledPolicy, result: RequirementResult) -> Iterator[str]:
    """Describe each missing permission that has left evidence for a requirement unexamined.

    Without any evidence, as for an unsigned image or in an outage of the registry, no permission would change the result.
    """
    # The result has only one reason, which may be that of another failure. So look at every piece of evidence, too.
    for reason in (result.reason and result.reason.cause, *(check.reason for check in result.checks)):
        if reason and is_forbidden(reason):
            yield _describe(reason)
    is_undecided_by_feed = (
        result.outcome is Outcome.UNDECIDED
        and result.reason is not None
        and result.reason.code in {Code.FEED_STALE, Code.FEED_UNAVAILABLE}
    )
    if not (result.checks or is_undecided_by_feed):
        return
    for requirement in policy.requirements:
        if requirement.name == result.name and isinstance(requirement.rule, CompiledAttestation):
            yield from filter(None, map(_feed_permission, requirement.rule.feeds))


def _feed_permission(feed: CompiledFeed) -> str:
    reason = feed.invalid_reason or feed.fetch_failure
    if reason and is_forbidden(reason):
        return f"feed {feed.name}: {_describe(reason)}"
    if reason and reason.code is Code.UNAUTHORIZED:
        return f"feed {feed.name} needs credentials that may pull {feed.image}"
    return ""


def _describe(reason: Reason) -> str:
    user = reason.value_of(Clue.NEEDS_PERMITTED_USER)
    return f"it needs {user}" if user else str(reason)
