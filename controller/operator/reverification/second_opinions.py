"""The second opinions on the evidence of running images (setting `secondOpinion`). No I/O.

With this setting, the library sigstore-python also verifies Sigstore evidence that Sigward has accepted. Its result is the
"opinion". The operator counts the opinions, and reports a disagreement once for each workload.
"""

from collections.abc import Sequence

from msgspec import Struct

from controller.base.model.verified import Opinion
from controller.gate.decision.report import Report


class ImageOpinion(Struct, frozen=True, gc=False):
    """The opinion on a piece of evidence, with the image that it was found for."""

    image: str
    evidence: str
    opinion: Opinion

    def as_disagreement(self) -> str:
        """Return the text of the Event."""
        return f"image {self.image}: Sigward accepts {self.evidence}, but sigstore-python does not: {self.opinion.detail}"


def opinions_in(reports: Sequence[Report], earlier: Sequence[ImageOpinion]) -> tuple[ImageOpinion, ...]:
    """Return the distinct opinions in the reports of a Pod.

    If any of its images is undecided, as in a registry outage, the earlier opinions are kept as well. Otherwise a
    disagreement would vanish from the metric, and its alert would end although nothing was resolved.
    """
    opinions = [
        ImageOpinion(report.container_image.image, check.evidence, check.second_opinion)
        for report in reports
        for policy in report.policies
        for requirement in policy.requirements
        for check in requirement.checks
        if check.second_opinion is not None
    ]
    if any(report.undecided for report in reports):
        opinions += earlier
    return tuple(dict.fromkeys(opinions))
