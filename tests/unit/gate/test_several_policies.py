"""Several policies for the same image: digests, revocations, modes, coverage, and images with an unknown digest."""

from typing import Any

import pytest

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.base.model.attachments import Gap
from controller.base.model.reference import Reference
from controller.base.settings import Unmatched
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import MatchedPolicies
from controller.gate.decision.report import ContainerImage, Outcome, Report, RequirementResult, Verdict
from controller.gate.decision.verdict import Decision, invalid, unresolved
from tests.support.builders.evidence import IMAGE, OTHER, signature
from tests.support.builders.policies import (
    IMAGE_NAME,
    applied,
    authority_for,
    namespace,
    policy_document,
    reason_codes,
    snapshot_of,
    spec,
    verdict,
    without,
)
from tests.support.signers.keys import signing_key

NAMED = ContainerImage(IMAGE_NAME, "/spec/containers/0/image", "web")
REFERENCE = Reference.parse(IMAGE_NAME)
AWAY = Gap("registry.example.com", Reason(Code.UNREACHABLE, "no response", found="connection refused"), is_final=False)


def signed(**rule: Any) -> list[dict[str, Any]]:
    return [{"name": "signed", "signature": rule}]


def result(report: Report) -> RequirementResult:
    """The only requirement of the only policy."""
    (one,) = report.policies
    (requirement,) = one.requirements
    return requirement


# Digests, exceptions, revocations


def test_unsafe_allow_unsigned_passes_and_warns_each_time() -> None:
    item = {"name": "vendor", "unsafeAllowUnsigned": {"reason": "vendor does not sign"}}
    report = verdict(policy_document(spec(require=[item])), signature(signing_key()))
    assert (report.verdict, result(report).outcome) == (Verdict.WARN, Outcome.PASS)
    assert reason_codes(report) == {Code.UNSIGNED_ALLOWED}
    assert "vendor does not sign" in str(result(report).reason)
    # another requirement still has to pass
    both = verdict(policy_document(spec(require=[item, *signed()])))
    assert both.verdict is Verdict.DENY


def test_a_listed_digest_is_not_compared_with_the_platforms_of_the_image() -> None:
    written = policy_document(spec(require=[{"name": "base", "digests": [str(OTHER)]}]))
    assert verdict(written, children=[OTHER]).verdict is Verdict.DENY
    assert reason_codes(verdict(written)) == {Code.DIGEST_NOT_LISTED}


@pytest.mark.parametrize("mode", ["Enforce", "Warn", "Audit"])
@pytest.mark.parametrize("children", [(IMAGE, OTHER), ()])
def test_a_revoked_digest_is_denied_in_every_mode_of_a_cluster_policy(mode: str, children: tuple[Any, ...]) -> None:
    revoked = {"digests": [str(OTHER if children else IMAGE)]}
    report = verdict(policy_document(spec(mode=mode, revoked=revoked)), signature(signing_key()), children=children)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.REVOKED}


def test_a_digest_revoked_by_a_namespaced_policy_follows_its_mode() -> None:
    written = [
        policy_document(spec()),
        policy_document(spec(mode="Warn", revoked={"digests": [str(IMAGE)]}), "own", namespace="shop"),
    ]
    assert verdict(written, signature(signing_key())).verdict is Verdict.WARN


def revoking(key: str = "release", **fields: Any) -> dict[str, Any]:
    return without(spec(revoked={"keys": [signing_key(key).fingerprint]}, **fields), "authorities")


@pytest.mark.parametrize("mode", ["Enforce", "Warn", "Audit"])
def test_a_key_revoked_by_one_cluster_policy_is_untrusted_in_every_policy(mode: str) -> None:
    report = verdict([policy_document(spec()), policy_document(revoking(mode=mode), "revoked")], signature(signing_key()))
    assert report.verdict is Verdict.DENY
    assert Code.REVOKED in reason_codes(report)


def test_an_additional_signature_by_a_revoked_key_does_not_deny() -> None:
    documents = [policy_document(spec()), policy_document(revoking("foreign"), "revoked")]
    assert verdict(documents, signature(signing_key()), signature(signing_key("foreign"))).verdict is Verdict.ALLOW


@pytest.mark.parametrize(
    ("mode", "expected"), [("Enforce", Verdict.DENY), ("Warn", Verdict.ALLOW), ("Audit", Verdict.ALLOW)]
)
def test_a_namespaced_policy_revokes_for_other_policies_only_in_mode_enforce(mode: str, expected: Verdict) -> None:
    documents = [policy_document(spec()), policy_document(revoking(mode=mode), "own", namespace="shop")]
    assert verdict(documents, signature(signing_key())).verdict is expected


def test_the_revocations_of_an_invalid_policy_stay_in_force() -> None:
    digests = policy_document(spec(mode="Audit", signatureRepositories=["signatures"], revoked={"digests": [str(IMAGE)]}))
    assert verdict(digests).verdict is Verdict.DENY
    keys = [
        policy_document(spec()),
        policy_document({**revoking(mode="Audit"), "signatureRepositories": ["signatures"]}, "revoked"),
    ]
    assert verdict(keys, signature(signing_key())).verdict is Verdict.DENY


# Several policies


ORDER = [Verdict.ALLOW, Verdict.AUDIT, Verdict.WARN, Verdict.DENY]


@pytest.mark.parametrize("first", ["Enforce", "Warn", "Audit"])
@pytest.mark.parametrize("second", ["Enforce", "Warn", "Audit"])
def test_the_strictest_verdict_applies(first: str, second: str) -> None:
    by_mode = {"Enforce": Verdict.DENY, "Warn": Verdict.WARN, "Audit": Verdict.AUDIT}
    report = verdict([policy_document(spec(mode=first), "a"), policy_document(spec(mode=second), "b")])
    assert report.verdict is max(by_mode[first], by_mode[second], key=ORDER.index)


@pytest.mark.parametrize(
    ("unmatched", "expected"),
    [(Unmatched.ALLOW, Verdict.ALLOW), (Unmatched.WARN, Verdict.WARN), (Unmatched.DENY, Verdict.DENY)],
)
def test_only_cluster_policies_cover_an_image(unmatched: Unmatched, expected: Verdict) -> None:
    own = policy_document(spec(), "own", namespace="shop")
    report = verdict(own, signature(signing_key()), unmatched=unmatched)
    assert (report.verdict, report.reason is not None) == (expected, True)
    assert report.reason
    assert report.reason.code is Code.UNMATCHED
    both = verdict([own, policy_document(spec())], signature(signing_key()), unmatched=unmatched)
    assert (both.verdict, both.reason) == (Verdict.ALLOW, None)
    bare = Decision(NAMED, REFERENCE, MatchedPolicies(), unmatched).unresolved(None)
    assert (bare.verdict, bare.policies) == (expected, ())


def test_an_invalid_policy_fails_in_its_own_mode() -> None:
    for mode, expected in (("Enforce", Verdict.DENY), ("Warn", Verdict.WARN), ("Audit", Verdict.AUDIT)):
        written = policy_document(spec(mode=mode, signatureRepositories=["signatures"], onUnavailable="Warn"))
        report = verdict(written, signature(signing_key()), gaps=[AWAY])
        assert report.verdict is expected
        assert reason_codes(report) == {Code.INVALID_REFERENCE}


# Without a digest


def test_on_unavailable_applies_to_an_unresolved_tag() -> None:
    error = Undecided(Code.DEADLINE, "no response in time", source="registry.example.com")
    for choice, expected in (("Deny", Verdict.DENY), ("Warn", Verdict.WARN)):
        current = snapshot_of(policy_document(spec(onUnavailable=choice)))
        report = unresolved(NAMED, REFERENCE, applied(current), error, Unmatched.DENY)
        assert (report.verdict, report.undecided, report.digest) == (expected, True, None)
        assert reason_codes(report) == {Code.DEADLINE}


def test_a_missing_image_is_denied_despite_on_unavailable_warn() -> None:
    current = snapshot_of(policy_document(spec(onUnavailable="Warn")))
    report = unresolved(NAMED, REFERENCE, applied(current), Refused(Code.NOT_FOUND, "no such tag"), Unmatched.DENY)
    assert (report.verdict, report.undecided) == (Verdict.DENY, False)
    assert reason_codes(report) == {Code.NOT_FOUND}


def test_unsafe_allow_unsigned_passes_without_a_digest_unless_a_digest_is_revoked() -> None:
    item = {"name": "vendor", "unsafeAllowUnsigned": {"reason": "vendor does not sign"}}
    error = Undecided(Code.UNREACHABLE, "registry.example.com")
    report = unresolved(NAMED, REFERENCE, applied(snapshot_of(policy_document(spec(require=[item])))), error, Unmatched.DENY)
    assert report.verdict is Verdict.WARN
    listed = spec(require=[item], revoked={"digests": [str(OTHER)]})
    report = unresolved(NAMED, REFERENCE, applied(snapshot_of(policy_document(listed))), error, Unmatched.DENY)
    assert report.verdict is Verdict.DENY  # the image may have the revoked digest


def test_a_revoked_digest_in_the_reference_is_denied_without_the_registry() -> None:
    revoked = policy_document(spec(mode="Audit", onUnavailable="Warn", revoked={"digests": [str(IMAGE)]}))
    error = Undecided(Code.UNREACHABLE, "registry.example.com")
    report = unresolved(NAMED, REFERENCE.pinned(IMAGE), applied(snapshot_of(revoked)), error, Unmatched.DENY)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.REVOKED}


def test_an_invalid_reference_is_denied() -> None:
    report = invalid(NAMED, Reason(Code.INVALID_REFERENCE, "no reference"))
    assert (report.verdict, report.reference) == (Verdict.DENY, None)


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_each_policy_has_its_own_budget_for_conditions(names: str) -> None:
    """With a shared budget, a pod with a long list would make every later policy apply by error."""

    def where(expression: str) -> dict[str, Any]:
        return {"images": ["*/**"], "matchConditions": [{"name": "c", "expression": expression}]}

    costly = policy_document(spec(match=where("object.l.all(x, object.l.all(y, x + y >= 0)) && false")), names[0])
    elsewhere = policy_document(spec(authority_for("ci"), match=where("namespace.name == 'other'")), names[1])
    pod = Workload("shop", kind="Pod", object={"l": list(range(3000))})
    report = verdict([costly, elsewhere, policy_document(spec(), "z")], signature(signing_key("release")), workload=pod)
    assert (report.verdict, [each.policy.name for each in report.policies]) == (Verdict.ALLOW, [names[0], "z"])


def test_the_labels_of_the_namespace_select_the_policy() -> None:
    selected = spec(match={"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}})
    documents = [policy_document(selected), policy_document(spec(mode="Warn"), "everywhere")]
    assert verdict([*documents, namespace("shop", tier="prod")]).verdict is Verdict.DENY
    assert verdict([*documents, namespace("shop", tier="dev")]).verdict is Verdict.WARN
