"""Verify and parse a statement once for all requirements that trust the same signer.

A policy that requires a signature, an SBOM and provenance has three verifiers per authority: the authority itself, and
two `ContentAuthority` objects that wrap it and check the content. Separately, all three would parse every statement.

So the first of these verifiers, the *leader*, checks the signature and parses the statement. Its *followers* only check the
content of the parsed statement. `verification.py` forms the groups with `followers_by_leader`.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import EvidenceVerifier, Facts, map_facts
from controller.base.structs import replace
from controller.policy.predicates.content_check import ContentAuthority
from controller.policy.predicates.validations import ValidationAuthority
from controller.verify.authorities.stored_documents import DocumentAuthority

_MAX_FOLLOWERS: Final = 5
"""The followers of one leader. Their checks run in one call, during which other requests may have to wait."""


class SharedStatement:
    """Verifies a statement as its `leader` would, and keeps the facts that its `followers` would return.

    All checks run in the same call, so that the parsed statement is freed at once. It is many times as large as its bytes.

    Attributes:
        follower_facts: The facts of the followers by fingerprint. Use them only if the leader's verification succeeded.
    """

    def __init__(self, leader: EvidenceVerifier, followers: Sequence[EvidenceVerifier]) -> None:
        self._leader = leader
        self._followers = followers
        self.name = leader.name
        self.description = leader.description
        self.fingerprint = leader.fingerprint
        self.follower_facts: dict[str, Facts] = {}

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> Facts:
        """Return the leader's facts, or raise the leader's error."""
        self.follower_facts = {}
        verify_signature = partial(_signature_verifier(self._leader, evidence).verify, evidence, subject, now)
        # This is `_check_contents(verify_signature())`. But the verification may raise `NeedsStatus` to ask for the
        # revocation status of a certificate, and be resumed later. `map_facts` runs the checks in that case, too.
        # The content of a distrusted signer must never become the facts of a follower, so only the leader checks it.
        check_for_leader = partial(self._facts_for, self._leader, now=now)
        return map_facts(verify_signature, partial(self._check_contents, now=now), read_distrusted=check_for_leader)

    def _check_contents(self, verified: Facts, now: float) -> Facts:
        """Run the content checks on the parsed statement: save the followers' facts, and return the leader's."""
        # If the check of a follower fails, it gets no facts here. It then verifies the statement by itself later, and the
        # error fails only its own requirement.
        for follower in self._followers:
            with suppress(Exception):
                self.follower_facts[follower.fingerprint] = self._facts_for(follower, verified, now)
        return self._facts_for(self._leader, verified, now)

    def _facts_for(self, verifier: EvidenceVerifier, verified: Facts, now: float) -> Facts:
        facts = verifier.check(verified, now) if isinstance(verifier, ContentAuthority) else verified
        return tuple([replace(fact, predicate=None, statement={}) for fact in facts])


def followers_by_leader(verifiers: Iterable[EvidenceVerifier], evidence: Evidence) -> dict[str, list[EvidenceVerifier]]:
    """Return the followers by the leader's fingerprint: the later verifiers that check the signature in the same way."""
    groups: dict[str, dict[str, EvidenceVerifier]] = {}  # by the fingerprint of the signature check, then of the member
    for verifier in verifiers:
        if isinstance(verifier, ValidationAuthority):  # slow validation rules run in separate threads, so never in a group
            continue
        group = groups.setdefault(_signature_verifier(verifier, evidence).fingerprint, {})
        group[verifier.fingerprint] = verifier
    # Every member is listed as a leader of the members after it, because the earlier ones may have cached results and not
    # run. For a group A, B, C, the result is A: [B, C], B: [C], C: [].
    followers = {}
    for group in groups.values():
        members = list(group.values())
        for position, leader in enumerate(members):
            first_follower = position + 1
            followers[leader.fingerprint] = members[first_follower : first_follower + _MAX_FOLLOWERS]
    return followers


def _signature_verifier(verifier: EvidenceVerifier, evidence: Evidence) -> EvidenceVerifier:
    """Return the part of a verifier that verifies and parses this evidence, without the checks of its content."""
    inner = verifier.inner if isinstance(verifier, ContentAuthority) else verifier
    # A `DocumentAuthority` is an additional wrapper, for unsigned documents. For an ordinary attestation that it accepts,
    # `verifier_of` returns the wrapped authority.
    return inner.verifier_of(evidence) if isinstance(inner, DocumentAuthority) else inner
