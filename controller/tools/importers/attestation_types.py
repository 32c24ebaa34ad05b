"""Translates the predicate type of an in-toto attestation, as Kyverno and policy-controller write it."""

from collections.abc import Sequence
from typing import Final

from controller.policy.api import predicate_types
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Json, Translation

_COSIGN_1_TYPES: Final = {"cosign.sigstore.dev/attestation/vuln/v1": "vuln", "cosign.sigstore.dev/attestation/v1": "custom"}
"""Predicate types as cosign 1 wrote them, without `https://`, and their short names."""
_VERSIONED_TYPES: Final = (predicate_types.SPDX, predicate_types.CYCLONEDX, predicate_types.OPENVEX)
"""For these types, Sigward also accepts other URIs, such as those that end in a version."""


def in_toto(run: Translation, node: Node, *, has_short_names: bool, validations: Sequence[str] = ()) -> Json:
    """Return the fields of an `attestation` for the predicate type in `node`, and report if Sigward accepts more types.

    Sigward expands cosign's short names, so `vuln` accepts `https://cosign.sigstore.dev/attestation/vuln/v1`. An
    ImageValidatingPolicy and policy-controller do the same (`has_short_names`), but Kyverno's `verifyImages` compares the
    text as it is written
    (https://github.com/kyverno/kyverno/blob/main/pkg/image/verifiers/cpol/cosign/cosign.go, `matchType`).
    Nothing is reported if the imported `validations` already compare the type.
    """
    original_type = node.required().text()
    # Example: the original `cosign.sigstore.dev/attestation/vuln/v1` is translated to `vuln`, for which Sigward accepts the
    # URI with `https://`.
    translated_type = _COSIGN_1_TYPES.get(original_type, original_type)
    accepted_uri = predicate_types.ALIASES.get(translated_type, translated_type)
    advice = f"to prevent this, add the validation statement.predicateType == '{original_type}'"
    # The tool expands only a short name that the original has, and not one that `_COSIGN_1_TYPES` has put in.
    tool_expands_it_too = has_short_names and translated_type == original_type
    if any(expression.startswith("statement.predicateType == ") for expression in validations):
        return {"predicateType": translated_type}
    if accepted_uri != original_type and not tool_expands_it_too:
        run.laxer(node, f"an attestation of the type {accepted_uri} counts, too", advice)
    elif original_type in _VERSIONED_TYPES:
        run.laxer(node, "other names of this type count, too, such as those with a version", advice)
    return {"predicateType": translated_type}
