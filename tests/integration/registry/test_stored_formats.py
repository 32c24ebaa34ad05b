"""Less common ways in which registries and tools list and store images and evidence."""

import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.model.media_types import OCI_ARTIFACT, OCI_INDEX, OCI_MANIFEST
from controller.base.model.reference import Digest
from controller.gate.decision.report import Verdict
from controller.registry.manifests import fallback_tag
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Style
from controller.verify.formats import notation
from tests.support.builders.nightly import ADMITTED, FAILED, SMALL, TYPE, Nightly, nightly
from tests.support.builders.recorded import Suite, case
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, codes, policy
from tests.support.scenes.notation import target, trust
from tests.support.servers import faults
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import EnvelopeSpec, envelope
from tests.support.signers.pki import NOW
from tests.support.signers.pki import signer as issue

SIGNED = [{"name": "signed", "signature": {}}]
BLAKE3 = {"mediaType": OCI_MANIFEST, "digest": f"blake3:{'a' * 64}", "size": 1}


@pytest.fixture
async def night() -> AsyncIterator[Nightly]:
    async with nightly() as one:
        yield one


def _listing(*entries: dict[str, Any]) -> bytes:
    return json.dumps({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries}).encode()


def _tag_image(night: Nightly, image: Image, tag: str) -> None:
    stored = night.registry.manifest(image.path, image.digest)
    assert stored
    night.registry.put_manifest(image.path, stored.content, media_type=stored.media_type, tag=tag)


def _index(night: Nightly, *entries: dict[str, Any]) -> Image:
    stored = night.registry.put_manifest(night.image.path, _listing(*entries))
    return Image(night.image.repository, stored.digest, OCI_INDEX, len(stored.content))


def _referrers(night: Nightly) -> list[dict[str, Any]]:
    return [one.descriptor() for one in night.registry.referrers(night.image.path, night.image.digest)]


def _tag(night: Nightly, content: bytes) -> None:
    night.registry.put_manifest(night.image.path, content, tag=fallback_tag(night.image.digest))


@pytest.mark.parametrize("ok", [True, False])
@pytest.mark.parametrize("in_api", [0, 1])
async def test_the_fallback_tag_counts_beside_the_api(night: Nightly, in_api: int, *, ok: bool) -> None:
    night.attest(ok=ok, style=Style.BUNDLE)
    night.attest(in_api, style=Style.BUNDLE)
    old, *new = _referrers(night)
    _tag(night, _listing(old, BLAKE3))
    night.registry.inject(faults.content(_listing(*new)), Kind.REFERRERS)
    assert await night.result("All") == (ADMITTED if ok else FAILED)


async def test_a_fallback_tag_that_is_no_listing_does_not_spoil_the_api(night: Nightly) -> None:
    night.attest(style=Style.BUNDLE)
    _tag(night, b"{}")
    assert await night.result("All") == ADMITTED


async def test_a_false_entry_in_the_fallback_tag_does_not_replace_that_of_the_api(night: Nightly) -> None:
    night.attest()
    night.attest(ok=False, style=Style.BUNDLE)
    _tag(night, _listing(_referrers(night)[0] | {"artifactType": "text/plain"}))
    assert await night.result("All") == FAILED


async def test_without_an_answer_for_the_fallback_tag_only_any_can_pass(night: Nightly) -> None:
    async def behave(call: faults.Call) -> web.StreamResponse:
        is_tag = call.request.path.endswith(fallback_tag(night.image.digest))
        return await (faults.status(503) if is_tag else faults.slow(0))(call)

    night.attest(style=Style.BUNDLE)
    night.registry.inject(behave, Kind.MANIFEST)
    assert await night.result("Any") == ADMITTED
    assert await night.result("All") == (Verdict.DENY, ["RegistryError"])


@pytest.mark.parametrize(
    ("parameters", "found"),
    [
        ('rel="next last"', ["ValidationFailed"]),
        ('crossorigin; x-1="a\\", b"; REL="last NEXT"', ["ValidationFailed"]),
        ('title="; rel=next "; rel="prev"', []),
        ('rel="next-archive"', []),
        ('rel="next', ["Malformed"]),
    ],
)
async def test_the_next_page_is_read(night: Nightly, parameters: str, found: list[str]) -> None:
    night.attest()
    night.attest(ok=False, style=Style.BUNDLE)
    headers = {"Content-Type": OCI_INDEX, "Link": f"</v2/shop/web/referrers/{night.image.digest}?p=2>; {parameters}"}
    night.registry.inject(faults.status(200, headers, _listing()), Kind.REFERRERS, times=1)
    assert (await night.result("All"))[1] == found


@pytest.mark.parametrize("in_tag", [True, False])
@pytest.mark.parametrize(
    ("stored", "signed", "verdict"),
    [(".link+dsse", ".link+json", "Allow"), (".link+json", "+json", "Allow"), (".link+dsse", ".link+dsse", "Deny")],
)
async def test_media_types_of_in_toto(night: Nightly, stored: str, signed: str, verdict: str, *, in_tag: bool) -> None:
    statement = payloads.statement([payloads.subject(night.image.digest, "web")], TYPE, {"ok": True})
    raw = payloads.encode(payloads.envelope(statement, signing_key(), payload_type=f"application/vnd.in-toto{signed}"))
    if in_tag:
        night.signer.append(night.image, "att", f"application/vnd.in-toto{stored}", raw, {})
    else:
        night.signer.refer(night.image, f"application/vnd.in-toto{stored}", raw, {})
    assert (await night.result())[0] == verdict


@pytest.mark.parametrize(("more", "found"), [({}, []), ({"layers": []}, ["Ambiguous"])])
async def test_a_signature_in_an_artifact_manifest(night: Nightly, more: dict[str, Any], found: list[str]) -> None:
    image, night.running_gate.clock.now = night.image, NOW
    raw = envelope(notation.JWS, issue(), EnvelopeSpec(artifact=target(image)))
    blob = {"mediaType": notation.JWS, "digest": str(night.registry.put_blob(image.path, raw)), "size": len(raw)}
    document = {"mediaType": OCI_ARTIFACT, "artifactType": notation.ARTIFACT, "blobs": [blob], "subject": target(image)}
    night.registry.put_manifest(image.path, json.dumps(document | more).encode(), tag="artifact")
    assert codes(await night.running_gate.evaluate(image.reference, trust())) == found
    assert codes(await night.running_gate.evaluate(f"{image.repository}:artifact", trust())) == ["WrongFormat"]


async def test_an_entry_with_blake3_counts_only_through_the_signature_of_its_index(night: Nightly) -> None:
    platform, night.image = night.image, _index(night, night.image.descriptor(), BLAKE3)
    _tag_image(night, night.image, "index")
    night.image = Image(platform.repository, night.image.digest, OCI_INDEX, night.image.size, "index")
    for image in (platform, night.image):
        night.signer.sign(image, signing_key())
    assert await night.result(require=SIGNED) == ADMITTED
    assert await night.result(require=SIGNED, platforms="Each") == (Verdict.DENY, ["Malformed"])
    assert await night.result(require=SIGNED, revoked={"digests": [str(Digest.of(b""))]}) == (Verdict.DENY, ["Malformed"])


async def test_every_level_of_a_nested_index_is_evaluated(night: Nightly, tmp_path: Path) -> None:
    inner = ImageBuilder(night.registry).index(night.image.path, "inner")
    middle = _index(night, inner.descriptor())
    night.image = _index(night, middle.descriptor())
    for image in (night.image, middle, inner, inner.platforms[0]):
        night.signer.sign(image, signing_key())
    assert await night.result(require=SIGNED, revoked={"digests": [str(Digest.of(b""))]}) == ADMITTED
    for digest in (inner.digest, inner.platforms[1].digest, Digest.of(_listing(inner.descriptor()), "sha512")):
        assert await night.result(require=SIGNED, revoked={"digests": [str(digest)]}) == (Verdict.DENY, ["Revoked"])
    assert await night.result(require=SIGNED, platforms="Each") == (Verdict.DENY, ["NoEvidence"])

    night.signer.sign(inner.platforms[1], signing_key())
    name, suite = str(night.image.reference), Suite(tmp_path)
    await sigward("record", name, "--insecure-registry", night.registry.host, "-o", tmp_path / "record")
    suite.write("policy.yaml", policy(authorities=[authority("release", signing_key())], platforms="Each"))
    suite.tests(case("all signed", name, "Allow"), record="record")
    assert (await sigward("test", tmp_path)).code == 0


async def test_an_image_that_is_listed_as_an_index_is_not_skipped(night: Nightly) -> None:
    night.signer.sign(night.image, signing_key())
    unsigned = ImageBuilder(night.registry).image(night.image.path, "other").descriptor()
    night.image = _index(night, night.image.descriptor(), unsigned | {"mediaType": OCI_INDEX})
    assert await night.result(require=SIGNED, platforms="Each") == (Verdict.DENY, ["Ambiguous"])


async def test_nested_indexes_are_limited(night: Nightly) -> None:
    for _ in range(10):
        night.image = _index(night, night.image.descriptor())
    assert await night.result(require=SIGNED, platforms="Each") == (Verdict.DENY, ["LimitExceeded"])


async def test_a_missing_nested_index_matters_only_to_policies_that_need_the_children(night: Nightly) -> None:
    index = _index(night, night.image.descriptor(), {"mediaType": OCI_INDEX, "digest": str(Digest.of(b"x")), "size": 1})
    _tag_image(night, index, "partial")
    night.signer.sign(night.image, signing_key())
    night.image = Image(index.repository, index.digest, OCI_INDEX, index.size, "partial")
    night.signer.sign(night.image, signing_key())
    assert await night.result(require=SIGNED) == ADMITTED
    assert await night.result(require=SIGNED, platforms="Each") == (Verdict.DENY, ["NotFound"])
    assert await night.result(require=SIGNED, revoked={"digests": [str(Digest.of(b""))]}) == (Verdict.DENY, ["NotFound"])


@pytest.mark.slow
@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_a_silent_fallback_tag_does_not_hide_the_other_evidence(style: Style) -> None:
    async def behave(call: faults.Call) -> web.StreamResponse:
        is_tag = call.request.path.endswith(fallback_tag(site.image.digest))
        return await (faults.hang() if is_tag else faults.slow(0))(call)

    patient = {"connect_timeout": 1.0, "read_timeout": 3600.0, "lookup_timeout": 3600.0}
    async with nightly(SMALL.model_copy(update=patient)) as site:
        site.attest(style=style)
        site.registry.inject(behave, Kind.MANIFEST)
        assert await site.result("Any") == ADMITTED
        assert await site.result("All") == (Verdict.DENY, ["Unreachable"])
