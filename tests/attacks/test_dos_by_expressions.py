"""Attack 22: an expression that never ends (CVE-2026-23881, CVE-2025-47281) is rejected when it is applied, or stopped."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code
from controller.gate.admission.subject import Workload
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import attestation, statement
from tests.support.builders.policies import namespace, reason_codes, spec, verdict
from tests.support.builders.policies import policy_document as written
from tests.support.builders.reviews import review
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
TYPE = "https://acme.example/list/v1"
LONG = {"l": list(range(3000))}
SQUARE = "predicate.l.all(x, predicate.l.exists(y, x == y))"
CUBE = "object.a.all(x, object.a.all(y, object.a.all(z, x == y)))"
REGEX = "object.a.matches('((a{0,100}){0,100}){0,100}')"


@pytest.mark.parametrize("kind", ["ClusterTrustPolicy", "TrustPolicy"])
@pytest.mark.parametrize("text", [CUBE, REGEX, "object.a.map(x, x).map(x, x).all(x, true)", "(" * 2000, "a" * 5000])
async def test_a_policy_with_a_costly_expression_is_rejected(tmp_path: Path, kind: str, text: str) -> None:
    match = {"images": ["*/**"], "matchConditions": [{"name": "long", "expression": text}]}
    bad = policy("p", kind=kind, namespace="shop" if kind == "TrustPolicy" else "", match=match)
    bad["spec"]["authorities"] = [authority("release", RELEASE)]
    async with Webhook(tmp_path) as webhook:
        response = await webhook.apply(review(bad, name="p"))
    assert not response.allowed
    assert "spec.match.matchConditions[0].expression" in response.message
    assert response.response["auditAnnotations"]["code"] == Code.INVALID_POLICY


@pytest.mark.parametrize("text", [CUBE, REGEX, "true && nope"])
def test_a_stored_policy_with_a_costly_expression_denies_matching_images(text: str) -> None:
    """An invalid condition excludes nothing: the policy matches every image that its remaining fields match."""
    match = {"images": ["registry.example.com/shop/**"], "matchConditions": [{"name": "c", "expression": text}]}
    report = verdict(written(spec(match=match)))
    assert (report.verdict, reason_codes(report)) == ("Deny", {Code.INVALID_POLICY})


@pytest.mark.parametrize("text", [SQUARE, f"{SQUARE} || true", f"!({SQUARE} && false)"])
def test_a_validation_over_its_limit_fails(text: str) -> None:
    require = [{"name": "built", "attestation": {"predicateType": TYPE, "validations": [{"expression": text}]}}]
    report = verdict(written(spec(require=require)), attestation(statement(TYPE, LONG), RELEASE))
    assert (report.verdict, reason_codes(report)) == ("Deny", {Code.LIMIT_EXCEEDED})


def test_a_condition_over_its_limit_makes_the_policy_apply() -> None:
    loop = "object.l.all(x, object.l.all(y, x + y >= 0)) && false"
    match = {"images": ["registry.example.com/shop/**"], "matchConditions": [{"name": "c", "expression": loop}]}
    place = Workload("shop", kind="Pod", object=LONG)
    report = verdict(written(spec(match=match)), workload=place)
    assert (report.verdict, reason_codes(report)) == ("Deny", {Code.NO_EVIDENCE})
    assert "at most 50000 steps" in report.policies[0].note


def test_costly_conditions_of_a_namespace_do_not_affect_cluster_policies() -> None:
    """Fifty policies of a tenant use up the steps of TrustPolicies. The cluster policy's condition is still evaluated."""
    loop = "object.l.all(x, object.l.all(y, x >= 0 && y >= 0))"
    costly = {
        "images": ["*/**"],
        "matchConditions": [{"name": f"c{n}", "expression": f"{loop} || {n} > 0"} for n in range(16)],
    }
    tenant = [written(spec(match=costly), f"a{number:02}", namespace="shop") for number in range(50)]
    ours = {"images": ["*/**"], "matchConditions": [{"name": "prod", "expression": "namespace.labels.tier == 'prod'"}]}
    place = Workload("shop", kind="Pod", object=LONG)
    for tier, evaluated in (("prod", True), ("dev", False)):
        report = verdict([*tenant, written(spec(match=ours), "zzz"), namespace("shop", tier=tier)], workload=place)
        assert report.verdict == "Deny"
        assert any(result.policy.name == "zzz" for result in report.policies) is evaluated
        assert not any(result.note for result in report.policies if result.policy.name == "zzz")


async def test_other_requests_are_answered_while_validations_reach_their_limit(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """Sixteen validations use up their steps on twenty statements. Meanwhile a signed image is admitted."""
    heavy, light = images.image("tenant/heavy", "1"), images.image("shop/web", "1")
    for number in range(20):
        signer.attest(heavy, RELEASE, predicate_type=TYPE, predicate={**LONG, "n": number})
    signer.sign(light, RELEASE)
    rules: list[dict[str, Any]] = [{"expression": f"{SQUARE} || {number} > 99"} for number in range(16)]
    policies = snapshot(
        policy(
            "tenant",
            kind="TrustPolicy",
            namespace="tenant",
            authorities=[authority("release", RELEASE)],
            require=[{"name": "r", "attestation": {"predicateType": TYPE, "validations": rules}}],
        ),
        policy("corp", match={"images": [f"{registry.host}/shop/**"]}, authorities=[authority("release", RELEASE)]),
    )
    async with RunningGate(local(registry.host)) as running_gate:
        slow = asyncio.create_task(
            running_gate.evaluate(heavy.reference, policies, workload=Workload("tenant", kind="Pod"), within=60)
        )
        done: list[str] = []
        slow.add_done_callback(lambda _: done.append("heavy"))
        await until(lambda: len(registry.requests) > 2)
        admitted = await running_gate.evaluate(light.reference, policies, workload=Workload("shop", kind="Pod"))
        done.append("light")
        refused = await slow
    assert admitted.verdict == "Allow"
    assert (refused.verdict, sorted(codes(refused))) == ("Deny", ["LimitExceeded", "Unmatched"])
    assert done == ["light", "heavy"]
