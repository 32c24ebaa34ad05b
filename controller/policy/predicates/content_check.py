"""Check the content of verified statements.

An *authority* is a trusted signer of a policy. It verifies an in-toto statement, and returns the results as *facts*
(`Verified`). `ContentAuthority` wraps an authority: it verifies the statement with the authority, and then checks its
predicate. Thus the result is cached as any result of an authority, by the evidence and a fingerprint of all rules, and a
long payload is read once and dropped.
"""

import hashlib
import math
from collections.abc import Sequence
from functools import partial
from typing import Any, Final, Protocol

from controller.base.errors import STOP_EXCEPTIONS, Code, Reason, Refused
from controller.base.model.evidence import Claim, Envelope, Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import EvidenceVerifier, RemotePredicate, Verified, map_facts
from controller.base.structs import replace
from controller.policy.api.predicate_types import matches_type
from controller.policy.predicates import described_image
from controller.policy.predicates.markers import UNPROVEN
from controller.policy.predicates.reading import ReadContext, ReadResult

_VERSION: Final = "content 2"
"""A part of the fingerprint. It must change with the meaning of the rules."""


class ContentRule(Protocol):
    """A rule for predicates."""

    @property
    def fingerprint(self) -> str:
        """Identifies the rule. It changes if, and only if, the rule changes."""

    def problem(self, predicate: Any) -> Reason | None:
        """Return why a predicate (any JSON value) violates the rule, or None.

        Raises:
            Refused: The predicate cannot be read. It violates the rule, too.
        """


class ContentReader(Protocol):
    """Reads the values that the decision needs from a predicate."""

    @property
    def fingerprint(self) -> str:
        """Identifies the reader. It changes if, and only if, its results can change."""

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Read a predicate (any JSON value).

        Raises:
            Refused: It cannot be read.
        """


class ContentAuthority:
    """An authority that also checks the content of its statements.

    Args:
        inner: The authority that verifies the signatures.
        types: The predicate types to check. Statements of other types are returned unchanged.
        rules: The rules for the predicates.
        max_age: The maximum age of a statement in seconds, from its proven signing time; None for no limit.
        reader: Reads the values that the decision needs. The predicate is dropped afterwards.
    """

    __slots__ = ("_max_age", "_reader", "_rules", "_types", "description", "fingerprint", "inner", "name")

    def __init__(
        self,
        inner: EvidenceVerifier,
        types: Sequence[str],
        rules: Sequence[ContentRule],
        max_age: float | None = None,
        reader: ContentReader | None = None,
    ) -> None:
        self.inner = inner
        self._types = tuple(types)
        self._rules = tuple(rules)
        self._max_age = max_age
        self._reader = reader
        self.name = inner.name
        self.description = inner.description
        fingerprints = [rule.fingerprint for rule in self._rules]
        if reader:
            fingerprints.append(reader.fingerprint)
        parts = (_VERSION, inner.fingerprint, *self._types, f"age={max_age}", *fingerprints)
        self.fingerprint = hashlib.sha256(repr(parts).encode()).hexdigest()

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
        """Verify a statement as `EvidenceVerifier.verify`. A result whose content violates a rule has `problem` set.

        Raises:
            Refused: As the authority; also `WrongFormat` if the evidence is not a statement.
            NeedsStatus: As the authority.
        """
        if not isinstance(evidence.content, Envelope):
            raise Refused(Code.WRONG_FORMAT, "not a statement", found=evidence.format)
        verify = partial(self.inner.verify, evidence, subject, now)
        return map_facts(verify, partial(self.check, now=now))

    def check(self, facts: tuple[Verified, ...], now: float) -> tuple[Verified, ...]:
        """Check the content of facts that `inner` has verified. Their predicate is not changed: other checks share it."""
        results: dict[int, ReadResult] = {}  # by the predicate, which all facts of a statement share
        checked_facts = []
        for fact in facts:
            matching = (wanted for wanted in self._types if matches_type(fact.predicate_type, wanted))
            predicate_type = next(matching, "") if fact.claim is Claim.ATTESTATION else ""
            if not predicate_type or fact.problem:
                checked_facts.append(fact)
                continue
            key = id(fact.predicate)
            if key not in results:
                results[key] = self._read_predicate(fact, predicate_type, now)
            checked_facts.append(self._add_result(fact, results[key], now))
        return tuple(checked_facts)

    def _read_predicate(self, fact: Verified, predicate_type: str, now: float) -> ReadResult:
        """Apply the reader and the rules to the predicate of a fact, in the process that holds the predicate."""
        context = ReadContext(fact.digest, predicate_type, now, dict(fact.signer.claims), is_held=fact.holder is not None)
        read = partial(_read, self._reader, self._rules, context)
        if isinstance(fact.predicate, RemotePredicate):
            return fact.predicate.apply(read)
        return read(fact.predicate)

    def _add_result(self, fact: Verified, result: ReadResult, now: float) -> Verified:
        """Return a copy of the fact with the result of reading its predicate, and of the check of its age."""
        # The document's own time is not proven. It can make the statement older, but cannot replace the signing time.
        since = fact.signed_at
        if since is not None and result.created is not None:
            since = min(since, result.created)
        too_old, until = self._check_age(since, now)
        # The `names` and `platform_names` of a result are digests by which the document names its image.
        fact = replace(fact, platform_hashes=result.platform_names)
        if self._reader:
            fact = replace(
                fact,
                content=result.content,
                subject_hashes=result.names,
                warnings=(*fact.warnings, *result.warnings),
                note=result.note,
                predicate=None,  # the reader has taken what is needed, and the cached fact must not hold a long document
            )
        if reason := result.problem or too_old:
            return replace(fact, problem=reason)
        return replace(fact, valid_until=min(fact.valid_until, until, result.until))

    def _check_age(self, since: float | None, now: float) -> tuple[Reason | None, float]:
        """Return why a statement is not known to be young enough, and when it will be too old (POSIX seconds)."""
        if self._max_age is None:
            return None, math.inf
        expected = f"at most {_hours(self._max_age)} old"
        if since is None:
            return Reason(Code.TIME_NOT_PROVEN, "nothing proves when it was signed", expected, UNPROVEN), math.inf
        if now > since + self._max_age:
            return Reason(Code.TOO_OLD, "it is too old", expected, _hours(now - since)), math.inf
        return None, since + self._max_age


def _read(reader: ContentReader | None, rules: Sequence[ContentRule], context: ReadContext, predicate: Any) -> ReadResult:
    """Apply the reader and the rules to a predicate. An exception of theirs becomes the `problem` of the result."""
    try:
        result = reader.read(predicate, context) if reader else ReadResult()
        problem = next((reason for rule in rules if (reason := rule.problem(predicate))), None)
        result = replace(result, problem=result.problem or problem)
    except Refused as error:
        result = ReadResult(error.reason)
    except STOP_EXCEPTIONS:
        raise
    except BaseException as error:  # noqa: BLE001 - a statement that cannot be read fails (CVE-2026-44310)
        result = ReadResult(Reason(Code.INTERNAL, "the content could not be evaluated", found=type(error).__name__))
    # Also note the digests that tell which platform of an index the document describes, even if it violates a rule.
    platform_digests = described_image.names(context.predicate_type, predicate, known=result.names)
    return replace(result, platform_names=result.platform_names | platform_digests)


def _hours(seconds: float) -> str:
    return f"{round(seconds / 3600, 1):.10g}h"
