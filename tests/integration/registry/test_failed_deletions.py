"""A failed DELETE is an error only if the bundle stays listed."""

from pathlib import Path

import pytest

from tests.support.scenes.pruning import Scanned
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry

FAILURES = {
    "GitLab": faults.status(409, body=b'{"errors":[{"code":"MANIFEST_REFERENCED"}]}'),
    "Harbor": faults.status(412),
    "Artifactory": faults.status(406),
    "server error": faults.status(500),
    "reset": faults.reset(),
}


@pytest.mark.parametrize("failure", FAILURES)
@pytest.mark.parametrize(("storage", "expected"), [("fallback", (0, 1, True)), ("referrers", (3, 2, False))])
async def test_a_failed_deletion(tmp_path: Path, failure: str, storage: str, expected: tuple[int, int, bool]) -> None:
    settings = tmp_path / "settings.yaml"
    settings.write_text("limits: {retries: 0}", encoding="utf-8")
    async with FaultyRegistry() as registry:
        scene = Scanned(registry, storage)
        scene.scan(2)
        scene.scan(1)
        registry.inject(FAILURES[failure], methods=["DELETE"])
        ran = await scene.prune(tmp_path, "--delete", "--config", settings, "-o", "json")
        assert (ran.code, len(scene.listed()), ran.document["images"][0]["stillStored"]) == expected
