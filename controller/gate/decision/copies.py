"""Add to a report how the settings for copies and mirrors have affected it. This never changes a verdict."""

from controller.base.errors import Code, Invalid
from controller.base.model.reference import Reference, registry_name
from controller.base.remedy import Remedy
from controller.base.settings import Settings
from controller.base.settings.mirrors import Mirror
from controller.base.structs import replace
from controller.gate.decision.matching import PolicyIndex
from controller.gate.decision.report import EvidencePlaces, Report, Verdict


def explain_copy(report: Report, settings: Settings, index: PolicyIndex) -> Report:
    """Return the report with the locations of its evidence, and with advice if only its original name has a policy."""
    reference, reason = report.reference, report.reason
    if report.verdict is Verdict.ALLOW or reference is None:
        return report
    try:
        origin = settings.origin(reference)
    except Invalid:  # `remap` gives no valid name, so no evidence was searched
        return report
    if reason and reason.code is Code.UNMATCHED and origin != reference and not settings.match_original_names:
        candidates = index.match_reference(origin, report.container_image.namespace)
        if any(policy.counts_as_match for policy in candidates):
            report = replace(report, reason=reason.noting(Remedy.MATCH_ORIGINAL_NAMES, str(origin.repository)))
    if report.digest and (places := evidence_places(reference, origin, settings)):
        return replace(report, places=places)
    return report


def evidence_places(reference: Reference, origin: Reference, settings: Settings) -> EvidencePlaces | None:
    """Return where evidence is searched; None if that is only the repository that the workload names."""
    repository = origin.repository
    mirrors: list[Mirror] = []
    itself = [repository]
    for key, registry in settings.registries.items():
        if registry.mirrors and registry_name(key, "registries") == repository.registry:
            mirrors = [Mirror.parse(text, repository.registry, settings.remap) for text in registry.mirrors]
            itself = [] if registry.mirrors_complete else itself
    if not mirrors and origin == reference:
        return None
    searched = (*(mirror.copy_of(repository) for mirror in mirrors if mirror.is_for(repository)), *itself)
    prefix = settings.copy_prefix(reference.repository)
    is_declared = reference.repository in searched or prefix in map(str, mirrors)
    return EvidencePlaces(repository, searched, missing_mirror="" if is_declared else prefix)
