"""The sentence for each kind of cause. It begins with what is wrong with the image, and "it" is always the image."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from controller.base.errors import Clue
from controller.base.wording import counted, first_few
from controller.messages.causes import Cause
from controller.messages.kinds import Kind
from controller.messages.sanitize import clean, clip_words, short_digests
from controller.messages.signers import Signers, missing_signers
from controller.policy.compile.requirements import SignerKind

_SENTENCES: Final[Mapping[Kind, tuple[str, str]]] = {
    Kind.MISSING: ("it has no {evidence} by {signers}", "{identity}"),
    Kind.OTHER_KEY: ("it has no {evidence} by {signers}, only one by another key", ""),
    Kind.FURTHER_SIGNATURE: ("it is signed by {signed_by}, but it also needs a signature by {signers}", ""),
    Kind.OTHER_IDENTITY: ("{it} was signed by {subject}", ", but {signed_by} is {trusted_subject}"),
    Kind.OTHER_REF: ("{it} was signed for {ref}, but the policy accepts only {trusted_ref}", " of {workflow}"),
    Kind.OTHER_INSTANCE: ("its {evidence} is from {instance}, which the policy does not trust", ""),
    Kind.OTHER_IMAGE: ("its {evidence} was not made for this image", ": {message}{details}"),
    Kind.SUSPECT_SIGNATURE: ("its signature does not verify, and may be forged or copied", ": {message}"),
    Kind.OTHER_NAME: ("it is signed under the name {found}", ", and not as {expected}"),
    Kind.OTHER_ANNOTATION: ("its signature has {found}", ", but needs {expected}"),
    Kind.NEW_SIGNER: ("it has a new signer, {found}", ", which the platform team has not confirmed"),
    Kind.TOO_OLD: ("its newest {evidence} is {age} old", ", and the limit is {max_age}"),
    Kind.TOO_NEW: ("its signature is too new, and will be old enough at {time}", ""),
    Kind.AGE_UNPROVEN: ("its {evidence} has no proven signing time", ", which the policy needs"),
    Kind.EMPTY_SBOM: ("its SBOM has no components", ""),
    Kind.MISPLACED_SBOM: ("its SBOM in {format} was attested with the wrong --type", ", instead of cyclonedx or spdxjson"),
    Kind.NO_SUPPLIER: ("its SBOM names no supplier for {items}", ""),
    Kind.UNUSABLE_EVIDENCE: ("its {evidence} is not accepted: {message}{details}", "{expectation}"),
    Kind.REVOKED_IMAGE: ("{message}", "{details}"),
    Kind.REVOKED_KEY: ("it is {signed} with a key of {signed_by} that {revoked_by} has revoked", ""),
    Kind.NAMES_REVOKED_KEY: ("its {evidence} names a key that {revoked_by} has revoked", ""),
    Kind.REVOKED_PROOF: ("its {evidence} is revoked: {message}", "{details}"),
    Kind.PACKAGE: ("it contains {items}, which the policy does not allow", ""),
    Kind.LICENCE: ("it contains {items}, whose licence is not allowed", ""),
    Kind.UNKNOWN_LICENCE: ("it contains {items}, whose licence is not recognised", ""),
    Kind.ADVISORY: ("it contains {items}", ", which an advisory reports as malicious or vulnerable"),
    Kind.VULNERABILITY: ("it is vulnerable to {items}", ""),
    Kind.IN_GRACE: ("it has a vulnerability that the policy tolerates only until {time}: {items}", ""),
    Kind.OUTVOTED: ("one of its {evidence}s lists {items}", ", which is not allowed, but another {evidence} passes"),
    Kind.BUILD: ("its build is not accepted: {message}{details}", "{expectation}"),
    Kind.RULE: ("{message}", ""),
    Kind.SIGNATURE_RULE: ("{message}{details}", ""),
    Kind.NOT_LISTED: ("its digest is not one of those that the policy lists", ", which are {expected}"),
    Kind.NO_ANSWER: ("it could not be checked, because {host} did not answer", "{details}"),
    Kind.HOST_ERROR: ("it could not be checked, because {host} answered with an error", "{details}"),
    Kind.RATE_LIMIT: ("it could not be checked, because {host} limits the rate of requests", "{details}"),
    Kind.NO_ACCESS: ("it could not be checked, because {host} requires credentials", "{details}"),
    Kind.REJECTED_CREDENTIALS: ("it could not be checked, because {host} rejected the credentials", "{details}{secrets}"),
    Kind.UNCHECKED: ("it could not be checked: {message}", "{details}{expectation}"),
    Kind.INVALID_POLICY: ("it could not be checked, because the policy is invalid", ": {message}{details}{expectation}"),
    Kind.EXCEPTED: ("it is admitted by exception {found} until {time}", ", with the reason: {message}"),
    Kind.EXCEPTION_EXPIRED: ("the exception {found}, which covered this image, expired at {time}", ""),
    Kind.OTHER: ("{message}", "{details}{expectation}"),
}
"""What was found, and an addition that a short line leaves out."""
EVIDENCE: Final = {
    "sbom": "SBOM",
    "provenance": "provenance",
    "vulnerabilities": "vulnerability scan",
    "attestation": "attestation",
    "config": "configuration",
}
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
    main, addition = _SENTENCES[cause.kind]
    facts, root = _facts(cause), cause.root
    remarks = dict.fromkeys(f"; {text}" for clue, text in root.clues + cause.reason.clues if clue is Clue.REMARK and text)
    for template, count, ending in (
        (main + addition, _FEW, "".join(remarks)),
        (main + addition, _FEW, ""),
        (main + addition, 1, ""),
        (main, 1, ""),
    ):
        items = "; ".join(map(str, root.items[:count])) or root.found
        more = f" (and {root.item_count - count} more)" if root.item_count > count else ""
        yield short_digests(clean(template.format(**facts, items=items + more) + ending))


def _facts(cause: Cause) -> dict[str, str]:
    root, result, signers = cause.root, cause.result, cause.result.demand.signers
    evidence = EVIDENCE.get(result.kind, "signature")
    if result.kind == "attestation" and cause.kind in {Kind.MISSING, Kind.OTHER_KEY}:
        evidence += f" of type {' or '.join(result.demand.predicate_types)}"
    subject, trusted_subject = root.value_of(Clue.SUBJECT), root.value_of(Clue.TRUSTED_SUBJECT)
    ages = [
        float(each.value_of(Clue.AGE))
        for each in (root, *(check.reason for check in result.checks))
        if each and each.has(Clue.AGE)
    ]
    message, expected, found = (_HASH.sub(r"\1…", text) for text in (root.message, root.expected, root.found))
    max_age = float(root.value_of(Clue.MAX_AGE) or 0)
    age = duration(min(ages, default=0))
    return {
        "message": message,
        "expected": expected,
        "expectation": f"; expected {expected}" if expected else "",
        "found": found,
        "details": f" ({found})" if found else "",
        "evidence": evidence,
        "it": f"its {evidence}" if result.kind in EVIDENCE else "it",
        "signed": "attested" if result.kind in EVIDENCE else "signed",
        "signers": " and ".join(map(named, missing_signers(result))) or "a trusted signer",
        "identity": f", which is the {signers[0].trusts}"
        if [each.kind for each in signers] == [SignerKind.IDENTITY]
        else "",
        "signed_by": quoted(cause.signed_by, "and"),
        "subject": subject,
        "trusted_subject": trusted_subject,
        "workflow": subject.partition("@")[0],
        "ref": subject.partition("@")[2],
        "trusted_ref": trusted_subject.partition("@")[2],
        "instance": root.value_of(Clue.OTHER_INSTANCE),
        "revoked_by": root.value_of(Clue.REVOKED_BY),
        "format": root.value_of(Clue.MISPLACED_SBOM),
        "host": root.value_of(Clue.HOST),
        "secrets": f"; the workload uses the pull secret {quoted(cause.pull_secrets, 'and')}" if cause.pull_secrets else "",
        "time": root.value_of(Clue.TIME),
        "age": f"over {age}" if age == duration(max_age) else age,
        "max_age": duration(max_age),
    }


def named(signers: Signers) -> str:
    """Return `"ci"`, `"ci" or "qa"`, or `2 of "ci", "qa" and "security"`."""
    names = [signer.authority for signer in signers.among]
    return quoted(names, "or") if signers.needed == 1 else f"{signers.needed} of {quoted(names, 'and')}"


def quoted(names: Iterable[str], conjunction: str) -> str:
    """List the first few names in quotes."""
    return joined([f'"{name}"' for name in names], conjunction)


def joined(items: list[str], conjunction: str = "and") -> str:
    """Return `a, b and c`."""
    if 1 < len(items) <= _FEW + 1:
        return f"{', '.join(items[:-1])} {conjunction} {items[-1]}"
    return first_few(items, _FEW + 1, conjunction)


def duration(seconds: float) -> str:
    """Return a time in the largest unit of which it has at least three, rounded down."""
    unit, length = next((each for each in _UNITS if seconds >= _FEW * each[1]), _UNITS[-1])
    return counted(int(seconds // length), unit)
