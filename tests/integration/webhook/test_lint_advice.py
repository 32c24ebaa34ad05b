"""The warnings of `kubectl apply` keep their advice, and spare what the manual recommends."""

from pathlib import Path

import pytest

from controller.gate.admission.review import MAX_WARNING, fit_warnings
from controller.policy.lint.finding import RULES, LintFinding
from tests.support.builders.reviews import review
from tests.support.drivers.cluster import QUICK
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key


def test_no_advice_is_cut_off() -> None:
    for name, rule in RULES.items():
        finding = LintFinding(name, "", "", "spec.require[0].vulnerabilities.select", "Newest")
        assert fit_warnings(finding.as_warnings("ClusterTrustPolicy acme-images: ", MAX_WARNING))[-1].endswith(rule.fix)


@pytest.mark.slow
@pytest.mark.parametrize("select", ["All", "Newest"])
async def test_only_newest_is_advised_to_set_an_age(api: ApiServer, tmp_path: Path, select: str) -> None:
    require = [{"name": "sbom", "onMissing": "Deny", "sbom": {"select": select}}]
    document = policy(authorities=[authority("ci", signing_key("release"))], require=require)
    async with webhook_in_cluster(api, tmp_path, local(limits=QUICK.model_copy(update={"lame_duck": 0}))) as replica:
        response = await replica.apply(review(document))
    assert (RULES["select-trusts-the-listing"].fix in " ".join(response.warnings)) is (select == "Newest")
