"""A record refuses a package that only has a similar name, or the leniency for such packages hides a malicious one."""

import itertools
import time
from typing import Any, Final

import pytest

from controller.base.model.validity import format_time
from controller.gate.decision.report import Report
from controller.policy.api.predicate_types import CYCLONEDX
from controller.report.denial import message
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
    "node_modules/@acme/tool/worm/package.json",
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
    assert "ignore" in text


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


@pytest.mark.parametrize(("purl", "expected"), [("", WARNED), ("worm", WARNED), ("pkg:deb/debian/worm@1", ALLOWED)])
def test_an_sbom_without_package_urls_warns(purl: str, expected: tuple[str, set[str]]) -> None:
    sbom = syft_cyclonedx("worm@1.0.0")
    sbom["components"][0]["purl"] = purl
    sbom["metadata"]["component"] = {"type": "application", "name": "web", "purl": "pkg:npm/web@1.0.0"}
    assert result(sbom, ALL_VERSIONS) == expected


def test_the_flavours_of_guava_have_the_order_of_maven() -> None:
    events = [{"introduced": "31.0-android"}, {"fixed": "32.0.0-android"}]
    feed = feed_of(osv_record("GHSA-1", "Maven", "com.google.guava:guava", events=events))
    versions = ("30.1-jre", "31.0-android", "31.0-jre", "32.0.0-android", "32.0.0-jre")
    assert [each for each in versions if feed.lookup("maven", "com.google.guava/guava", each)] == [
        "31.0-android",
        "31.0-jre",
    ]
