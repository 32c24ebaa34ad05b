"""The setup of all tests: isolation from the user and from other machines, the garbage collector, and common fixtures."""

import gc
import itertools
import os
import platform
import sys
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import hypothesis
import pytest
import pytest_socket

from controller.base.concurrency.load import Load
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support import environment
from tests.support.guard import sitecustomize as guard
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.snapshots import Snapshots

# Not in `pytest_configure`: before that, the conftest.py of a named suite may import modules that read variables.
environment.isolate()
pytest.register_assert_rewrite(*(f"tests.{suite}.scenes" for suite in ("support", "conformance", "e2e", "interop")))

# Examples have no deadline, because the machine may be busy.
# Every run uses the same examples, so that a failure is reproducible. `make test-long` tries many new examples.
_QUIET = [hypothesis.HealthCheck.too_slow]
hypothesis.settings.register_profile(
    "answers", deadline=None, derandomize=True, max_examples=50, suppress_health_check=_QUIET
)
hypothesis.settings.register_profile("long", deadline=None, max_examples=1000, suppress_health_check=_QUIET)
hypothesis.settings.load_profile("long" if os.environ.get("SIGWARD_LONG") else "answers")

_WITHOUT_NETWORK = frozenset({"unit"})
_WITH_REAL_PROGRAMS = frozenset({"e2e", "image", "interop", "nodes"})
_GC_THRESHOLD = 50_000
"""New objects between two garbage collections. With Python's default, collections take 8 % of the time."""
_FOLDER_NUMBERS = itertools.count()
_MEMORY_DISK = Path("/dev/shm")
_MEMORY_DISK_FREE_BYTES = 4 * 2**30
_ROOT = Path(__file__).parent


def pytest_configure(config: pytest.Config) -> None:
    """Keep all processes on loopback."""
    descriptor, report = tempfile.mkstemp(prefix="sigward-refusals-")
    os.close(descriptor)
    config.add_cleanup(Path(report).unlink)
    os.environ[guard.REPORT] = report
    guard.install()
    gc.set_threshold(_GC_THRESHOLD)
    if os.environ.get("SIGWARD_FILES_IN_MEMORY") and _has_memory_disk():
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(_MEMORY_DISK))


def _has_memory_disk() -> bool:
    """Whether the directories of tests fit into memory, and programs can run from there."""
    if sys.platform != "linux" or not os.access(_MEMORY_DISK, os.W_OK):
        return False
    disk = os.statvfs(_MEMORY_DISK)
    return disk.f_bavail * disk.f_frsize >= _MEMORY_DISK_FREE_BYTES and not disk.f_flag & os.ST_NOEXEC


@pytest.fixture(scope="module", autouse=True)
def _trusts_no_public_ca(request: pytest.FixtureRequest) -> Iterator[None]:
    """No server on loopback has a public certificate, and loading the system's CAs is slow for every TLS context."""
    with pytest.MonkeyPatch.context() as patch:
        if request.path.relative_to(_ROOT).parts[0] not in _WITH_REAL_PROGRAMS:
            patch.setenv("SSL_CERT_FILE", os.devnull)
        yield


@pytest.fixture(autouse=True)
def _stays_on_loopback() -> Iterator[None]:
    yield
    assert guard.take_refusals() == [], "the test, or a process that it started, tried to reach another machine"


@pytest.hookimpl(trylast=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Unit tests open no socket; the remaining suites reach this machine only. pytest-socket lifts it after each test."""
    if item.path.relative_to(_ROOT).parts[0] in _WITHOUT_NETWORK:
        # asyncio's own wake-up pair is a Unix socket.
        pytest_socket.disable_socket(allow_unix_socket=True)
    else:
        pytest_socket.socket_allow_hosts(["127.0.0.0/8", "::1"], allow_unix_socket=True)


def pytest_itemcollected(item: pytest.Item) -> None:
    if "snapshots" in getattr(item, "fixturenames", ()):
        item.add_marker(pytest.mark.snapshots)
    if platform.system() != "Linux" and item.get_closest_marker("linux"):
        item.add_marker(pytest.mark.skip(reason="needs Linux"))


@pytest.hookimpl(trylast=True)
def pytest_collection_finish() -> None:
    """Exclude the tests and the imported modules from garbage collection, because they live to the end."""
    gc.collect()
    gc.freeze()


@pytest.fixture
def tmp_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An empty directory, whose name is also valid in the name of a repository.

    Pytest's own fixture lists the directories of all earlier tests to number the next one.
    """
    return tmp_path_factory.mktemp(f"test-{next(_FOLDER_NUMBERS)}", numbered=False)


@pytest.fixture
def snapshots() -> Snapshots:
    return Snapshots()


@pytest.fixture
def without_lag(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replicas measure no lag. Otherwise a busy machine can turn the timeout that a test expects into `Busy`."""
    monkeypatch.setattr(Load, "start", lambda _: None)


@pytest.fixture
async def registry() -> AsyncIterator[EmbeddedRegistry]:
    async with EmbeddedRegistry() as running:
        yield running


@pytest.fixture
def images(registry: EmbeddedRegistry) -> ImageBuilder:
    return ImageBuilder(registry)


@pytest.fixture
def signer(registry: EmbeddedRegistry) -> Signer:
    return Signer(registry)


@pytest.fixture
def signed(images: ImageBuilder, signer: Signer) -> Image:
    """An image that the key `release` has signed."""
    image = images.image("shop/web", "1")
    signer.sign(image, signing_key("release"))
    return image


@pytest.fixture
async def faulty_registry() -> AsyncIterator[FaultyRegistry]:
    async with FaultyRegistry() as running:
        yield running


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        yield running
