"""The index finds the same policies as a scan, and skips the policies of unrelated teams."""

import itertools
from collections import Counter
from typing import Any

import pytest

from controller.base.model.image_pattern import ImagePattern
from controller.base.model.reference import Reference
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import Candidates, PolicyIndex, PolicySelector
from controller.policy.api.selectors import Selector
from controller.policy.compile.compiled import Snapshot
from tests.support.builders.policies import LIMITS, namespace, policy_document, snapshot_of, spec

NAME = "kubernetes.io/metadata.name"
TEAMS = [f"team-{number}" for number in range(40)]


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> Counter[type]:
    """How often patterns and selectors were evaluated."""
    counts: Counter[type] = Counter()
    for kind in (ImagePattern, Selector):

        def matches(self: Any, value: Any, real: Any = kind.matches) -> Any:
            counts[type(self)] += 1
            return real(self, value)

        monkeypatch.setattr(kind, "matches", matches)
    return counts


def selected(current: Snapshot, image: str, name: str) -> list[str]:
    reference, candidates = PolicyIndex(current.policies).match(image, name)
    matched = PolicySelector(Workload(name, {}, "Pod"), current, LIMITS, None).select(candidates, image, reference)
    return [each.id.name for each in matched.all]


def test_patterns_for_other_repositories_are_not_evaluated(calls: Counter[type]) -> None:
    current = snapshot_of(*(policy_document(spec(match={"images": [f"r.example/{team}/**"]}), team) for team in TEAMS))
    assert selected(current, "r.example/team-7/web", "shop") == ["team-7"]
    assert calls[ImagePattern] == 1


def test_selectors_for_other_namespaces_are_not_evaluated(calls: Counter[type]) -> None:
    matches = {
        team: {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"env": "prod", "team": team}}} for team in TEAMS
    }
    policies = [policy_document(spec(match=match), team) for team, match in matches.items()]
    current = snapshot_of(*policies, namespace("shop", env="prod", team="team-7"))
    assert selected(current, "r.example/web", "shop") == ["team-7"]
    assert calls == {ImagePattern: 1, Selector: 2}
    assert selected(current, "r.example/web", "unknown") == sorted(TEAMS)


def test_only_namespaces_without_policies_share_a_cache_entry(calls: Counter[type]) -> None:
    index = PolicyIndex(
        snapshot_of(policy_document(spec()), policy_document(spec(), "own", namespace="shop")).policies, cache_entries=2
    )

    def names(name: str) -> list[str]:
        return [each.id.name for each in index.match("registry.example.com/shop/web", name)[1]]

    assert all(names(team) == ["corp"] for team in TEAMS)
    assert calls[ImagePattern] == 1
    assert (names("shop"), names("other")) == (["corp", "own"], ["corp"])


def expression(key: str, operator: str, *values: str) -> dict[str, Any]:
    return {"matchExpressions": [{"key": key, "operator": operator, **({"values": list(values)} if values else {})}]}


def test_the_index_selects_the_same_policies_as_a_scan() -> None:
    patterns = [["*/**"], ["r.example/a"], ["r.example/a*", "r.example/a/**"], ["*.example/*/b", "q.example/a"], ["NO"]]
    selectors = [
        {},
        {"matchLabels": {"team": "a", "env": "prod"}},
        {"matchLabels": {"team": ""}},
        expression("team", "In", "a", "b"),
        expression("team", "NotIn", "a"),
        expression("team", "DoesNotExist"),
        expression(NAME, "In", "b", "unknown"),
        expression("team", "Invalid"),
    ]
    extras: list[dict[str, Any]] = [
        {},
        {"excludeImages": ["r.example/a/b"]},
        {"objectSelector": expression("app", "Exists")},
    ]
    current = snapshot_of(
        *(
            policy_document(spec(match={"images": images, "namespaceSelector": selector, **extra}), f"p{number}")
            for number, (images, selector, extra) in enumerate(itertools.product(patterns, selectors, extras))
        ),
        policy_document(spec(match={"images": ["r.example/a/**"]}), "own", namespace="a"),
        namespace("a", team="a", env="prod"),
        namespace("b", team="b", **{NAME: "forged"}),
        namespace("c", team=""),
        namespace("d"),
    )
    index, different = PolicyIndex(current.policies, 100), set()
    images = ["r.example/a", "r.example/ab", "r.example/a/b", "r.example/a/c", "q.example/a", "q.example/x/b", "x.io/a"]
    for image, name, kind in itertools.product(images, ["b", "a", "c", "d", "unknown", ""], ["Pod", ""]):
        reference, found = Reference.parse(image), index.match(image, name)[1]
        here = (each for each in current.policies if each.scope.namespace in {"", name})
        scanned = tuple(each for each in here if each.scope.matches(reference.repository))
        selector = PolicySelector(Workload(name, {"app": "web"}, kind), current, LIMITS, None)
        expected = selector.select(Candidates(namespaced=scanned), image, reference)
        assert tuple(found) == scanned
        assert selector.select(found, image, reference) == expected
        different.add(expected.key)
    assert len(different) > 30
