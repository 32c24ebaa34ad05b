"""The field `select` of a requirement: which of several verified statements decide whether it passes.

A statement is a `Verified` fact. It passes if its `problem` is None.

Example: an old scan passes and a new scan has a forbidden vulnerability. With `select: Any`, the old scan
*outvotes* the new one: the requirement passes with a warning. It fails with `Newest` and with `All`.
"""

import math
from collections.abc import Sequence
from typing import Final, assert_never

from msgspec import Struct

from controller.base.errors import Clue, Code, Reason, Trait
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.policy.api.field_types import Select
from controller.policy.compile.requirements import CompiledAttestation, CompiledSbom
from controller.policy.predicates.markers import EMPTY_SBOM_CONTENT

NO_PROVEN_TIME: Final = Reason(
    Code.TIME_NOT_PROVEN, "nothing proves which is the newest", expected="a proven time of each"
).noting(Clue.AGE_UNPROVEN)
_COMPONENTS_UNKNOWN: Final = frozenset({Code.SBOM_INCOMPLETE, Code.LIMIT_EXCEEDED})
"""The problems of an SBOM whose components could not all be checked."""
_EXCUSED_FINDING_CODES: Final = frozenset({Code.IN_GRACE, Code.VEX_DROPPED})
"""The warnings about a finding that does not count yet."""
_OPINION_CODES: Final = frozenset({Code.OPINION_DISAGREES, Code.OPINION_UNSUPPORTED})


class Selection(Struct, frozen=True):
    """The statements that `select` has chosen. At most one of `passing` and `failing` has entries.

    Attributes:
        passing: The statements with which the requirement passes.
        failing: The statements with which it fails.
        deciding: The statements on which the outcome rests. If any of them is deleted from the registry, a cached outcome
            may be wrong.
        needs_all: Whether all statements must be read before a pass counts, because an additional statement could fail it.
    """

    passing: tuple[Verified, ...] = ()
    failing: tuple[Verified, ...] = ()
    deciding: tuple[Verified, ...] = ()
    needs_all: bool = True


def select_statements(rule: CompiledAttestation, facts: Sequence[Verified]) -> Selection:
    """Choose the statements that decide, as the rule's `select` says.

    An SBOM tool that was pointed at the wrong target writes an empty SBOM, which passes. So an empty SBOM never outvotes or
    replaces an SBOM with a problem in its components, such as a denied package.
    """
    facts = sorted(_confirm_by_other_signatures(facts), key=has_replaceable_warning)
    is_sbom = isinstance(rule, CompiledSbom)
    match rule.select:
        case Select.ANY:
            if is_sbom and _only_empty_sboms_pass(facts):
                return _select_all([fact for fact in facts if fact.problem is None or _has_component_problem(fact)])
            return _select_any(_ordered_by_excused_findings(facts))
        case Select.ALL:
            return _select_all(facts)
        case Select.NEWEST:
            newest = _select_newest(facts)
            if is_sbom and _only_empty_sboms_pass(newest.passing):
                failing = tuple(fact for fact in facts if _has_component_problem(fact))
                if failing:
                    return Selection(failing=failing, deciding=failing)
            return newest
        case _:
            assert_never(rule.select)


def has_replaceable_warning(fact: Verified) -> bool:
    """Whether a fact passes with a warning that other passing evidence makes needless."""
    return fact.problem is None and any(warning.trait is Trait.REPLACEABLE for warning in fact.warnings)


def _confirm_by_other_signatures(facts: Sequence[Verified]) -> list[Verified]:
    """Let a stored document pass if the second opinion confirms any signature of its signer on its index or manifest.

    Such a document has a fact for each signature. An unconfirmed signature may be forged, so it never makes the document
    newer.
    """

    def document_and_signer(fact: Verified) -> tuple[object, ...]:
        return fact.holder, fact.digest, fact.predicate_type, fact.payload_sha256, fact.signer.id

    passing = {document_and_signer(fact): fact for fact in facts if fact.holder and fact.problem is None}
    confirmed_facts = []
    for fact in facts:
        lacks_only_opinion = fact.problem is not None and fact.problem.code in _OPINION_CODES
        if lacks_only_opinion and (confirmed := passing.get(document_and_signer(fact))):
            earlier = min(fact, confirmed, key=lambda twin: -math.inf if twin.signed_at is None else twin.signed_at)
            confirmed_facts.append(replace(confirmed, signed_at=earlier.signed_at))
        else:
            confirmed_facts.append(fact)
    return confirmed_facts


def outvoted_statements(rule: CompiledAttestation, facts: Sequence[Verified]) -> list[Verified]:
    """Return the documents that show something forbidden, and that a pass under `select: Any` therefore warns about.

    A scan is left out if a passing scan is provably newer. An SBOM is not: the content of an image never changes.
    """
    violating = [fact for fact in facts if fact.problem and fact.problem.trait is Trait.VIOLATION]
    if not violating or isinstance(rule, CompiledSbom):
        return violating
    newest_pass = _time_of_newest_pass(facts)
    return [fact for fact in violating if not is_provably_older(fact, newest_pass)]


def _ordered_by_excused_findings(facts: Sequence[Verified]) -> Sequence[Verified]:
    """Put the scans that warn about a finding first, so that a clean scan does not hide their warning.

    Such a scan comes last if a passing scan is provably newer: it causes no warning either once the finding applies.
    """
    if not any(map(_warns_about_finding, facts)):
        return facts
    newest_pass = _time_of_newest_pass(facts)

    def rank(fact: Verified) -> int:
        if not _warns_about_finding(fact):
            return 0
        return 1 if is_provably_older(fact, newest_pass) else -1

    return sorted(facts, key=rank)


def _warns_about_finding(fact: Verified) -> bool:
    return fact.problem is None and any(warning.code in _EXCUSED_FINDING_CODES for warning in fact.warnings)


def _time_of_newest_pass(facts: Sequence[Verified]) -> float:
    times = [fact.signed_at for fact in _backdate_passing_statements(facts) if fact.problem is None]
    return max((time for time in times if time is not None), default=-math.inf)


def is_provably_older(fact: Verified, time: float) -> bool:
    """Whether a log or a timestamp proves that the statement was signed before `time` (POSIX seconds)."""
    return fact.signed_at is not None and fact.signed_at < time


def refusing_select(rule: CompiledAttestation, facts: Sequence[Verified]) -> Select:
    """Return the `select` to recommend against an outvoted document. Without proven times, `Newest` never passes."""
    has_times = all(fact.signed_at is not None for fact in facts)
    return Select.NEWEST if has_times and not isinstance(rule, CompiledSbom) else Select.ALL


def _only_empty_sboms_pass(sboms: Sequence[Verified]) -> bool:
    """Whether an SBOM passes, and no passing SBOM lists components."""
    return {fact.content for fact in sboms if fact.problem is None} == {EMPTY_SBOM_CONTENT}


def _has_component_problem(sbom: Verified) -> bool:
    """Whether the SBOM fails because of its components, and not because of its age or its format."""
    problem = sbom.problem
    if problem is None:
        return False
    return problem.trait in {Trait.VIOLATION, Trait.LACKS_DETAIL} or problem.code in _COMPONENTS_UNKNOWN


def _select_any(facts: Sequence[Verified]) -> Selection:
    passing = tuple(fact for fact in facts if fact.problem is None)
    if not passing:  # `deciding` stays empty, because no deletion can turn this failure into a pass
        return Selection(failing=tuple(facts), needs_all=False)
    # The pass must be based on an SBOM with components: left alone, an empty SBOM would not outvote a failing SBOM.
    not_empty = tuple(fact for fact in passing if fact.content != EMPTY_SBOM_CONTENT)
    return Selection(passing=(not_empty or passing)[:1], deciding=not_empty[:1], needs_all=False)


def _select_all(facts: Sequence[Verified]) -> Selection:
    failing = tuple(fact for fact in facts if fact.problem is not None)
    if failing:
        return Selection(failing=failing, deciding=failing[:1])
    passing = tuple(facts)
    return Selection(passing=passing, deciding=passing[:1])


def _select_newest(facts: Sequence[Verified]) -> Selection:
    dated_facts = _backdate_passing_statements(facts)
    without_time = [fact for fact in dated_facts if fact.signed_at is None]
    if without_time:  # any of them may be the newest
        failing = tuple(replace(fact, problem=fact.problem or NO_PROVEN_TIME) for fact in without_time)
        return Selection(failing=failing, deciding=failing)
    newest_time = max((fact.signed_at for fact in dated_facts if fact.signed_at is not None), default=None)
    newest = tuple(fact for fact in dated_facts if fact.signed_at == newest_time)
    failing = tuple(fact for fact in newest if fact.problem is not None)
    if failing:
        return Selection(failing=failing, deciding=failing)
    return Selection(passing=newest, deciding=newest)


def _backdate_passing_statements(facts: Sequence[Verified]) -> list[Verified]:
    """Date a passing statement by the earliest proven time of the same payload by the same signer.

    A timestamp proves that a signature existed by then, and an attacker can have an old signature stamped again. So a new
    timestamp does not make a passing statement newer.

    A failing statement keeps its own time. Example: a signer attests "rejected", then "approved", then "rejected" again with
    the first payload. The second rejection must count as the newest statement.
    """
    earliest_times: dict[tuple[str, str], float] = {}
    for fact in facts:
        if fact.signed_at is not None:
            key = _signer_and_payload(fact)
            earliest_times[key] = min(fact.signed_at, earliest_times.get(key, math.inf))
    dated_facts = []
    for fact in facts:
        if fact.problem:
            dated_facts.append(fact)
        else:
            dated_facts.append(replace(fact, signed_at=earliest_times.get(_signer_and_payload(fact))))
    return dated_facts


def _signer_and_payload(fact: Verified) -> tuple[str, str]:
    # Prefer the signer's key, because the ID of a certificate's signer depends on the chain pushed with the signature.
    return fact.signer.key or fact.signer.id, fact.payload_sha256
