import pytest

from controller.base.errors import Code
from controller.base.model.reference import Reference
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import match_policies
from tests.support.builders.policies import namespace, policy_document, snapshot_of, spec

SHOP = Reference.parse("registry.example.com/shop/web")
POD = Workload("shop", {"app": "web"}, "Pod")
IMAGES = ["registry.example.com/**"]


def where(selector: object, **fields: object) -> dict[str, object]:
    return spec(match={"images": IMAGES, "namespaceSelector": selector, **fields})


PROD = where({"matchLabels": {"tier": "prod"}})
OWN = where({"matchLabels": {"kubernetes.io/metadata.name": "shop"}})
NOT_OWN = where({"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["shop"]}]})


@pytest.mark.parametrize(
    ("labels", "expected"), [({"tier": "prod"}, 1), ({"tier": "dev"}, 0), ({}, 0), ({"kubernetes.io/metadata.name": "x"}, 0)]
)
def test_the_selector_is_compared_with_the_namespaces_labels(labels: dict[str, str], expected: int) -> None:
    found = match_policies(snapshot_of(policy_document(PROD), namespace("shop", **labels)), POD, SHOP)
    assert (len(found.evaluated), len(found.failed)) == (expected, 0)


def test_unknown_namespace_labels_make_the_policy_undecided() -> None:
    found = match_policies(snapshot_of(policy_document(PROD), namespace("other", tier="dev")), POD, SHOP)
    assert [reason.code for _, reason in found.failed] == [Code.NAMESPACE_UNKNOWN]
    assert not found.is_covered  # the policy may not match the image
    assert not found.evaluated


def test_the_namespaces_name_needs_no_lookup_and_cannot_be_forged() -> None:
    assert len(match_policies(snapshot_of(policy_document(OWN)), POD, SHOP).evaluated) == 1
    assert match_policies(snapshot_of(policy_document(NOT_OWN)), POD, SHOP) == match_policies(snapshot_of(), POD, SHOP)
    forged = namespace("shop", **{"kubernetes.io/metadata.name": "other"})
    assert len(match_policies(snapshot_of(policy_document(OWN), forged), POD, SHOP).evaluated) == 1


def test_an_empty_selector_matches_every_namespace_without_a_lookup() -> None:
    assert len(match_policies(snapshot_of(policy_document(where({}))), POD, SHOP).evaluated) == 1


def test_conditions_without_a_lookup_are_checked_first() -> None:
    """A policy for unrelated images or Pods does not become undecided for this image."""
    elsewhere = where({"matchLabels": {"tier": "prod"}}, excludeImages=["registry.example.com/shop/*"])
    others = where({"matchLabels": {"tier": "prod"}}, objectSelector={"matchLabels": {"app": "db"}})
    found = match_policies(snapshot_of(policy_document(elsewhere, "a"), policy_document(others, "b")), POD, SHOP)
    assert (found.evaluated, found.failed, found.is_covered) == ((), (), False)


def test_a_namespaced_policy_applies_in_its_own_namespace_and_covers_nothing() -> None:
    current = snapshot_of(policy_document(spec(), namespace="shop"), policy_document(spec(), namespace="other"))
    found = match_policies(current, POD, SHOP)
    assert [each.id.namespace for each in found.evaluated] == ["shop"]
    assert not found.is_covered


def test_an_invalid_policy_keeps_the_readable_part_of_its_scope() -> None:
    broken = policy_document({**PROD, "signatureRepositories": ["signatures"]})
    assert match_policies(snapshot_of(broken, namespace("shop", tier="dev")), POD, SHOP).failed == ()
    found = match_policies(snapshot_of(broken, namespace("shop", tier="prod")), POD, SHOP)
    assert [reason.code for _, reason in found.failed] == [Code.INVALID_REFERENCE]
    assert found.is_covered
