"""A fingerprint covers every attribute of a rule or an authority, and nothing that differs between equal ones."""

from typing import Any

import pytest

from controller.base.fingerprints import Fingerprinted, fingerprint_of
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.policy.predicates.patterns import UriPattern
from controller.policy.predicates.provenance.check import ProvenanceRule
from tests.support.builders.policies import policy_document, snapshot_of
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import root
from tests.support.tables.policy_fields import CASES
from tests.support.tables.policy_fields.specs import ROOTS


class Rule(Fingerprinted, frozen=True):
    value: Any = None


class OtherRule(Fingerprinted, frozen=True):
    value: Any = None


def values() -> list[Any]:
    return [
        *(None, False, 0, 0.0, "", b"", "0", "None", "a", "a,b", "'a','b'"),
        *((), ("a",), ("a", "b"), ("b", "a"), (("a",), "b"), frozenset({"a", "b"}), {"a": "b"}, {"b": "a"}),
        *(Rule(), OtherRule(), UriPattern("a*"), UriPattern("b*"), Limits(), Limits(sbom_components=1), root().read),
    ]


def test_different_values_have_different_fingerprints_and_equal_values_the_same() -> None:
    fingerprints = [Rule(value).fingerprint for value in values()]
    assert len(set(fingerprints)) == len(fingerprints)
    assert [Rule(value).fingerprint for value in values()] == fingerprints


def test_a_changed_copy_does_not_keep_the_fingerprint() -> None:
    rule = ProvenanceRule((UriPattern("https://ci.example/*"),))
    assert rule.fingerprint != replace(rule, level=2).fingerprint


@pytest.mark.parametrize("value", [object(), len, lambda: None, signing_key()], ids=type)
def test_a_value_that_cannot_be_read_completely_is_an_error(value: object) -> None:
    with pytest.raises(TypeError, match="has no fingerprint"):
        fingerprint_of(Rule(value))


def test_a_stand_in_needs_its_attribute() -> None:
    assert fingerprint_of(Rule(1), value=None) == fingerprint_of(Rule(2), value=None)
    with pytest.raises(TypeError, match="no attribute renamed"):
        fingerprint_of(Rule(), renamed=None)


@pytest.mark.slow
def test_a_policy_that_is_compiled_again_has_the_same_fingerprints() -> None:
    """Otherwise every change of another policy would empty the cache of results."""

    def fingerprints(spec: dict[str, Any]) -> list[str]:
        policies = snapshot_of(policy_document(spec), *ROOTS).policies
        return [verifier.fingerprint for policy in policies for verifier in policy.verifiers]

    for path, case in CASES.items():
        if path.startswith(("authorities", "require")):
            assert fingerprints(case.after) == fingerprints(case.after), path
