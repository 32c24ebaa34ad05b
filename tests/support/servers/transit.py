"""A transit engine on loopback that responds as OpenBao does. tests/interop has a real Vault.

https://github.com/openbao/openbao/blob/df6ce2ce/internal/builtin/logical/transit/path_keys.go
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from controller.tools.demo.signing_keys import SigningKey
from tests.support.signers.keys import signing_key

VARIABLES = ("VAULT_ADDR", "VAULT_TOKEN", "VAULT_CACERT", "BAO_ADDR", "BAO_TOKEN", "TRANSIT_SECRET_ENGINE_PATH")


class Transit:
    """A transit engine with the key `release`. `key` is its description, and `delay` the seconds until a response."""

    def __init__(self) -> None:
        self.address = ""
        self.delay = 0.0
        self.key: dict[str, Any] = {
            "type": "ecdsa-p256",
            "supports_signing": True,
            "derived": False,
            "soft_deleted": False,
            "min_decryption_version": 1,
            "latest_version": 1,
            "keys": {"1": {"name": "P-256", "public_key": signing_key("release").public_pem}},
        }

    def rotate(self, *keys: SigningKey) -> None:
        """Add these keys as the next versions."""
        for key in keys:
            self.key["latest_version"] += 1
            self.key["keys"][str(self.key["latest_version"])] = {"name": "P-256", "public_key": key.public_pem}

    async def read(self, request: web.Request) -> web.Response:
        await asyncio.sleep(self.delay)
        if request.headers.get("X-Vault-Token") != "secret-of-the-user":
            return web.json_response({"errors": ["permission denied"]}, status=403)
        return web.json_response({"data": self.key})


@asynccontextmanager
async def serving_transit(home: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Transit]:
    """Start the engine, and name it in the environment, with a token."""
    engine, app = Transit(), web.Application()
    app.router.add_get("/v1/transit/keys/release", engine.read)
    async with TestServer(app, host="127.0.0.1") as server:
        engine.address = f"http://127.0.0.1:{server.port}"
        for name in VARIABLES:
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("HOME", str(home))
        monkeypatch.setenv("VAULT_ADDR", engine.address)
        monkeypatch.setenv("VAULT_TOKEN", "secret-of-the-user")
        yield engine
