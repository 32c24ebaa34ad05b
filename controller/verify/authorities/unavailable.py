"""Stand-ins for authorities whose trusted root or keys cannot be used. The policy compiler creates them.

A key that could not be loaded may have signed the evidence. So `UnavailableAuthority` and `IncompleteAuthority` never refuse
evidence: they raise `Undecided`, and the result is unknown. The policy stays in force. Only `DisabledAuthority`
refuses, because its keys were disabled on purpose.

Like all authorities, they have a `description` for messages, and a `fingerprint` by which results are cached.
"""

from collections.abc import Sequence

from controller.base.errors import Clue, Code, DecidingClue, Reason, Refused, Undecided
from controller.base.fingerprints import fingerprint_of
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import EvidenceVerifier, HasTrustedKeys, TrustedKey, Verified
from controller.base.remedy import Remedy


def is_forbidden(reason: Reason) -> bool:
    """Whether a key, trusted root or feed is unavailable because of a missing permission."""
    return reason.has(DecidingClue.NEEDS_PERMITTED_USER) or reason.has(DecidingClue.FORBIDDEN_KEY)


class UnavailableAuthority:
    """An authority that cannot verify anything. The remaining authorities of the policy still count."""

    __slots__ = ("_code", "_missing_part", "_reason", "description", "fingerprint", "name")

    def __init__(self, name: str, what: str, reason: Reason, *, code: Code = Code.ROOT_UNAVAILABLE) -> None:
        """Stand in for authority `name`. `what` is the part that failed to load with `reason`, such as `trust root corp`.

        `code` is the code of the error that `verify` raises: `ROOT_UNAVAILABLE` or `KEY_UNAVAILABLE`.
        """
        self.name = name
        self._missing_part = what
        self._reason = reason
        self._code = code
        self.description = f"a signer trusted through {what}"
        self.fingerprint = fingerprint_of(self, name=None)

    @property
    def root_rejected(self) -> bool:
        """Whether the trusted root was read and rejected. Such a root is invalid, not out of reach."""
        # `_code` tells which part failed to load: a trusted root, or a key (`KEY_UNAVAILABLE`).
        stands_in_for_root = self._code is Code.ROOT_UNAVAILABLE
        # `_reason.code` tells why: the root could not be obtained, or (any other code) its content is invalid.
        has_fetch_failed = self._reason.code is Code.ROOT_UNAVAILABLE
        return stands_in_for_root and not has_fetch_failed

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:  # noqa: ARG002 - same signature
        """Raise the reason why the authority cannot verify.

        Raises:
            Undecided: Always: `TrustedRootUnavailable` or `KeyUnavailable`.
        """
        raise self.undecided()

    def undecided(self) -> Undecided:
        """Return why the authority cannot verify."""
        reason = self._reason
        # A message that starts with the Kubernetes object at fault needs no prefix that names it again.
        names_object = reason.has(Clue.NAMES_OBJECT)
        message = reason.message if names_object else f"{self._missing_part} cannot be used: {reason.message}"
        error = Undecided(self._code, message, source=self._missing_part, expected=reason.expected, found=reason.found)
        error.keeping(reason.clues).advising(reason.advice)
        return error.noting(Remedy.CORRECT_TRUST_ROOT) if self.root_rejected else error


class DisabledAuthority:
    """An authority whose keys are all disabled in their key management services. It refuses all evidence."""

    __slots__ = ("description", "fingerprint", "name")

    def __init__(self, name: str, uris: Sequence[str]) -> None:
        self.name = name
        self.description = f"key {', '.join(uris)}, disabled"
        self.fingerprint = fingerprint_of(self, name=None)

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:  # noqa: ARG002 - same signature
        """Refuse the evidence.

        Raises:
            Refused: Always: `Revoked`.
        """
        error = Refused(Code.REVOKED, "the trusted key is disabled in its KMS", found=self.description)
        raise error.noting(Remedy.ASK_ABOUT_DISABLED_KEY)


class IncompleteAuthority:
    """An authority with several keys, of which some could not be loaded.

    Evidence passes if a loaded key signed it. Otherwise the result is unknown, because a missing key may have signed it.
    """

    __slots__ = ("_loaded", "_missing", "description", "fingerprint", "name")

    def __init__(self, known: EvidenceVerifier, missing: UnavailableAuthority) -> None:
        """Combine `known`, the authority with the loaded keys, and `missing`, the stand-in for the remaining keys."""
        self.name = known.name
        self._loaded = known
        self._missing = missing
        self.description = f"{known.description} or {missing.description}"
        self.fingerprint = fingerprint_of(
            self, name=None, description=None, _loaded=known.fingerprint, _missing=missing.fingerprint
        )

    @property
    def trusted(self) -> tuple[TrustedKey, ...]:
        """Return the keys that could be loaded."""
        return self._loaded.trusted if isinstance(self._loaded, HasTrustedKeys) else ()

    def undecided(self) -> Undecided:
        """Return why the authority cannot refuse evidence."""
        return self._missing.undecided()

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
        """Verify the evidence with the loaded keys.

        Raises:
            Undecided: `KeyUnavailable` if no loaded key signed the evidence: a missing key may have signed it.
        """
        try:
            return self._loaded.verify(evidence, subject, now)
        except Refused:
            raise self._missing.undecided() from None
