"""What a TrustException lifts: the reasons for which an image would be refused without it.

The person who grants or uses an exception may not have seen the refusal. A missing SBOM and an SBOM with a malicious
package need the same exception, so `verify --print-exception` and the warnings of the webhook name the reason.
"""

from controller.base.errors import Code, Reason
from controller.gate.decision.report import RequirementResult
from controller.messages.findings import Finding, short_digests
from controller.messages.new_image import IMAGE_FAULTS


def lifted_reasons(requirement: RequirementResult) -> list[str]:
    """Return why a requirement does not pass, starting with a match in a feed of advisories.

    The reason of a requirement covers only one statement, so the faults that other trusted statements report are added.
    """
    reasons = [requirement.reason] if requirement.reason else []
    reasons += [
        check.reason for check in requirement.checks if check.signer and check.reason and check.reason.code in IMAGE_FAULTS
    ]
    reasons.sort(key=lambda reason: reason.code is not Code.ADVISORY_MATCH)
    return list(dict.fromkeys(map(_describe, reasons)))


def _describe(reason: Reason) -> str:
    """Leave out what was expected instead of a fault, so that the package or vulnerability fits into a warning."""
    if reason.code in IMAGE_FAULTS and reason.found:
        return short_digests(f"{reason.message}: {reason.found}")
    return Finding(reason).why
