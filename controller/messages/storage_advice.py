"""Adapts the advice for a failed requirement to the ways in which it accepts documents, such as SBOMs.

The advice is a `Step`: a `text` that tells the user what to do next, an optional `command`, and a further sentence (`more`).
A `Demand` is the evidence that the requirement asks for. The policy's `storedAs` lists the accepted ways:

- `Attestation`: the document has its own signature. The usual steps of `advice.py` assume this.
- `SignedIndex`: it is inside a signed image index, where `docker buildx` puts it.
- `SignedManifest`: it is attached to the image (`oras attach`), and the manifest of the attachment is signed.

If a requirement does not accept attestations, "attest an SBOM" would not help, so the step is rewritten. The regular
expressions below are applied only to steps that attest, whose texts are constants.
"""

import re
from typing import Final

from controller.base.model import media_types
from controller.base.model.document_places import StoredAs
from controller.base.model.evidence import Format
from controller.base.structs import replace
from controller.gate.decision.report import Demand, RequirementResult
from controller.messages.advice import NEW_IMAGE, Step
from controller.policy.api.predicate_types import ALIASES, SPDX

_SIGNED_OBJECTS: Final = {"SignedIndex": "the index", "SignedManifest": "the manifest of this document"}
_IN_INDEX: Final = (
    "build the image again, with the document in its index{options}, and sign the index as a signer that the policy trusts"
)
_BUILDX_OPTIONS: Final = {
    SPDX: "--sbom=true",
    # By default the provenance names no builder, and `--provenance=true` does not change that.
    ALIASES["slsaprovenance02"]: "--provenance=builder-id=URL",
    ALIASES["slsaprovenance1"]: "--provenance=builder-id=URL",
}
"""The option of `docker buildx build` that writes a document, by its predicate type."""
_AS_REFERRER: Final = (
    "create the document from {image}, attach it there (oras attach --artifact-type {media_type}), "
    "and sign the digest that oras prints as a signer that the policy trusts"
)
_FOR_EACH_PLATFORM: Final = (
    "for an index, do this for the digest of each platform, which needs platforms: Each or IndexOrEach"
)
_SIGN_AGAIN: Final = re.compile(r"attest (?:this digest )?again\b")
_IMAGE_CORRECTION: Final = re.compile(r"(?:build|correct) .*?(?=, and attest|; then)")
_ASK_PLATFORM_TEAM: Final = re.compile(r"ask the platform team [^;]*")
_STORED_AS_BY_FORMAT: Final[dict[str, StoredAs]] = {
    Format.SIGNED_INDEX: StoredAs.SIGNED_INDEX,
    Format.SIGNED_MANIFEST: StoredAs.SIGNED_MANIFEST,
}


def demand_of(result: RequirementResult) -> Demand:
    """Return the evidence that a requirement asks for.

    If a document fails, `stored_as` is narrowed to the way in which it is stored, so that the advice replaces it there.
    """
    failing_ways = {_STORED_AS_BY_FORMAT.get(check.format, StoredAs.ATTESTATION) for check in result.checks if check.failing}
    return replace(result.demand, stored_as=frozenset(failing_ways)) if failing_ways else result.demand


def for_storage(step: Step, demand: Demand, *, is_single: bool) -> Step:
    """Replace the advice to attest a document, if it is stored in another way.

    Two parts of the old text are kept: how to correct the image ("build without …"), and "ask the platform team …".
    `is_single` says that the image is known to have only one platform.
    """
    if StoredAs.ATTESTATION in demand.stored_as or not step.attests:
        return step
    # "attest … again" means that the document is right and only its signature is not. So it need not be created again.
    if _SIGN_AGAIN.match(step.text):
        return Step(_SIGN_AGAIN.sub("sign the index or manifest with the document again", step.text))

    # A command ends in the placeholder `NEW_IMAGE` if the image itself must be corrected and built again.
    needs_new_image = step.command.endswith(NEW_IMAGE)
    # If both ways are accepted, attaching the document is preferred, because that needs no new build.
    if StoredAs.SIGNED_MANIFEST in demand.stored_as:
        image = "the new image" if needs_new_image else "the image"
        text = _AS_REFERRER.format(image=image, media_type=_media_type(demand))
        more = "" if is_single else _FOR_EACH_PLATFORM
    else:
        text, more = _IN_INDEX.format(options=_buildx_options(demand)), ""
    if needs_new_image:
        correction = _IMAGE_CORRECTION.match(step.text)
        text = f"{correction[0] if correction else 'correct the image'}; then {text}"
    alternative = _ASK_PLATFORM_TEAM.search(step.text)
    return Step(f"{text}, or {alternative[0]}" if alternative else text, more=more)


def _buildx_options(demand: Demand) -> str:
    """Return a remark with the option for the required document; empty if BuildKit does not write such a document."""
    options = [_BUILDX_OPTIONS[required] for required in demand.predicate_types if required in _BUILDX_OPTIONS]
    return f" (docker buildx build {options[0]})" if options else ""


def _media_type(demand: Demand) -> str:
    """Return the media type of a plain document of the first accepted type, or else that of an in-toto statement."""
    first_type = demand.predicate_types[0]
    for media_type, predicate_type in media_types.DOCUMENTS.items():
        if predicate_type == first_type:
            return media_type
    return media_types.IN_TOTO


def with_stored_as_hint(step: Step, demand: Demand, needed_value: str) -> Step:
    """Add the advice to change `storedAs`, if the image has a document that is stored in a way which the policy ignores.

    `needed_value` is that way; empty if there is no such document.
    """
    if needed_value not in _SIGNED_OBJECTS:
        return step
    signed_object = _SIGNED_OBJECTS[needed_value]
    new_values = ", ".join(sorted({*demand.stored_as, needed_value}))
    change = f"if a trusted signer has signed {signed_object}, ask the platform team to set storedAs: [{new_values}]"
    # A step with a command stays first. A step without a command becomes the fallback, after the change of the policy.
    if step.command:
        return step.adding(f"or, {change}")
    return Step(change, more=f"otherwise: {step}")
