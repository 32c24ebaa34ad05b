"""Follows docs/guides/operations/audit.md."""

from pathlib import Path

import pytest

from tests.e2e.background import Loop
from tests.e2e.processes import until
from tests.e2e.runbook import following
from tests.e2e.scenes.runbooks import released, require_sboms
from tests.support.builders import policies

pytestmark = [pytest.mark.e2e, pytest.mark.release]


def test_an_auditor_asks_why_an_image_ran(tmp_path: Path, loop: Loop) -> None:
    with following("guides/operations/audit.md", tmp_path, loop) as day:
        shop, cluster = day.shop, day.shop.cluster
        require_sboms(day, mode="Warn")
        cluster.kubectl("patch", "ctp", "corp", "--type=merge", "-p", '{"spec": {"mode": "Enforce"}}')
        web, legacy = released(day, "shop/web", "koa@2.0.0"), shop.unsigned("shop/legacy")
        without_sbom = day.signed("shop/api", "release")
        match = {"images": [str(legacy.repository)], "namespaces": ["shop"]}
        cluster.apply({**policies.exception(match=match, requirements=["*"]).value, "metadata": {"name": "legacy"}})
        day.expect(refused=[without_sbom])
        day.expect(starting=[web, legacy])
        day.deploy("web", web)
        shop.admit("legacy", legacy)
        shop.refuse("api", without_sbom)
        until(lambda: any(line["object"] == "Pod/api" for line in day.replica.audit("shop")), "the audit lines")
        day.values["web-6d4b75cb6d-x7k2p"] = day.must("kubectl -n shop get pods -o name | sed -n s,pod/web,web,p").strip()
        day.values["9f86d081"] = day.must("grep -v KEY release.pub | base64 -d | sha256sum").split()[0]

        day.step(1)
        day.check(f"grep -c -m1 'validate.sigward.dev/images.*{web.digest}' {cluster.own.audit}", "1")
        keeping_policies = day.steps[2]
        day.step(2)
        day.step(3)

        # A month later, the policy trusts another key, and the Pods and the exception are gone.
        shop.kubectl("delete", "deployment/web", "pod/legacy", "trustexception/legacy")
        cluster.apply(shop.corp())
        day.expect(refused=[web, legacy])
        day.expect(starting=[shop.signed("shop/new")])
        day.follow(keeping_policies)

        (policy,) = day.step(4)[-1].splitlines()
        assert "no-malware" in policy
        admitted = [line.split("\t") for line in day.step(5)[-1].splitlines()]
        assert {line[-1] for line in admitted} == {str(web.digest)}
        assert "Pod/load-0" not in {line[2] for line in admitted}
        day.check(
            """jq -r 'select(.object == "Pod/legacy") | .images[].policies[].exceptions[].name' audit.jsonl""", "legacy"
        )
