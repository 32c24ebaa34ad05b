"""Rules that compare several resources: contradictory policies, exceptions without effect, and unused TrustRoots.

An image must pass every policy that matches it. So two policies for the same images are contradictory in two cases: their
lists of `digests` have nothing in common, or the first has `unsafeAllowUnsigned` while the second requires a signature.

`sigward lint` calls `check` for all policies at once. The webhook and the operator lint one policy of a cluster at a time,
with `check_policy`. `finding.RULES` explains the rule names, such as `still-demanded`.
"""

import difflib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from pydantic import ValidationError

from controller.policy.api.feed import AdvisoryFeedResource
from controller.policy.api.files import ADVISORY_FEED, TRUST_ROOT, Document
from controller.policy.compile.compiled import CompiledPolicy, TrustException
from controller.policy.compile.effect import Effect
from controller.policy.lint import revocations, wildcards
from controller.policy.lint.finding import LintedPolicy, LintFinding, finding
from controller.policy.lint.neighbors import Neighbors
from controller.policy.lint.patterns import overlap
from controller.policy.lint.requirements import required_digests, requires_evidence
from controller.policy.lint.work import spend

_EVERY_IMAGE = "*/**"


def check(policies: Sequence[LintedPolicy], neighbors: Neighbors, documents: Sequence[Document]) -> Iterator[LintFinding]:
    """Report contradictions between policies, and the TrustRoots among `documents` to which no policy refers.

    `neighbors` is an index of `policies`. It finds the policies with similar image patterns, to avoid comparing all pairs.
    """
    # A pair has the lower index first, so that two policies are compared only once.
    index_pairs: set[tuple[int, int]] = set()
    for index, policy in enumerate(policies):
        if not _may_contradict(policy):
            continue
        for neighbor_index in neighbors.find_indexes(policy):
            if neighbor_index != index:
                index_pairs.add((min(index, neighbor_index), max(index, neighbor_index)))
    for earlier_index, later_index in sorted(index_pairs):
        earlier, later = policies[earlier_index], policies[later_index]
        if _can_match_same_image(earlier, later):
            yield from _check_disjoint_digests(compared=earlier, reported=later)
            yield from _check_allow_unsigned(lenient=earlier, strict=later)
            yield from _check_allow_unsigned(lenient=later, strict=earlier)
    yield from unused_roots((policy.document for policy in policies), documents)


def check_policy(policy: LintedPolicy, other_policies: Sequence[LintedPolicy]) -> Iterator[LintFinding]:
    """Report the contradictions with `other_policies` as findings of `policy`.

    An `unsafeAllowUnsigned` in another policy is not reported here, because that finding belongs to the other policy.
    """
    if not _may_contradict(policy):
        return
    for other in other_policies:
        if _can_match_same_image(policy, other):
            yield from _check_disjoint_digests(compared=other, reported=policy)
            yield from _check_allow_unsigned(lenient=policy, strict=other)


def unused_roots(policies: Iterable[Document], documents: Sequence[Document]) -> Iterator[LintFinding]:
    """Report the TrustRoots among `documents` to which none of these valid policies, and no feed among them, refers."""
    root_names: set[str | None] = set()
    for policy in policies:
        for authority in policy.value["spec"].get("authorities") or ():
            settings = authority.get("keyless") or authority  # a keyless authority has `trustRoot` one level deeper
            root_names.add(settings.get("trustRoot"))
    for document in documents:
        if document.kind == ADVISORY_FEED:
            with suppress(ValidationError):  # the rule `invalid` reports it
                signer = AdvisoryFeedResource.model_validate(document.value).spec.authority
                root_names.add(signer.keyless.trust_root if signer.keyless else signer.trust_root)
    for document in documents:
        if document.kind == TRUST_ROOT and document.name not in root_names:
            yield finding(document, "unused-trust-root", "metadata.name", document.name)


def check_exception(
    document: Document, compiled: TrustException, policies: Iterable[CompiledPolicy], now: float
) -> Iterator[LintFinding]:
    """Report a TrustException that has expired, turns off everything, or names a policy or requirement that does not exist.

    In `compiled`, None for the namespaces, policies or requirements stands for `*`: all of them.
    """
    yield from wildcards.check(document, "spec.match.images", [pattern.text for pattern in compiled.images])
    if compiled.until <= now:
        yield finding(document, "exception-expired", "spec.expiresAt", str(document.value["spec"]["expiresAt"]))
    has_only_wildcards = compiled.namespaces is None and compiled.policies is None and compiled.requirements is None
    if has_only_wildcards and compiled.digests is None and any(pattern.text == _EVERY_IMAGE for pattern in compiled.images):
        yield finding(document, "exception-too-wide", "spec", "images */**; namespaces, policies and requirements *")
    policies_by_name = {str(policy.id): policy for policy in policies}
    yield from revocations.check_exception(document, compiled, policies_by_name.values())
    yield from _check_exception_names(document, compiled, policies_by_name)


def _check_exception_names(
    document: Document, compiled: TrustException, policies_by_name: Mapping[str, CompiledPolicy]
) -> Iterator[LintFinding]:
    """Report names of policies and requirements that do not exist. A TrustPolicy has a name such as `team-a/images`."""
    unknown_names = sorted((compiled.policies or frozenset()) - policies_by_name.keys())
    for name in unknown_names:
        # Suggest only a policy of the same namespace, or `team-a/images` if the author wrote just `images`.
        namespace = name.rpartition("/")[0]
        peers = [peer for peer in policies_by_name if peer.rpartition("/")[0] == namespace or peer.endswith(f"/{name}")]
        similar = difflib.get_close_matches(name, peers, n=1, cutoff=0.6)
        hint = f"; expected {similar[0]} (did you mean it?)" if similar else ""
        yield finding(document, "exception-names-nothing", "spec.policies", f"{name}{hint}")
    if unknown_names:  # a requirement may belong to a misspelled policy, so its name cannot be checked
        return
    named_policies = (
        policies_by_name.values() if compiled.policies is None else [policies_by_name[name] for name in compiled.policies]
    )
    requirement_names = {requirement.name for policy in named_policies for requirement in policy.requirements}
    for name in sorted((compiled.requirements or frozenset()) - requirement_names):
        yield finding(document, "exception-names-nothing", "spec.requirements", name)


def has_effect(compiled: TrustException, policies: Iterable[CompiledPolicy]) -> bool:
    """Whether an exception names an existing policy and an existing requirement of that policy.

    In `compiled`, None for the policies or requirements stands for `*`. With `*` for both, it always counts as effective.
    """
    if compiled.policies is None and compiled.requirements is None:
        return True
    for policy in policies:
        if compiled.policies is not None and str(policy.id) not in compiled.policies:
            continue
        if compiled.requirements is None:
            return True
        if any(requirement.name in compiled.requirements for requirement in policy.requirements):
            return True
    return False


def _may_contradict(policy: LintedPolicy) -> bool:
    """Whether a policy has `digests` or `unsafeAllowUnsigned`. Only these requirements can contradict another policy."""
    return any(requirement.digests or requirement.unsafe_allow_unsigned for requirement in policy.spec.require or ())


def _can_match_same_image(first: LintedPolicy, second: LintedPolicy) -> bool:
    """Whether both policies can match the same image in the same namespace. Labels are unknown, so they are ignored."""
    first_namespace, second_namespace = first.compiled.id.namespace, second.compiled.id.namespace
    if first_namespace and second_namespace and first_namespace != second_namespace:  # a cluster policy has no namespace
        return False
    return any(overlap(left, right) for left in first.spec.match.images for right in second.spec.match.images)


def _check_disjoint_digests(compared: LintedPolicy, reported: LintedPolicy) -> Iterator[LintFinding]:
    """Report lists of `digests` in `reported` that have no digest in common with a list in `compared`."""
    # `required_digests` maps the index of a requirement in `spec.require` to its digests.
    compared_lists, reported_lists = required_digests(compared), required_digests(reported)
    # The work of linting can be limited. `spend` counts the comparisons below, and raises `Undecided` above the limit.
    spend((len(compared_lists) + len(reported_lists)) ** 2)
    for compared_digests in compared_lists.values():
        for index, digests in reported_lists.items():
            if compared_digests.isdisjoint(digests) and not _either_excludes_the_other(compared, reported):
                field = f"spec.require[{index}].digests"
                yield reported.finding("contradictory-digests", field, f"policy {compared.compiled.id}")


def _check_allow_unsigned(lenient: LintedPolicy, strict: LintedPolicy) -> Iterator[LintFinding]:
    """Report `unsafeAllowUnsigned` in `lenient` if `strict` denies the same images without a signature or attestation."""
    for index, requirement in enumerate(lenient.spec.require or ()):
        demanded = strict.compiled.strictest.requirements
        denies_unsigned = any(requires_evidence(compiled, Effect.DENY) for compiled in demanded)
        if requirement.unsafe_allow_unsigned and denies_unsigned and not _either_excludes_the_other(lenient, strict):
            field = f"spec.require[{index}].unsafeAllowUnsigned"
            yield lenient.finding("still-demanded", field, f"policy {strict.compiled.id}")


def _either_excludes_the_other(first: LintedPolicy, second: LintedPolicy) -> bool:
    """Whether `excludeImages` of either policy overlaps the images of its counterpart, which suggests a deliberate split."""
    for excluding, matching in ((first, second), (second, first)):
        for exclusion in excluding.spec.match.exclude_images:
            if any(overlap(exclusion, pattern) for pattern in matching.spec.match.images):
                return True
    return False
