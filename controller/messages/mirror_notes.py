"""The notes of `verify`, `explain` and `status` about mirrors."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from controller.base.model.source import MirrorFacts
from controller.base.wording import counted
from controller.gate.decision.report import Report
from controller.json_models.status_models import OutageCoverage

_RISK: Final = "A cache may be missing a newer scan that fails the policy."


def of_image(facts: MirrorFacts | None) -> list[str]:
    """Return the notes on the verdict of an image."""
    if facts is None:
        return []
    alone = [
        f"the verdict is based on the mirrors alone, because {registry} did not list the evidence. {_RISK} "
        f"Give Sigward network access and credentials for {registry}"
        for registry in sorted(facts.unheard)
    ]
    rejected = [
        f"{mirror} has rejected the credentials, so it cannot help if the registry fails. "
        "Give Sigward credentials that can pull from this mirror"
        for mirror in sorted(facts.rejecting)
    ]
    return [*alone, *rejected]


def of_images(reports: Iterable[Report]) -> list[str]:
    """Return each note on these images once, with the number of images to which it applies."""
    pairs = {(note, report.container_image.image) for report in reports for note in of_image(report.mirrors)}
    return [f"For {counted(count, 'image')}, {note}" for note, count in sorted(Counter(note for note, _ in pairs).items())]


def of_cluster(coverage: OutageCoverage) -> str:
    """Return the note on the running images; empty if no verdict is based on mirrors alone."""
    if not coverage.mirrors_alone:
        return ""
    not_stored = " While a registry rejects the credentials, this evidence is not stored." if coverage.incomplete else ""
    return (
        f"for {coverage.mirrors_alone} of {coverage.running} running images, the verdict is based on the mirrors alone, "
        f"because the registry did not list the evidence. {_RISK}{not_stored} "
        "Give Sigward network access and credentials for the registry"
    )
