"""A revoked or expired key stays listed. With a valid successor, neither lint nor the status nor the metric warns of it."""

from itertools import product
from typing import Any

import pytest

from controller.base.model.validity import format_time
from controller.operator.status.calculate import State, status_of
from controller.operator.status.writer import next_key_expiries
from controller.policy.api.files import Document
from controller.policy.lint import LintSeverity, lint
from tests.support.builders.policies import LIMITS, key
from tests.support.drivers.gates import policy, snapshot
from tests.support.signers import pki
from tests.support.signers.keys import signing_key

NOW, DAY = pki.NOW, pki.DAY
PAST, SOON = format_time(NOW - DAY), format_time(NOW + DAY)
STATES: dict[str, dict[str, str]] = {
    "valid": {},
    "expired": {"notAfter": PAST},
    "not yet valid": {"notBefore": SOON},
    "revoked": {},
    "revoked, and expires soon": {"notAfter": SOON},
}


def warnings(*values: dict[str, Any]) -> set[str]:
    """Return the warnings about the keys of the first policy: lint rules, `Expiring`, and `alert` for the metric."""
    documents = [Document(value) for value in values]
    rules = {each.rule for each in lint(documents, LIMITS, NOW) if each.severity is not LintSeverity.INFO}
    found = rules & {"invalid", "trust-ended", "trust-ends-soon", "key-revoked", "revoked-key-still-counts"}
    state = State(snapshot(*values), NOW, 30 * DAY, None, lambda _: None, {}, None, ())
    conditions = (status_of(documents[0], state) or {})["conditions"]
    found |= {"Expiring" for each in conditions if (each["type"], each["status"]) == ("Expiring", "True")}
    (corp,) = (each for each in state.snapshot.policies if each.id.name == "corp")
    return found | {"alert" for _, expiry in next_key_expiries(corp, state.revoked_keys, NOW) if expiry < NOW + 14 * DAY}


@pytest.mark.parametrize("revoker", ["corp", "leaked"])
@pytest.mark.parametrize(("old", "new"), list(product(["expired", "revoked", "revoked, and expires soon"], STATES)))
def test_only_a_valid_successor_silences_the_warnings(old: str, new: str, revoker: str) -> None:
    def warnings_with(**states: str) -> set[str]:
        authorities = [{"name": "ci", "keys": [key(name, **STATES[state]) for name, state in states.items()]}]
        fingerprints = [signing_key(name).fingerprint for name, state in states.items() if state.startswith("revoked")]
        revoked = {"keys": [*fingerprints, signing_key("earlier").fingerprint]}
        if revoker == "corp":
            return warnings(policy(authorities=authorities, revoked=revoked))
        return warnings(policy(authorities=authorities), policy(revoker, mode="Audit", revoked=revoked))

    alone, with_successor = warnings_with(release=old), warnings_with(release=old, other=new)
    assert ("Expiring" in alone, "key-revoked" in alone) == (old != "revoked", old != "expired" and revoker == "corp")
    if new == "valid":
        assert not with_successor
    else:
        assert with_successor >= alone & {"Expiring", "key-revoked", "trust-ended"}


@pytest.mark.parametrize(
    ("limit", "is_silent"),
    [
        ({}, True),
        ({"notBefore": PAST, "notAfter": "2099-01-01T00:00:00Z"}, True),
        ({"notAfter": PAST}, False),
        ({"notBefore": SOON}, False),
    ],
)
@pytest.mark.parametrize("name", ["hashivault://release/2", "hashivault://release/*"])
def test_a_key_in_a_kms_is_a_successor_for_lint(name: str, limit: dict[str, str], *, is_silent: bool) -> None:
    written = policy(authorities=[{"name": "ci", "keys": [{"kms": name, **limit}, key("release", notAfter=PAST)]}])
    assert {each.rule for each in lint([Document(written)], LIMITS, NOW)} & {"invalid", "trust-ended"} == (
        set() if is_silent else {"trust-ended"}
    )


def test_a_successor_that_expires_soon_is_reported() -> None:
    keys = [key("release", notAfter=PAST), key("other", notAfter=SOON)]
    assert warnings(policy(authorities=[{"name": "ci", "keys": keys}])) == {"trust-ends-soon", "Expiring", "alert"}


@pytest.mark.parametrize(("store", "is_silent"), [("ca", True), ("tsa", False)])
def test_an_anchor_for_timestamps_does_not_replace_an_expired_ca(store: str, *, is_silent: bool) -> None:
    expired = pki.issue(pki.ca_spec("C=DE, O=Acme, CN=Old", start=NOW - 9 * DAY, end=NOW - DAY))
    stores = {"ca": {"pem": expired.pem.decode()}}
    stores[store] = {"pem": stores.get(store, {}).get("pem", "") + pki.root().pem.decode()}
    x509 = {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]}
    assert warnings(policy(authorities=[{"name": "ci", "x509": x509}])) == (
        set() if is_silent else {"trust-ended", "Expiring"}
    )
