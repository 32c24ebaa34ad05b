"""A template names the image `auto`, and its Pods are exempt from evaluation. Docker Hub's `auto` would start unchecked."""

from pathlib import Path

import pytest

from controller.base.settings import Limits
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Webhook, reasons

PEOPLE = {"name": "people", "expression": "!request.userInfo.username.startsWith('system:')"}


@pytest.mark.parametrize("exempted_by", ["policy", "webhook", ""])
async def test_auto_is_an_image_if_the_pods_of_controllers_may_be_exempt(tmp_path: Path, exempted_by: str) -> None:
    match = {"images": ["*/**"], "matchConditions": [PEOPLE] if exempted_by == "policy" else []}
    invalid = policy(match=match, authorities=[{"name": "a", "keys": [{"pem": "none"}]}])  # denies without a registry
    settings = local(limits=Limits(lame_duck=0), evaluate_owned_replica_sets=exempted_by == "webhook")
    async with Webhook(tmp_path, {"corp": invalid}, settings) as webhook:
        assert (await webhook.validate(review(workload("Deployment", pod_spec(" "))))).allowed
        response = await webhook.validate(review(workload("Deployment", pod_spec("auto"))))
        assert response.allowed is not bool(exempted_by)
        assert response.allowed or reasons(webhook, response) == ["InvalidKey"]
