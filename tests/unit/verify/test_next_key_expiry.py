"""The next expiry of an authority's keys. An expired key with a successor does not count."""

from datetime import datetime

import pytest

from controller.operator.status.writer import next_key_expiries
from controller.policy.compile import compile_policies
from controller.policy.lint.revoked_keys import RevokedKeys
from tests.support.builders.policies import LIMITS, key, policy_document, spec


def instant(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


NOW = instant("2026-06-01T00:00:00Z")
PAST, SOON, LATER = "2026-05-01T00:00:00Z", "2026-06-08T00:00:00Z", "2027-06-01T00:00:00Z"


@pytest.mark.parametrize(
    ("ends", "expected"),
    [
        ([None], None),
        ([SOON], SOON),
        ([LATER, SOON], SOON),
        ([SOON, None], SOON),
        ([PAST, LATER], LATER),
        ([PAST, None], None),
        ([PAST], PAST),
    ],
)
def test_the_next_expiry_is_in_the_future_unless_every_key_has_expired(ends: list[str | None], expected: str | None) -> None:
    names = ("release", "other", "third")
    keys = [key(name, **({"notAfter": end} if end else {})) for name, end in zip(names, ends, strict=False)]
    (compiled,) = compile_policies([policy_document(spec({"name": "release", "keys": keys}))], 1, LIMITS).policies
    assert next_key_expiries(compiled, RevokedKeys(()), NOW) == ([("release", instant(expected))] if expected else [])
