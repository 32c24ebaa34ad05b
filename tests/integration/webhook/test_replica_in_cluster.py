"""A replica in a cluster: watched policies, namespaces and certificates, also while the API server is unavailable."""

import asyncio
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from controller.kube import pull_secrets, reflector
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders import policies
from tests.support.builders.reviews import pod, review
from tests.support.drivers import chart
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import (
    QUICK,
    age,
    asked,
    becomes,
    confirmed_since,
    holding,
    named,
    put,
    until,
    webhook_in_cluster,
)
from tests.support.servers.apiserver import ApiServer, cut_off
from tests.support.signers.keys import signing_key

RELEASE, OTHER = signing_key("release"), signing_key("other")
CORP = policy(authorities=[authority("release", RELEASE)])
ONLY_PROD = policy(
    authorities=[authority("release", OTHER)],
    match={"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}},
)


def alerts() -> list[dict[str, Any]]:
    document = yaml.safe_load((chart.CHART / "files" / "alerts.yaml").read_text(encoding="utf-8"))
    return [rule for group in document["groups"] for rule in group["rules"]]


class TestPolicies:
    async def test_added_changed_and_deleted_policies_take_effect(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
    ) -> None:
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            assert await asked(webhook, signed) == (True, [])
            put(api, policy(authorities=[authority("release", OTHER)]))
            await becomes(webhook, signed, (False, ["WrongKey"]))
            put(api, CORP)
            await becomes(webhook, signed, (True, []))
            put(api, policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("a", OTHER)]))
            await becomes(webhook, signed, (False, ["WrongKey"]))
            assert await asked(webhook, signed, "elsewhere") == (True, [])
            api.delete("trustpolicies", "own", "shop")
            await becomes(webhook, signed, (True, []))

    async def test_a_change_of_status_or_namespaces_does_not_recompile_policies(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry
    ) -> None:
        put(api, CORP)
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            before = webhook.app.policies.current
            assert before is not None
            put(api, {**CORP, "status": {"conditions": []}}, named("busy", team="x"))
            await until(lambda: "busy" in (webhook.app.policies.current or before).namespaces)
            assert webhook.app.policies.current is not None
            assert webhook.app.policies.current.number == before.number

    async def test_policies_stay_in_force_without_the_api_server_and_metrics_show_their_age(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signed: Image
    ) -> None:
        put(api, CORP)
        unsigned = images.image("shop/unsigned", "1")
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            assert await asked(webhook, signed) == (
                True,
                [],
            )  # the pull secrets of the ServiceAccount are cached from here on
            async with cut_off(api):
                for _ in range(2):
                    assert await asked(webhook, signed) == (True, [])
                    assert await asked(webhook, unsigned) == (False, ["NoEvidence"])
                await until(lambda: age(webhook) > 0.5)
                shown = (await webhook.get("/metrics")).text
                (line,) = [each for each in shown.splitlines() if each.startswith("sigward_policy_age_seconds ")]
                assert float(line.split()[1]) > 0.5
                assert (await webhook.get("/readyz")).status == 200, "a replica without the API server still evaluates"
                blind_until = time.monotonic()
            await confirmed_since(webhook, blind_until)

    async def test_after_hours_without_the_api_server_only_exceptions_expire(
        self,
        api: ApiServer,
        tmp_path: Path,
        registry: EmbeddedRegistry,
        images: ImageBuilder,
        signed: Image,
        monkeypatch: pytest.MonkeyPatch,
    ) -> None:
        """The replica has no connection for six hours. Policies stay in force, and the exception expires on time."""
        hours, unsigned = [0.0], images.image("shop/unsigned", "1")
        later = SimpleNamespace(monotonic=lambda: time.monotonic() + hours[0] * 3600)
        for module in (reflector, pull_secrets):
            monkeypatch.setattr(module, "time", later)
        match = {"images": ["*/**"], "namespaces": ["*"]}
        put(api, CORP, policies.exception("night", ends=2 * 3600.0, match=match).value)
        (rule,) = [each for each in alerts() if each["alert"] == "SigwardPoliciesOld"]
        threshold = float(rule["expr"].removeprefix("sigward_policy_age_seconds > "))
        clock = lambda: time.time() + hours[0] * 3600  # noqa: E731 - the counterpart of `later`
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK), clock=clock) as webhook:
            assert await asked(webhook, signed) == (True, [])
            assert (await asked(webhook, unsigned))[0], "let through by the exception"
            lists = len(api.asked("clustertrustpolicies", watch=False))
            async with cut_off(api):
                hours[0] = 1.0
                assert (await asked(webhook, unsigned))[0]
                hours[0] = 6.0
                assert await asked(webhook, unsigned) == (False, ["NoEvidence"]), "it ends on time whoever is away"
                assert await asked(webhook, signed) == (True, [])
                shown = (await webhook.get("/metrics")).text
                (line,) = [each for each in shown.splitlines() if each.startswith("sigward_policy_age_seconds ")]
                assert float(line.split()[1]) > max(6 * 3600, threshold)
                assert (await webhook.get("/readyz")).status == 200
                api.delete("trustexceptions", "night")
                put(api, policy(authorities=[authority("release", OTHER)]))
            await becomes(webhook, signed, (False, ["WrongKey"]))
            await until(lambda: age(webhook) < threshold)
            assert len(api.asked("clustertrustpolicies", watch=False)) > lists, "all is listed anew"

    async def test_policies_stay_in_force_when_their_crd_disappears(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
    ) -> None:
        put(api, CORP)
        unsigned = images.image("shop/unsigned", "1")
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            api.unknown.add("clustertrustpolicies")
            api.compact()
            api.cut()
            await until(lambda: any(each.status == 404 for each in api.asked("clustertrustpolicies")))
            assert await asked(webhook, unsigned) == (False, ["NoEvidence"])

    async def test_a_replica_is_not_ready_and_denies_before_all_resources_are_listed(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
    ) -> None:
        put(api, CORP)
        api.faults["trustexceptions"] = 403
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK), ready=False) as webhook:
            await until(lambda: "trustexceptions: " in webhook.app.not_ready() and "403" in webhook.app.not_ready())
            assert (await webhook.get("/readyz")).status == 503
            response = await webhook.validate(review(pod(str(signed.reference))))
            assert (response.allowed, webhook.audit_lines[-1]["message"]) == (False, response.message)
            assert "the policies are not loaded yet" in response.message
            api.faults.clear()
            await until(lambda: not webhook.app.not_ready())
            assert await asked(webhook, signed) == (True, [])


class TestNamespaces:
    async def test_a_changed_namespace_label_changes_the_matching_policies(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
    ) -> None:
        put(api, ONLY_PROD, named("shop"))
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            assert await asked(webhook, signed) == (True, [])
            put(api, {**named("shop"), "metadata": {"name": "shop", "labels": {"tier": "prod"}}})
            await becomes(webhook, signed, (False, ["WrongKey"]))
            put(api, named("shop"))
            await becomes(webhook, signed, (True, []))
            assert not [each for each in api.asked("namespaces") if each.path.endswith("/shop")], "the watch says it"

    @pytest.mark.slow
    @pytest.mark.parametrize(("labels", "wanted"), [({}, (True, [])), ({"tier": "prod"}, (False, ["WrongKey"]))])
    async def test_a_namespace_missing_from_the_watch_is_fetched_once(
        self,
        api: ApiServer,
        tmp_path: Path,
        registry: EmbeddedRegistry,
        signed: Image,
        labels: dict[str, str],
        wanted: tuple[bool, list[str]],
    ) -> None:
        put(api, ONLY_PROD)
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            api.faults["namespaces"] = lambda _, where: None if where.name else 503
            api.cut()
            await until(lambda: any(each.status == 503 for each in api.asked("namespaces")))
            put(api, {**named("new"), "metadata": {"name": "new", "labels": labels}})
            responses = await asyncio.gather(*(asked(webhook, signed, "new") for _ in range(10)))
            assert responses == [wanted] * 10
            assert len([each for each in api.asked("namespaces") if each.path.endswith("/new")]) == 1

    async def test_a_namespace_is_not_fetched_without_a_namespace_selector(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
    ) -> None:
        put(api, CORP)
        async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
            assert await asked(webhook, signed, "unknown") == (True, [])
            assert not [each for each in api.asked("namespaces") if each.path.endswith("/unknown")]


class TestCertificate:
    def secret(self, webhook: Webhook) -> dict[str, Any]:
        parts = {"tls.crt": webhook.certificate.read_bytes(), "tls.key": webhook.key.read_bytes()}
        return holding("tls", "sigward", parts, "kubernetes.io/tls")

    async def watch_again(self, api: ApiServer, webhook: Webhook) -> None:
        """Wait for a new watch of the Secret, and close the connection so that the next call opens another."""
        before = len(api.asked("secrets"))
        api.cut()
        await until(lambda: len(api.asked("secrets")) > before)
        await webhook.session.close()
        webhook._session = None

    @pytest.mark.linux
    async def test_the_certificate_comes_from_its_secret_and_the_last_valid_one_stays(
        self, api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
    ) -> None:
        put(api, CORP)
        settings = local(registry.host, limits=QUICK)
        async with webhook_in_cluster(api, tmp_path, settings, tls_secret="tls", ready=False) as webhook:
            await until(lambda: "Secret sigward/tls does not exist yet" in webhook.app.not_ready())
            put(api, self.secret(webhook))
            await until(lambda: not webhook.app.not_ready())
            assert await asked(webhook, signed) == (True, [])
            put(api, holding("tls", "sigward", {"tls.crt": b"x", "tls.key": b"y"}))
            await self.watch_again(api, webhook)
            assert await asked(webhook, signed) == (True, [])
            api.delete("secrets", "tls", "sigward")
            await self.watch_again(api, webhook)
            assert await asked(webhook, signed) == (True, [])
        assert {each.path for each in api.asked("secrets")} == {"/api/v1/namespaces/sigward/secrets"}
        assert all("fieldSelector=metadata.name%3Dtls" in each.query for each in api.asked("secrets"))
