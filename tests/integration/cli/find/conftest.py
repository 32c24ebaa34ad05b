"""Each test has its own registry and cache directory."""

from pathlib import Path

import pytest

from tests.support.scenes.find import SearchScene
from tests.support.servers.registry import FaultyRegistry


@pytest.fixture
def scene(faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SearchScene:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return SearchScene(faulty_registry, tmp_path)
