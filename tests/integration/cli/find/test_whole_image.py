"""The result is about the image that runs, whatever one of its documents leaves out."""

import json
from datetime import UTC, datetime

import pytest

from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.tools.demo import predicates
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.predicates import DemoComponent
from tests.support.advisories import osv_record
from tests.support.drivers.commandline import on_terminal
from tests.support.scenes.find import CLEAN, LOG4J, OLD_LOG4J, SearchScene


async def test_a_match_applies_to_every_name_of_the_digest(scene: SearchScene) -> None:
    first, second = (ImageBuilder(scene.registry).image(f"shop/{name}", "1", content=b"same") for name in ("web", "copy"))
    assert first.digest == second.digest
    scene.deployments |= {"web": str(first.reference), "copy": str(second.reference)}
    scene.sbom(first, LOG4J)
    scene.sbom(second, CLEAN)
    scene.image("other", CLEAN)
    assert await scene.answer(*OLD_LOG4J) == (1, ["copy", "web"], [])
    assert await scene.answer("--image", "shop/web") == (1, ["web"], [])


@pytest.mark.parametrize("flag", ["--package", "--license", "--osv"])
async def test_the_sbom_of_ko_proves_no_absence(scene: SearchScene, flag: str) -> None:
    image, record = scene.image("web"), scene.folder / "osv.json"
    record.write_text(json.dumps(osv_record("MAL-2026-1", "npm", "other")), encoding="utf-8")
    value = {"--package": "pkg:golang/stdlib", "--license": "AGPL-*", "--osv": record}[flag]
    sbom = predicates.spdx(image, datetime.now(UTC), [CLEAN])
    sbom["creationInfo"]["creators"] = ["Tool: ko v0.18.0"]
    scene.attest(image, SPDX, sbom)
    assert await scene.answer("--package", "express") == (1, ["web"], [])
    assert await scene.answer(flag, value) == (3, [], ["web"])
    scene.sbom(image, CLEAN)
    assert await scene.answer(flag, value) == (0, [], [])


async def test_a_match_stays_on_a_terminal_only_once(scene: SearchScene) -> None:
    scene.image("web", LOG4J)
    ran = await on_terminal(80, "find", *scene.flags(), *OLD_LOG4J)
    assert ((ran.err + ran.out).count("log4j-core@2.14.1"), "1 found: Deployment shop/web" in ran.err) == (1, True)


@pytest.mark.parametrize("query", ["pkg:npm/acme/widget@4.1.1", "acme/widget@4.1.1", "pkg:npm/acme/*"])
async def test_an_npm_scope_is_found_without_its_sign(scene: SearchScene, query: str) -> None:
    scene.image("web", DemoComponent("%40acme/widget", "4.1.1"))
    scene.image("other", DemoComponent("%40other/widget", "4.1.1"))
    assert await scene.answer("--package", query) == (1, ["web"], [])


async def test_other_generators_spellings_are_found(scene: SearchScene) -> None:
    scene.image("go", DemoComponent("go", "1.26.8", "golang"))
    scene.image("stdlib", DemoComponent("stdlib", "1.26.8", "golang"))
    image = scene.image("xz")
    sbom = predicates.cyclonedx(image, datetime.now(UTC), [DemoComponent("liblzma5", "5.4.1-1", "deb")])
    sbom["components"][0]["purl"] += "?source=xz-utils"
    scene.attest(image, CYCLONEDX, sbom)
    record, names = scene.folder / "osv.json", scene.folder / "names.txt"
    record.write_text(json.dumps(osv_record("GO-2026-1", "Go", "stdlib", versions=["1.26.8"])), encoding="utf-8")
    names.write_text(
        "\n".join(["stdlib@<1.26.9", "xz-utils", *(f"other{number}" for number in range(20))]), encoding="utf-8"
    )
    assert await scene.answer("--osv", record) == (1, ["go", "stdlib"], [])
    assert await scene.answer("--package", "pkg:golang/go@<1.26.9") == (1, ["go", "stdlib"], [])
    assert await scene.answer("--package-file", names) == (1, ["go", "stdlib", "xz"], [])


async def test_a_search_for_a_license_reads_scouts_or_and_counts_packages_without_one(scene: SearchScene) -> None:
    unlicensed = [DemoComponent(name, "1.0.0", license="NOASSERTION") for name in ("a", "b")]
    apt = DemoComponent("apt", "3.0.3", "deb", "BSD-3-Clause OR GPL-2.0-only")
    scene.sbom(scene.image("choice", apt, *unlicensed), apt, unlicensed[0])
    image = scene.image("scout")
    sbom = predicates.spdx(image, datetime.now(UTC), [apt, unlicensed[0]])
    sbom["creationInfo"]["creators"] = ["Tool: docker-scout-1.18.1"]
    scene.attest(image, SPDX, sbom)
    ran = await scene.find("--license", "GPL-*", "-o", "json")
    assert [(row["workload"], "OR is read as AND" in row["match"]) for row in ran.document["matches"]] == [("scout", True)]
    assert "2 images: 3 packages state no license, and may have the one you look for" in ran.document["notes"]
