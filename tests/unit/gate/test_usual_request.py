"""A prediction has no admission request, so the usual one decides whether a policy spares an image `unmatchedImages`."""

import pytest

from controller.base.model.reference import Reference
from controller.gate.admission.next_pod import usual_request
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import match_policies
from tests.support.drivers.gates import authority, policy, snapshot
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize(
    ("expression", "is_covered"),
    [
        ("request.operation == 'CREATE'", True),
        ("request.operation == 'UPDATE'", False),
        ("int(request.operation) > 0", False),
    ],
)
def test_only_a_condition_that_is_true_for_the_usual_request_covers_an_image(expression: str, *, is_covered: bool) -> None:
    match = {"images": ["*/**"], "matchConditions": [{"name": "some", "expression": expression}]}
    policies = snapshot(policy(authorities=[authority("release", signing_key())], match=match))
    workload = Workload("shop", usual_request=usual_request("Pod"))
    matched = match_policies(policies, workload, Reference.parse("registry.example.com/shop/web:1"))
    assert (len(matched.evaluated), matched.is_covered) == (1, is_covered)
