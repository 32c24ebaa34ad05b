"""What someone on call reads in 80 columns, after a key was revoked."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from controller.base.settings.operator import ReverificationSettings
from controller.tools.demo.images import Image
from controller.tools.demo.signer import Signer
from controller.verify.keys import parse
from tests.support.builders import policies
from tests.support.drivers.cluster import QUICK, operating, put_installation, running_pod
from tests.support.drivers.commandline import CommandResult, on_terminal, sigward
from tests.support.drivers.gates import local
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.failing_workloads import CTP, listed, status_of
from tests.support.scenes.find import LOG4J, SearchScene, policy_trusting
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.slow

COLUMNS = 80
NAMES = ("checkout-frontend", "inventory-reservation-worker", "web")


@dataclass(frozen=True)
class Incident:
    """Three workloads were signed with the leaked key `ci`, and one with `release`."""

    api: ApiServer
    host: str
    images: list[Image]

    async def shown(self, *arguments: object) -> CommandResult:
        return await on_terminal(COLUMNS, *arguments, *self._flags(arguments))

    async def piped(self, *arguments: object) -> CommandResult:
        return await sigward(*arguments, *self._flags(arguments))

    def _flags(self, arguments: tuple[object, ...]) -> tuple[str, ...]:
        return () if arguments[0] in {"status", "publishers"} else ("--insecure-registry", self.host)


@pytest.fixture
async def incident(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Incident]:
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path)))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    put_installation(api)
    api.put("namespaces", {"metadata": {"name": "shop", "labels": {"team": "sales"}}})
    scene, images = SearchScene(faulty_registry, tmp_path), []
    for name, key in (*((name, "ci") for name in NAMES), ("vendor", "release")):
        images.append(image := scene.image(name, LOG4J))
        Signer(faulty_registry).sign(image, signing_key(key))
        api.put("pods", running_pod(name, f"{image.reference}@{image.digest}", ownerReferences=[]))
    require = [{"name": "signed", "signature": {"of": ["release", "ci"], "threshold": 1}}]
    api.put(CTP, policy_trusting("release", "ci", name="signatures", require=require))
    fingerprint = f"sha256:{parse(signing_key('ci').public_pem.encode()).spki_sha256}"
    revocation = {"match": {"images": ["*/**"]}, "revoked": {"keys": [fingerprint]}}
    api.put(CTP, policies.policy_document(revocation, "leaked").value)
    settings = local(faulty_registry.host, limits=QUICK, reverification=ReverificationSettings(delay=0.1, follow=0.1))
    async with operating(api, tmp_path, settings):
        await listed(cannotRestart=3)
        await until(lambda: all("failing" in status_of(api, name) for name in ("signatures", "leaked")))
        yield Incident(api, faulty_registry.host, images)


def words(text: str) -> str:
    return " ".join(text.replace("│", " ").split())


async def test_every_line_fits_the_terminal(incident: Incident) -> None:
    commands = [
        ("status",),
        ("status", "--failing"),
        ("find", "--package", "log4j-core"),
        ("find", "--vulnerability", "CVE-2024-3094", "--show-unknown"),
        ("explain", incident.images[0].reference, "-n", "shop"),
        ("verify", "--running"),
        ("publishers",),
    ]
    for command in commands:
        shown = await incident.shown(*command)
        assert shown.lines, command
        assert [line for line in shown.lines if len(line) > COLUMNS] == [], command
    report = (await incident.shown("suggest")).err.partition("Images by namespace")[2]
    assert 0 < max(map(len, report.splitlines())) <= COLUMNS


async def test_a_terminal_gets_each_cause_once_and_a_pipe_whole_values(incident: Incident) -> None:
    digest = str(incident.images[0].digest)
    for command, cause, rows in (
        (("status", "--failing"), "that policy leaked has revoked", 3),
        (("find", "--vulnerability", "CVE-2024-3094", "--show-unknown"), "no usable scan", 4),
    ):
        shown, piped = await incident.shown(*command), await incident.piped(*command)
        assert (words(shown.out).count(cause), digest in shown.out) == (1, False)
        assert (sum(cause in line for line in piped.lines), digest in piped.out) == (rows, True)


async def test_nothing_looks_healthier_than_it_is(incident: Incident) -> None:
    status = await incident.shown("status", "--context", "here")
    assert (status.lines[0], status.lines[-1]) == ("! 3 workloads cannot restart", "3 workloads cannot restart")
    assert "`kubectl sigward status --failing --context here`" in status.out
    assert "! signatures (Enforce)" in status.out
    assert (await incident.shown("status", "--failing")).lines[-1] == "3 workloads cannot restart"
    assert (await incident.shown("verify", "--running")).lines[-1] == "3 of 4 workloads cannot restart"
    explained = await incident.shown("explain", incident.images[0].reference, "-n", "shop")
    assert "· policy leaked (ClusterTrustPolicy, Enforce): only revokes" in explained.out
    assert "· leaked (Enforce) state InForce images only revokes;" in words(status.out)
    assert status.out.split("\n\n")[1].splitlines()[:3] == ["Workloads: 4", "├─ ✗ 3 cannot restart", "├─ ✓ 1 verified"]
    for form in ("markdown", "html"):
        assert (await incident.piped("report", "-o", form)).out.count("only revokes") == 1
