"""Attack 22: large, numerous or constantly changing TrustPolicies slow down only their own namespace.

A compiled policy is reused while its text and everything that it depends on stay the same. A policy over the size limit is
not read, and denies the images that it matches in its own mode (rule 12).
"""

import asyncio
import json
import threading
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, Settings
from controller.gate.admission.subject import Workload
from controller.policy.api.files import Document
from controller.policy.compile import compile_policies
from controller.policy.compile.cache import CompilationCache
from controller.policy.compile.compiled import CompiledPolicy, Snapshot
from controller.policy.compile.policy import compile_new_policy
from tests.support.builders.evidence import signature
from tests.support.builders.policies import (
    LIMITS,
    authority_for,
    config_map,
    key,
    policy_document,
    reason_codes,
    secret,
    spec,
    verdict,
)
from tests.support.builders.reviews import review
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

SIGNED = signature(signing_key("release"))
CORP = policy_document(spec())
ELSEWHERE = Workload(namespace="bank", kind="Pod", name="web")


def _many_keys(count: int) -> dict[str, Any]:
    keys = [key("release", name=f"k{number}") for number in range(count)]
    return {"name": "release", "keys": keys}


def _long(name: str = "long", **fields: Any) -> Document:
    """A tenant's policy of about 20 kB, over the limits of the tests."""
    claims = {f"c{number}": "x" * 200 for number in range(20)}
    annotations = [{"name": f"r{number}", "signature": {"of": ["release"], "annotations": claims}} for number in range(5)]
    return policy_document(spec(require=annotations, **fields), name, namespace="shop")


def _named(snapshot: Snapshot, name: str) -> CompiledPolicy:
    return next(each for each in snapshot.policies if each.id.name == name)


def test_a_policy_over_the_size_limit_denies_in_its_own_namespace_and_mode() -> None:
    limits = LIMITS.model_copy(update={"trust_policy_bytes": 10_000})
    for mode, expected in (("Enforce", "Deny"), ("Warn", "Warn")):
        documents = [CORP, _long(mode=mode)]
        report = verdict(compile_policies(documents, 1, limits), SIGNED)
        assert (report.verdict, reason_codes(report)) == (expected, {"LimitExceeded"})
        assert "limits.trustPolicyBytes" in str(next(each.reason for each in report.policies if each.reason))
        assert verdict(compile_policies(documents, 1, limits), SIGNED, workload=ELSEWHERE).verdict == "Allow"


@pytest.mark.parametrize("namespace", ["", "shop"])
def test_too_many_keys_are_not_parsed(namespace: str) -> None:
    limits = LIMITS.model_copy(update={"keys_per_policy": 3})
    for count, expected in ((3, ("Allow", set())), (4, ("Deny", {"LimitExceeded"}))):
        written = policy_document(spec(_many_keys(count)), "many", namespace=namespace)
        report = verdict(compile_policies([CORP, written], 1, limits), SIGNED)
        assert (report.verdict, reason_codes(report)) == expected


def test_a_key_over_the_size_limit_is_not_used() -> None:
    pem = signing_key("release").public_pem
    documents = [
        policy_document(
            spec({"name": "release", "keys": [{"secretKeyRef": {"namespace": "sec", "name": "k", "key": "pem"}}]})
        )
    ]
    for padding, expected in (("", "Allow"), ("\n" * 20_000, "Deny")):
        report = verdict([*documents, secret("k", pem=pem + padding)], SIGNED)
        assert report.verdict == expected
        assert reason_codes(report) == (set() if expected == "Allow" else {"KeyUnavailable"})


def test_the_size_limit_of_a_namespace_applies_in_the_order_of_policy_names() -> None:
    limits = LIMITS.model_copy(update={"trust_policy_bytes_per_namespace": 50_000})
    own = [_long(f"p{number}") for number in range(3)]
    others = policy_document(spec(), "theirs", namespace="bank")
    compiled = compile_policies([CORP, others, *own], 1, limits)
    assert [each.id.name for each in compiled.policies if each.invalid_reason] == ["p2"]
    assert "limits.trustPolicyBytesPerNamespace" in str(_named(compiled, "p2").invalid_reason)
    assert "LimitExceeded" in reason_codes(verdict(compiled, SIGNED))
    assert verdict(compiled, SIGNED, workload=ELSEWHERE).verdict == "Allow"


def test_a_change_of_one_policy_compiles_only_this_policy() -> None:
    memory = CompilationCache()
    documents = [CORP, *(policy_document(spec(), f"p{number}", namespace="shop") for number in range(3))]
    before = compile_policies(documents, 1, LIMITS, cache=memory)
    labeled = {**CORP.value, "metadata": {**CORP.value["metadata"], "labels": {"team": "a"}}, "status": {}}
    changed = policy_document(spec(authority_for("dev")), "p1", namespace="shop")
    after = compile_policies([Document(labeled), documents[1], changed, documents[3]], 2, LIMITS, cache=memory)
    assert [_named(after, name) is _named(before, name) for name in ("corp", "p0", "p1", "p2")] == [True, True, False, True]
    assert verdict(before, SIGNED).verdict == "Allow"
    assert (verdict(after, SIGNED).verdict, reason_codes(verdict(after, SIGNED))) == ("Deny", {"WrongKey"})


def test_a_failed_compilation_is_not_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    memory = CompilationCache()
    with monkeypatch.context() as broken:
        broken.setattr("controller.policy.compile.policy.compile_new_policy", lambda *_: 1 / 0)
        report = verdict(compile_policies([CORP], 1, LIMITS, cache=memory), SIGNED)
        assert (report.verdict, reason_codes(report)) == ("Deny", {"Internal"})
    assert verdict(compile_policies([CORP], 2, LIMITS, cache=memory), SIGNED).verdict == "Allow"


def test_a_policy_is_compiled_again_if_its_dependencies_change() -> None:
    """A key in a Secret, a trust root, and its ConfigMap: each change takes effect and alters the fingerprint."""
    memory = CompilationCache()
    root = json.dumps(PrivateSigstore().document())
    by_secret = policy_document(
        spec({"name": "release", "keys": [{"secretKeyRef": {"namespace": "sec", "name": "k", "key": "pem"}}]}), "a"
    )
    by_root = policy_document(spec(authority_for(trustRoot="own")), "b")
    own = policy_document({"configMapKeyRef": {"namespace": "sec", "name": "root", "key": "json"}}, "own")
    own = Document({**own.value, "kind": "TrustRoot"})

    def compiled(*objects: Document) -> Snapshot:
        return compile_policies([by_secret, by_root, own, *objects], 1, LIMITS, cache=memory)

    pem = {name: secret("k", pem=signing_key(name).public_pem) for name in ("release", "dev")}
    first = compiled(pem["release"], config_map("root", json=root))
    assert verdict(first, SIGNED).verdict == "Allow"
    again = compiled(pem["release"], config_map("root", json=root))
    assert (again.policies, again.fingerprint) == (first.policies, first.fingerprint)
    assert all(_named(first, name) is _named(again, name) for name in "ab")
    rotated = compiled(pem["dev"], config_map("root", json=root))
    assert [_named(first, name) is _named(rotated, name) for name in "ab"] == [False, True]
    assert (verdict(rotated, SIGNED).verdict, rotated.fingerprint == first.fingerprint) == ("Deny", False)
    gone = compiled(pem["release"])
    assert [_named(first, name) is _named(gone, name) for name in "ab"] == [False, False]
    assert "TrustedRootUnavailable" in reason_codes(verdict(gone, SIGNED))
    assert verdict(compiled(pem["release"], config_map("root", json=root)), SIGNED).verdict == "Allow"


async def test_many_policy_reviews_of_one_namespace_do_not_block_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Reviews run in sequence. A namespace over its share of waiting reviews is told to try again."""
    begun, released = asyncio.Event(), threading.Event()
    loop = asyncio.get_running_loop()

    def compiled(document: Document, *rest: Any) -> CompiledPolicy:
        if document.namespace == "greedy":
            loop.call_soon_threadsafe(begun.set)
            released.wait(60)
        return compile_new_policy(document, *rest)

    monkeypatch.setattr("controller.webhook.policy_handler.compile_new_policy", compiled)
    written = {
        name: review(dict(policy_document(spec(), "own", namespace=name).value), namespace=name)
        for name in ("greedy", "shop")
    }
    settings = Settings(limits=Limits(lame_duck=0, policy_reviews_in_flight=8))
    async with Webhook(tmp_path / "app", {"corp": CORP.value}, settings) as webhook:
        under_way = [asyncio.ensure_future(webhook.apply(written["greedy"])) for _ in range(2)]
        await begun.wait()
        refused = await webhook.apply(written["greedy"])
        assert (refused.allowed, refused.response["auditAnnotations"]) == (False, {"code": "Busy"})
        assert "too many policy reviews at once, try again: namespace greedy has reached its share" in refused.message
        others = asyncio.ensure_future(webhook.apply(written["shop"]))
        released.set()
        assert [response.allowed for response in await asyncio.gather(*under_way, others)] == [True] * 3


async def test_a_policy_review_over_the_size_limit_is_not_read(tmp_path: Path) -> None:
    settings = Settings(limits=Limits(lame_duck=0, policy_review_bytes=20_000))
    async with Webhook(tmp_path / "app", {"corp": CORP.value}, settings) as webhook:
        response = await webhook.apply(review({**CORP.value, "spec": spec(note="x" * 30_000)}))
        assert (response.status, "at most 20000 bytes" in response.text) == (400, True)
        assert (await webhook.apply(review(dict(CORP.value)))).allowed
