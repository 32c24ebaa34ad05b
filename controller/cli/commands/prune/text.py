"""The lines that `sigward prune` prints for an image."""

from collections.abc import Iterator

from controller.base.wording import counted
from controller.json_models.prune_models import JobProblem, PrunedImage, ScanPlan, ScanRemoval


def image_lines(image: PrunedImage, *, deletes: bool) -> Iterator[str]:
    """Yield the result of an image, and then an indented line for each scan that goes, and for each remark."""
    yield f"{image.image}: {_summary(image, deletes=deletes)}"
    for removal in image.removals:
        yield f"  {_removal_line(removal, image, deletes=deletes)}"
    for objection in image.objections:
        cluster = f" in cluster {objection.cluster}" if objection.cluster else ""
        yield f"  --older-than does not apply, because of policy {objection.policy}{cluster}: {objection.message}"
    if image.still_stored:
        yield "  the registry did not delete the unlisted manifests, so they stay in its storage"
    yield from map(problem_line, image.problems)


def problem_line(problem: JobProblem) -> str:
    """Return a line that can be understood alone, such as after a search of the log for `error:`."""
    cluster = problem.cluster and f"cluster {problem.cluster}"
    return ": ".join(filter(None, (problem.severity.lower(), problem.image, cluster, problem.message)))


def plan_lines(plan: ScanPlan) -> Iterator[str]:
    """Yield a line for each image that is skipped."""
    yield from (f"{image}: skipped, because no policy reads its scans" for image in plan.not_needed)
    yield from (f"{image}: skipped, because it is not in its registry" for image in plan.not_found)


def _summary(image: PrunedImage, *, deletes: bool) -> str:
    problem = ""
    if reason := image.reason:
        details = ", ".join(
            filter(None, (reason.expected and f"expected {reason.expected}", reason.found and f"found {reason.found}"))
        )
        problem = f"{reason.message} ({details})" if details else reason.message
    if image.result == "NotFound":
        return "skipped, because it is not in its registry"
    if image.result == "Error":
        return f"error: {problem}"
    if not image.digest:
        return problem
    if problem and not image.kept:  # "0 left" would hide the scans that are not verified, and that all stay
        return f"nothing to remove; {problem}"
    counts = f"{'removed' if deletes else 'would remove'} {counted(len(image.removals), 'scan')}, {image.kept} left"
    return f"{counts}; {problem}" if problem else counts


def _removal_line(removal: ScanRemoval, image: PrunedImage, *, deletes: bool) -> str:
    verb = "removed" if removal.removed else "did not finish removing" if deletes else "would remove"
    platform = next((each.platform for each in image.platforms if each.digest == removal.subject), "the index")
    scan = f"the scan{f' of {platform}' if platform else ''} by {removal.scanner or 'an unnamed scanner'}"
    if removal.why == "Repeated":
        why = f"the scan of {removal.successor_signed_at} repeats it"
    else:
        why = f"it is older than --older-than, and the scan of {removal.successor_signed_at} stays"
    return f"{verb} {scan}, signed {removal.signed_at} ({removal.repository}, {removal.place}): {why}"
