"""Fills the sentence of a kind (`kinds.py`) with the facts of a cause."""

import re
from collections.abc import Iterator
from typing import Final

from controller.base.errors import Clue
from controller.base.wording import counted, joined, quoted
from controller.messages.causes import Cause
from controller.messages.kinds import clue_values
from controller.messages.sanitize import clean, clip_words, short_digests
from controller.messages.signers import Signers, missing_signers
from controller.policy.compile.requirements import SignerKind

EVIDENCE: Final = {
    "sbom": "SBOM",
    "provenance": "provenance",
    "vulnerabilities": "vulnerability scan",
    "attestation": "attestation",
    "config": "configuration",
}
_AS_SUBJECT: Final = {"sbom": "the SBOM ", "provenance": "the provenance ", "vulnerabilities": "the scan "}
"""How a message about such a document may begin. The sentence does not repeat its subject."""
_FEW: Final = 3
_HASH: Final = re.compile(r"(?<![\w:/])([0-9a-f]{12})[0-9a-f]{52}\b")
"""The ID of a log, a root hash, or the digest in the tag of a signature."""
_UNITS: Final = (("day", 86400), ("hour", 3600), ("minute", 60), ("second", 1))


def sentence(cause: Cause, limit: int = 1000) -> str:
    """Return the fullest form of the sentence that has at most `limit` characters."""
    for text in forms(cause):
        if len(text) <= limit:
            break
    return clip_words(text, limit)


def forms(cause: Cause) -> Iterator[str]:
    """Yield the sentence in ever shorter forms, which leave out whole parts. The first thing that was found stays."""
    main, addition = cause.kind.definition.sentence, cause.kind.definition.addition
    if cause.platforms and "{for_platforms}" not in main:
        main = "on {platforms}, " + main
    facts, root = _facts(cause), cause.root
    is_in_message = ("{message}" in main or "{fault}" in main) and root.has(Clue.DISTRUSTED_KEY)
    distrust = "" if is_in_message else _distrust(cause)
    remarks = dict.fromkeys(f"; {text}" for clue, text in root.clues + cause.reason.clues if clue is Clue.REMARK and text)
    for template, count, ending in (
        (main + addition, _FEW, "".join(remarks)),
        (main + addition, _FEW, ""),
        (main + addition, 1, ""),
        (main, 1, ""),
    ):
        items = "; ".join(map(str, root.items[:count])) or root.found
        more = f" (and {root.item_count - count} more)" if root.item_count > count else ""
        yield short_digests(clean(template.format(**facts, items=items + more) + distrust + ending))


def _distrust(cause: Cause) -> str:
    """Return the clause for a violation in a document whose key is revoked or expired. Even a short line has it."""
    reason = cause.root
    if (first := cause.result.reason) and reason in first.also:  # only the first problem of a document has the clue
        reason = first
    if not (why := reason.value_of(Clue.DISTRUSTED_KEY)):
        return ""
    return f", according to a document whose key is no longer trusted (it {why})"


def _facts(cause: Cause) -> dict[str, str]:
    root, result, signers = cause.root, cause.result, cause.result.demand.signers
    evidence = EVIDENCE.get(result.kind, "signature")
    has_own_type = result.kind == "attestation"  # the other requirements are named after their type
    other_types = root.value_of(Clue.OTHER_TYPES) if has_own_type else ""
    names_identity = [each.kind for each in signers] == [SignerKind.IDENTITY] and not other_types
    # The platforms follow the signer's name, so "which" would refer to a platform.
    identity_is = f"; {quoted(each.authority for each in signers)} is" if cause.platforms else ", which is"
    subject, trusted_subject = root.value_of(Clue.SUBJECT), root.value_of(Clue.TRUSTED_SUBJECT)
    ages = [
        float(each.value_of(Clue.AGE))
        for each in (root, *(check.reason for check in result.checks))
        if each and each.has(Clue.AGE)
    ]
    message, expected, found = (_HASH.sub(r"\1…", text) for text in (root.message, root.expected, root.found))
    if root.has(Clue.SAYS_NOT_MET):  # a summary without an underlying reason has its facts in `found`
        message = found or message
    max_age = float(root.value_of(Clue.MAX_AGE) or 0)
    age = duration(min(ages, default=0))
    return clue_values(root) | {
        "message": message,
        "fault": _fault(result.kind, message),
        "expected": expected,
        "expectation": f"; expected {expected}" if expected else "",
        "found": found,
        "details": f" ({found})" if found else "",
        "evidence": evidence,
        "typed_evidence": f"{evidence} of type {' or '.join(result.demand.predicate_types)}" if has_own_type else evidence,
        "only_other_types": f", only one of type {other_types}" if other_types else "",
        "it": f"its {evidence}" if result.kind in EVIDENCE else "it",
        "signed": "attested" if result.kind in EVIDENCE else "signed",
        "signers": " and ".join(map(named, missing_signers(result))) or "a trusted signer",
        "identity": f"{identity_is} the {signers[0].trusts}" if names_identity else "",
        "platforms": joined(cause.platforms),
        "for_platforms": f" for {joined(cause.platforms)}" if cause.platforms else "",
        "signed_by": quoted(cause.signed_by, "and"),
        "workflow": subject.partition("@")[0],
        "ref": subject.partition("@")[2],
        "trusted_ref": trusted_subject.partition("@")[2],
        "secrets": f"; the workload uses the pull secret {quoted(cause.pull_secrets, 'and')}" if cause.pull_secrets else "",
        "age": f"over {age}" if age == duration(max_age) else age,
        "max_age": duration(max_age),
    }


def _fault(field: str, message: str) -> str:
    """Return what follows "its SBOM": the rest of a message with the same subject, or else the whole message."""
    subject = _AS_SUBJECT.get(field)
    return message.removeprefix(subject) if subject and message.startswith(subject) else f"is not accepted: {message}"


def named(signers: Signers) -> str:
    """Return `"ci"`, `"ci" or "qa"`, or `2 of "ci", "qa" and "security"`."""
    names = [signer.authority for signer in signers.among]
    return quoted(names, "or") if signers.needed == 1 else f"{signers.needed} of {quoted(names, 'and')}"


def duration(seconds: float) -> str:
    """Return a time in the largest unit of which it has at least three, rounded down."""
    unit, length = next((each for each in _UNITS if seconds >= _FEW * each[1]), _UNITS[-1])
    return counted(int(seconds // length), unit)
