"""Ask sigstore-python about verified facts, and apply its result.

For the keyless facts of Sigward's own verification, `add` has the library verify the same evidence again, and records its
*opinion* in the fact: agreed, disagreed, or unchecked if the library does not support the form. The opinion changes a
verdict only if it is `required`.
"""

import importlib.util
from typing import Final

from controller.base.errors import STOP_EXCEPTIONS, Code, Invalid, Reason, Refused
from controller.base.model.evidence import Claim, Evidence
from controller.base.model.verified import Agreement, Facts, Opinion, Verified
from controller.base.structs import replace
from controller.verify.authorities.keyless import KeylessTrust
from controller.verify.second_opinion import forms

_DETAIL_CHARACTERS: Final = 200


def is_keyless(facts: Facts) -> bool:
    """Whether a keyless authority has verified any of the facts. Only such facts get a second opinion."""
    return any(fact.keyless_trust is not None for fact in facts)


def check_installed() -> None:
    """Check that the library is installed, without importing it.

    Raises:
        Invalid: `NotInstalled`.
    """
    if not _is_installed():
        message = "a second opinion needs the library sigstore"
        raise Invalid(Code.NOT_INSTALLED, message, expected="the extra sigward[second-opinion]")


def add(evidence: Evidence, facts: Facts, *, required: bool) -> Facts:
    """Return the facts from `evidence`, the keyless ones with the library's opinion. This is slow: call it in a thread.

    If the opinion is `required` and does not confirm an attestation, its fact is returned, with a `problem` that fails the
    requirement. If the fact were dropped, older evidence could admit the image: the attestation may be the newest scan, or
    may replace a VEX statement that said `not_affected`. The fact is also marked `is_unconfirmed`, because it may be forged.

    Raises:
        Refused: The opinion is `required` and does not confirm a signature: `SecondOpinionDisagrees` or
            `SecondOpinionUnsupported`.
    """
    results = []
    for fact in facts:
        if not isinstance(fact.keyless_trust, KeylessTrust):
            results.append(fact)
            continue
        opinion = _ask_library(evidence, fact, fact.keyless_trust)
        objection = _find_objection(opinion) if required else None
        if objection and fact.claim is Claim.SIGNATURE:
            raise Refused(objection.code, objection.message, found=objection.found)
        problem = fact.problem or objection
        results.append(replace(fact, second_opinion=opinion, problem=problem, is_unconfirmed=objection is not None))
    return tuple(results)


def _ask_library(evidence: Evidence, fact: Verified, trust: KeylessTrust) -> Opinion:
    """Return the library's opinion. For evidence in a supported form, every error of the library is a disagreement."""
    # An unsigned document, such as an SBOM in an image index, is trusted through the signature of that index (its holder).
    # The library must then verify the signature of the index.
    holder, digest = evidence.holder, fact.digest
    if holder is not None and holder.signature is not None:
        evidence, digest = holder.signature, holder.digest
    if unsupported_feature := forms.find_unsupported_feature(evidence, digest, trust):
        return Opinion(Agreement.UNCHECKED, unsupported_feature)
    if not _is_installed():
        return Opinion(Agreement.UNCHECKED, "the extra sigward[second-opinion] is not installed")
    try:
        from controller.verify.second_opinion import library  # noqa: PLC0415 - an extra, and slow to import

        library.verify(evidence, digest, fact.signer, trust.root)
    except STOP_EXCEPTIONS:
        raise
    except BaseException as error:  # noqa: BLE001 - the library's dependencies raise any error, even Rust panics
        detail = " ".join(f"{type(error).__name__}: {error}".split())
        return Opinion(Agreement.DISAGREED, detail[:_DETAIL_CHARACTERS])
    return Opinion(Agreement.AGREED)


def _find_objection(opinion: Opinion) -> Reason | None:
    """Return why a required opinion does not confirm the fact; None if the library agrees."""
    match opinion.result:
        case Agreement.AGREED:
            return None
        case Agreement.DISAGREED:
            return Reason(Code.OPINION_DISAGREES, "Sigward accepts it, but sigstore-python does not", found=opinion.detail)
        case Agreement.UNCHECKED:
            message = "a second opinion is required, and sigstore-python does not support this form"
            return Reason(Code.OPINION_UNSUPPORTED, message, found=opinion.detail)


def _is_installed() -> bool:
    return importlib.util.find_spec("sigstore") is not None
