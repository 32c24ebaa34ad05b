"""The line of the audit log for an answer (docs/reference/output.md)."""

from collections.abc import Sequence
from typing import Any

from controller.base.errors import Reason
from controller.gate.admission.mirror_pods import creates_mirror_pod
from controller.gate.admission.review import Review, ReviewAnswer, ReviewHeader
from controller.gate.decision.report import PolicyResult, Report
from controller.policy.api.installation_check import PROBE_NAME, PROBE_NOTE
from controller.policy.compile.effect import Effect


def audit_line(
    header: ReviewHeader,
    review: Review | None,
    verdict: str,
    answer: ReviewAnswer,
    reports: Sequence[Report],
    seconds: float,
) -> dict[str, Any]:
    """Return the line as a JSON object; `duration` is in seconds.

    If `review` is None, the request was unreadable and the line has only `uid`, `verdict`, `allowed`, `duration` and
    `message`.
    """
    line: dict[str, Any] = {
        "uid": header.uid,
        "verdict": verdict,
        "allowed": answer.allowed,
        "duration": round(seconds, 6),
    }
    if answer.message:
        line["message"] = answer.message
    if review is None:
        return line
    group, kind = review.kind
    line["user"] = review.user
    line["operation"] = review.operation
    line["namespace"] = review.namespace
    line["object"] = f"{kind}.{group}/{review.name}" if group else f"{kind}/{review.name}"
    if review.subresource:
        line["subresource"] = review.subresource
    if review.dry_run:
        line["dryRun"] = True
        # To check that the API server reaches the webhook, the operator submits an invalid TrustPolicy named `PROBE_NAME`.
        # The note tells readers of the log that its refusal is no fault.
        if answer.message and (kind, review.name) == ("TrustPolicy", PROBE_NAME):
            line["message"] = f"{PROBE_NOTE} ({answer.message})"
    if creates_mirror_pod(review):
        line["mirrorPod"] = True
    line["images"] = [_image(report) for report in reports]
    return line


def _image(report: Report) -> dict[str, Any]:
    image: dict[str, Any] = {
        "image": report.container_image.image,
        "pointer": report.container_image.pointer,
        "digest": str(report.digest) if report.digest else "",
        "verdict": report.verdict,
        "policies": [_policy(result) for result in report.policies],
    }
    # `enforced` is the verdict that the image would get if all policies were in mode Enforce.
    if report.enforced is not report.verdict:
        image["enforced"] = report.enforced
    if report.reason:
        image["reason"] = _reason(report.reason)
    if report.stale:  # the registry was unavailable, and earlier evidence was used
        image["stale"] = True
    if report.unpinned:  # the Pod names the image by tag alone, so the node may pull another digest
        image["unpinned"] = True
    # These policies let a Pod keep its tag (`unsafeKeepTag`). That matters only for a Pod's image without a digest.
    if report.tag_kept_by and report.container_image.in_pod and "@" not in report.container_image.image:
        image["tagKeptBy"] = [str(policy) for policy, _ in report.tag_kept_by]
    return image


def _policy(result: PolicyResult) -> dict[str, Any]:
    policy: dict[str, Any] = {"policy": str(result.policy), "kind": result.policy.kind, "outcome": result.outcome}
    reasons = [
        {"requirement": requirement.name, **_reason(requirement.reason)}
        for requirement in result.requirements
        if requirement.reason and requirement.effect is not Effect.IGNORE
    ]
    if result.reason:
        reasons.append(_reason(result.reason))
    if reasons:
        policy["reasons"] = reasons
    if result.exceptions:
        policy["exceptions"] = [
            {
                "name": exception.name,
                "owner": exception.owner,
                "ticket": exception.ticket,
                "reason": exception.reason,
            }
            for exception in result.exceptions
        ]
    return policy


def _reason(reason: Reason) -> dict[str, str]:
    return {"code": reason.code, "reason": str(reason)}
