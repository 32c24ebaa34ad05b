"""A registry, a cache server and replicas per test."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import pytest

from tests.interop.cache_server import cache_server, program
from tests.interop.conftest import missing
from tests.interop.shared_cache.fleet import Fleet
from tests.interop.tools import ToolMissingError
from tests.support.servers.registry import FaultyRegistry


@pytest.fixture
async def fleet() -> AsyncIterator[Fleet]:
    try:
        program()
    except ToolMissingError:
        missing("neither valkey-server nor redis-server is in .build/tools or on PATH")
    with cache_server() as server:
        async with FaultyRegistry() as registry, AsyncExitStack() as stack:
            yield Fleet(registry, server, stack)
