"""The `Basis` of a report tells the operator when to evaluate an image again."""

import time
from itertools import permutations

import pytest

from controller.base.model.validity import format_time
from controller.gate.decision.basis import basis_of
from controller.gate.decision.findings import Findings
from tests.support.builders.evidence import IMAGE, signature
from tests.support.builders.policies import key, piece, policy_document, snapshot_of, spec
from tests.support.signers.keys import signing_key


def test_a_report_expires_with_the_first_of_its_policies() -> None:
    soon, cases = int(time.time()) + 3600, []
    for limit in ({"notAfter": format_time(soon)}, {"notAfter": format_time(soon + 3600)}, {}):
        (policy,) = snapshot_of(policy_document(spec({"name": "release", "keys": [key("release", **limit)]}))).policies
        cases.append((policy, Findings(IMAGE, pieces=(piece(signature(signing_key("release")), [policy]),))))
    for ordered in permutations(cases):
        assert basis_of(ordered).expires == pytest.approx(soon, abs=1, rel=0)
