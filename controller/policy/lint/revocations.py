"""Reports ways in which an image in `revoked.digests` could still start.

To compare an image with revoked digests, Sigward must resolve its tag, or read the entries of its index. If the registry
rejects Sigward's credentials, for example because the Pod has no pull secret, the result is unknown. If unknown results are
admitted, a user can start a revoked image by leaving out the pull secret. `revoked.requireAccess` prevents this: it treats
an unreadable image as revoked.
"""

from collections.abc import Iterable, Iterator
from itertools import product

from controller.policy.api.field_types import MODES_BY_STRICTNESS, OnUnavailable
from controller.policy.api.files import Document
from controller.policy.compile.compiled import CompiledPolicy, TrustException
from controller.policy.compile.requirements import CompiledAllowUnsigned
from controller.policy.lint.finding import LintedPolicy, LintFinding, finding
from controller.policy.lint.patterns import overlap

_RULE = "revocation-avoidable"


def check(policy: LintedPolicy) -> Iterator[LintFinding]:
    """Report a policy that denies a revoked digest, but admits an image if the registry rejects Sigward's credentials."""
    if not _revokes_without_require_access(policy.compiled):
        return
    if not policy.enforces_everywhere:
        # In mode Audit or Warn, a cluster policy still denies a revoked digest, but admits an unreadable image. A
        # TrustPolicy in these modes denies no image at all, so it has no revocation to avoid.
        if policy.compiled.is_cluster:
            laxest_mode = min(policy.compiled.modes, key=MODES_BY_STRICTNESS.index)
            yield policy.finding(_RULE, "spec.revoked.digests", f"mode {laxest_mode}")
    elif policy.spec.on_unavailable is OnUnavailable.WARN:
        yield policy.finding(_RULE, "spec.revoked.digests", "onUnavailable Warn")


def check_exception(
    document: Document, exception: TrustException, policies: Iterable[CompiledPolicy]
) -> Iterator[LintFinding]:
    """Report an exception that admits an unreadable image, although a policy may have revoked that image."""
    for policy in filter(_revokes_without_require_access, policies):
        namespace = policy.id.namespace
        # Skip a TrustPolicy in a namespace that the exception does not cover. None means all namespaces.
        if namespace and exception.namespaces is not None and namespace not in exception.namespaces:
            continue
        # The image is admitted only if the exception covers every requirement that can fail.
        failable_requirement_names = [
            requirement.name
            for requirement in policy.requirements
            if not isinstance(requirement.rule, CompiledAllowUnsigned)
        ]
        if not exception.applies_to(policy.id, failable_requirement_names):
            continue
        pattern_pairs = product(exception.images, policy.scope.images or ())
        if any(overlap(excepted.text, matched.text) for excepted, matched in pattern_pairs):
            yield finding(document, _RULE, "spec.policies", f"{policy.id} revokes digests")


def _revokes_without_require_access(policy: CompiledPolicy) -> bool:
    """Whether a policy revokes digests without `requireAccess`, so that its revocations work only for readable images."""
    return bool(policy.revoked.digests) and not policy.revoked.requires_access
