"""Evaluation of label selectors, as in Kubernetes (apimachinery, LabelSelector)."""

from collections.abc import Mapping
from typing import Self

from msgspec import Struct

from controller.policy.api.resources import LabelSelector


class Expression(Struct, frozen=True):
    """A condition for a label. `operator` is In, NotIn, Exists or DoesNotExist; `values` is empty for the last two."""

    key: str
    operator: str
    values: frozenset[str]

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether the labels meet the condition. As in Kubernetes, NotIn is true for an absent label."""
        match self.operator:
            case "In":
                return labels.get(self.key) in self.values
            case "NotIn":
                return labels.get(self.key) not in self.values
            case "Exists":
                return self.key in labels
            case _:  # DoesNotExist
                return self.key not in labels


class Selector(Struct, frozen=True):
    """A label selector. Without expressions it matches everything."""

    expressions: tuple[Expression, ...]

    @classmethod
    def of(cls, selector: LabelSelector) -> Self:
        """Turn `matchLabels` into In expressions, as Kubernetes does, and add `matchExpressions`."""
        expressions = [Expression(key, "In", frozenset({value})) for key, value in sorted(selector.match_labels.items())]
        expressions += [
            Expression(expression.key, expression.operator.value, frozenset(expression.values))
            for expression in selector.match_expressions
        ]
        return cls(tuple(expressions))

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether all expressions are true."""
        return all(expression.matches(labels) for expression in self.expressions)

    @property
    def keys(self) -> frozenset[str]:
        """The keys of the labels in the expressions."""
        return frozenset(expression.key for expression in self.expressions)
