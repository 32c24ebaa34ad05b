"""Attacks 16 and 33: a cached verdict is never used in a second namespace, where different policies apply or fail."""

from datetime import UTC, datetime
from typing import Any

import pytest

from controller.gate.admission.subject import AdmissionRequest, Workload
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.drivers.gates import START, RunningGate, authority, codes, local, policy, snapshot
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
OTHER = signing_key("other")
PROD = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}
SHOP = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"tier": "prod"}}}


async def test_the_result_of_a_known_namespace_is_not_used_for_an_unknown_one(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE)
    one, two = (
        policy("all", authorities=[authority("a", RELEASE)]),
        policy("prod", match=PROD, authorities=[authority("a", RELEASE)]),
    )
    policies = snapshot(one, two, SHOP)
    async with RunningGate(local(registry.host)) as running_gate:
        known = await running_gate.evaluate(image.reference, policies, workload=Workload("shop", kind="Pod"))
        unknown = await running_gate.evaluate(image.reference, policies, workload=Workload("elsewhere", kind="Pod"))
        again = await running_gate.evaluate(image.reference, policies, workload=Workload("shop", kind="Pod"))
    assert (known.verdict, again.verdict) == (Verdict.ALLOW, Verdict.ALLOW)
    assert (unknown.verdict, codes(unknown)) == (Verdict.DENY, ["NamespaceUnknown"])


async def test_the_result_of_a_permissive_namespace_is_not_used_for_a_strict_one(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE)
    strict = policy("strict", kind="TrustPolicy", namespace="shop", authorities=[authority("b", OTHER)])
    policies = snapshot(policy("all", authorities=[authority("a", RELEASE)]), strict)
    async with RunningGate(local(registry.host)) as running_gate:
        lax = await running_gate.evaluate(image.reference, policies, workload=Workload("other", kind="Pod"))
        denied = await running_gate.evaluate(image.reference, policies, workload=Workload("shop", kind="Pod"))
    assert lax.verdict is Verdict.ALLOW
    assert (denied.verdict, codes(denied)) == (Verdict.DENY, ["WrongKey"])


TYPE = "https://acme.example/team/v1"
BANK = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bank", "labels": {"tier": "dev"}}}


def with_validation(expression: str) -> dict[str, Any]:
    rule = {"predicateType": TYPE, "validations": [{"expression": expression, "message": "not here"}]}
    return policy("all", authorities=[authority("a", RELEASE)], require=[{"name": "own", "attestation": rule}])


@pytest.mark.parametrize(
    ("expression", "good", "bad"),
    [
        ("predicate.tier == namespace.labels['tier']", Workload("shop", kind="Pod"), Workload("bank", kind="Pod")),
        ("namespace.name == 'shop'", Workload("shop", kind="Pod"), Workload("bank", kind="Pod")),
        (
            "object.metadata.labels.tier == predicate.tier",
            Workload("shop", kind="Pod", object={"metadata": {"labels": {"tier": "prod"}}}),
            Workload("shop", kind="Pod", object={"metadata": {"labels": {"tier": "dev"}}}),
        ),
        (
            "request.userInfo.username != 'mallory'",
            Workload("shop", kind="Pod", request=AdmissionRequest("CREATE", ("", "Pod"), "shop", user="alice")),
            Workload("shop", kind="Pod", request=AdmissionRequest("CREATE", ("", "Pod"), "shop", user="mallory")),
        ),
    ],
)
async def test_a_validation_that_reads_the_request_is_evaluated_for_each_request(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, expression: str, good: Workload, bad: Workload
) -> None:
    """Image and policy are the same, but neither the report nor the result for the statement is reused."""
    image = images.image("shop/web", "1")
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={"tier": "prod"})
    policies = snapshot(with_validation(expression), SHOP, BANK)
    async with RunningGate(local(registry.host)) as running_gate:
        answers = [
            await running_gate.evaluate(image.reference, policies, workload=place) for place in (good, bad, good, bad)
        ]
        requests = len(registry.requests)
        assert (await running_gate.evaluate(image.reference, policies, workload=good)).verdict is Verdict.ALLOW
    assert [answer.verdict for answer in answers] == [Verdict.ALLOW, Verdict.DENY] * 2
    assert codes(answers[1]) == ["ValidationFailed"]
    assert len(registry.requests) == requests, "the evidence stays cached, whatever the validations read"


@pytest.mark.parametrize("warmed", [False, True])
async def test_an_error_does_not_get_the_cached_result_of_a_missing_field(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, *, warmed: bool
) -> None:
    """`has(a.b.c)` is false where `a.b` does not have `c`, and an error where `a` does not have `b`."""
    image = images.image("shop/web", "1")
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={})
    policies = snapshot(with_validation("!has(object.spec.securityContext.privileged)"))
    there: dict[str, Any] = {"spec": {"securityContext": {}}}
    absent: dict[str, Any] = {"spec": {}}
    async with RunningGate(local(registry.host)) as running_gate:
        if warmed:
            known = await running_gate.evaluate(
                image.reference, policies, workload=Workload("shop", kind="Pod", object=there)
            )
            assert known.verdict is Verdict.ALLOW
        found = await running_gate.evaluate(image.reference, policies, workload=Workload("shop", kind="Pod", object=absent))
    assert (found.verdict, codes(found)) == (Verdict.DENY, ["ExpressionFailed"])


APPROVED = "signer.authority == 'security' || predicate.risk == 'low'"


@pytest.mark.parametrize(("signed_by", "called", "verdict"), [("ci", "security", "Deny"), ("security", "nobody", "Allow")])
async def test_a_signer_name_of_a_tenant_is_not_cached_for_cluster_policies(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, signed_by: str, called: str, verdict: str
) -> None:
    """The tenant copies the image to another repository, and has a policy that gives its signer another name."""

    def asked(*of: str) -> list[dict[str, Any]]:
        rule = {"predicateType": TYPE, "of": list(of), "validations": [{"expression": APPROVED}]}
        return [{"name": "approved", "attestation": rule}]

    image, copy = (images.image(f"{where}/web", "1", content=b"same") for where in ("shop", "playground"))
    signer.attest(image, signing_key(signed_by), predicate_type=TYPE, predicate={"risk": "high"})
    signer.copy(image, copy)
    known = [authority(name, signing_key(name)) for name in ("ci", "security")]
    shops = {"images": [f"{registry.host}/shop/**"]}
    cluster = policy("all", match=shops, authorities=known, require=asked("ci", "security"))
    own = [authority(called, signing_key(signed_by))]
    tenant = policy("mine", kind="TrustPolicy", namespace="attacker", authorities=own, require=asked(called))
    policies = snapshot(cluster, tenant)
    async with RunningGate(local(registry.host)) as running_gate:
        await running_gate.evaluate(copy.reference, policies, workload=Workload("attacker", kind="Pod"))
        found = await running_gate.evaluate(image.reference, policies, workload=Workload("prod", kind="Pod"))
    assert found.verdict == verdict
    assert codes(found) == ([] if verdict == "Allow" else ["ValidationFailed"])


async def test_a_validation_that_reads_the_image_name_is_evaluated_for_each_name(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """One digest has two tags and one statement. A validation of the tag passes for a single tag."""
    image = images.image("shop/web", "1", content=b"same")
    also = images.image("shop/web", "2", content=b"same")
    assert image.digest == also.digest
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={})
    policies = snapshot(with_validation("image.tag == '1' && image.digest.startsWith('sha256:')"))
    async with RunningGate(local(registry.host)) as running_gate:
        found = [(await running_gate.evaluate(one.reference, policies)).verdict for one in (image, also, image)]
    assert found == [Verdict.ALLOW, Verdict.DENY, Verdict.ALLOW]


async def test_a_validation_that_reads_the_time_is_evaluated_again_later(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    ends = datetime.fromtimestamp(START + 90, UTC).isoformat()
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={"ends": ends})
    policies = snapshot(with_validation("now < timestamp(predicate.ends)"))
    async with RunningGate(local(registry.host)) as running_gate:
        found = []
        for seconds in (0, 30, 61):
            running_gate.clock.pass_(seconds)
            found.append((await running_gate.evaluate(image.pinned, policies)).verdict)
    assert found == [Verdict.ALLOW, Verdict.ALLOW, Verdict.DENY]
