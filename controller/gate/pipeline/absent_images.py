"""Find out whether a denied digest exists. Otherwise the refusal would ask to sign an image that was never pushed.

An image that is named by its digest is evaluated without fetching its manifest. So a mistyped digest looks like an unsigned
image. `image.py` calls `find_absence_error` after the verdict, and changes only the reason of the refusal.
"""

from collections.abc import Sequence
from typing import Final

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.reference import Reference
from controller.gate.decision.report import Report, Verdict
from controller.gate.pipeline.digests import DigestResolver
from controller.gate.pipeline.lookups import Caller
from controller.policy.compile.compiled import CompiledPolicy

_TIME_SHARE: Final = 1 / 2
"""The part of the remaining time that the request may take. The denial is certain, and must not be late."""


async def find_absence_error(
    digests: DigestResolver, caller: Caller, report: Report, origin: Reference, policies: Sequence[CompiledPolicy]
) -> Refused | None:
    """Request the manifest of a denied image, and return the error if the registry lacks or blocks it.

    Nothing is requested for an admitted image, or for a tag, which was resolved and so exists. Only a registry that has just
    answered a lookup of evidence is asked, so that the refusal does not wait for an unavailable registry.
    """
    if report.verdict is not Verdict.DENY or report.undecided or report.stale:
        return None
    reference = report.reference
    if not reference or not reference.digest:
        return None
    # If the image is remapped (`origin`) or no policy needs evidence, its repository was not asked, and may be unavailable.
    if origin.repository != reference.repository or not any(policy.evidence_kinds for policy in policies):
        return None
    # A policy has failed as a whole, for example because the digest is revoked or its manifest could not be read. That
    # reason stays.
    if any(policy.reason for policy in report.policies):
        return None
    try:
        await digests.manifest(caller.with_time_share(_TIME_SHARE), reference)
    except Refused as error:
        return error if error.reason.code in {Code.NOT_FOUND, Code.BLOCKED} else None
    except Undecided:
        pass
    return None
