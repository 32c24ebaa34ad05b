"""A running TUF mirror that changes from an old to a new Sigstore, and a webhook that follows it."""

import importlib
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.settings import Limits, RootSettings, Settings
from controller.policy.compile import roots as compiled_roots
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import Clock, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.tuf import TufRepository
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.keyless import SHAPES
from tests.support.signers.sigstore import PrivateSigstore

OLD = PrivateSigstore("old")
NEW = PrivateSigstore("new")
IDENTITY = {"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}
NAMING = policy(authorities=[{"name": "ci", "keyless": {"trustRoot": "public-good", "identities": [IDENTITY]}}])
BUILTIN = importlib.import_module("controller.verify.roots.builtin")  # the package has a function of the same name
SOON = 0.05
"""Seconds between refreshes."""


def root_json(instance: PrivateSigstore) -> bytes:
    return json.dumps(instance.document()).encode()


@dataclass
class Mirror:
    """A TUF repository over HTTP that records requests and fails while `broken` is set."""

    repository: TufRepository
    broken: bool = False
    asked: list[str] = field(default_factory=list)
    url: str = ""

    async def answer(self, request: web.Request) -> web.StreamResponse:
        self.asked.append(request.path)
        path = self.repository.folder / request.match_info["path"]
        if self.broken:
            raise web.HTTPServiceUnavailable
        if not path.is_file():
            raise web.HTTPNotFound
        return web.Response(body=path.read_bytes())

    async def next_refresh(self) -> None:
        """Wait for a complete refresh that starts after this call."""
        for _ in range(2):
            before = self.asked.count("/timestamp.json")
            await until(lambda before=before: self.asked.count("/timestamp.json") > before)  # type: ignore[misc]


@pytest.fixture
async def mirror(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Mirror]:
    """Replace the built-in root by that of the old private Sigstore, and serve its repository as the mirror."""
    found = Mirror(TufRepository(tmp_path / "repository"))
    found.repository.publish(root_json(OLD))
    data = tmp_path / "data"
    shutil.copytree(Path(str(BUILTIN.DATA)), data)
    (data / "public-good.trusted_root.json").write_bytes(root_json(OLD))
    (data / "public-good.root.json").write_bytes(found.repository.first)
    monkeypatch.setattr(BUILTIN, "DATA", data)
    compiled_roots._parse_shipped_root.cache_clear()
    application = web.Application()
    application.router.add_get("/{path:.*}", found.answer)
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    host, port = runner.addresses[0][:2]
    found.url = f"http://{host}:{port}"
    yield found
    await runner.cleanup()
    compiled_roots._parse_shipped_root.cache_clear()


@dataclass
class Cluster:
    """An image signed under the new private Sigstore, and a webhook that evaluates it."""

    host: str
    image: str
    folder: Path
    mirror: Mirror
    clock: Clock = field(default_factory=Clock)

    def settings(self, **roots: Any) -> Settings:
        written = {"refresh": SOON, "mirrors": {"public-good": self.mirror.url}, **roots}
        return local(self.host, limits=Limits(lame_duck=0), roots=RootSettings.model_validate(written))

    @asynccontextmanager
    async def webhook(self, document: Any = NAMING, **roots: Any) -> AsyncIterator[Webhook]:
        async with Webhook(self.folder / "app", {"corp": document}, self.settings(**roots), self.clock) as running:
            yield running

    async def ask(self, webhook: Webhook) -> tuple[bool, list[str]]:
        response = await webhook.validate(review(pod(self.image)))
        return response.allowed, reasons(webhook, response)


@pytest.fixture
def cluster(registry: Any, images: Any, tmp_path: Path, mirror: Mirror) -> Cluster:
    image = images.image("shop/web", "1", content=b"web")
    SHAPES["bundle, Rekor 1"](registry, image, NEW, NEW.holder())
    return Cluster(registry.host, str(image.reference), tmp_path, mirror)


def number(webhook: Webhook) -> int:
    assert webhook.app.policies.current is not None
    return webhook.app.policies.current.number


OWN_NAMING = policy(authorities=[{"name": "ci", "keyless": {"trustRoot": "own", "identities": [IDENTITY]}}])


def own(repository: TufRepository, url: str) -> dict[str, Any]:
    spec = {"tuf": {"url": url, "root": repository.first.decode()}}
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustRoot", "metadata": {"name": "own"}, "spec": spec}
