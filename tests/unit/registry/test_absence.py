"""A registry returns 403 for an image's evidence: a proof that the credentials work shows that the evidence is absent."""

import asyncio
from dataclasses import dataclass, field

import pytest
from multidict import CIMultiDict, CIMultiDictProxy
from yarl import URL

from controller.base.errors import Code, Undecided
from controller.base.model.reference import Digest, Repository
from controller.base.settings import Limits
from controller.registry.absence import LoginProof, SearchedRepository, image_of
from controller.registry.http.calls import Credential, Response, SentAs

IMAGE = b'{"schemaVersion":2}'
DIGEST = Digest.of(IMAGE)
HOST = "registry.example.com"
LOGIN = SentAs(Credential("alice", "wonderland"), "Basic login", HOST)


def answer(status: int, body: bytes = b"", host: str = HOST) -> Response:
    return Response(status, CIMultiDictProxy(CIMultiDict()), body, URL(f"https://{host}/v2/"), LOGIN)


@dataclass
class Registry:
    """Responds to a request for the image with the next of `answers`, and keeps the paths."""

    answers: list[Response | Undecided]
    asked: list[str] = field(default_factory=list)

    async def get(self, path: str, sent_as: SentAs) -> Response:
        assert sent_as == LOGIN
        self.asked.append(path)
        found = self.answers.pop(0)
        if isinstance(found, Undecided):
            raise found
        return found

    async def renew(self, sent_as: SentAs) -> None:
        assert sent_as == LOGIN

    def proof(self) -> LoginProof:
        repository = Repository(HOST, "shop/web")
        asked = SearchedRepository(HOST, repository, holds_image=True, limits=Limits(), get=self.get, renew=self.renew)
        return LoginProof(asked, DIGEST)


async def never(sent_as: SentAs) -> Response:
    raise AssertionError(f"asked again as {sent_as}")


@pytest.mark.parametrize("tag", [f"sha256-{DIGEST.hex}{suffix}" for suffix in ("", ".sig", ".att", ".sbom")])
def test_tags_of_evidence_name_their_image(tag: str) -> None:
    assert image_of(tag) == DIGEST


@pytest.mark.parametrize("tag", ["1.4", "sha256-1", f"sha256-{DIGEST.hex.upper()}.sig", f"v1-sha256-{DIGEST.hex}", "latest"])
def test_other_tags_name_no_image(tag: str) -> None:
    assert image_of(tag) is None


@pytest.mark.parametrize(
    ("given", "proof", "proven"),
    [
        (answer(403), answer(200, IMAGE), True),
        (answer(403), answer(200, b"<html>"), False),
        (answer(403), answer(401), False),
        (answer(403), answer(403), False),
        (answer(403), answer(404), False),
        (answer(403, host="storage.example.com"), None, False),
        (answer(401), None, False),
        (answer(200), None, False),
        (answer(500), None, False),
    ],
)
async def test_only_a_403_of_the_registry_itself_is_explained_by_reading_the_image(
    given: Response,
    proof: Response | None,
    proven: bool,  # noqa: FBT001 - a column of the table
) -> None:
    registry = Registry([proof] if proof else [])
    login = registry.proof()
    with login.reading():
        explained = await login.explain(given, never)
    assert (explained.login_proven, explained.absent, explained.status) == (proven, proven, given.status)
    assert registry.asked == ([f"manifests/{DIGEST}"] if proof else [])


async def test_a_login_proof_without_a_free_slot_is_busy() -> None:
    """`onUnavailable: Warn` does not cover `Busy`: a tenant that floods Sigward must not turn it into `Unauthorized`."""
    login = Registry([Undecided(Code.BUSY, "no turn")]).proof()
    with login.reading(), pytest.raises(Undecided) as caught:
        await login.explain(answer(403), never)
    assert caught.value.reason.code is Code.BUSY


async def test_the_image_is_requested_when_no_other_lookup_is_open() -> None:
    registry = Registry([answer(200, IMAGE)])
    login, late = registry.proof(), asyncio.Event()

    async def ask(given: Response, after: asyncio.Event | None = None) -> bool:
        with login.reading():
            await asyncio.sleep(0)  # every lookup waits for its response
            if after:
                await after.wait()
            return (await login.explain(given, never)).absent

    questions = [asyncio.create_task(ask(*each)) for each in ((answer(403),), (answer(403), late), (answer(200), late))]
    for _ in range(10):
        await asyncio.sleep(0)
    assert registry.asked == []
    late.set()
    assert await asyncio.gather(*questions) == [True, True, False]
    assert len(registry.asked) == 1


async def test_a_403_after_the_proof_needs_another_proof() -> None:
    registry = Registry([answer(200, IMAGE), answer(403)])
    login = registry.proof()
    for expected in (True, False):
        with login.reading():
            assert (await login.explain(answer(403), never)).absent is expected
    assert len(registry.asked) == 2
