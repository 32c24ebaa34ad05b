"""Attack 22: namespaces write costly policies without pause, so that no key can be revoked and no break-glass opened.

Cluster objects are validated in a separate thread. Each namespace has one review in progress. The cost of checking an
expression is limited before the check.
"""

import asyncio
import threading
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.settings import Limits, Settings
from controller.policy.api.files import Document
from controller.policy.compile import compile_policies
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.policy import compile_new_policy
from tests.support.builders import policies
from tests.support.builders.policies import LIMITS, policy_document, reason_codes, spec, verdict
from tests.support.builders.reviews import review
from tests.support.drivers.webhook import Webhook

CORP = policy_document(spec())
PLACES = 4


def _own(namespace: str, **fields: Any) -> dict[str, Any]:
    return review(dict(policy_document(spec(**fields), "own", namespace=namespace).value), namespace=namespace)


async def test_cluster_policies_are_reviewed_while_namespaces_use_up_their_reviews(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    begun, released = asyncio.Event(), threading.Event()
    loop = asyncio.get_running_loop()

    def compiled(document: Document, *rest: Any) -> CompiledPolicy:
        if document.namespace:
            loop.call_soon_threadsafe(begun.set)
            released.wait(60)
        return compile_new_policy(document, *rest)

    monkeypatch.setattr("controller.webhook.policy_handler.compile_new_policy", compiled)
    settings = Settings(limits=Limits(lame_duck=0, policy_reviews_in_flight=PLACES, namespace_share=0.5))
    match = {"images": ["*/**"], "namespaces": ["shop"]}
    glass = review(dict(policies.exception("fire", match=match).value), name="fire", namespace="")
    revoking = dict(policy_document(spec(revoked={"digests": ["sha256:" + "0" * 64]})).value)
    async with Webhook(tmp_path / "app", {"corp": CORP.value}, settings) as webhook:
        flood = [asyncio.ensure_future(webhook.apply(_own(f"t{number}"))) for number in range(PLACES) for _ in range(2)]
        await begun.wait()
        for written in (glass, review(revoking, operation="UPDATE", old=dict(CORP.value), namespace="")):
            response = await webhook.apply(written)
            assert (response.allowed, response.message) == (True, "")
        refused = await webhook.apply(_own("t0"))
        assert (refused.allowed, refused.response["auditAnnotations"]) == (False, {"code": Code.BUSY})
        assert "try again: namespace t0 has reached its share of policy reviews under way (1 at once)" in refused.message
        released.set()
        assert [response.allowed for response in await asyncio.gather(*flood)] == [True] * len(flood)


DEAR = "1==1" + "&&1==1" * 600
"""3,600 characters. Checking them takes a tenth of a second."""
TOO_MUCH = ("Deny", {Code.INVALID_POLICY})


def _conditions(count: int, text: str = DEAR) -> dict[str, Any]:
    conditions = [{"name": f"c{number}", "expression": f"{text}&&{number}==0"} for number in range(count)]
    return {"images": ["registry.example.com/shop/**"], "matchConditions": conditions}


async def test_expressions_that_are_costly_to_check_are_rejected_unchecked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("controller.policy.cel.checker.check", lambda *_: pytest.fail("it was checked"))
    async with Webhook(tmp_path / "app") as webhook:
        response = await webhook.apply(_own("shop", match=_conditions(2)))
    assert (response.allowed, response.response["auditAnnotations"]) == (False, {"code": Code.INVALID_POLICY})
    assert (
        "spec.match.matchConditions[1].expression: is too long, together with the expressions before it" in response.message
    )
    assert "at most 4096 names, numbers, strings and operators in all expressions" in response.message


def test_a_stored_policy_with_costly_expressions_denies_matching_images() -> None:
    """Of an invalid policy, only the conditions that are within the limit by themselves can exclude images."""
    false = "1==2" + "&&1==2" * 20
    for most, expected in ((200, ("Deny", {Code.UNMATCHED})), (100, ("Deny", {Code.UNMATCHED})), (80, TOO_MUCH)):
        limits = LIMITS.model_copy(update={"expression_tokens": most})
        report = verdict(compile_policies([policy_document(spec(match=_conditions(2, false)))], 1, limits))
        assert (report.verdict, reason_codes(report)) == expected
