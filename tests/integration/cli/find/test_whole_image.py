"""The result is about the image that runs, whatever one of its documents leaves out."""

import json
from datetime import UTC, datetime

import pytest

from controller.policy.api.predicate_types import SPDX
from controller.tools.demo import predicates
from controller.tools.demo.images import ImageBuilder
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
