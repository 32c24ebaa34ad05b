"""Drift of a webhook configuration from the chart that lets workloads pass unverified."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code, Invalid
from controller.operator.webhooks.drift import MINIMAL_WEBHOOKS, VALIDATING_WEBHOOK, find_drift, read_rendered
from tests.support.drivers import chart
from tests.support.scenes.webhook_drift import EXPECTED, KIND, NODES, PINS, RENDERED, edited, of_the_gate


def found(live: dict[str, Any] | None) -> set[tuple[str, str]]:
    return {(gap.webhook, gap.setting) for gap in find_drift(EXPECTED, live)}


def test_the_rendered_configuration_has_no_drift_and_missing_webhooks_are_drift() -> None:
    assert find_drift(EXPECTED, RENDERED) == ()
    assert found({**RENDERED, "webhooks": []}) == {(VALIDATING_WEBHOOK, "missing"), ("policies.sigward.dev", "missing")}
    assert found(None) == found({**RENDERED, "webhooks": []})


def test_a_field_that_sends_fewer_requests_is_drift() -> None:
    selector = of_the_gate("namespaceSelector")
    more = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system", chart.NAMESPACE, "shop"]}
    rules = of_the_gate("rules")
    only = {"key": "tier", "operator": "In", "values": ["prod"]}
    lax: dict[str, list[dict[str, Any]]] = {
        "failurePolicy": [{"failurePolicy": "Ignore"}],
        "namespaceSelector": [
            {"namespaceSelector": {**selector, "matchLabels": {"verified": "yes"}}},
            {"namespaceSelector": {"matchExpressions": [more, selector["matchExpressions"][1]]}},
            {"namespaceSelector": {"matchExpressions": [selector["matchExpressions"][0], only]}},
        ],
        "objectSelector": [{"objectSelector": {"matchLabels": {"verified": "yes"}}}],
        "matchConditions": [{"matchConditions": [{"name": "mine", "expression": "false"}]}],
        "matchPolicy": [{"matchPolicy": "Exact"}],
        "rules": [
            {"rules": []},
            {"rules": rules[1:]},
            {"rules": [{**rules[0], "resources": ["*"]}, *rules[1:]]},
            {"rules": [{**rules[0], "operations": ["CREATE"]}, *rules[1:]]},
            {"rules": [{**rules[0], "apiVersions": ["v2"]}, *rules[1:]]},
            {"rules": [{**rules[0], "scope": "Cluster"}, *rules[1:]]},
        ],
        "clientConfig": [
            {"clientConfig": {"url": "https://elsewhere.example.com/allow"}},
            {"clientConfig": {"service": {"name": "other", "namespace": chart.NAMESPACE, "path": "/validate"}}},
        ],
    }
    for setting_name, changes in lax.items():
        for change in changes:
            assert found(edited(**change)) == {(VALIDATING_WEBHOOK, setting_name)}, change


def test_a_field_that_sends_as_many_or_more_requests_is_no_drift() -> None:
    rules, selector = of_the_gate("rules"), of_the_gate("namespaceSelector")
    everything = {"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"], "operations": ["*"], "scope": "*"}
    parts = [{**rules[0], "resources": [each]} for each in rules[0]["resources"]]
    wider: list[dict[str, Any]] = [
        {"rules": [everything]},
        {"rules": [*reversed(rules), NODES]},
        {"rules": [*parts, *rules[1:]]},
        {"rules": [{**rules[0], "resources": ["*", "pods/*"]}, *rules[1:]]},
        {"rules": [{**rules[0], "resources": ["pods/*"]}, *rules[1:]]},
        {"namespaceSelector": {}},
        {"namespaceSelector": {"matchExpressions": selector["matchExpressions"][::-1]}},
        {"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}},
        {"namespaceSelector": {"matchExpressions": [{"key": "tier", "operator": "NotIn", "values": ["dev"]}]}},
        {"matchConditions": []},
        {"timeoutSeconds": 30},
    ]
    for change in wider:
        assert found(edited(**change)) == set(), change
    assert find_drift([{**EXPECTED[0], "failurePolicy": "Ignore"}], edited(failurePolicy="Ignore")) == ()


def test_without_the_rendered_configuration_the_webhook_must_receive_pods() -> None:
    assert find_drift(MINIMAL_WEBHOOKS[KIND], edited(failurePolicy="Ignore", matchConditions=[])) == ()
    assert [gap.setting for gap in find_drift(MINIMAL_WEBHOOKS[KIND], {"webhooks": []})] == ["missing"]
    (gap,) = find_drift(MINIMAL_WEBHOOKS[KIND], edited(rules=[NODES]))
    assert str(gap) == f"{VALIDATING_WEBHOOK}: rules no longer have CREATE pods/v1 and 3 more"


@pytest.mark.parametrize("text", ["", "[]", "a: {}", "a: [{}]", "a: [", "a: b"])
def test_an_invalid_file_of_rendered_webhooks_is_refused(tmp_path: Path, text: str) -> None:
    path = tmp_path / "webhooks.yaml"
    path.write_text(text, encoding="utf-8")
    with pytest.raises(Invalid) as caught:
        read_rendered(path)
    assert caught.value.reason.code is Code.INVALID_FILE
    assert "webhooks by the kind" in caught.value.reason.expected


OPEN = {**PINS[0], "failurePolicy": "Ignore", "timeoutSeconds": 10, "reinvocationPolicy": "IfNeeded"}


@pytest.mark.parametrize(
    ("setting_name", "change"),
    [
        ("timeoutSeconds", {"timeoutSeconds": 1}),
        ("admissionReviewVersions", {"admissionReviewVersions": ["v9"]}),
        ("caBundle", {}),
        ("reinvocationPolicy", {"reinvocationPolicy": "Never"}),
    ],
)
def test_a_field_that_breaks_calls_is_drift_under_failure_policy_ignore(setting_name: str, change: dict[str, Any]) -> None:
    def verifies(bundle: str) -> bool:
        return setting_name != "caBundle" or bundle == "right"

    for policy, found in (
        ("Ignore", [setting_name]),
        ("Fail", [setting_name] if setting_name == "reinvocationPolicy" else []),
    ):
        rendered = {**OPEN, "failurePolicy": policy}
        right = {**rendered, "clientConfig": {**rendered["clientConfig"], "caBundle": "right"}}
        assert find_drift([rendered], {"webhooks": [right]}, verifies) == ()
        live = {**rendered, **change}
        assert [gap.setting for gap in find_drift([rendered], {"webhooks": [live]}, verifies)] == found
    assert find_drift([OPEN], {"webhooks": [{**OPEN, "timeoutSeconds": 30, "admissionReviewVersions": ["v1", "v9"]}]}) == ()
