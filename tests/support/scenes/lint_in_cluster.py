"""The lint warnings of the policy webhook and of the operator."""

from collections.abc import Mapping
from typing import Any

from controller.base.settings import Settings
from controller.policy.api.files import CONFIG_MAP, Document
from controller.policy.compile import compile_policies
from controller.policy.lint import EXPIRES_SOON
from controller.policy.lint.cluster import ClusterLint
from tests.support.builders.policies import LIMITS
from tests.support.builders.reviews import review
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import QUICK
from tests.support.tables.lint import NOW, Documents

SETTINGS = Settings.model_validate({"limits": QUICK.model_copy(update={"lint_timeout": 60}), "roots": {"refresh": "0s"}})


async def warnings(webhook: Webhook, document: Mapping[str, Any]) -> str:
    metadata = document["metadata"]
    response = await webhook.apply(review(dict(document), name=metadata["name"], namespace=metadata.get("namespace", "")))
    assert response.allowed, response.message
    return "\n".join(response.warnings)


def rules(values: Documents) -> set[str]:
    documents = [Document(each) for each in (values if isinstance(values, list) else [values])]
    lint = ClusterLint(documents, compile_policies(documents, 1, LIMITS), LIMITS, EXPIRES_SOON)
    return {found.rule for each in documents if each.kind != CONFIG_MAP for found in lint.check(each, NOW).findings}
