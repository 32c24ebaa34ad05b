"""The manual's health check for Argo CD, run by Lua 5.1 on the statuses that the operator writes."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.settings import Settings
from controller.operator.webhooks import reachability
from tests.interop import tools
from tests.interop.conftest import missing
from tests.support.builders import policies
from tests.support.drivers import argo_cd, chart
from tests.support.drivers.cluster import CTP, QUICK, VALIDATING, answer_checks, condition, operating, put_installation
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import named, put, until
from tests.support.scenes.feeds import FEEDS, advisory_feed, naming, push_feed
from tests.support.scenes.trusted_root_refresh import own
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.tuf import TufRepository
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

Health = Callable[[dict[str, Any] | None], tuple[str, str]]
RELEASE = [authority("release", signing_key())]
WAITING = ("Progressing", "Waiting for Sigward's operator")


@pytest.fixture
def health() -> Health:
    try:
        lua = tools.find(argo_cd.LUA)
    except tools.ToolMissingError:
        missing(f"{argo_cd.LUA}, a Debian package, is not on PATH")
    return lambda resource: argo_cd.health(lua, resource or {})


async def test_only_resources_that_need_a_correction_are_degraded(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, health: Health
) -> None:
    put_installation(api)
    push_feed(faulty_registry, naming("left-pad", hours_old=2))
    lost_key = {"name": "ci", "keys": [{"configMapKeyRef": {"namespace": "sigward", "name": "lost", "key": "ci.pub"}}]}
    put(
        api,
        named("shop"),
        policy(authorities=RELEASE),
        policy("own", kind="TrustPolicy", namespace="shop", authorities=RELEASE),
        policy("lost-key", authorities=[lost_key]),
        policies.exception("active").value,
        policies.exception("expired", made=-7200, ends=-3600).value,
        policies.exception("misspelled", policies=["crop"]).value,
        advisory_feed(faulty_registry),
        advisory_feed(faulty_registry, name="stale", maxAge="1h"),
        advisory_feed(faulty_registry, name="absent", image=f"{faulty_registry.host}/no/feed:latest"),
        trust_root_of(PrivateSigstore()),
        own(TufRepository(tmp_path / "tuf"), "https://127.0.0.1:1"),
    )
    expected = {
        (CTP, "", "corp"): ("InForce", "Healthy"),
        ("trustpolicies", "shop", "own"): ("InForce", "Healthy"),
        (CTP, "", "lost-key"): ("KeyUnavailable", "Degraded"),
        ("trustexceptions", "", "active"): ("Active", "Healthy"),
        ("trustexceptions", "", "expired"): ("Expired", "Healthy"),
        ("trustexceptions", "", "misspelled"): ("NoEffect", "Degraded"),
        (FEEDS, "", "daily"): ("Loaded", "Healthy"),
        (FEEDS, "", "stale"): ("Stale", "Degraded"),
        (FEEDS, "", "absent"): ("NotFetched", "Degraded"),
        ("trustroots", "", "private"): ("Loaded", "Healthy"),
        ("trustroots", "", "own"): ("NotUsed", "Healthy"),
    }

    def ready(plural: str, namespace: str, name: str) -> dict[str, Any]:
        return condition(api, plural, name, namespace=namespace)

    async with operating(api, tmp_path, local(faulty_registry.host, limits=QUICK)):
        await until(lambda: all(ready(*key).get("reason") == reason for key, (reason, _) in expected.items()))
    for (plural, namespace, name), (_, status) in expected.items():
        assert health(api.get(plural, name, namespace)) == (status, ready(plural, namespace, name)["message"]), name


async def test_a_policy_is_healthy_only_while_its_current_version_is_enforced(
    api: ApiServer, tmp_path: Path, health: Health, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def status_at(reason: str) -> str:
        await until(lambda: condition(api, CTP, "corp").get("reason") == reason)
        return health(api.get(CTP, "corp"))[0]

    monkeypatch.setattr(reachability, "PAUSE", 0.02)
    api.put(CTP, policy(authorities=RELEASE))
    assert health(api.get(CTP, "corp")) == WAITING
    put_installation(api)
    answer_checks(api)
    async with operating(api, tmp_path, Settings(limits=QUICK.model_copy(update={"webhook_grace": 0.05})), checks=True):
        assert await status_at("InForce") == "Healthy"
        answer_checks(api, "context deadline exceeded")
        assert await status_at("WebhookUnreachable") == "Degraded"
        answer_checks(api)
        api.delete(VALIDATING, "sigward")
        assert await status_at("NotChecked") == "Progressing"
        put_installation(api)
        assert await status_at("InForce") == "Healthy"
    stored = api.get(CTP, "corp") or {}
    api.put(CTP, stored | {"spec": stored["spec"] | {"mode": "Warn"}})
    assert condition(api, CTP, "corp")["status"] == "True", "the status of the earlier generation"
    assert health(api.get(CTP, "corp")) == WAITING


def test_no_kind_waits_for_conditions_that_it_never_gets(health: Health) -> None:
    files = chart.CHART.glob("files/**/*.yaml")
    texts = [text for file in files if "\nkind: CustomResourceDefinition" in (text := file.read_text(encoding="utf-8"))]
    specs = [yaml.load(text, Loader=yaml.CSafeLoader)["spec"] for text in texts]
    assert {"ClusterTrustPolicy", "SignerHistory", "SigningRequest"} <= {spec["names"]["kind"] for spec in specs}
    for spec in specs:
        fields = spec["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
        has_conditions = "conditions" in fields.get("status", {}).get("properties", {})
        new = {"kind": spec["names"]["kind"], "metadata": {"generation": 1}}
        assert health(new) == (WAITING if has_conditions else ("Healthy", "")), new
