"""Lints a single object among the objects of a cluster, for the warnings of `kubectl apply` and for its status.

A cluster policy is compared only with cluster policies, and a TrustPolicy also with the policies of its namespace. So a
tenant learns nothing about foreign namespaces, and cannot cause findings in cluster policies.

The webhook and the operator create a `ClusterLint` and call `check`. Tenants write the policies that it compares, so a
check may take only a limited number of steps (`work.py`). The command `sigward lint` has no such limit.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct

from controller.base.errors import Invalid, Reason, Undecided
from controller.base.settings import Limits
from controller.policy.api.files import ADVISORY_FEED, POLICY_KINDS, TRUST_EXCEPTION, TRUST_ROOT, Document
from controller.policy.api.resources import TrustPolicyResource
from controller.policy.compile.compiled import CompiledPolicy, PolicyId, Snapshot
from controller.policy.compile.exceptions import compile_exception
from controller.policy.compile.policy import compile_new_policy, policy_id
from controller.policy.compile.roots import Roots, read_root, root_problems
from controller.policy.lint import (
    authorities,
    conflicts,
    copies,
    expressions,
    feeds,
    fingerprints,
    image_conditions,
    matching,
    modes,
    requirements,
    trust_roots,
    work,
)
from controller.policy.lint.finding import LintedPolicy, LintFinding, LintSeverity, finding
from controller.policy.lint.revoked_keys import RevokedKeys

_CLUSTER_SCOPE: Final = ""
"""The namespace in the ID of a cluster-scoped object."""
_CLUSTER_FACTOR: Final = 20
"""Cluster-scoped objects get this many times `lint_steps`, because administrators write them, and not tenants."""


class LintResult(Struct, frozen=True):
    """The findings of an object, the most severe first. `incomplete` says why rules were left out; empty if none was."""

    findings: tuple[LintFinding, ...]
    incomplete: str = ""


class ClusterLint:
    """Lints objects of a cluster. It is not thread-safe.

    Args:
        documents: The objects of the cluster, with the Secrets and ConfigMaps that they name.
        snapshot: The policies in force.
        limits: `lint_steps`, and the limits of policies.
        soon: Report keys and certificates that expire within this time (seconds).
        remap: `Settings.copies_with_one_name`.
    """

    def __init__(
        self,
        documents: Sequence[Document],
        snapshot: Snapshot,
        limits: Limits,
        soon: float,
        remap: Mapping[str, str] = copies.NO_COPIES,
    ) -> None:
        self._documents = documents
        self._limits = limits
        self._soon = soon
        self._remap = remap
        self._snapshot = snapshot
        self._compiled_policies = {policy.id: policy for policy in snapshot.policies}
        # The valid policies by namespace: as documents, and parsed. `_policies_in` parses them on demand.
        self._valid_documents: dict[str, dict[PolicyId, Document]] = {}
        self._parsed_policies: dict[str, list[LintedPolicy]] = {}
        for document in documents:
            if document.kind not in POLICY_KINDS:
                continue
            compiled = self._compiled_policies.get(policy_id(document))
            if compiled is not None and compiled.invalid_reason is None:
                self._valid_documents.setdefault(compiled.id.namespace, {})[compiled.id] = document

    def check(self, document: Document, now: float) -> LintResult:
        """Lint a stored object, or a new version that replaces it."""
        findings: dict[LintFinding, None] = {}  # a set that keeps its order
        incomplete = ""
        try:
            factor = 1 if policy_id(document).namespace else _CLUSTER_FACTOR
            with work.limited(self._limits.lint_steps * factor):
                for new_finding in self._check_document(document, now):  # one by one, to keep those from before an error
                    findings[new_finding] = None
        except Invalid as error:
            findings[finding(document, "invalid", "spec", str(error.reason))] = None
        except Undecided as error:  # raised by `work.spend` when the steps are used up
            incomplete = error.reason.message
        by_severity = sorted(findings, key=lambda reported: list(LintSeverity).index(reported.severity))
        return LintResult(tuple(by_severity), incomplete)

    @cached_property
    def _roots(self) -> Roots:
        return Roots.read(self._documents, self._limits)

    @cached_property
    def _revoked_keys(self) -> RevokedKeys:
        return RevokedKeys(self._snapshot.policies)

    def _policies_in(self, namespace: str) -> list[LintedPolicy]:
        """Return the valid policies of a namespace, or of `_CLUSTER_SCOPE`. They are parsed at the first call."""
        if namespace not in self._parsed_policies:
            valid = self._valid_documents.get(namespace, {})
            self._parsed_policies[namespace] = [
                _parse(document, self._compiled_policies[name]) for name, document in valid.items()
            ]
        return self._parsed_policies[namespace]

    def _check_document(self, document: Document, now: float) -> Iterator[LintFinding]:
        if document.kind == TRUST_EXCEPTION:
            compiled = compile_exception(document, self._limits)
            yield from conflicts.check_exception(document, compiled, self._compiled_policies.values(), now)
        elif document.kind == TRUST_ROOT:
            yield from self._check_trust_root(document)
        elif document.kind == ADVISORY_FEED:
            yield from feeds.check(
                document, self._snapshot.named_feeds, self._revoked_keys, self._roots, self._limits, now, self._soon
            )
        elif document.kind in POLICY_KINDS:
            yield from self._check_policy(document, now)

    def _check_trust_root(self, document: Document) -> Iterator[LintFinding]:
        yield from trust_roots.check(document, self._roots.data, self._limits)
        root_or_reason = read_root(document, self._limits, self._roots.data)
        if isinstance(root_or_reason, Reason):
            yield finding(document, "trust-unavailable", "spec", root_or_reason.message)
        feed_documents = [each for each in self._documents if each.kind == ADVISORY_FEED]
        all_policies: list[Document] = []
        for documents_by_id in self._valid_documents.values():
            all_policies += documents_by_id.values()
        yield from conflicts.unused_roots(all_policies, [document, *feed_documents])

    def _check_policy(self, document: Document, now: float) -> Iterator[LintFinding]:
        """Check a policy. Cheap rules come first, so that their findings are reported even if the steps run out."""
        checked_id = policy_id(document)
        # The stored version is already compiled in the snapshot. A new version, from the webhook, is compiled here.
        stored_document = self._valid_documents.get(checked_id.namespace, {}).get(checked_id)
        if document is stored_document:
            compiled = self._compiled_policies[checked_id]
        else:
            compiled = compile_new_policy(document, self._limits, self._roots)
        policy = _parse(document, compiled)
        other_policies: list[LintedPolicy] = []
        for namespace in sorted({_CLUSTER_SCOPE, checked_id.namespace}):
            other_policies += [other for other in self._policies_in(namespace) if other.compiled.id != checked_id]
        yield from self._revoked_keys.check(policy)
        yield from fingerprints.check(policy, [policy, *other_policies], self._roots.data)
        yield from authorities.unavailable_keys(policy)
        yield from self._unavailable_roots(policy)
        yield from feeds.unknown_names(policy, self._snapshot.feeds)
        yield from matching.check(policy, [policy, *other_policies])
        yield from requirements.check(policy, now)
        yield from authorities.check(policy, self._revoked_keys, now, self._soon)
        yield from expressions.check(policy, self._limits)
        yield from image_conditions.check(policy, self._limits)
        yield from copies.check(policy, [policy, *other_policies], self._remap)
        yield from conflicts.check_policy(policy, other_policies)
        yield from modes.check(policy, other_policies)

    def _unavailable_roots(self, policy: LintedPolicy) -> Iterator[LintFinding]:
        """Report authorities whose trusted root is missing, invalid, or does not have the required log.

        Roots from TUF repositories are left out, because lint fetches nothing. The policy's status condition `Ready` covers
        them.
        """
        for index, authority in enumerate(policy.spec.authorities):
            # This call must come first: it loads the root, and only a loaded TUF root is in `tuf_repositories`.
            problems = root_problems([authority], self._roots)
            root_name = authority.keyless.trust_root if authority.keyless else authority.trust_root
            if root_name not in self._roots.tuf_repositories:
                for problem in problems:
                    found = str(problem).removeprefix(f"{problem.field}: ")
                    yield policy.finding("trust-unavailable", f"spec.authorities[{index}]", found)


def _parse(document: Document, compiled: CompiledPolicy) -> LintedPolicy:
    return LintedPolicy(document, TrustPolicyResource.model_validate(document.value).spec, compiled)
