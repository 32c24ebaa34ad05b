"""Expressions read the JSON that cosign wraps in `Data`."""

from typing import Any

import pytest

from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import ALIASES
from tests.support.builders.nightly import ADMITTED, FAILED, Result, nightly
from tests.support.signers.keys import signing_key


async def _result(kind: str, expression: str, predicate: dict[str, Any]) -> Result:
    async with nightly() as night:
        night.signer.attest(night.image, signing_key(), predicate_type=kind, predicate=predicate)
        rule = {"predicateType": "custom", "validations": [{"expression": expression}]}
        return await night.result(require=[{"name": "review", "attestation": rule}])


@pytest.mark.parametrize("kind", [ALIASES["custom"], "cosign.sigstore.dev/attestation/v1"])
@pytest.mark.parametrize(
    ("expression", "good", "bad"),
    [
        ("predicate.Data.ok", '{"ok": true}', '{"ok": false}'),
        ("predicate.ok && predicate.Timestamp != ''", '{"ok": true}', '{"ok": false}'),
        ("!has(predicate.Data.veto)", "{}", '{"veto": 1}'),
        ("!predicate.?Data.?veto.hasValue()", "{}", '{"veto": 1}'),
        ("!has(predicate.veto)", {}, {"veto": 1}),
        ("!has(predicate.veto)", "\ufeff{}", '\ufeff{"veto": 1}'),
        ("!('veto' in predicate.Data)", "{}", '{"veto": 1}'),
        ("predicate.Data.all(test, test.ok)", '[{"ok": true}]', '[{"ok": false}]'),
        ("predicate.Data.contains('true')", '{"ok": true}', '{"ok": false}'),
        ("predicate.Data != '{}'", "approved", "{}"),
    ],
)
async def test_the_content_of_data_decides(kind: str, expression: str, good: Any, bad: Any) -> None:
    for data, expected in ((good, ADMITTED), (bad, FAILED)):
        assert await _result(kind, expression, {"Data": data, "Timestamp": "2026-11-01T02:00:00Z"}) == expected


async def test_data_beside_other_members_is_no_wrapper() -> None:
    assert await _result(ALIASES["custom"], "has(predicate.ok)", {"Data": {"ok": True}, "other": 1}) == FAILED


@pytest.mark.slow
@pytest.mark.parametrize("data", ['{"veto": 1,}', '{"veto": 1, "veto": 2}', '{}\n{"veto": 1}', "\ufffd\ufffd{\0"])
async def test_unreadable_json_does_not_look_like_an_empty_document(data: str) -> None:
    for expression in ("!has(predicate.veto)", "predicate.?veto.orValue(0) == 0", "!('veto' in predicate)"):
        assert await _result(ALIASES["custom"], expression, {"Data": data}) == (Verdict.DENY, ["ExpressionFailed"])
    assert await _result(ALIASES["custom"], "predicate.Data.contains('{')", {"Data": data}) == ADMITTED


@pytest.mark.parametrize("data", ["veto: 1", '[{"veto": 1}]'])
async def test_other_content_does_not_look_like_an_empty_object(data: str) -> None:
    for expression in ("!has(predicate.veto)", "!('veto' in predicate)", "!has(predicate.Data.veto)"):
        assert await _result(ALIASES["custom"], expression, {"Data": data}) == (Verdict.DENY, ["ExpressionFailed"])
    either = "has(predicate.veto) || predicate.Data.contains('veto')"
    assert await _result(ALIASES["custom"], either, {"Data": data}) == ADMITTED
