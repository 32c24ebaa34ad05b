"""A registry, keys and files for `sigward batch`."""

import json
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.drivers.commandline import CommandResult, sigward


@dataclass(frozen=True, slots=True)
class Bench:
    """A registry, and a directory with keys and files."""

    registry: EmbeddedRegistry
    images: ImageBuilder
    signer: Signer
    folder: Path
    key: SigningKey

    def image(self, path: str, **trust: str) -> dict[str, str]:
        return {"type": "container", "image": f"{self.registry.host}/{path}", **trust}

    def file(self, name: str, content: bytes, signature: bytes, **trust: str) -> dict[str, str]:
        (self.folder / name).write_bytes(content)
        (self.folder / f"{name}.sig").write_bytes(signature)
        return {"type": "file", "path": name, "signature": f"{name}.sig", **trust}

    async def run(self, *entries: dict[str, Any], extra: tuple[object, ...] = ("-o", "json")) -> CommandResult:
        manifest = self.folder / "artifacts.json"
        manifest.write_text(json.dumps({"artifacts": entries}), encoding="utf-8")
        return await sigward("batch", manifest, "--insecure-registry", self.registry.host, *extra)


@pytest.fixture
async def bench(tmp_path: Path) -> AsyncIterator[Bench]:
    async with EmbeddedRegistry() as registry:
        key = SigningKey.generate()
        own = Bench(registry, ImageBuilder(registry), Signer(registry), tmp_path, key)
        (tmp_path / "release.pub").write_text(key.public_pem, encoding="utf-8")
        own.signer.sign(own.images.image("shop/web", "1"), key)
        own.images.image("shop/unsigned", "1")
        yield own


def results(ran: CommandResult) -> list[tuple[str, str]]:
    """The result and reason code per artifact."""
    return [(a["result"], (a["reason"] or {"code": ""})["code"]) for a in ran.document["artifacts"]]


KEY = {"public_key": "release.pub"}
