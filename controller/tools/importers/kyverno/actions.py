"""Decides whether an imported `verifyImages` rule of Kyverno gets the mode Enforce.

The action (`Enforce` or `Audit`) can be set in `spec.validationFailureAction`, in a rule's `validate`, and in the items of
its `verifyImages`. Kyverno applies a single action to all items of a rule, and its versions choose it differently. In
current versions, a rule's action applies, or else that of `spec`. In earlier versions, the first rule with an action decides
for the whole policy, even if it verifies no images. The version is unknown here, so the strictest reading wins.

The meaning is from https://github.com/kyverno/kyverno/blob/main/pkg/engine/api/engineresponse.go.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from controller.tools.importers.source import Node
from controller.tools.importers.translation import Translation

_NAMESPACE: Final = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def enforces(action: Node) -> bool:
    """Whether an action is `Enforce`. The default is `Audit`."""
    return action.choice("Audit", "Enforce", "audit", "enforce").title() == "Enforce"


def is_enforced(run: Translation, spec: Node, rule: Node, check: Node) -> bool:
    """Whether any version of Kyverno refuses the images that fail the item `check` of a rule.

    If only some versions do, add a note to `run` that the imported policy may be stricter than the original.
    """
    default, rules = spec["validationFailureAction"], list(spec["rules"])
    # The action that each possible behavior of Kyverno would apply to this item.
    readings = [
        _first_action([rule]) or default,  # the rule decides
        _first_action(rules) or default,  # the first rule with an action decides
        _first_action(rules, only_first_item=True) or default,  # the same, by the first item of each rule
        check["failureAction"] or default,  # the item decides for itself
    ]
    enforcing = [action for action in readings if enforces(action)]
    if enforcing and len(enforcing) < len(readings):
        problem = f"the mode is Enforce, because Kyverno may apply {enforcing[0].path} to this item"
        run.stricter(check, problem, "set mode: Audit if your version of Kyverno admits its images")
    return bool(enforcing)


def overrides(spec: Node) -> Iterator[Node]:
    """Yield the overrides: entries that set another action for certain namespaces.

    The overrides of `spec` are always yielded. A `validate` rule can have overrides too. Earlier versions of Kyverno apply
    these to the whole policy. Such versions search the rules in order, and stop at the first rule that names an action.
    A rule's override is yielded only if it enforces, which is the strictest reading.
    """
    for rule in spec["rules"]:
        if rule["validate"].value:
            yield from (override for override in rule["validate"]["failureActionOverrides"] if enforces(override["action"]))
        # A version that reads only a rule's first item searches furthest, and so finds the most overrides.
        if _first_action([rule], only_first_item=True):
            break
    yield from spec["validationFailureActionOverrides"]


def note_preceding_action(run: Translation, spec: Node, override: Node) -> None:
    """Note that an enforcing override may have no effect in Kyverno, because the action of a rule precedes it."""
    actions = filter(None, (_first_action([rule]) for rule in spec["rules"]))
    if action := next((action for action in actions if not enforces(action)), None):
        problem = f"the mode is Enforce in these namespaces, although Kyverno may apply {action.path} first"
        run.stricter(override, problem, "use the mode Audit there if your version of Kyverno admits their images")


def exact_namespaces(override: Node) -> list[str]:
    """Return the namespaces of an override; none if it also depends on wildcards or labels."""
    names = list(override["namespaces"].texts())
    is_exact = not override["namespaceSelector"] and all(map(_NAMESPACE.fullmatch, names))
    return names if is_exact else []


def certainly_audits(spec: Node, namespaces: Sequence[str]) -> bool:
    """Whether an override with `Audit` takes effect in these namespaces, in every version of Kyverno.

    The action of a rule precedes the overrides of `spec`, and so may another override that enforces.
    """
    for rule in spec["rules"]:
        action = _first_action([rule])
        if action is not None and enforces(action):
            return False
    enforced = [exact_namespaces(override) for override in overrides(spec) if enforces(override["action"])]
    return all(names and set(names).isdisjoint(namespaces) for names in enforced)


def _first_action(rules: Sequence[Node], *, only_first_item: bool = False) -> Node | None:
    """Return the action of the first rule that has an action, or None. Within a rule, `Enforce` wins.

    With `only_first_item`, later items of a rule's `verifyImages` are ignored.
    """
    for rule in rules:
        validate, items = rule["validate"], list(rule["verifyImages"])
        if only_first_item:
            items = items[:1]
        sections = [section for section in (validate, *items) if section.value]
        actions = [section["failureAction"] for section in sections if section["failureAction"]]
        enforcing_actions = [action for action in actions if enforces(action)]
        if enforcing_actions:
            return enforcing_actions[0]
        if actions:
            return actions[0]
    return None
