"""The cache of documents saves downloads, and changes no answer."""

import os
import stat
from pathlib import Path

from controller.base.model.reference import Digest
from controller.inspection.find.document_cache import DocumentCache
from controller.tools.demo.request_log import Kind
from tests.support.scenes.find import CLEAN, LOG4J, OLD_LOG4J, SearchScene, policy_trusting


def cached(scene: SearchScene) -> list[Path]:
    return sorted((scene.folder / "cache" / "sigward" / "documents").iterdir())


async def test_the_next_search_downloads_only_new_documents(scene: SearchScene) -> None:
    image = scene.image("web", CLEAN)
    assert await scene.answer(*OLD_LOG4J) == (0, [], [])
    (file,) = cached(scene)
    assert (stat.S_IMODE(file.stat().st_mode), stat.S_IMODE(file.parent.stat().st_mode)) == (0o600, 0o700)
    scene.sbom(image, LOG4J)
    scene.registry.requests.clear()

    assert await scene.answer(*OLD_LOG4J) == (1, ["web"], [])
    assert len(scene.registry.requests.of(Kind.BLOB)) == 1


async def test_a_cached_document_is_verified_again(scene: SearchScene) -> None:
    scene.image("web", CLEAN)
    await scene.answer(*OLD_LOG4J)
    scene.policies = [policy_trusting("other")]

    assert await scene.answer(*OLD_LOG4J) == (3, [], ["web"])


async def test_a_changed_file_is_downloaded_again(scene: SearchScene) -> None:
    scene.image("web", LOG4J)
    await scene.answer(*OLD_LOG4J)
    (file,) = cached(scene)
    original = file.read_bytes()
    file.write_bytes(original[:-1])

    assert await scene.answer(*OLD_LOG4J) == (1, ["web"], [])
    assert file.read_bytes() == original


async def test_size_zero_empties_the_cache(scene: SearchScene) -> None:
    scene.image("web", LOG4J)
    await scene.answer(*OLD_LOG4J)

    assert await scene.answer(*OLD_LOG4J, "--cache-size", "0") == (1, ["web"], [])
    assert cached(scene) == []


async def test_a_search_needs_no_cache_folder(scene: SearchScene) -> None:
    scene.image("web", LOG4J)
    (scene.folder / "cache").write_text("a file", encoding="utf-8")

    ran = await scene.find(*OLD_LOG4J)

    assert ran.code == 1
    assert "documents are not cached" in ran.err


def test_a_full_cache_drops_the_oldest_files_but_none_of_this_search(tmp_path: Path) -> None:
    contents = [b"aaaa", b"bbbb", b"cccc", b"dddd", b"eeee", b"ffff"]
    earlier = DocumentCache(tmp_path, 12)
    for age, content in enumerate(contents[:3]):
        earlier.write(Digest.of(content), content)
        os.utime(tmp_path / f"sha256-{Digest.of(content).hex}", (age, age))

    cache = DocumentCache(tmp_path, 12)
    assert cache.read(Digest.of(b"aaaa"), 100) == b"aaaa"
    cache.write(Digest.of(b"dddd"), b"dddd")
    assert {path.read_bytes() for path in tmp_path.iterdir()} == {b"aaaa", b"cccc", b"dddd"}
    for content in contents[4:]:
        cache.write(Digest.of(content), content)
    assert {path.read_bytes() for path in tmp_path.iterdir()} == {b"aaaa", b"dddd", b"eeee"}
