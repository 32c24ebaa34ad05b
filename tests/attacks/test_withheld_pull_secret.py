"""A tenant withholds the pull secret, so that a tag or index cannot be compared with revoked digests."""

import time
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, Unmatched
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.webhook.response import build_response
from tests.support.builders import policies
from tests.support.drivers.gates import Clock, RunningGate, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import webhook_in_cluster
from tests.support.scenes.lint_in_cluster import SETTINGS, warnings
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.tables.lint import DIGEST, corp

WARNING = "may be a revoked image"


@pytest.mark.parametrize("status", [401, 403, 503])
@pytest.mark.parametrize(
    "fields",
    [{"mode": "Audit"}, {"mode": "Warn"}, {"onUnavailable": "Warn"}, {"mode": "Audit", "misspelled": True}, {}],
    ids=["audit", "warn", "lenient", "invalid", "exception"],
)
async def test_the_admission_has_a_warning(faulty_registry: FaultyRegistry, fields: dict[str, Any], status: int) -> None:
    builder = ImageBuilder(faulty_registry)
    index, harmless = builder.index("shop/web", "1"), builder.image("shop/web", "2", content=b"harmless")
    exception = policies.exception(policies=["*"], match={"images": ["*/**"], "namespaces": ["*"]}).value
    revoking = policy(revoked={"digests": [str(index.platforms[0].digest)]}, **fields)
    current = snapshot(revoking, *([] if fields else [exception]))
    settings = local(faulty_registry.host, limits=Limits(retries=0), unmatched_images=Unmatched.ALLOW)
    async with RunningGate(settings, Clock(time.time()), pins=True) as gate:
        assert WARNING not in str(build_response([await gate.evaluate(harmless.pinned, current)]).warnings)
        faulty_registry.inject(faults.status(status))
        for image in (index.pinned, index.reference) if fields else (index.pinned,):
            report = await gate.evaluate(image, current)
            assert report.verdict is not Verdict.DENY
            assert WARNING in build_response([report]).warnings[0]


@pytest.mark.parametrize("required", [False, True])
async def test_applying_the_policy_has_a_warning(tmp_path: Path, *, required: bool) -> None:
    document = corp(mode="Audit", revoked={"digests": [DIGEST], "requireAccess": required})
    async with ApiServer() as api, webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        text = await warnings(webhook, document)
    assert ("set revoked.requireAccess: true" in text) is not required
