"""Finds the policies that may match the same images as a policy, so that `lint` need not compare every pair."""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import Final

from controller.policy.lint.finding import LintedPolicy

_CLUSTER_SCOPE: Final = ""
"""The namespace in the ID of a cluster policy."""


class Neighbors:
    """An index of policies by their namespace and by the *prefix* of their image patterns: the text before the first `*`.

    Two patterns can match the same name only if the longer prefix begins with the shorter prefix. So `ghcr.io/acme/**` is a
    neighbor of `ghcr.io/**`, but not of `ghcr.io/corp/*`.
    """

    def __init__(self, policies: Sequence[LintedPolicy]) -> None:
        self._indexes: dict[str, dict[str, list[int]]] = {}  # prefix -> namespace -> indexes in `policies`
        for index, policy in enumerate(policies):
            for prefix in _pattern_prefixes(policy):
                by_namespace = self._indexes.setdefault(prefix, {})
                by_namespace.setdefault(policy.compiled.id.namespace, []).append(index)
        self._sorted_prefixes = sorted(self._indexes)

    def find_indexes(self, policy: LintedPolicy) -> list[int]:
        """Return the indexes of the policies that may match the same image as `policy`, including `policy` itself."""
        policy_namespace = policy.compiled.id.namespace
        indexes: set[int] = set()
        for prefix in _pattern_prefixes(policy):
            for related_prefix in self._related_prefixes(prefix):
                by_namespace = self._indexes[related_prefix]
                # A cluster policy applies together with the policies of every namespace. A TrustPolicy applies together
                # with the policies of its namespace and the cluster policies.
                namespaces = (
                    by_namespace.keys() if policy_namespace == _CLUSTER_SCOPE else (policy_namespace, _CLUSTER_SCOPE)
                )
                for namespace in namespaces:
                    indexes.update(by_namespace.get(namespace, ()))
        return sorted(indexes)

    def _related_prefixes(self, prefix: str) -> Iterator[str]:
        """Yield the known prefixes with which `prefix` begins, and then the known prefixes that begin with `prefix`."""
        for length in range(len(prefix)):
            if prefix[:length] in self._indexes:
                yield prefix[:length]
        # In sorted order, all strings that begin with `prefix` are adjacent.
        position = bisect_left(self._sorted_prefixes, prefix)
        while position < len(self._sorted_prefixes) and self._sorted_prefixes[position].startswith(prefix):
            yield self._sorted_prefixes[position]
            position += 1


def _pattern_prefixes(policy: LintedPolicy) -> set[str]:
    return {pattern.partition("*")[0] for pattern in policy.spec.match.images}
