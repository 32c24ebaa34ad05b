"""Attacks 21 and 33: the validations of a policy get the cached results of a different policy."""

import asyncio
import threading
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import Verified
from controller.base.settings import Limits, Settings
from controller.gate.admission.subject import Workload
from controller.gate.pipeline.checks.verification import Verification
from controller.policy.cel import compile_expression
from controller.policy.cel.variables import VALIDATION
from controller.policy.predicates.validations import CompiledValidation, PathHashes, ValidationAuthority
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import IMAGE, attestation, statement
from tests.support.builders.policies import LIMITS, reason_codes, spec, verdict
from tests.support.builders.policies import policy_document as written
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
TYPE = "https://acme.example/list/v1"


class Authority:
    """Accepts all evidence and counts its calls."""

    name = description = "anybody"

    def __init__(self, fingerprint: str = "any") -> None:
        self.fingerprint = fingerprint
        self.asked = 0

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
        self.asked += 1
        raise AssertionError(evidence, subject, now)


def validations(*rules: tuple[str, str]) -> ValidationAuthority:
    made = [CompiledValidation(compile_expression(text, "f", VALIDATION, LIMITS), message) for text, message in rules]
    return ValidationAuthority(Authority(), (TYPE,), made, LIMITS)


def test_different_validations_have_different_fingerprints_whatever_their_messages() -> None:
    sets = [
        [("true", "a"), ("false", "b")],
        [("true", "a\0false\0b")],
        [("true", 'a"], ["false", "b')],
        [("true", "a\nfalse\nb")],
        [("true", "a"), ("false", "b\0")],
    ]
    assert len({validations(*rules).fingerprint for rules in sets}) == len(sets)


@pytest.mark.parametrize("message", ["a\0false", "a\x1b[2J", "a\x7f"])
def test_control_characters_in_policies_are_rejected(message: str) -> None:
    rule = {"predicateType": TYPE, "validations": [{"expression": "true", "message": message}]}
    report = verdict(
        written(spec(require=[{"name": "r", "attestation": rule}])), attestation(statement(TYPE, None), RELEASE)
    )
    assert (report.verdict, reason_codes(report)) == ("Deny", {Code.INVALID_POLICY})


async def test_results_of_a_tenants_validations_are_not_used_for_cluster_policies(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """Statement and key are the same."""
    image = images.image("shop/web", "1")
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={"ok": False})

    def asking(expression: str, message: str, **fields: Any) -> dict[str, Any]:
        rule = {"predicateType": TYPE, "validations": [{"expression": expression, "message": message}]}
        return policy(authorities=[authority("a", RELEASE)], require=[{"name": "r", "attestation": rule}], **fields)

    tenant = asking("true", "predicate.ok", kind="TrustPolicy", namespace="shop")
    policies = snapshot(tenant, asking("predicate.ok", "true"))
    async with RunningGate(local(registry.host)) as running_gate:
        found = await running_gate.evaluate(image.reference, policies, workload=Workload("shop", kind="Pod"))
    assert (found.verdict, codes(found)) == ("Deny", ["ValidationFailed"])


def test_different_parts_of_a_long_request_have_different_hashes() -> None:
    """Over the limit, a part gets the hash of its whole variable, which differs whenever any part differs."""
    marks, bound = Limits(expression_context=10), ("object", "a")
    one, other = ({"object": {"a": [1] * 50, "b": last}, "image.tag": "1"} for last in (1, 2))
    for values in (one, other):
        values["first"] = {"x": "y" * 40}
    seen = []
    for values in (one, other):
        fresh = PathHashes(marks)
        fresh.of(("first", "x"), values)  # uses up the limit
        seen.append((fresh.of(bound, values), fresh.of(("object", "b"), values)))
    assert seen[0] != seen[1]
    assert seen[0][0] == seen[0][1]
    exact = [PathHashes(LIMITS).of(bound, values) for values in (one, other)]
    assert exact[0] == exact[1]


async def test_nothing_is_verified_after_the_deadline() -> None:
    """A request after its deadline must not delay the waiting requests."""
    inner = Authority()
    verifiers = [validations(("true", str(number))) for number in range(3)]
    verification = Verification(Settings(), lambda: 1.0)
    evidence = attestation(statement(TYPE, None), RELEASE)
    past = asyncio.get_running_loop().time() - 1
    answers = await verification.verify(evidence, IMAGE, [*verifiers, inner], past)
    await verification.close()
    assert {type(answer).__name__ for answer in answers.values()} == {"Undecided"}
    assert inner.asked == 0


async def test_slow_validations_of_one_namespace_do_not_delay_another() -> None:
    """The validations of all TrustPolicies share a thread, and the namespaces take turns."""
    order: list[str] = []
    waits = threading.Event()
    name_of: dict[str, str] = {}

    class Slow(Authority):
        def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
            order.append(name_of[self.fingerprint])
            waits.wait(60)  # in the thread of the validations
            return super().verify(evidence, subject, now)

    def rule(name: str, number: int) -> ValidationAuthority:
        inner = Slow(f"{name}{number}")
        name_of[inner.fingerprint] = name
        return ValidationAuthority(inner, (TYPE,), (), LIMITS, is_namespaced=True)

    verification = Verification(Settings(), lambda: 1.0)
    evidence = attestation(statement(TYPE, None), RELEASE)
    deadline = asyncio.get_running_loop().time() + 60

    async def ask(name: str, number: int) -> None:
        await verification.verify(evidence, IMAGE, [rule(name, number)], deadline, namespace=name)

    greedy = [asyncio.ensure_future(ask("greedy", number)) for number in range(12)]
    await until(lambda: order)
    shop = asyncio.ensure_future(ask("shop", 0))
    await until(lambda: verification._namespaced_rule_pool.queue.held == 2)
    waits.set()
    await shop
    assert order.index("shop") <= 2
    await asyncio.gather(*greedy)
    await verification.close()
    assert order.count("greedy") == 12


def test_policies_over_the_validation_limit_of_their_namespace_deny() -> None:
    """The limit applies in the order of policy names, on every replica. Policies within the limit are evaluated."""
    rules = [{"expression": f"predicate != {'9' * 17}" + " && true" * 480} for _ in range(4)]
    require = [{"name": "r", "attestation": {"predicateType": TYPE, "validations": rules}}]
    documents = [written(spec(require=require), f"p{number:02}", namespace="shop") for number in range(10)]
    report = verdict([*documents, written(spec())], attestation(statement(TYPE, None), RELEASE))
    found = {result.policy.name: result.reason.code if result.reason else None for result in report.policies}
    assert [name for name, code in found.items() if code is Code.LIMIT_EXCEEDED] == ["p08", "p09"]
    assert report.verdict == "Deny"
