"""The findings of `lint` as the condition `LintPassed` of policies, trust roots and exceptions.

Statuses are calculated after every change, and linting all objects every time would be slow. So a condition is cached
with its "inputs": everything that the findings of its object depend on. An object is linted again when its inputs differ.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from controller.base.settings import Limits
from controller.policy.api.files import CONFIG_MAP, POLICY_KINDS, SECRET, TRUST_EXCEPTION, Document
from controller.policy.api.status import LINT_PASSED
from controller.policy.compile.compiled import PolicyId, Snapshot
from controller.policy.compile.policy import policy_id
from controller.policy.lint.cluster import ClusterLint, LintResult
from controller.policy.lint.finding import LintSeverity

_LONGEST_MESSAGE: Final = 2000
_REPEAT: Final = 3600
"""Seconds after which unchanged objects are linted again, because some rules depend on the time."""
_LOG: Final = logging.getLogger("sigward.status")

Condition = Mapping[str, Any]


class _CachedCondition(Struct, frozen=True):
    inputs: Hashable
    condition: Condition


class LintConditions:
    """Lints an object again if its findings may have changed.

    `warn_before` is how many seconds before its expiry a key or an exception is reported as expiring soon. `remap` is
    `Settings.copies_with_one_name`.
    """

    def __init__(self, limits: Limits, warn_before: float, remap: Mapping[str, str]) -> None:
        self._limits = limits
        self._warn_before = warn_before
        self._remap = remap
        self._cache: dict[PolicyId, _CachedCondition] = {}

    async def of(self, documents: Sequence[Document], snapshot: Snapshot, now: float) -> Mapping[PolicyId, Condition]:
        """Return the condition of every object. A `PolicyId` (kind, namespace, name) identifies objects of any kind here.

        An invalid policy gets no `LintPassed`, because its condition `Ready` already reports the error.
        """
        self._cache = await asyncio.to_thread(self._lint, documents, snapshot, now)
        return {object_id: cached.condition for object_id, cached in self._cache.items()}

    def _lint(self, documents: Sequence[Document], snapshot: Snapshot, now: float) -> dict[PolicyId, _CachedCondition]:
        """Return the new cache. It keeps the conditions with unchanged inputs."""
        lint = ClusterLint(documents, snapshot, self._limits, self._warn_before, self._remap)
        valid_policies = {policy.id: policy for policy in snapshot.policies if policy.invalid_reason is None}
        namespace_hashes = _hash_by_namespace(documents)
        cluster_scoped_hash = namespace_hashes.get("")
        all_objects_hash = hash(frozenset(namespace_hashes.items()))
        cache: dict[PolicyId, _CachedCondition] = {}
        for document in documents:
            object_id = policy_id(document)
            # Every object depends on its own content and on the current hour, so that its cache entry expires hourly.
            inputs: tuple[Hashable, ...] = (now // _REPEAT, document.content_hash_and_length)
            if object_id in valid_policies:
                # A policy depends on the cluster-scoped objects, the objects of its namespace, and its keys and roots.
                trust_fingerprints = (authority.verifier.fingerprint for authority in valid_policies[object_id].authorities)
                inputs += (cluster_scoped_hash, namespace_hashes.get(object_id.namespace), *trust_fingerprints)
            elif document.kind in {*POLICY_KINDS, SECRET, CONFIG_MAP}:
                continue  # invalid policies, Secrets and ConfigMaps get no condition
            else:
                # The findings of a trust root or an exception may depend on the policies of any namespace.
                inputs += (all_objects_hash,)
            cached = self._cache.get(object_id)
            if cached is None or cached.inputs != inputs:
                cached = _CachedCondition(inputs, _lint_object(lint, document, now))
            cache[object_id] = cached
        return cache


def _hash_by_namespace(documents: Sequence[Document]) -> dict[str, int]:
    """Return a hash of the objects per namespace; the namespace "" has the cluster-scoped objects.

    Exceptions are left out, because the findings of other objects never depend on an exception.
    """
    contents = defaultdict[str, set[Hashable]](set)
    for document in documents:
        if document.kind != TRUST_EXCEPTION:
            contents[document.namespace].add((document.kind, document.name, document.content_hash_and_length))
    return {namespace: hash(frozenset(objects)) for namespace, objects in contents.items()}


def _lint_object(lint: ClusterLint, document: Document, now: float) -> Condition:
    """Return the condition. Its reason is the most severe rule. Findings of severity `Info` appear only in its message."""
    try:
        linted = lint.check(document, now)
    except Exception:  # noqa: BLE001 - an error in a rule must not keep back the status of all objects
        _LOG.exception("%s %s could not be linted", document.kind, document.name)
        linted = LintResult(findings=(), incomplete="an internal error; see the operator's log")
    findings = linted.findings  # the most severe first
    if findings and findings[0].severity is not LintSeverity.INFO:
        status, reason = "False", findings[0].rule.title().replace("-", "")  # `some-rule` becomes `SomeRule`
    elif linted.incomplete:
        status, reason = "Unknown", "Incomplete"
    else:
        status, reason = "True", "NoMistakes"
    lines = [str(finding) for finding in findings]
    lines.append(linted.incomplete)  # why the lint is incomplete; usually empty
    message = "\n".join(line for line in lines if line)
    return {"type": LINT_PASSED, "status": status, "reason": reason, "message": message[:_LONGEST_MESSAGE]}
