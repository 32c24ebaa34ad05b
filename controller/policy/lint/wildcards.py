"""Rules for image patterns that were written like a regular expression, or like a pattern of Kyverno.

In Sigward's patterns, `*` matches text within a segment of the path, `**` matches across segments, and a dot is only a
dot. So `ghcr.io/acme/.*` matches no image, and `ghcr.io/acme/*` misses `ghcr.io/acme/team/app`, which Kyverno's `*` would
match. `finding.RULES` explains the rule names.
"""

from collections.abc import Iterator, Sequence

from controller.base.errors import Invalid
from controller.base.model.reference import DEFAULT_REGISTRY, Reference
from controller.policy.api.files import Document
from controller.policy.lint.finding import RULES, LintedPolicy, LintFinding, LintSeverity, finding
from controller.policy.lint.patterns import overlap


def check(document: Document, field: str, patterns: Sequence[str]) -> Iterator[LintFinding]:
    """Check the patterns in a field of a policy or exception."""
    for index, pattern in enumerate(patterns):
        if not _can_match(pattern):
            yield finding(document, "impossible-pattern", f"{field}[{index}]", pattern)
        # Only the path is searched: in a host, as in `registry.*`, a dot before `*` is intended.
        elif ".*" in pattern.partition("/")[2]:
            yield finding(document, "pattern-like-regex", f"{field}[{index}]", pattern)


def single_segments(policy: LintedPolicy, policies: Sequence[LintedPolicy]) -> Iterator[LintFinding]:
    """Report a pattern that ends with `/*`, because its author may expect it to match longer paths, too.

    The finding names an example, such as `ghcr.io/acme/team/app` for `ghcr.io/acme/*`. Nothing is reported if the author
    has considered longer paths: this policy excludes the example, or a policy of the same namespace matches it.
    """
    for index, pattern in enumerate(policy.spec.match.images):
        registry, _, path = pattern.partition("/")
        if not pattern.endswith("/*") or "**" in path:
            continue
        # Paths on Docker Hub have only two segments, so `docker.io/acme/*` misses nothing. `docker.io/*` does.
        if registry == DEFAULT_REGISTRY and path != "*":
            continue
        example = _longer_example(registry, path)
        namespace = policy.compiled.id.namespace
        considered_patterns = list(policy.spec.match.exclude_images)
        for peer in policies:
            if peer.compiled.id.namespace == namespace:
                considered_patterns += peer.spec.match.images
        if not any(overlap(considered, example) for considered in considered_patterns):
            # `REGISTRY/*` misses nearly every image. `REGISTRY/PROJECT/*` is only worth a hint, because many registries
            # have no deeper paths.
            severity = RULES["single-segment"].severity if path == "*" else LintSeverity.INFO
            yield policy.finding("single-segment", f"spec.match.images[{index}]", f"does not match {example}", severity)


def _longer_example(registry: str, path: str) -> str:
    """Return a valid image name with `team/app` in place of the final `*`, and arbitrary values for additional wildcards."""
    host = "registry.example.com" if registry == "*" else registry.replace(":*", ":5000")
    return f"{host}/{path.removesuffix('*')}team/app".replace("*", "x")


def _can_match(pattern: str) -> bool:
    """Whether any valid image name matches the pattern.

    It tries the name with `a` for every wildcard, because a letter is valid everywhere.
    """
    registry, _, path = pattern.replace("*", "a").partition("/")
    try:
        Reference.parse(f"a.a/{path}")  # `a.a` is a valid registry, so this tests only the path
    except Invalid:
        return False
    host, _, _ = registry.partition(":")
    return all(label and not label.startswith("-") and not label.endswith("-") for label in host.split("."))
