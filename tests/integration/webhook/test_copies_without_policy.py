"""The lint rule for a `remap` whose origin has a policy and whose copy has none: in `lint`, `kubectl apply` and `status`."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.drivers.cluster import CTP, condition, operating, put_installation
from tests.support.drivers.commandline import sigward
from tests.support.drivers.webhook_in_cluster import put, until, webhook_in_cluster
from tests.support.scenes.lint_in_cluster import SETTINGS, warnings
from tests.support.servers.apiserver import ApiServer
from tests.support.tables.lint import DIGEST, corp

RULE = "copy-without-policy"
REMAP = {"mirror.example/cache": "origin.example/vendor"}


def matching(*images: str, name: str = "corp", excluded: tuple[str, ...] = (), **fields: Any) -> dict[str, Any]:
    return corp(name, match={"images": list(images), "excludeImages": list(excluded)}, **fields)


def revoking(name: str, *images: str) -> dict[str, Any]:
    return {**corp(name), "spec": {"match": {"images": list(images)}, "revoked": {"digests": [DIGEST]}}}


SHOP = matching("origin.example/vendor/shop/**")


async def lint(folder: Path, policies: list[dict[str, Any]], **settings: Any) -> list[str]:
    (folder / "policies.yaml").write_text(yaml.safe_dump_all(policies), encoding="utf-8")
    (folder / "settings.yaml").write_text(yaml.safe_dump({"remap": REMAP, **settings}), encoding="utf-8")
    done = await sigward("lint", folder / "policies.yaml", "--config", folder / "settings.yaml", "-o", "json")
    assert done.code in {0, 1}, done.out + done.err
    return [finding["found"] for finding in done.document["findings"] if finding["rule"] == RULE]


@pytest.mark.parametrize(
    ("policies", "unmatched"),
    [
        ([SHOP], "mirror.example/cache/shop/**"),
        ([matching("origin.example/vendor")], "mirror.example/cache"),
        ([matching("origin.example/**")], "mirror.example/cache"),
        ([matching("*/**", excluded=("mirror.example/**",))], "mirror.example/cache"),
        ([SHOP, matching("mirror.example/cache/shop/web", name="part")], "mirror.example/cache/shop/**"),
        ([SHOP, revoking("revoked", "*/**")], "mirror.example/cache/shop/**"),
        ([SHOP, matching("mirror.example/**", kind="TrustPolicy", namespace="shop")], "mirror.example/cache/shop/**"),
        ([revoking("revoked", "origin.example/**"), matching("*/**")], "mirror.example/cache"),
        ([SHOP, matching("mirror.example/**", name="copies")], ""),
        ([matching("origin.example/vendor/shop/**", "mirror.example/cache/shop/**")], ""),
        ([matching("*/**")], ""),
        ([matching("origin.example/vendors/**")], ""),
        ([matching("origin.example/**", excluded=("origin.example/vendor**",))], ""),
    ],
)
async def test_lint_names_the_copy(tmp_path: Path, policies: list[dict[str, Any]], unmatched: str) -> None:
    assert await lint(tmp_path, policies) == ([unmatched] if unmatched else [])
    assert await lint(tmp_path, policies, matchOriginalNames=True) == []


@pytest.mark.slow
async def test_kubectl_apply_and_status_name_the_copy(api: ApiServer, tmp_path: Path) -> None:
    settings = SETTINGS.model_copy(update={"remap": REMAP})
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert RULE in await warnings(webhook, SHOP)
    put(api, SHOP)
    put_installation(api)
    async with operating(api, tmp_path, settings):
        await until(lambda: RULE in str(condition(api, CTP, "corp", "LintPassed")))
        assert "mirror.example/cache/shop/**" in (await sigward("status", "--kubeconfig", api.kubeconfig(tmp_path))).out
