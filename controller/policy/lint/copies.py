"""The lint rule for copies (setting `remap`) that no policy matches, although a policy matches their origin."""

from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from controller.policy.lint.finding import MAX_FOUND_LENGTH, LintedPolicy, LintFinding
from controller.policy.lint.patterns import covers, overlap

NO_COPIES: Final[Mapping[str, str]] = MappingProxyType({})


def check(policy: LintedPolicy, policies: Sequence[LintedPolicy], copies: Mapping[str, str]) -> Iterator[LintFinding]:
    """Report the patterns of a policy that match an origin, if none of `policies` takes its place for the copy.

    `copies` is `Settings.copies_with_one_name`. `policies` include `policy`.
    """
    if not copies:
        return
    substitutes = [other for other in policies if _can_replace(other, policy)]
    match = policy.spec.match
    for copy, origin in copies.items():
        for index, pattern in enumerate(match.images):
            if covers(match.exclude_images, pattern):
                continue
            if f"{pattern}/".startswith(f"{origin}/"):
                # The pattern lies below the origin, so it can be translated exactly.
                translated = copy + pattern.removeprefix(origin)
                is_unmatched = not covers(_patterns_for(translated, substitutes), translated)
            else:
                # A prefix may be a repository, or have repositories below it. Any policy for the copy then suffices.
                translated = copy
                is_unmatched = _matches_any(origin, [pattern], match.exclude_images) and not any(
                    _matches_any(copy, other.spec.match.images, other.spec.match.exclude_images) for other in substitutes
                )
            if is_unmatched:
                yield policy.finding("copy-without-policy", f"spec.match.images[{index}]", translated[:MAX_FOUND_LENGTH])


def _can_replace(other: LintedPolicy, policy: LintedPolicy) -> bool:
    """Whether `other` has the same job: it has requirements or, for a policy that only revokes, the same revocations."""
    if other.compiled.id.namespace not in {"", policy.compiled.id.namespace}:
        return False
    if policy.compiled.requirements:
        return bool(other.compiled.requirements)
    revoked, other_revoked = policy.compiled.revoked, other.compiled.revoked
    return revoked.digests <= other_revoked.digests and revoked.signers <= other_revoked.signers


def _patterns_for(pattern: str, policies: Sequence[LintedPolicy]) -> Iterator[str]:
    """Yield the image patterns of the policies that do not exclude all of `pattern`."""
    for policy in policies:
        if not covers(policy.spec.match.exclude_images, pattern):
            yield from policy.spec.match.images


def _matches_any(prefix: str, images: Sequence[str], excluded: Sequence[str]) -> bool:
    """Whether the patterns match the repository `prefix`, or a repository below it."""
    return any(
        not covers(excluded, names) and any(overlap(pattern, names) for pattern in images)
        for names in (prefix, f"{prefix}/**")
    )
