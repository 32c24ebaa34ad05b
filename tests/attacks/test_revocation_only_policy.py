"""A policy that only revokes requires nothing: it must not admit images that `unmatchedImages: Deny` denies (rule 2)."""

from pathlib import Path

import pytest
import yaml

from controller.base.errors import Code
from controller.base.settings import Unmatched
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.evidence import OTHER, signature
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict, without
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import RunningGate, codes, local, snapshot
from tests.support.drivers.gates import policy as written
from tests.support.signers.keys import signing_key

REVOKING = without(spec(revoked={"digests": [str(OTHER)]}), "authorities")


@pytest.mark.parametrize(
    ("unmatched", "expected"),
    [(Unmatched.ALLOW, Verdict.ALLOW), (Unmatched.WARN, Verdict.WARN), (Unmatched.DENY, Verdict.DENY)],
)
def test_a_policy_that_only_revokes_covers_no_image(unmatched: Unmatched, expected: Verdict) -> None:
    report = verdict(policy_document(REVOKING), unmatched=unmatched)
    assert (report.verdict, reason_codes(report)) == (expected, {Code.UNMATCHED})


def test_a_revocation_only_policy_does_not_change_the_result_of_another_policy() -> None:
    report = verdict(
        [policy_document(spec()), policy_document(REVOKING, "revoked")], signature(signing_key()), unmatched=Unmatched.DENY
    )
    assert (report.verdict, reason_codes(report)) == (Verdict.ALLOW, set())


async def test_an_unsigned_image_stays_unmatched(registry: EmbeddedRegistry, images: ImageBuilder) -> None:
    image = images.image("shop/web", "1")
    async with RunningGate(local(registry.host, unmatched_images=Unmatched.DENY)) as running_gate:
        for number, name in enumerate((image.reference, image.pinned)):
            report = await running_gate.evaluate(name, snapshot(written(revoked={"digests": [str(OTHER)]}), number=number))
            assert (report.verdict, codes(report)) == (Verdict.DENY, [Code.UNMATCHED])


async def test_the_command_denies_like_the_webhook(registry: EmbeddedRegistry, images: ImageBuilder, tmp_path: Path) -> None:
    image = images.image("shop/web", "1")
    path = tmp_path / "revoked.yaml"
    path.write_text(yaml.safe_dump(written(revoked={"digests": [str(OTHER)]})), encoding="utf-8")
    ran = await sigward("verify", image.reference, "--policy", path, "--insecure-registry", registry.host, "-o", "json")
    assert (ran.code, ran.document["images"][0]["reason"]["code"]) == (1, "Unmatched")


@pytest.mark.parametrize("unmatched", Unmatched)
def test_a_key_is_revoked_in_mode_audit_and_unmatched_images_stays_in_force(unmatched: Unmatched) -> None:
    leaked = policy_document(written(mode="Audit", revoked={"keys": [signing_key().fingerprint]})["spec"], "leaked")
    alone = verdict(leaked, unmatched=unmatched)
    assert (alone.verdict.value, reason_codes(alone)) == (unmatched.value, {Code.UNMATCHED})
    report = verdict([policy_document(spec()), leaked], signature(signing_key()), unmatched=unmatched)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.REVOKED})


async def test_a_revoked_key_causes_no_lookup_of_an_unmatched_image(
    registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    leaked = snapshot(written(mode="Audit", revoked={"keys": [signing_key().fingerprint]}))
    async with RunningGate(local(registry.host, unmatched_images=Unmatched.DENY)) as running_gate:
        report = await running_gate.evaluate(images.image("shop/web", "1").reference, leaked)
    assert (report.verdict, codes(report), len(registry.requests)) == (Verdict.DENY, [Code.UNMATCHED], 0)
