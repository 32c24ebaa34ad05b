"""The field `newSigners`: whether a trusted signer is also listed in the policy's `spec.knownSigners`.

An authority may trust many signers, for example every workflow of an organization. A signer that is trusted but not listed
is *new*, and the policy may warn about it or deny it. Only the list matters, and never the recorded history of signers (ADR
0036).
"""

from collections.abc import Iterable
from typing import Final

from controller.base.errors import Code, Reason, Refused
from controller.base.model.kms import rotating_key_name
from controller.base.model.reference import Reference
from controller.base.model.verified import Signer
from controller.base.structs import replace
from controller.gate.decision import reasons
from controller.gate.decision.findings import Findings, VerificationResult, VerifiedPiece
from controller.gate.decision.report import Check
from controller.policy.compile.compiled import CompiledPolicy

_REF: Final = "@refs/"
_TAGS: Final = "@refs/tags/"


def lasting_name(signer: Signer, policies: Iterable[CompiledPolicy]) -> tuple[str, str]:
    """Return the values of `signer` and `issuer` that list this signer in `knownSigners`. The issuer is empty for a key.

    A workflow gets the same name for all Git tags, so that a new release is not a new signer. Example: the identity
    `…/release.yml@refs/tags/v1.2` has the name `…/release.yml@refs/tags/*`. Likewise, a version of a key gets the
    name `hashivault://KEY/*` if one of `policies` lists the key in this form.
    """
    if not signer.id.startswith("keyless:"):
        return next((each.common_id(signer.id) for each in policies if signer.id in each.rotating_keys), signer.id), ""
    workflow, tag_marker, _ = signer.identity.partition(_TAGS)
    # Require exactly one `@refs/`. Otherwise a branch named `x@refs/tags/y` would be taken for a tag.
    if tag_marker and signer.identity.count(_REF) == 1:
        return f"{workflow}{_TAGS}*", signer.issuer
    return signer.identity, signer.issuer


def is_known(policy: CompiledPolicy, signer: Signer, image: Reference | None) -> bool:
    """Return whether `spec.knownSigners` lists the signer for this image. An item without `images` covers every image."""
    name, issuer = lasting_name(signer, ())
    # A keyless signer (it has an issuer) may be listed with the `*` for all Git tags, or with its exact identity.
    names = {name, signer.identity} if issuer else {name}
    rotating_keys = {each.key for each in policy.rotating_keys.get(signer.id, ())}
    for known in policy.known_signers:
        is_named = known.signer in names or (rotating_keys and rotating_key_name(known.signer) in rotating_keys)
        if not is_named or known.issuer != issuer:
            continue
        if not known.images:
            return True
        if image is not None and any(pattern.matches(image.repository) for pattern in known.images):
            return True
    return False


def refuse_new_signers(policy: CompiledPolicy, findings: Findings) -> Findings:
    """Return a copy of the verified evidence in which the signatures and attestations of new signers are refused."""
    pieces = []
    for piece in findings.pieces:
        # A piece is a signature or an attestation. It has a result per authority, keyed by the authority's fingerprint.
        results = {
            fingerprint: _keep_known_signers(policy, result, findings.reference)
            for fingerprint, result in piece.results.items()
        }
        pieces.append(VerifiedPiece(piece.evidence, results))
    return replace(findings, pieces=tuple(pieces))


def _keep_known_signers(policy: CompiledPolicy, result: VerificationResult, image: Reference | None) -> VerificationResult:
    """Return the verified facts by known signers, or a refusal if all signers are new. An error stays as it is."""
    if not isinstance(result, tuple) or not result:  # a result is a tuple of verified facts, or else an error
        return result
    known_facts = tuple(fact for fact in result if is_known(policy, fact.signer, image))
    if known_facts:
        return known_facts
    found = _describe_signer(policy, result[0].signer)
    return Refused(Code.NEW_SIGNER, "the signer is not in spec.knownSigners", found=found)


def new_signer_reason(
    policy: CompiledPolicy, findings: Findings, signers: Iterable[Signer], checks: Iterable[Check]
) -> Reason:
    """Return the reason that names the new signers because of which a requirement warns or fails.

    Usually they are among `signers`, whose evidence passed the requirement. If all of these are known, the new signer has
    signed something else that the pass needs, such as a VEX statement. It is then taken from the refusals in `checks`.
    """
    names = {_describe_signer(policy, signer) for signer in signers if not is_known(policy, signer, findings.reference)}
    if not names:
        names = {check.reason.found for check in checks if check.reason and check.reason.code is Code.NEW_SIGNER}
    return Reason(
        Code.NEW_SIGNER, "a new signer", expected="a signer in spec.knownSigners", found=reasons.shorten(sorted(names))
    )


def _describe_signer(policy: CompiledPolicy, signer: Signer) -> str:
    """Return a signer as messages show it, with the values that a user would add to `spec.knownSigners`."""
    name, issuer = lasting_name(signer, [policy])
    return f"{name} (issuer {issuer})" if issuer else name
