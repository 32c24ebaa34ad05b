"""Advice for images that are copies, or whose registry has mirrors: the places that were read, and the missing setting."""

from typing import Final

from controller.base.errors import Code, Invalid
from controller.base.model.reference import Reference
from controller.gate.decision.report import EvidencePlaces, Outcome, Report, RequirementResult

_OUT_OF_REACH: Final = frozenset({Code.UNREACHABLE, Code.DEADLINE, Code.ADDRESS_NOT_ALLOWED, Code.REGISTRY_ERROR})
"""The codes for a registry that a cluster without internet access cannot reach, directly or behind a proxy."""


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
        return f"{searched}; if {registry} is never reachable and its mirrors have all evidence, ask for {setting}"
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
