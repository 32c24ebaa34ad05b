"""Attack 39: a policy that does not compile, or a misspelled restriction, fails open."""

from typing import Any

import pytest

from controller.base.errors import Code, Reason
from controller.base.model.attachments import Gap
from controller.gate.decision.report import Verdict
from tests.support.builders.evidence import image_bundle, signature
from tests.support.builders.policies import authority_for, key, policy_document, reason_codes, spec, verdict
from tests.support.signers.keys import signing_key

IMAGES = ["registry.example.com/shop/**"]
SIGNED = (signature(signing_key()), image_bundle(signing_key()))

MISSPELLED = [
    spec(requires=[{"name": "two", "signature": {"threshold": 2}}]),
    spec(require=[{"name": "two", "signature": {"treshold": 2}}]),
    spec(require=[{"name": "bill", "sbom": {"packages": {"denny": ["pkg:npm/event-stream@3.3.6"]}}}]),
    spec(match={"images": IMAGES, "exclude": ["*/**"]}),
    spec(Revoked={"digests": ["sha256:" + "a" * 64]}),
    spec({"name": "release", "keys": [key()], "transparancyLog": "Required"}),
]
NOT_COMPILING = [
    spec({"name": "release", "keys": [{"pem": "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----"}]}),
    spec(match={"images": ["nginx"]}),
    spec(match={"images": [*IMAGES, "registry.example.com/***"]}),
    spec(authority_for(), authority_for()),
    spec(require=[]),
    spec(require=[{"name": "x", "signature": {"of": ["nobody"]}}]),
    spec(mode="enforce"),
    spec(signatureRepositories=["signatures"]),
    {},
    None,
    "mode: Audit",
]


@pytest.mark.parametrize("written", [*MISSPELLED, *NOT_COMPILING])
def test_an_invalid_policy_denies_matching_images_even_if_signed(written: Any) -> None:
    report = verdict(policy_document(written), *SIGNED)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) & {Code.INVALID_POLICY, Code.INVALID_KEY, Code.INVALID_REFERENCE}
    assert str(report.policies[0].policy) == "corp"


@pytest.mark.parametrize("written", MISSPELLED)
def test_the_reason_names_the_misspelled_field(written: Any) -> None:
    (result,) = verdict(policy_document(written), *SIGNED).policies
    assert "unknown field: expected" in str(result.reason)


@pytest.mark.parametrize(("mode", "expected"), [("Enforce", Verdict.DENY), ("Warn", Verdict.WARN), ("Audit", Verdict.AUDIT)])
def test_an_invalid_policy_applies_in_its_own_mode(mode: str, expected: Verdict) -> None:
    report = verdict(policy_document(spec(mode=mode, signatureRepositories=["signatures"])), *SIGNED)
    assert report.verdict is expected
    assert reason_codes(report) == {Code.INVALID_REFERENCE}


def test_an_invalid_mode_counts_as_the_strictest() -> None:
    report = verdict(policy_document(spec(mode={"Audit": True})), *SIGNED)
    assert report.verdict is Verdict.DENY


def test_an_invalid_match_field_matches_every_image_in_reach() -> None:
    broken = spec(match={"images": "registry.example.com/shop/**"})
    assert verdict(policy_document(broken), *SIGNED, image="docker.io/library/nginx").verdict is Verdict.DENY
    inside = [policy_document(broken, namespace="shop"), policy_document(spec())]
    assert verdict(inside, *SIGNED).verdict is Verdict.DENY
    outside = [policy_document(broken, namespace="other"), policy_document(spec())]
    assert verdict(outside, *SIGNED).verdict is Verdict.ALLOW


def test_on_unavailable_does_not_apply_to_an_invalid_policy() -> None:
    away = Gap("registry.example.com", Reason(Code.UNREACHABLE, "no response"), is_final=False)
    report = verdict(policy_document(spec(onUnavailable="Warn", signatureRepositories=["signatures"])), gaps=[away])
    assert report.verdict is Verdict.DENY


def test_another_passing_policy_does_not_admit_the_image() -> None:
    report = verdict(
        [policy_document(spec(signatureRepositories=["signatures"]), "broken"), policy_document(spec(), "fine")], *SIGNED
    )
    assert report.verdict is Verdict.DENY
    assert [str(each.policy) for each in report.policies if each.reason] == ["broken"]
