"""Advice for images that are copies, or whose registry has mirrors: the places that were read, and the missing setting."""

import re
from typing import Final

from controller.base.errors import Clue, Code, Invalid, Reason
from controller.base.model.reference import Reference
from controller.gate.decision.report import EvidencePlaces, Outcome, Report, RequirementResult
from controller.messages.advice import USUAL_STEPS, Step

_OUT_OF_REACH: Final = frozenset({Code.UNREACHABLE, Code.DEADLINE, Code.ADDRESS_NOT_ALLOWED, Code.REGISTRY_ERROR})
"""The codes for a registry that a cluster without internet access cannot reach, directly or behind a proxy."""
_LOOPBACK: Final = re.compile(r"(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?")


def node_registry(report: Report) -> str:
    """Return the image's registry if it has a loopback address and no mirrors, as with Zarf or MicroK8s; else empty."""
    registry = report.reference.repository.registry if report.reference else ""
    return registry if _LOOPBACK.fullmatch(registry) and not report.places else ""


def for_node_registry(step: Step, reason: Reason, registry: str) -> Step:
    """Adapt the webhook's step for a `node_registry`. In Sigward's Pod, that address leads to the Pod itself."""
    is_unreachable = step == USUAL_STEPS[Code.UNREACHABLE]
    if not registry or not (is_unreachable or reason.value_of(Clue.NEEDS_PRIVATE_ADDRESS) == registry):
        return step
    setting = f'registries: {{"{registry}": {{mirrors: [THE_REGISTRY_SERVICE], mirrorsComplete: true}}}}'
    if is_unreachable:  # the settings allow the address, so Sigward may run on the registry's own host
        return step.adding(f"if only the nodes reach the registry by this address, ask the platform team to set {setting}")
    return Step(f"this is the node's own address, which Sigward's Pod cannot reach: ask the platform team to set {setting}")


def converted_image_step(report: Report) -> Step | None:
    """Return the step for an image that only a mirror has, under a tag that names another digest in the registry."""
    if report.registry_digest is None:
        return None
    return Step(
        f"this digest is only in a mirror, and the registry has {report.registry_digest} for the tag: deploy that digest",
        more="the mirror is outdated, or converts images, as zot does without preserveDigest",
    )


def copy_hint(report: Report, result: RequirementResult) -> str:
    """Return a further sentence for the next step of a requirement; empty if copies and mirrors do not matter for it."""
    if result.reason is None or report.reference is None:
        return ""
    cause, places = result.reason.cause or result.reason, report.places
    if cause.code is Code.WRONG_IDENTITY:
        return _signed_name_hint(report.reference, places, cause.found)
    is_out_of_reach = cause.code in _OUT_OF_REACH
    if places is None or not (is_out_of_reach or result.outcome is Outcome.MISSING):
        return ""
    searched = f"evidence is searched in {', then '.join(map(str, places.searched))}"
    registry = places.origin.registry
    if places.missing_mirror:
        setting = f"`mirrors: [{places.missing_mirror}]` under registries.{registry}"
        return f"{searched} (setting remap); for the evidence beside the copy, ask the platform team to add {setting}"
    if is_out_of_reach and places.origin in places.searched and len(places.searched) > 1:
        setting = f"`mirrorsComplete: true` under registries.{registry}"
        warning = "never for an outage, because a cache may lack a failing scan"
        return f"{searched}; only in an air-gapped cluster whose mirrors have all evidence, ask for {setting} ({warning})"
    return searched


def _signed_name_hint(image: Reference, places: EvidencePlaces | None, signed_name: str) -> str:
    """Return the settings under which a signature for `signed_name` counts for a copy."""
    if places and places.origin != image.repository:
        return f"the setting remap gives the name {places.origin}"
    try:
        signed = Reference.parse(signed_name).repository
    except Invalid:  # the signature has several names
        return ""
    if signed == image.repository:  # only the tag differs
        return ""
    return (
        f"for a copy, that is `remap: {{{image.repository}: {signed}}}`, and for the signatures beside it also "
        f"`mirrors: [{image.repository}]` under registries.{signed.registry}"
    )
