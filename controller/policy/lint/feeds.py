"""Rules for AdvisoryFeeds, and for the names of feeds in policies."""

from collections.abc import Container, Iterator
from typing import Final

from controller.base.settings import Limits
from controller.base.structs import replace
from controller.policy.api.feed import AUTHORITY_FIELD, AdvisoryFeedResource
from controller.policy.api.files import Document
from controller.policy.compile.feeds import check_feed, signer_spec
from controller.policy.compile.roots import Roots, root_problems
from controller.policy.lint import authorities
from controller.policy.lint.finding import LintedPolicy, LintFinding, finding
from controller.policy.lint.revoked_keys import RevokedKeys

_IN_POLICY: Final = "spec.authorities[0]"
"""The path of the feed's authority in the policy that its file must pass."""


def check(
    document: Document,
    named_feeds: Container[str],
    revoked_keys: RevokedKeys,
    roots: Roots,
    limits: Limits,
    now: float,
    soon: float,
) -> Iterator[LintFinding]:
    """Check an AdvisoryFeed. Its authority gets the rules for the authorities of policies.

    Raises:
        Invalid: The feed is invalid.
    """
    signer = check_feed(document, limits, roots)
    spec = AdvisoryFeedResource.model_validate(document.value).spec
    policy = LintedPolicy(document, signer_spec(spec), signer)
    for each in (*revoked_keys.check(policy, has_workloads=False), *authorities.check(policy, revoked_keys, now, soon)):
        field = each.field.replace(_IN_POLICY, AUTHORITY_FIELD)
        yield replace(each, field=field, origin=document.line_of(field))
    problems = root_problems(policy.spec.authorities, roots)
    if signer.authorities[0].trust_root not in roots.tuf_repositories:  # lint fetches nothing
        for problem in problems:
            yield finding(document, "trust-unavailable", AUTHORITY_FIELD, str(problem).removeprefix(f"{problem.field}: "))
    for number, entry in enumerate(spec.ignore):
        if entry.until.timestamp() <= now:
            yield finding(document, "ignore-ended", f"spec.ignore[{number}]", f"{entry.id} until {entry.until.isoformat()}")
    if document.name not in named_feeds:
        yield finding(document, "unused-feed", "metadata.name", document.name)


def unknown_names(policy: LintedPolicy, feed_names: Container[str]) -> Iterator[LintFinding]:
    """Report the entries of `advisories` that are not among `feed_names`."""
    for index, requirement in enumerate(policy.spec.require or ()):
        for kind, rule in (("sbom", requirement.sbom), ("vulnerabilities", requirement.vulnerabilities)):
            for number, name in enumerate(rule.advisories if rule else ()):
                if name not in feed_names:
                    yield policy.finding("unknown-feed", f"spec.require[{index}].{kind}.advisories[{number}]", name)
