"""Commands that restore a webhook configuration in the cluster (*live*) to the form that the Helm chart *rendered*. No I/O.

`helm upgrade` restores a missing webhook or a missing configuration. It does not undo every edit: Helm keeps fields that
were added to the object, such as an `objectSelector`, and Helm 4 stops with a conflict at a field that a different client
changed. So the command for an edit is a `kubectl patch`. The operator never runs it, because the edit may be deliberate:
a "break-glass" that turns the webhook off in an emergency.
"""

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from controller.base.structs import replace
from controller.operator.webhooks.drift import Difference, Hook, as_wide, covers, expressions

Operation = Mapping[str, Any]
"""An operation of a JSON patch (RFC 6902)."""

UPGRADE: Final = "run helm upgrade, or sync the chart with the tool that installed it"
_CA_BUNDLE_ADVICE: Final = (
    "put the CA of the serving certificate into caBundle: with cert-manager its cainjector does that, "
    "else set tls.caBundle and run helm upgrade"
)
_LAST_ESCAPE: Final = 0xFFFF
"""The highest code point that a single JSON escape (backslash, `u` and four hex digits) can express."""
_DEFAULTS: Final[Hook] = {"failurePolicy": "Fail", "matchPolicy": "Equivalent", "timeoutSeconds": 10}
"""The defaults of Kubernetes for fields that a webhook leaves out (ValidatingWebhook v1)."""


def with_repairs(
    differences: Iterable[Difference], kind: str, name: str, expected: Sequence[Hook], live: Mapping[str, Any] | None
) -> tuple[Difference, ...]:
    """Return the differences with their field `repair` filled in: a command or advice.

    Args:
        differences: The result of `find_drift`.
        kind: The kind of the webhook configuration.
        name: The name of the webhook configuration.
        expected: The webhooks as the chart rendered them.
        live: The configuration in the cluster; None if it does not exist.
    """
    rendered = {hook["name"]: hook for hook in expected}
    live_hooks = (live or {}).get("webhooks") or ()
    live_names = [hook.get("name") if isinstance(hook, dict) else None for hook in live_hooks]

    def repair(difference: Difference) -> str:
        if difference.setting == "missing" or live is None:
            return UPGRADE
        if difference.setting == "caBundle":
            return _CA_BUNDLE_ADVICE
        position = live_names.index(difference.webhook)
        path = f"/webhooks/{position}"
        operations_for = _REPAIRS.get(difference.setting, _restore_value)
        changes = operations_for(difference.setting, path, rendered[difference.webhook], live_hooks[position])
        # A JSON patch addresses a webhook by its position. The test makes it fail if the order has changed since.
        return _patch_command(kind, name, [_test_operation(f"{path}/name", difference.webhook), *changes])

    return tuple(replace(difference, repair=repair(difference)) for difference in differences)


def _patch_command(kind: str, name: str, operations: Sequence[Operation]) -> str:
    """Return a command line. The patch has no apostrophe, so that single quotes around it work in every shell."""
    text = json.dumps(operations, separators=(",", ":"), ensure_ascii=False)
    patch = "".join(character if _is_literal(character) else f"\\u{ord(character):04x}" for character in text)
    return f"kubectl patch {kind.lower()} {shlex.quote(name)} --type=json -p {shlex.quote(patch)}"


def _is_literal(character: str) -> bool:
    """Return whether a character is written into the patch as it is, without an escape.

    That is so for printable ASCII except the apostrophe, and for characters above U+FFFF. JSON would escape those as a pair
    of surrogates, which the YAML parser of kubectl rejects.
    """
    return (" " <= character <= "~" and character != "'") or ord(character) > _LAST_ESCAPE


def _test_operation(path: str, value: Any) -> Operation:
    """Return an operation that makes the whole patch fail if the value at `path` is different."""
    return {"op": "test", "path": path, "value": value}


def _restore_value(field: str, path: str, expected: Hook, _: Hook) -> Iterator[Operation]:
    """Set a field to its rendered value, or to the default of Kubernetes."""
    yield {"op": "replace", "path": f"{path}/{field}", "value": expected.get(field, _DEFAULTS.get(field))}


def _restore_rules(field: str, path: str, expected: Hook, live: Hook) -> Iterator[Operation]:
    """Restore the rendered rules. If additional rules were added by hand, keep them, and add only the missing rules."""
    # `covers(webhook, rules)` says that the webhook receives every request that the rules name.
    live_has_no_extra_rules = covers(expected, live.get(field) or ())
    if live_has_no_extra_rules:  # on an existing field, the JSON patch operation `add` replaces the value
        yield {"op": "add", "path": f"{path}/{field}", "value": expected[field]}
        return
    for rule in expected[field]:
        if not covers(live, [rule]):
            yield {"op": "add", "path": f"{path}/{field}/-", "value": rule}


def _restore_selector(field: str, path: str, expected: Hook, live: Hook) -> Iterator[Operation]:
    """Remove the requirements that were added. If a rendered requirement was changed, restore the whole selector."""
    rendered, live_selector = expected.get(field) or {}, live[field]
    if not rendered:
        yield {"op": "remove", "path": f"{path}/{field}"}
        return
    labels, requirements = live_selector.get("matchLabels") or {}, live_selector.get("matchExpressions") or []
    # `as_wide(a, b)` says that selector `a` selects everything that `b` does. So a label or a requirement was added if it
    # alone excludes an object that the rendered selector selects.
    added_labels = [key for key, value in labels.items() if not as_wide({"matchLabels": {key: value}}, rendered)]
    added_positions = []
    for position, requirement in enumerate(requirements):
        if not as_wide({"matchExpressions": [requirement]}, rendered):
            added_positions.append(position)
    remaining = {
        "matchLabels": {key: value for key, value in labels.items() if key not in added_labels},
        "matchExpressions": [
            requirement for position, requirement in enumerate(requirements) if position not in added_positions
        ],
    }
    # An edited requirement looks like an added requirement. Removing it would send objects to the webhook that the chart
    # excludes, perhaps Pods that Sigward needs to start.
    if not as_wide(rendered, remaining):
        yield {"op": "replace", "path": f"{path}/{field}", "value": rendered}
        return
    for key in added_labels:
        yield {"op": "remove", "path": f"{path}/{field}/matchLabels/{_escaped(key)}"}
    for position in reversed(added_positions):  # from the end, so that a removal does not shift the other positions
        item = f"{path}/{field}/matchExpressions/{position}"
        yield _test_operation(item, requirements[position])
        yield {"op": "remove", "path": item}


def _restore_conditions(field: str, path: str, expected: Hook, live: Hook) -> Iterator[Operation]:
    """Remove the conditions that were added, and restore the conditions that were changed."""
    rendered = {entry["name"]: entry for entry in expected.get(field) or ()}
    # From the end, so that a removal does not shift the other positions.
    for position, condition in reversed(list(enumerate(live[field]))):
        # `expressions` returns a set of CEL strings. So a condition with a rendered expression is kept, whatever its name.
        is_as_rendered = expressions([condition]) <= expressions(rendered.values())
        if is_as_rendered:
            continue
        item, name = f"{path}/{field}/{position}", condition["name"]
        yield _test_operation(f"{item}/name", name)
        if name in rendered:
            yield {"op": "replace", "path": item, "value": rendered[name]}
        else:
            yield {"op": "remove", "path": item}


def _restore_service(field: str, path: str, expected: Hook, live: Hook) -> Iterator[Operation]:
    """Send requests to the rendered Service again. Keep `caBundle`: the operator or cert-manager writes it."""
    if "url" in live[field]:
        yield {"op": "remove", "path": f"{path}/{field}/url"}
    yield {"op": "add", "path": f"{path}/{field}/service", "value": expected[field]["service"]}


def _escaped(key: str) -> str:
    """Escape a key for a JSON pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")


_REPAIRS: Final[Mapping[str, Callable[[str, str, Hook, Hook], Iterator[Operation]]]] = {
    "rules": _restore_rules,
    "namespaceSelector": _restore_selector,
    "objectSelector": _restore_selector,
    "matchConditions": _restore_conditions,
    "clientConfig": _restore_service,
}
"""Repairs by the field that differs. `_restore_value` repairs all remaining fields.

Each receives the field, the JSON pointer of the webhook, the rendered webhook and the live webhook.
"""
