"""Translates Kyverno's demand for an attestation into Sigward's requirement `attestation`.

It serves both kinds of Kyverno's policies: `verifyImages` rules (`kyverno`) and ImageValidatingPolicy
(`kyverno_requirements`). `in_toto` or `referrer` translates the type of the attestation into fields, such as
`{"predicateType": "vuln"}`. `require_quorums` then adds requirements with these fields to the draft of the policy.

`run` is the state of the import, and a `Node` is a field of the original policy. `run.laxer` tells the user that the
translation may admit images that Kyverno refuses. `run.stricter` tells the opposite.
"""

from collections.abc import Sequence
from typing import Final

from controller.base.model import media_types
from controller.policy.api import predicate_types
from controller.tools.importers.kyverno_attestors import Quorum
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Draft, Json, Translation, UntranslatableError, enough_signers

_COSIGN_1_TYPES: Final = {"cosign.sigstore.dev/attestation/vuln/v1": "vuln", "cosign.sigstore.dev/attestation/v1": "custom"}
"""Predicate types as cosign 1 wrote them, without `https://`, and their short names."""
_VERSIONED_TYPES: Final = (predicate_types.SPDX, predicate_types.CYCLONEDX, predicate_types.OPENVEX)
"""For these types, Sigward also accepts other URIs, such as those that end in a version."""


def in_toto(run: Translation, node: Node, *, has_short_names: bool) -> Json:
    """Return the fields of an `attestation` for the predicate type in `node`, and report if Sigward accepts more types.

    Sigward expands cosign's short names, so `vuln` accepts `https://cosign.sigstore.dev/attestation/vuln/v1`. An
    ImageValidatingPolicy does the same (`has_short_names`), but `verifyImages` compares the text as it is written
    (https://github.com/kyverno/kyverno/blob/main/pkg/image/verifiers/cpol/cosign/cosign.go, `matchType`).
    """
    original_type = node.required().text()
    # Example: the original `cosign.sigstore.dev/attestation/vuln/v1` is translated to `vuln`, for which Sigward accepts the
    # URI with `https://`.
    translated_type = _COSIGN_1_TYPES.get(original_type, original_type)
    accepted_uri = predicate_types.ALIASES.get(translated_type, translated_type)
    advice = f"to prevent this, add the validation statement.predicateType == '{original_type}'"
    # Kyverno expands only a short name that the original itself has, and not one that `_COSIGN_1_TYPES` has put in.
    kyverno_expands_it_too = has_short_names and translated_type == original_type
    if accepted_uri != original_type and not kyverno_expands_it_too:
        run.laxer(node, f"an attestation of the type {accepted_uri} counts, too", advice)
    elif original_type in _VERSIONED_TYPES:
        run.laxer(node, "other names of this type count, too, such as those with a version", advice)
    return {"predicateType": translated_type}


def referrer(run: Translation, node: Node) -> Json:
    """Return the fields of an `attestation` for the artifact type of a referrer that notation has signed."""
    predicate_type = media_types.DOCUMENTS.get(node.required().text())
    if not predicate_type:
        advice = f"attach it as one of {', '.join(media_types.DOCUMENTS)}, or with `cosign attest`"
        raise UntranslatableError(node, "Sigward reads no referrers of this type", advice)
    problem = f"every signed manifest with a document of the type {predicate_type} counts, whatever its artifact type"
    run.laxer(node, problem, "check what else the signers sign (docs/guides/policies/stored-documents.md)")
    return {"predicateType": predicate_type, "storedAs": ["SignedManifest"]}


def require_quorums(run: Translation, draft: Draft, node: Node, name: str, quorums: Sequence[Quorum], fields: Json) -> None:
    """Add requirements to the draft, so that every quorum ("`count` of these signers") must attest with these `fields`.

    An `attestation` has no threshold: any signer in `of` is enough. So "2 of a, b and c" becomes two requirements, for a
    and for b, which is stricter.
    """
    if not quorums or any(quorum.annotations for quorum in quorums):
        raise UntranslatableError(node, "an attestation needs signers, and has no annotations", "correct its attestors")
    for quorum in quorums:
        names = enough_signers(node, quorum.names, quorum.count)  # drops duplicates, and raises if too few remain
        if quorum.count == 1:
            require(draft, node, name, names, fields)
            continue
        run.stricter(node, f"the first {quorum.count} attestors must attest", "choose them in `of`")
        for signer in names[: quorum.count]:
            require(draft, node, name, [signer], fields)


def require(draft: Draft, node: Node, name: str, signers: Sequence[str], fields: Json) -> Json:
    """Add a requirement `attestation` to the draft, unless it is there already. Any of `signers` may attest.

    Return the `attestation` that is in the draft, not a copy, so that the caller can add validations to it.
    """
    wanted = {"of": enough_signers(node, signers, 1), **fields}
    for requirement in draft.requirements.values():
        existing: Json = requirement.get("attestation", {})
        # Compare only the wanted fields, because the existing requirement may have gained validations since. Always compare
        # `storedAs`: a requirement with it reads notation's signed manifests, and without it in-toto attestations.
        if all(existing.get(key) == wanted.get(key) for key in (*wanted, "storedAs")):
            return existing
    draft.require(name, {"attestation": wanted})
    return wanted


def report_bundles(run: Translation, node: Node) -> None:
    """Report that Kyverno accepts any Sigstore bundle, even with provenance, as a signature, and Sigward does not.

    See https://github.com/kyverno/kyverno/blob/main/pkg/image/verifiers/cpol/cosign/verifier.go, `VerifySignature`.
    """
    problem = "Kyverno takes any bundle of the signer for a signature, and Sigward refuses an image with only provenance"
    run.stricter(node, problem, "for such images, replace `signature` by `attestation: {predicateType: slsaprovenance1}`")
