"""Trusted roots in a running webhook: refreshed while a policy names them, and kept when their mirror fails."""

import asyncio
import json
import logging
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.errors import Code, Invalid
from controller.base.settings import RootSettings, Settings
from tests.support.drivers.gates import Clock, authority, policy
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.trusted_root_refresh import (
    BUILTIN,
    NAMING,
    NEW,
    OLD,
    OWN_NAMING,
    SOON,
    Cluster,
    number,
    own,
    root_json,
)
from tests.support.scenes.trusted_root_refresh import cluster as cluster  # noqa: PLC0414 - a fixture
from tests.support.scenes.trusted_root_refresh import mirror as mirror  # noqa: PLC0414 - a fixture
from tests.support.signers.keys import signing_key


async def in_force(webhook: Webhook, document: Any) -> None:
    """Write the policy and wait until the webhook has loaded it."""
    before = number(webhook)
    webhook.write_policy("corp", document)
    await until(lambda: number(webhook) > before)


def metric(webhook: Webhook, name: str, **labels: str) -> float | None:
    return webhook.app.telemetry.registry.get_sample_value(name, {"root": "public-good", **labels})


@pytest.mark.slow
async def test_a_changed_trusted_root_takes_effect_without_a_restart(cluster: Cluster) -> None:
    async with cluster.webhook() as webhook:
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"])
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"]), "from memory"
        before, fingerprint = number(webhook), webhook.app.policies.current.fingerprint  # type: ignore[union-attr]
        cluster.mirror.repository.publish(root_json(NEW))
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])
        assert webhook.app.policies.current.fingerprint != fingerprint  # type: ignore[union-attr]
        cluster.mirror.repository.publish(root_json(OLD))
        before = number(webhook)
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"]), (
            "what was remembered under the other root must not act"
        )
        assert metric(webhook, "sigward_trusted_root_refreshes_total", outcome="changed") == 2
        assert metric(webhook, "sigward_trusted_root_refresh_failing") == 0


async def test_a_refresh_starts_from_an_expired_built_in_tuf_root(cluster: Cluster) -> None:
    """Only the last root of the chain must be unexpired (TUF specification, 5.3.10)."""
    repository = cluster.mirror.repository
    repository.expire_first_root()
    (BUILTIN.DATA / "public-good.root.json").write_bytes(repository.first)
    repository.publish(root_json(NEW))
    async with cluster.webhook() as webhook:
        await until(lambda: metric(webhook, "sigward_trusted_root_refresh_failing") == 1)
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"]), "the repository has no later root"
        before = number(webhook)
        repository.rotate()
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])


async def test_an_unchanged_trusted_root_does_not_recompile_policies(cluster: Cluster) -> None:
    async with cluster.webhook() as webhook:
        await cluster.mirror.next_refresh()
        await webhook.app._engine.recompile_if_roots_changed(webhook.app.policies)
        assert number(webhook) == 1
        assert metric(webhook, "sigward_trusted_root_age_seconds") == 0


@pytest.mark.slow
async def test_a_failing_mirror_keeps_the_last_valid_root(cluster: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "sigward.roots")
    cluster.mirror.repository.publish(root_json(NEW))
    async with cluster.webhook() as webhook:
        await until(lambda: number(webhook) > 1)
        cluster.mirror.broken = True
        await until(lambda: metric(webhook, "sigward_trusted_root_refresh_failing") == 1)
        cluster.clock.pass_(1e6)
        assert await cluster.ask(webhook) == (True, [])
        assert metric(webhook, "sigward_trusted_root_age_seconds") == 1e6
        assert metric(webhook, "sigward_trusted_root_refreshes_total", outcome="failed")
        assert (await webhook.get("/readyz")).status == 200
        cluster.mirror.broken = False
        await until(lambda: metric(webhook, "sigward_trusted_root_refresh_failing") == 0)
    errors = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    assert any("the previous trusted root stays in use" in line and "503" in line for line in errors)


@pytest.mark.slow
async def test_a_root_older_than_max_stale_is_undecided_until_its_refresh(cluster: Cluster) -> None:
    cluster.mirror.repository.publish(root_json(NEW))
    async with cluster.webhook(max_stale=3600) as webhook:
        await until(lambda: number(webhook) > 1)
        cluster.mirror.broken = True
        await until(lambda: metric(webhook, "sigward_trusted_root_refresh_failing") == 1)
        assert await cluster.ask(webhook) == (True, [])
        before = number(webhook)
        webhook.write_policy("broken", "kind: [")  # an invalid policy file must not keep an old root in force
        cluster.clock.pass_(3601)
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])
        assert (await webhook.get("/readyz")).status == 200, "the process does not stop"
        before, cluster.mirror.broken = number(webhook), False
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])


@pytest.mark.slow
async def test_a_root_is_refreshed_only_while_a_policy_names_it(cluster: Cluster) -> None:
    keyed = policy(authorities=[authority("release", signing_key("release"))])
    async with cluster.webhook(keyed) as webhook:
        assert await cluster.ask(webhook) == (False, ["WrongKey"])
        assert cluster.mirror.asked == []
        await in_force(webhook, NAMING)
        await cluster.mirror.next_refresh()
        await in_force(webhook, keyed)
        await webhook.app._engine._roots.close()  # waits for running refreshes
        before = len(cluster.mirror.asked)
        await asyncio.sleep(4 * SOON)
        assert len(cluster.mirror.asked) == before
        assert metric(webhook, "sigward_trusted_root_age_seconds") is None


async def test_without_refresh_the_built_in_root_stays_and_no_request_is_sent(cluster: Cluster) -> None:
    async with cluster.webhook(refresh=0, max_stale=1) as webhook:
        cluster.clock.pass_(1e6)
        await webhook.app._engine.recompile_if_roots_changed(webhook.app.policies)
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"])
        assert (cluster.mirror.asked, number(webhook)) == ([], 1)


async def test_a_mirror_in_a_folder_is_read_without_a_request(cluster: Cluster) -> None:
    """A root copied into a directory takes effect without a restart, and is verified like a downloaded root."""
    repository = cluster.mirror.repository
    async with cluster.webhook(mirrors={"public-good": repository.folder.as_uri()}) as webhook:
        assert await cluster.ask(webhook) == (False, ["LogUntrusted"])
        repository.publish(root_json(NEW))
        before = number(webhook)
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])
    assert cluster.mirror.asked == []


async def test_a_hanging_mirror_does_not_delay_the_stop(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = asyncio.Event()

    async def hang(_: web.Request) -> web.StreamResponse:
        asked.set()
        await asyncio.sleep(3600)
        raise web.HTTPNotFound

    monkeypatch.setattr("controller.gate.root_refresh.keeper._CLOSE_TIMEOUT", 0.05)
    monkeypatch.setattr("controller.gate.root_refresh.mirror._MAX_SILENCE", 3600)
    application = web.Application()
    application.router.add_get("/{path:.*}", hang)
    runner = web.AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    host, port = runner.addresses[0][:2]
    async with asyncio.timeout(60):
        async with cluster.webhook(mirrors={"public-good": f"http://{host}:{port}"}, timeout=3600):
            await asked.wait()
        await runner.cleanup()


@pytest.mark.parametrize(
    "mirrors", [{"public-god": "https://mirror.example.com"}, {"github": "ftp://mirror.example.com"}, {"github": ""}]
)
def test_an_invalid_mirror_is_a_settings_error(tmp_path: Path, mirrors: dict[str, str]) -> None:
    with pytest.raises(Invalid) as caught:
        Webhook(tmp_path / "app", {}, Settings(roots=RootSettings(mirrors=mirrors)))
    assert (caught.value.reason.code, caught.value.field) == (Code.INVALID_SETTINGS, f"roots.mirrors.{next(iter(mirrors))}")


@pytest.mark.slow
def test_the_tuf_library_is_not_loaded_at_start() -> None:
    code = "import sys, controller.webhook.process; print(sorted(n for n in sys.modules if n.partition('.')[0] == 'tuf'))"
    ran = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, timeout=300)
    assert ran.stdout.strip() == "[]"


@pytest.mark.slow
async def test_a_trust_root_is_fetched_from_its_tuf_repository(cluster: Cluster) -> None:
    """The root is undecided until it is fetched. A rollback is refused. Another URL is another root."""
    repository = cluster.mirror.repository
    repository.publish(root_json(NEW))
    cluster.mirror.broken = True
    async with cluster.webhook(OWN_NAMING) as webhook:
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])  # no such TrustRoot
        webhook.write_policy("own", own(repository, cluster.mirror.url))
        await until(lambda: "own" in webhook.app.policies.current.tuf_repositories)  # type: ignore[union-attr]
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])
        cluster.mirror.broken, before = False, number(webhook)
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])
        repository.publish(root_json(OLD), version=1)  # older than the known version
        await until(lambda: (sample(webhook, "sigward_trusted_root_refresh_failing") or 0) == 1)
        assert await cluster.ask(webhook) == (True, [])
        before = number(webhook)
        webhook.write_policy("own", own(repository, f"{cluster.mirror.url}/nowhere"))
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])


@pytest.mark.slow
async def test_a_published_root_with_a_key_without_start_time_is_rejected_and_not_unavailable(cluster: Cluster) -> None:
    """`onUnavailable: Warn` admits nothing under it. The corrected root is trusted as soon as it is published."""
    document = NEW.document()
    del document["tlogs"][0]["publicKey"]["validFor"]
    repository = cluster.mirror.repository
    repository.publish(json.dumps(document).encode())
    warns = {**OWN_NAMING, "spec": {**OWN_NAMING["spec"], "onUnavailable": "Warn"}}
    async with cluster.webhook(warns) as webhook:
        webhook.write_policy("own", own(repository, cluster.mirror.url))
        async with asyncio.timeout(60):
            while await cluster.ask(webhook) != (False, ["TrustedRootUnavailable"]):  # noqa: ASYNC110 - asked from outside
                await asyncio.sleep(SOON)  # the root is unavailable until the first fetch
        before = number(webhook)
        repository.publish(root_json(NEW))
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (True, [])


def sample(webhook: Webhook, name: str) -> float | None:
    return webhook.app.telemetry.registry.get_sample_value(name, {"root": "own"})


@pytest.mark.slow
async def test_the_last_valid_root_is_used_after_a_restart(cluster: Cluster, tmp_path: Path) -> None:
    repository, kept = cluster.mirror.repository, tmp_path / "kept"
    repository.publish(root_json(NEW))
    documents = {"corp": OWN_NAMING, "own": own(repository, cluster.mirror.url)}
    async with Webhook(tmp_path / "first", documents, cluster.settings(folder=kept)) as webhook:
        await until(lambda: number(webhook) > 1)
        assert await cluster.ask(webhook) == (True, [])
    cluster.mirror.broken = True
    async with Webhook(tmp_path / "second", documents, cluster.settings(folder=kept)) as webhook:
        assert await cluster.ask(webhook) == (True, [])
    (folder,) = kept.glob("own-*")
    published = folder / "trusted_root.json"
    published.write_text("{", encoding="utf-8")
    async with Webhook(tmp_path / "rejected", documents, cluster.settings(folder=kept)) as webhook:
        assert await cluster.ask(webhook) == (True, []), "a rejected root does not replace the last good one"
    (folder / "last_good.json").unlink()
    async with Webhook(tmp_path / "third", documents, cluster.settings(folder=kept)) as webhook:
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])


@pytest.mark.slow
async def test_a_refreshed_built_in_root_is_used_after_a_restart(cluster: Cluster, tmp_path: Path) -> None:
    kept = tmp_path / "kept"
    cluster.mirror.repository.publish(root_json(NEW))
    async with cluster.webhook(folder=kept) as webhook:
        await until(lambda: number(webhook) > 1)
    cluster.mirror.broken = True
    settings = cluster.settings(folder=kept, max_stale=3600)
    clock = Clock((kept / "public-good" / "trusted_root.json").stat().st_mtime)
    async with Webhook(tmp_path / "again", {"corp": NAMING}, settings, clock) as webhook:
        assert await cluster.ask(webhook) == (True, [])
        before = number(webhook)
        clock.pass_(3601)  # the age counts from the fetch, not from the start of this process
        await until(lambda: number(webhook) > before)
        assert await cluster.ask(webhook) == (False, ["TrustedRootUnavailable"])
