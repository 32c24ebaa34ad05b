"""Each drift of a webhook configuration has a command that repairs it and changes nothing else."""

import shlex
from typing import Any

import jsonpatch
import pytest
import yaml

from controller.operator.webhooks.drift import VALIDATING_WEBHOOK, Difference, find_drift
from controller.operator.webhooks.repairs import UPGRADE, with_repairs
from tests.support.scenes.webhook_drift import EXPECTED, KIND, NODES, PINS, RENDERED, edited, of_the_gate

OWNER = "team.example/verified"
SELECTOR = of_the_gate("namespaceSelector")
RULES = of_the_gate("rules")
NAMES, TIER = SELECTOR["matchExpressions"]
CHANGES, *FURTHER_CONDITIONS = of_the_gate("matchConditions")
EDITS: dict[str, dict[str, Any]] = {
    "failurePolicy": {"failurePolicy": "Ignore"},
    "matchPolicy": {"matchPolicy": "Exact"},
    "objectSelector": {"objectSelector": {"matchLabels": {OWNER: "yes"}}},
    "namespaceSelector, a label": {"namespaceSelector": {**SELECTOR, "matchLabels": {OWNER: "yes"}}},
    "namespaceSelector, an expression": {
        "namespaceSelector": {"matchExpressions": [NAMES, {"key": "a~b/c", "operator": "Exists"}, TIER]}
    },
    "namespaceSelector, a namespace": {
        "namespaceSelector": {"matchExpressions": [{**NAMES, "values": [*NAMES["values"], "shop"]}, TIER]}
    },
    "matchConditions, added": {
        "matchConditions": [
            {"name": "first", "expression": "request.userInfo.username != 'it''s'"},
            CHANGES,
            *FURTHER_CONDITIONS,
            {"name": "last", "expression": "false"},
        ]
    },
    "matchConditions, changed": {"matchConditions": [{**CHANGES, "expression": "false"}, *FURTHER_CONDITIONS]},
    "rules, none": {"rules": []},
    "rules, fewer": {"rules": [{**RULES[0], "operations": ["CREATE"]}, *RULES[1:]]},
    "clientConfig, a URL": {"clientConfig": {"url": "https://elsewhere.example.com/allow", "caBundle": "QQ=="}},
    "clientConfig, a Service": {"clientConfig": {"service": {"name": "other", "namespace": "shop"}, "caBundle": "QQ=="}},
}


def repaired(expected: Any, live: dict[str, Any]) -> tuple[Difference, ...]:
    return with_repairs(find_drift(expected, live), KIND, "sigward", expected, live)


def run(command: str, live: dict[str, Any]) -> dict[str, Any]:
    """Apply a JSON patch, as `kubectl patch --type=json` does."""
    program, verb, kind, name, patch_type, flag, patch = shlex.split(command)
    assert (program, verb, kind, name) == ("kubectl", "patch", KIND.lower(), "sigward")
    assert (patch_type, flag) == ("--type=json", "-p")
    result: dict[str, Any] = jsonpatch.apply_patch(live, patch)
    return result


@pytest.mark.parametrize("edit", EDITS)
def test_the_command_restores_the_rendered_configuration(edit: str) -> None:
    live = edited(**EDITS[edit])
    (difference,) = repaired(EXPECTED, live)
    assert difference.setting == edit.partition(",")[0]
    after = run(difference.repair, live)
    bundle = after["webhooks"][0]["clientConfig"].pop("caBundle", "QQ==")
    if after["webhooks"][0]["namespaceSelector"].get("matchLabels") == {}:
        del after["webhooks"][0]["namespaceSelector"]["matchLabels"]  # as the API server stores it
    assert (after, bundle) == (RENDERED, "QQ=="), "its owner's bundle is left alone"


def test_an_added_rule_that_covers_more_resources_is_kept() -> None:
    live = edited(rules=[{**RULES[0], "operations": ["CREATE"]}, *RULES[1:], NODES])
    (difference,) = repaired(EXPECTED, live)
    after = run(difference.repair, live)
    assert find_drift(EXPECTED, after) == ()
    assert NODES in after["webhooks"][0]["rules"]


@pytest.mark.parametrize("field", ["failurePolicy", "objectSelector"])
def test_the_command_changes_no_other_webhook(field: str) -> None:
    """The order of the webhooks may change before the command runs."""
    live = edited(**EDITS[field])
    (difference,) = repaired(EXPECTED, live)
    with pytest.raises(jsonpatch.JsonPatchTestFailed):
        run(difference.repair, {**live, "webhooks": live["webhooks"][::-1]})


def test_several_differences_are_repaired_one_after_the_other() -> None:
    live = edited(**EDITS["objectSelector"], **EDITS["matchConditions, added"], **EDITS["failurePolicy"])
    found = repaired(EXPECTED, live)
    assert len(found) == 3
    for difference in found:
        live = run(difference.repair, live)
    assert find_drift(EXPECTED, live) == ()


@pytest.mark.parametrize(
    "change", [{"timeoutSeconds": 1}, {"admissionReviewVersions": ["v9"]}, {"reinvocationPolicy": "Never"}]
)
def test_a_setting_that_makes_calls_fail_is_repaired_if_the_webhook_ignores_failures(change: dict[str, Any]) -> None:
    live = {"webhooks": [{**PINS[0], **change}]}
    (difference,) = repaired(PINS, live)
    assert run(difference.repair, live) == {"webhooks": [dict(PINS[0])]}


def test_a_missing_webhook_is_restored_by_an_upgrade() -> None:
    for live in ({**RENDERED, "webhooks": []}, None):
        assert {
            difference.repair for difference in with_repairs(find_drift(EXPECTED, live), KIND, "sigward", EXPECTED, live)
        } == {UPGRADE}


def test_the_repair_of_an_unusable_ca_bundle_names_its_setting() -> None:
    live = {"webhooks": [dict(PINS[0])]}
    found = find_drift(PINS, live, lambda _: False)
    (difference,) = with_repairs(found, "MutatingWebhookConfiguration", "sigward", PINS, live)
    assert "tls.caBundle" in difference.repair


def test_the_command_is_one_line_with_the_same_meaning_in_every_shell() -> None:
    """A single pair of apostrophes, and only printable ASCII between them."""
    hostile = "request.namespace != 'a' && '$(id) `id` \\ \n \u202e' != \"\""
    (difference,) = repaired(EXPECTED, edited(objectSelector={"matchLabels": {OWNER: "yes"}}))
    assert difference.repair.count("'") == 2
    rendered = [{**EXPECTED[0], "matchConditions": [{"name": "n", "expression": hostile}]}, *EXPECTED[1:]]
    (difference,) = repaired(rendered, edited(matchConditions=[{"name": "n", "expression": "false"}]))
    assert difference.repair.count("'") == 2
    assert difference.repair.isascii()
    assert difference.repair.isprintable()
    after = run(difference.repair, edited(matchConditions=[{"name": "n", "expression": "false"}]))
    assert after["webhooks"][0]["matchConditions"][0]["expression"] == hostile
    assert VALIDATING_WEBHOOK in difference.repair


def test_kubectl_reads_the_patch_as_yaml() -> None:
    """YAML has no surrogate pairs."""
    expression = "request.name != '\N{LOCK}\N{LATIN SMALL LETTER E WITH ACUTE}\x7f'"
    rendered = [{**EXPECTED[0], "matchConditions": [{"name": "n", "expression": expression}]}, *EXPECTED[1:]]
    (difference,) = repaired(rendered, edited(matchConditions=[{"name": "n", "expression": "false"}]))
    patch = yaml.safe_load(shlex.split(difference.repair)[-1])
    assert patch[-1]["value"]["expression"] == expression
