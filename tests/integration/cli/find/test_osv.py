"""`find --osv` finds the packages that records affect, and never takes an unknown version for an unaffected one."""

import json
from pathlib import Path
from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.predicates import DemoComponent
from tests.support.advisories import INEFFECTIVE_RECORDS, osv_record
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.drivers.commandline import sigward
from tests.support.scenes.find import CLEAN, LOG4J, SearchScene

HIJACKED = osv_record("MAL-2026-1", "npm", "left-pad", versions=["1.3.1"])


def osv(scene: SearchScene, *records: dict[str, Any]) -> tuple[str, Path]:
    path = scene.folder / f"{records[0]['id']}.json"
    path.write_text(json.dumps(records))
    return "--osv", path


def deploy(scene: SearchScene, name: str, *components: dict[str, str], spec_version: str = "1.6") -> None:
    listed = [{"type": "library", "name": "left-pad", **component} for component in components]
    scene.attest(scene.image(name), CYCLONEDX, {"bomFormat": "CycloneDX", "specVersion": spec_version, "components": listed})


async def test_affected_packages_are_found_with_their_records(scene: SearchScene) -> None:
    scene.image("web", CLEAN, DemoComponent("left-pad", "1.3.1"))
    scene.image("api", LOG4J)
    scene.image("older", DemoComponent("left-pad", "1.3.0"))
    events = [{"introduced": "2.0-beta9"}, {"fixed": "2.15.0"}]
    log4j = osv_record("GHSA-aaaa", "Maven", "org.apache.logging.log4j:log4j-core", events=events)

    assert await scene.answer(*osv(scene, HIJACKED), *osv(scene, log4j)) == (1, ["api", "web"], [])
    ran = await scene.find(*osv(scene, HIJACKED, osv_record("DSA-1", "Debian:12", "curl")))
    assert "pkg:npm/left-pad@1.3.1 (MAL-2026-1)" in ran.out
    assert "--osv: left out 1 record: unsupported ecosystem (Debian 1)" in ran.out
    assert await scene.answer(*osv(scene, osv_record("MAL-2026-2", "PyPI", "left-pad"))) == (0, [], [])


async def test_an_unknown_version_is_unknown_unless_all_versions_are_affected(scene: SearchScene) -> None:
    deploy(scene, "web", {"purl": "pkg:npm/left-pad", "version": "UNKNOWN"})
    assert await scene.answer(*osv(scene, HIJACKED)) == (3, [], ["web"])
    assert "pkg:npm/left-pad@UNKNOWN (MAL-2026-1)" in (await scene.find(*osv(scene, HIJACKED), "--show-unknown")).out
    assert await scene.answer(*osv(scene, osv_record("MAL-2026-2", "npm", "left-pad"))) == (1, ["web"], [])


async def test_a_second_sbom_does_not_hide_an_unknown_version(scene: SearchScene) -> None:
    scene.sbom(scene.image("web", CLEAN), DemoComponent("left-pad", "UNKNOWN"))
    assert await scene.answer(*osv(scene, HIJACKED)) == (3, [], ["web"])


async def test_a_component_without_a_package_url_never_matches(scene: SearchScene) -> None:
    deploy(scene, "some", {"version": "1.3.1"}, {"name": "a", "purl": "pkg:npm/a@1.0.0"})
    deploy(scene, "none", {"version": "1.3.1"})
    deploy(scene, "empty")
    assert await scene.answer(*osv(scene, HIJACKED)) == (3, [], ["empty", "none"])
    assert "components without a package URL were not compared" in (await scene.find(*osv(scene, HIJACKED))).out


async def test_a_defective_sbom_can_match_and_proves_no_absence(scene: SearchScene) -> None:
    deploy(scene, "hit", {"purl": "pkg:npm/left-pad@1.3.1"}, spec_version="99")
    deploy(scene, "other", {"purl": "pkg:npm/left-pad@1.3.0"}, spec_version="99")
    assert await scene.answer(*osv(scene, HIJACKED)) == (1, ["hit"], ["hit", "other"])


async def test_records_that_can_match_nothing_are_an_error(scene: SearchScene) -> None:
    scene.image("web", CLEAN)
    for record, message in [
        (osv_record("DSA-1", "Debian:12", "curl"), "no record can match a package"),
        (osv_record("MAL-2026-3", "npm", ""), "MAL-2026-3.json, record 1: affected[0].package.name"),
    ]:
        ran = await scene.find(*osv(scene, record))
        assert ran.code == 2
        assert message in ran.err
    assert not scene.registry.requests


@pytest.mark.slow
async def test_an_own_record_that_cannot_match_proves_no_absence(scene: SearchScene) -> None:
    scene.image("web", CLEAN)
    for record in INEFFECTIVE_RECORDS:
        ran = await scene.find(*osv(scene, HIJACKED, record))
        assert ran.code == 3
        assert "record ACME-1 cannot match as written" in ran.out
        assert "Nothing found" not in ran.out
    _, path = osv(scene, osv_record("MAL-1", "npm", "a", versions=["1.0.0", ">= 2"]), *INEFFECTIVE_RECORDS)
    assert await scene.answer("--public-osv", path) == (0, [], [])


async def test_namesakes_are_listed_with_their_paths(scene: SearchScene) -> None:
    path = "/app/node_modules/resolve/test/package.json"
    scene.attest(scene.image("web"), CYCLONEDX, syft_cyclonedx("fs@0.0.1-security", f"fixture@0.0.0 {path}"))
    ran = await scene.find(*osv(scene, osv_record("MAL-1", "npm", "fs"), osv_record("MAL-2", "npm", "fixture")))
    assert ran.code == 1
    assert "npm's empty placeholder" in ran.out
    assert f"(MAL-2) at {path}: a file of another package" in ran.out


async def test_capitals_in_an_own_npm_name_get_a_note(scene: SearchScene) -> None:
    scene.image("web", CLEAN)
    _, path = osv(scene, osv_record("ACME-1", "npm", "Widget"))
    for flag in ("--osv", "--public-osv"):
        ran = await scene.find(flag, path)
        assert (ran.code, "Widget in ACME-1" in ran.out) == (0, flag == "--osv")


async def test_a_page_of_an_answer_proves_no_absence(scene: SearchScene) -> None:
    scene.image("web", CLEAN)
    path = scene.folder / "answer.json"
    path.write_text(json.dumps({"vulns": [HIJACKED], "next_page_token": "abc"}))
    for flag in ("--osv", "--public-osv"):
        ran = await scene.find(flag, path)
        assert (ran.code, ran.lines[0]) == (3, "Nothing found in 1 of 1 image, but the search is incomplete.")
        assert f"has another page (next_page_token): {path}" in ran.out
    assert "has another page" in (await sigward("advisories", "--osv", path, "-o", scene.folder / "feed")).err
    path.write_text(json.dumps({"vulns": [HIJACKED], "next_page_token": ""}))
    assert (await scene.find("--osv", path)).code == 0
