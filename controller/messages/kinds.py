"""The kinds of causes. A reason code says which check has failed; a kind says what that means for the reader."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from controller.base.errors import Clue, Code, Reason, Trait


class Kind(Enum):
    """What is wrong. `sentences.py` has the meaning of each."""

    # Evidence
    MISSING = auto()
    OTHER_KEY = auto()
    FURTHER_SIGNATURE = auto()
    OTHER_IDENTITY = auto()
    OTHER_REF = auto()
    OTHER_INSTANCE = auto()
    OTHER_IMAGE = auto()
    SUSPECT_SIGNATURE = auto()
    OTHER_NAME = auto()
    OTHER_ANNOTATION = auto()
    NEW_SIGNER = auto()
    TOO_OLD = auto()
    TOO_NEW = auto()
    AGE_UNPROVEN = auto()
    EMPTY_SBOM = auto()
    MISPLACED_SBOM = auto()
    NO_SUPPLIER = auto()
    UNUSABLE_EVIDENCE = auto()
    # The image
    REVOKED_IMAGE = auto()
    REVOKED_KEY = auto()
    NAMES_REVOKED_KEY = auto()
    REVOKED_PROOF = auto()
    PACKAGE = auto()
    LICENCE = auto()
    UNKNOWN_LICENCE = auto()
    ADVISORY = auto()
    VULNERABILITY = auto()
    IN_GRACE = auto()
    OUTVOTED = auto()
    BUILD = auto()
    RULE = auto()
    SIGNATURE_RULE = auto()
    NOT_LISTED = auto()
    # Everything else
    NO_ANSWER = auto()
    HOST_ERROR = auto()
    RATE_LIMIT = auto()
    NO_ACCESS = auto()
    REJECTED_CREDENTIALS = auto()
    UNCHECKED = auto()
    INVALID_POLICY = auto()
    EXCEPTED = auto()
    EXCEPTION_EXPIRED = auto()
    OTHER = auto()


REVOKED_SIGNER: Final = frozenset({Kind.REVOKED_KEY, Kind.NAMES_REVOKED_KEY, Kind.REVOKED_PROOF})
DENIED_CONTENT: Final = frozenset(
    {Kind.PACKAGE, Kind.LICENCE, Kind.UNKNOWN_LICENCE, Kind.ADVISORY, Kind.VULNERABILITY, Kind.BUILD, Kind.RULE}
)
"""A trusted statement or the configuration rejects the image itself."""

_BY_CLUE: Final[Mapping[Clue, Kind]] = {
    Clue.NAMES_REVOKED_KEY: Kind.NAMES_REVOKED_KEY,
    Clue.REVOKED_BY: Kind.REVOKED_KEY,
    Clue.OTHER_INSTANCE: Kind.OTHER_INSTANCE,
    Clue.AGE: Kind.TOO_OLD,
    Clue.AGE_UNPROVEN: Kind.AGE_UNPROVEN,
    Clue.MISPLACED_SBOM: Kind.MISPLACED_SBOM,
    Clue.UNRECOGNIZED_LICENSE: Kind.UNKNOWN_LICENCE,
}
_OF_PASS: Final = {Code.IN_GRACE: Kind.IN_GRACE, Code.OUTVOTED: Kind.OUTVOTED, Code.NEW_SIGNER: Kind.NEW_SIGNER}
_BY_CODE: Final[Mapping[Code, Kind]] = {
    **dict.fromkeys((Code.NO_EVIDENCE, Code.WRONG_PREDICATE_TYPE), Kind.MISSING),
    **dict.fromkeys((Code.WRONG_KEY, Code.NO_CERTIFICATE), Kind.OTHER_KEY),
    **dict.fromkeys((Code.THRESHOLD_NOT_MET, Code.ROLE_NOT_MET), Kind.FURTHER_SIGNATURE),
    **dict.fromkeys((Code.REVOKED, Code.CERTIFICATE_REVOKED), Kind.REVOKED_PROOF),
    **dict.fromkeys((Code.WRONG_BUILDER, Code.WRONG_BUILD_TYPE, Code.WRONG_SOURCE, Code.LEVEL_NOT_MET), Kind.BUILD),
    **dict.fromkeys((Code.VALIDATION_FAILED, Code.WRONG_CONFIG), Kind.RULE),
    **dict.fromkeys((Code.LIMIT_EXCEEDED, Code.BLOCKED, Code.DIGEST_MISMATCH, Code.NOT_FOUND), Kind.UNCHECKED),
    Code.WRONG_DIGEST: Kind.OTHER_IMAGE,
    Code.WRONG_IDENTITY: Kind.OTHER_NAME,
    Code.WRONG_ANNOTATION: Kind.OTHER_ANNOTATION,
    Code.NEW_SIGNER: Kind.NEW_SIGNER,
    Code.TOO_NEW: Kind.TOO_NEW,
    Code.SUPPLIER_MISSING: Kind.NO_SUPPLIER,
    Code.PACKAGE_DENIED: Kind.PACKAGE,
    Code.LICENSE_DENIED: Kind.LICENCE,
    Code.ADVISORY_MATCH: Kind.ADVISORY,
    Code.VULNERABLE: Kind.VULNERABILITY,
    Code.DIGEST_NOT_LISTED: Kind.NOT_LISTED,
    Code.FEED_STALE: Kind.UNCHECKED,
}
_DOES_NOT_VERIFY: Final = (
    Code.SIGNATURE_INVALID,
    Code.WRONG_DIGEST,
    Code.LOG_PROOF_INVALID,
    Code.LOG_ENTRY_MISMATCH,
    Code.CHECKPOINT_INVALID,
    Code.SET_INVALID,
    Code.TIMESTAMP_INVALID,
)
_BY_FIELD: Final = {
    **{("signature", code): Kind.SUSPECT_SIGNATURE for code in _DOES_NOT_VERIFY},
    ("signature", Code.VALIDATION_FAILED): Kind.SIGNATURE_RULE,
    ("provenance", Code.CONTENT_CONTRADICTS): Kind.BUILD,
}
_OF_HOST: Final = {
    Code.UNREACHABLE: Kind.NO_ANSWER,
    Code.REGISTRY_ERROR: Kind.HOST_ERROR,
    Code.RATE_LIMITED: Kind.RATE_LIMIT,
    Code.UNAUTHORIZED: Kind.NO_ACCESS,
}


def kind_of_pass(reason: Reason) -> Kind:
    """Return the kind of the warning with which a requirement passes."""
    return _OF_PASS.get(reason.code, Kind.OTHER)


def kind_of_unknown(reason: Reason) -> Kind:
    """Return the kind of a reason for an unknown result."""
    if reason.code is Code.UNAUTHORIZED and reason.has(Clue.SENT_CREDENTIALS):
        return Kind.REJECTED_CREDENTIALS
    return _OF_HOST.get(reason.code, Kind.UNCHECKED) if reason.has(Clue.HOST) else Kind.UNCHECKED


def kind_of_failure(reason: Reason, field: str) -> Kind:
    """Return the kind of a reason for which a requirement, such as a `signature`, certainly fails."""
    for clue, kind in _BY_CLUE.items():
        if reason.has(clue):
            return kind
    if subject := reason.value_of(Clue.SUBJECT):
        workflow, separator, _ = subject.partition("@refs/")
        is_same_workflow = separator and workflow == reason.value_of(Clue.TRUSTED_SUBJECT).partition("@refs/")[0]
        return Kind.OTHER_REF if is_same_workflow else Kind.OTHER_IDENTITY
    if reason.trait is Trait.NO_COMPONENTS:
        return Kind.EMPTY_SBOM
    return _BY_FIELD.get((field, reason.code)) or _BY_CODE.get(reason.code, Kind.UNUSABLE_EVIDENCE)
