"""`kubectl apply` warns about a policy that takes its images out of `unmatchedImages: Deny` and denies none of them."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, Settings, Unmatched
from controller.policy.api.field_types import Mode
from controller.tools.publishers.entries import read_publishers
from controller.tools.publishers.policy import policy_of
from tests.support.builders.reviews import review
from tests.support.drivers.webhook import Webhook


def policies() -> dict[str, dict[str, Any]]:
    dex = read_publishers()["dex"]
    made = {mode.value: policy_of(dex, mode) for mode in Mode}
    made["requirement in Audit"] = policy_of(dex, Mode.ENFORCE)
    made["requirement in Audit"]["spec"]["require"][0]["mode"] = "Audit"
    made["TrustPolicy"] = made["Audit"] | {"kind": "TrustPolicy", "metadata": {"name": "dex", "namespace": "shop"}}
    return made


@pytest.mark.parametrize(
    ("unmatched", "expected"), [(Unmatched.DENY, {"Audit", "Warn", "requirement in Audit"}), (Unmatched.ALLOW, set())]
)
async def test_the_warning_needs_the_setting_and_a_cluster_policy_that_denies_nothing(
    tmp_path: Path, unmatched: Unmatched, expected: set[str]
) -> None:
    settings, warned = Settings(unmatched_images=unmatched, limits=Limits(lame_duck=0)), set()
    async with Webhook(tmp_path, settings=settings) as webhook:
        for name, document in policies().items():
            response = await webhook.apply(review(document, name=document["metadata"]["name"]))
            assert response.allowed, response.message
            if any("unmatchedImages: Deny" in warning for warning in response.warnings):
                warned.add(name)
    assert warned == expected
