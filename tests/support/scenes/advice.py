"""All rows of the table of advice, and the fixture with their servers."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from controller.tools.demo.images import Image
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.lookaside import LookasideServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.pki import Responder
from tests.support.tables.advice import (
    attestations,
    certificates,
    combinations,
    conditions,
    documents,
    inputs,
    keyless,
    passes,
    services,
    signatures,
)
from tests.support.tables.advice.scenario import Scenario


@pytest.fixture
async def scenario(tmp_path: Path, faulty_registry: FaultyRegistry) -> AsyncIterator[Scenario]:
    async with Responder() as responder, ApiServer() as api, LookasideServer() as lookaside:
        yield Scenario(tmp_path, faulty_registry, responder, api, lookaside)


def next_build(scenario: Scenario) -> Image:
    return scenario.images.image("shop/web", "2", content=b"the next build")


_MODULES = (signatures, keyless, certificates, attestations, documents, conditions, services, inputs, combinations, passes)
ROWS = [row for module in _MODULES for row in module.TABLE.rows]
