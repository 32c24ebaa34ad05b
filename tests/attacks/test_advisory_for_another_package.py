"""A record refuses a package that only has a similar name, or the leniency for such packages hides a malicious one."""

import hashlib
import itertools
import time
from typing import Any, Final

import pytest

from controller.base.model.validity import format_time
from controller.gate.decision.report import Report
from controller.messages.denial import message
from controller.policy.advisories import osv
from controller.policy.advisories.builder import FeedBuilder
from controller.policy.advisories.feed import Feed
from controller.policy.advisories.file_format import CHECKSUM_BYTES
from controller.policy.api.predicate_types import CYCLONEDX
from controller.policy.predicates.sbom.components import Component
from controller.policy.predicates.sbom.package_lists import PackageList
from tests.support.advisories import feed_of, osv_record
from tests.support.builders.evidence import attestation, statement
from tests.support.builders.feeds import loaded_feed
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.policies import authority_for, policy_document, reason_codes, spec, verdict
from tests.support.signers.keys import signing_key

ALLOWED: Final[tuple[str, set[str]]] = ("Allow", set())
WARNED: Final = ("Warn", {"AdvisoryUncertain"})
DENIED: Final = ("Deny", {"AdvisoryMatch"})
ALL_VERSIONS: Final = osv_record("MAL-1", "npm", "worm")
EMBEDDED: Final = (
    "/app/node_modules/resolve/test/multirepo/package.json",
    "node_modules/@acme/tool/test/worm/package.json",
    "/app/node_modules/.pnpm/resolve@1.22.2/node_modules/resolve/test/package.json",
)
NOT_EMBEDDED: Final = (
    "/app/node_modules/worm/package.json",
    "/app/node_modules/alias/package.json",
    "/app/node_modules/@acme/alias/package.json",
    "/app/node_modules/resolve/test/node_modules/worm/package.json",
    "/app/node_modules/resolve/test/package-lock.json",
    "/app/node_modules/resolve/../worm/package.json",
    "/app/node_modules/worm/dist/package.json",
    "/app/node_modules/.store/worm-npm-1.0.0/package/package.json",
    "/app/my_node_modules/resolve/test/package.json",
    "/app/package.json",
)


def evaluate(sbom: dict[str, Any], *records: dict[str, Any], **feed: Any) -> Report:
    policy = policy_document(spec(authority_for(), require=[{"name": "clean", "sbom": {"advisories": ["daily"]}}]))
    documents = [policy, *loaded_feed(*records, built_at=time.time() + 1e9, **feed)]
    return verdict(documents, attestation(statement(CYCLONEDX, sbom), signing_key("release")))


def result(sbom: dict[str, Any], *records: dict[str, Any], **feed: Any) -> tuple[str, set[str]]:
    report = evaluate(sbom, *records, **feed)
    return report.verdict.value, set(reason_codes(report))


def test_a_record_for_all_versions_only_warns_if_every_path_is_embedded() -> None:
    for first, second in itertools.product(EMBEDDED, (*EMBEDDED, *NOT_EMBEDDED)):
        expected = WARNED if second in EMBEDDED else DENIED
        for paths in ((first, second), (second, first)):
            assert result(syft_cyclonedx(f"worm@1.0.0 {' '.join(paths)}"), ALL_VERSIONS) == expected, paths
            assert result(syft_cyclonedx(*(f"worm@1.0.0 {path}" for path in paths)), ALL_VERSIONS) == expected, paths
    assert result(syft_cyclonedx(f"worm@1.0.0 {EMBEDDED[0]}", "worm@1.0.0 -"), ALL_VERSIONS) == DENIED


def test_no_number_of_embedded_copies_hides_an_installed_one() -> None:
    paths = [*[EMBEDDED[0]] * 1100, NOT_EMBEDDED[0]]
    assert result(syft_cyclonedx(f"worm@1.0.0 {' '.join(paths)}"), ALL_VERSIONS) == DENIED
    assert result(syft_cyclonedx(*(f"worm@1.0.0 {path}" for path in paths)), ALL_VERSIONS) == DENIED


@pytest.mark.parametrize(("version", "path"), [("1.0.0", EMBEDDED[0]), ("0.0.1-security", "")])
def test_a_named_version_denies_a_namesake(version: str, path: str) -> None:
    sbom = syft_cyclonedx(f"worm@{version} {path}")
    assert result(sbom, ALL_VERSIONS) == WARNED
    for record in (
        osv_record("MAL-1", "npm", "worm", versions=[version]),
        osv_record("MAL-1", "npm", "worm", versions=[version], events=[{"introduced": "0"}]),
        osv_record("MAL-2", "npm", "worm", events=[{"introduced": "0"}, {"fixed": "2.0.0"}]),
    ):
        assert result(sbom, record) == result(sbom, record, ALL_VERSIONS) == DENIED


def test_the_refusal_has_the_path_that_denies() -> None:
    text = message([evaluate(syft_cyclonedx(f"worm@1.0.0 {EMBEDDED[0]}", "worm@1.0.0"), ALL_VERSIONS)])
    assert f"(MAL-1 in feed daily) at {NOT_EMBEDDED[0]}" in text
    assert "ignore" not in text, "a refusal never advises weakening the feed"


@pytest.mark.parametrize("properties", [7, [7, {"name": []}], [{"name": "syft:location:0:path", "value": {}}]])
def test_an_unreadable_path_denies(properties: object) -> None:
    sbom = syft_cyclonedx("worm@1.0.0")
    sbom["components"][0]["properties"] = properties
    assert result(sbom, ALL_VERSIONS) == DENIED


def test_letter_case_counts_only_if_the_generator_keeps_it() -> None:
    record, sbom = osv_record("MAL-1", "npm", "Worm"), syft_cyclonedx("worm@1.0.0")
    assert result(sbom, record) == ALLOWED
    assert result(syft_cyclonedx("Worm@1.0.0"), record) == DENIED
    sbom["metadata"]["tools"]["components"].append({"name": "another"})
    assert result(sbom, record) == DENIED


@pytest.mark.parametrize(
    ("ignored", "admitted"),
    [("mal-1", ["first"]), ("GHSA-1", ["first"]), ("MAL-2", ["second"]), ("CAMPAIGN", ["first", "second"])],
)
def test_an_ignored_record_covers_only_its_own_packages(ignored: str, admitted: list[str]) -> None:
    records = (
        osv_record("MAL-1", "npm", "first", aliases=["CAMPAIGN"]),
        osv_record("GHSA-1", "npm", "first", aliases=["MAL-1"]),
        osv_record("MAL-2", "npm", "second", aliases=["CAMPAIGN"]),
    )
    ignore = [{"id": ignored, "until": format_time(time.time() + 1e9), "reason": "ours"}]
    for name in ("first", "second"):
        assert result(syft_cyclonedx(f"{name}@1.0.0"), *records, ignore=ignore) == (ALLOWED if name in admitted else DENIED)


@pytest.mark.parametrize(
    ("purl", "expected"), [("", WARNED), ("worm", WARNED), ("pkg:deb/debian/worm@1", WARNED), ("pkg:pypi/worm@1", ALLOWED)]
)
def test_an_sbom_without_comparable_packages_warns(purl: str, expected: tuple[str, set[str]]) -> None:
    sbom = syft_cyclonedx("worm@1.0.0")
    sbom["components"][0]["purl"] = purl
    sbom["metadata"]["component"] = {"type": "application", "name": "web", "purl": "pkg:npm/web@1.0.0"}
    assert result(sbom, ALL_VERSIONS) == expected


def test_the_flavors_of_guava_have_the_order_of_maven() -> None:
    events = [{"introduced": "31.0-android"}, {"fixed": "32.0.0-android"}]
    feed = feed_of(osv_record("GHSA-1", "Maven", "com.google.guava:guava", events=events))
    versions = ("30.1-jre", "31.0-android", "31.0-jre", "32.0.0-android", "32.0.0-jre")
    assert [each for each in versions if feed.lookup("maven", "com.google.guava/guava", each)] == [
        "31.0-android",
        "31.0-jre",
    ]


def test_a_last_affected_version_includes_both_flavors_of_guava() -> None:
    feed = feed_of(osv_record("GHSA-1", "Maven", "g:guava", events=[{"introduced": "0"}, {"last_affected": "31.1-android"}]))
    for version in ("31.1-android", "31.1-jre", "31.1", "32.0.0-jre"):
        assert bool(feed.lookup("maven", "g/guava", version)) == version.startswith("31"), version


@pytest.mark.parametrize("host", ["tool", "@acme/tool"])
def test_the_enclosing_package_must_be_installed(host: str) -> None:
    copy = f"worm@1.0.0 /app/node_modules/{host}/dist/worm/package.json"
    assert result(syft_cyclonedx(copy, f"{host}@1.0.0"), ALL_VERSIONS) == WARNED
    assert result(syft_cyclonedx(copy, f"{host}@1.0.0 /lib/node_modules/{host}/package.json"), ALL_VERSIONS) == DENIED
    assert result(syft_cyclonedx(copy.replace("dist", ".yarn/unplugged"), f"{host}@1.0.0"), ALL_VERSIONS) == DENIED


def test_an_embedded_copy_of_an_unknown_version_may_be_a_listed_one() -> None:
    sbom = syft_cyclonedx(f"worm@UNKNOWN {EMBEDDED[0]}")
    assert result(sbom, ALL_VERSIONS) == WARNED
    assert result(sbom, osv_record("MAL-1", "npm", "worm", versions=["1.0.0"], events=[{"introduced": "0"}])) == DENIED


def is_namesake(feed: Feed, other_paths: int = 0) -> bool:
    sbom = syft_cyclonedx(f"worm@1.0.0 {EMBEDDED[0]}", "other@1.0.0 a")
    sbom["components"][1]["properties"] *= other_paths
    components = [Component(each["name"], "1.0.0", (each["purl"],), entry=each) for each in sbom["components"]]
    (match,) = feed.matches(PackageList.of_components(components, sbom))
    return bool(match.namesake)


def test_a_feed_that_may_lack_listed_versions_denies_embedded_copies() -> None:
    feed, member = feed_of(ALL_VERSIONS), b',"keepsListed":true'
    content = feed.data[:-CHECKSUM_BYTES].replace(member, b" " * len(member))
    assert is_namesake(feed)
    assert not is_namesake(Feed(content + hashlib.sha256(content).digest()))


def test_too_many_paths_count_as_none() -> None:
    assert is_namesake(feed_of(ALL_VERSIONS), other_paths=49_999)
    assert not is_namesake(feed_of(ALL_VERSIONS), other_paths=50_000)


@pytest.mark.parametrize("damage", [{"versions": ["= 1.0.0"]}, {"versions": ["1.0.0"], "withdrawn": ""}])
def test_damage_in_a_public_record_admits_no_embedded_copy(damage: dict[str, Any]) -> None:
    builder, record = FeedBuilder(0), osv_record("MAL-1", "npm", "worm", events=[{"introduced": "0"}], **damage)
    builder.add_record(osv.record_of(record, lambda _: None), is_public=True)
    assert not is_namesake(Feed(builder.build()))


def test_an_ignored_record_covers_no_further_package_after_its_withdrawal() -> None:
    records = (
        osv_record("MAL-1", "npm", "first", withdrawn="2020-01-01T00:00:00Z"),
        osv_record("GHSA-1", "npm", "first", aliases=["MAL-1"]),
        osv_record("MAL-2", "npm", "second", aliases=["MAL-1"]),
    )
    ignore = [{"id": "MAL-1", "until": format_time(time.time() + 1e9), "reason": "ours"}]
    assert result(syft_cyclonedx("first@1.0.0"), *records, ignore=ignore) == ALLOWED
    assert result(syft_cyclonedx("second@1.0.0"), *records, ignore=ignore) == DENIED
