"""Attacks 7 and 8: endless or huge responses. Requests, memory and time stay limited, and the reason names the limit."""

import asyncio
import gc
import json
import sys
import tracemalloc
from typing import Any

import pytest
from aiohttp import web

from controller.base.concurrency.budgets import Budget, Reservation
from controller.base.concurrency.requesters import Requesters
from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.model.attachments import Discovery, EvidenceKind
from controller.base.model.reference import Digest
from controller.base.model.source import Descriptor
from controller.base.settings import Limits
from controller.registry.client import RegistryClient
from controller.registry.discovery import discover
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import OCI_INDEX, OCI_MANIFEST
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clients import QUICK, transport
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.faults import MIB, Call
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_BUNDLE = f"{media_types.BUNDLE_PREFIX}.v0.3+json"
_GROWTH = 32.0
"""MiB."""


def _descriptor(content: bytes, media_type: str, **more: Any) -> dict[str, Any]:
    return {"mediaType": media_type, "digest": str(Digest.of(content)), "size": len(content), **more}


def _signatures(count: int, suffix: str = "sig") -> bytes:
    """The manifest of a cosign tag with `count` layers with different blobs."""
    kind = media_types.SIMPLE_SIGNING if suffix == "sig" else media_types.DSSE
    layers = [_descriptor(b"%d" % number, kind) for number in range(count)]
    config = _descriptor(b"{}", "application/vnd.oci.image.config.v1+json")
    return json.dumps({"schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": config, "layers": layers}).encode()


def _listing(count: int, artifact_type: str = _BUNDLE) -> bytes:
    entries = [_descriptor(b"r%d" % number, OCI_MANIFEST, artifactType=artifact_type) for number in range(count)]
    return json.dumps({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries}).encode()


_ALL = frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS})


async def _discover(
    registry: FaultyRegistry, limits: Limits = QUICK, evidence_kinds: frozenset[EvidenceKind] = _ALL
) -> tuple[Discovery, int]:
    """The evidence found for an image, and the number of requests."""
    image = ImageBuilder(registry).image("shop/web", "1.4")
    registry.requests.clear()
    async with transport(registry, limits=limits) as connections:
        found = await discover(
            RegistryClient(connections),
            [image.repository],
            image.digest,
            evidence_kinds,
            limits,
        )
    return found, len(registry.requests)


def _limits_named(found: Discovery) -> set[str]:
    assert {gap.reason.code for gap in found.gaps} == {Code.LIMIT_EXCEEDED}
    assert all(gap.is_final for gap in found.gaps)
    return {gap.reason.message.rpartition(" ")[2] for gap in found.gaps}


@pytest.mark.parametrize(
    ("count", "suffix", "limit"),
    [
        (1001, "sig", "limits.manifestLayers"),
        (10_000, "sig", "limits.manifestLayers"),
        (10_000, "att", "limits.manifestLayers"),
    ],
)
async def test_endless_signatures_are_limited(count: int, suffix: str, limit: str) -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.put_manifest("shop/web", _signatures(count, suffix), tag=f"sha256-{image.digest.hex}.{suffix}")
        found, requests = await _discover(registry)
        assert found.attachments == ()
        assert _limits_named(found) == {limit}
        assert requests == 4


@pytest.mark.parametrize("count", [65, 1000])
async def test_the_last_of_many_signatures_are_read(count: int) -> None:
    """An image signed every night has hundreds of signatures in a year. If none is accepted, the reason names the limit."""
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        for number in range(count):
            registry.put_blob("shop/web", b"%d" % number)
        registry.put_manifest("shop/web", _signatures(count), tag=f"sha256-{image.digest.hex}.sig")
        found, requests = await _discover(registry)
        assert [one.payload for one in found.attachments] == [
            b"%d" % number for number in reversed(range(count - 64, count))
        ]
        assert _limits_named(found) == {"limits.signaturesPerImage"}
        assert requests == 4 + 64


async def test_the_last_of_many_referrers_are_read_for_signatures() -> None:
    async with FaultyRegistry() as registry:
        registry.inject(faults.status(200, {"Content-Type": OCI_INDEX}, _listing(1000)), Kind.REFERRERS)
        found, requests = await _discover(registry, evidence_kinds=frozenset({EvidenceKind.SIGNATURES}))
        assert {gap.reason.code for gap in found.gaps} == {Code.LIMIT_EXCEEDED, Code.NOT_FOUND}
        assert requests == 3 + 128


@pytest.mark.parametrize(
    ("count", "limit"),
    [(4097, "limits.referrerEntries"), (10_000, "limits.referrerEntries")],
)
async def test_endless_referrers_are_limited(count: int, limit: str) -> None:
    for referrers_api in (True, False):
        async with FaultyRegistry(referrers_api=referrers_api) as registry:
            image = ImageBuilder(registry).image("shop/web", "1.4")
            if referrers_api:
                registry.inject(faults.status(200, {"Content-Type": OCI_INDEX}, _listing(count)), Kind.REFERRERS)
            else:
                registry.put_manifest("shop/web", _listing(count), tag=f"sha256-{image.digest.hex}")
            found, requests = await _discover(registry)
            assert _limits_named(found) == {limit}
            assert requests <= 4


async def test_referrers_of_other_types_do_not_use_up_the_limit() -> None:
    async with FaultyRegistry() as registry:
        listing = _listing(1000, "application/spdx+json")
        registry.inject(faults.status(200, {"Content-Type": OCI_INDEX}, listing), Kind.REFERRERS)
        found, requests = await _discover(registry)
        assert (found.attachments, found.gaps, requests) == ((), (), 4)


@pytest.mark.parametrize("same", [True, False])
@pytest.mark.parametrize(
    ("entries", "limit", "most"),
    [(0, "limits.referrerPages", 19), (300, "limits.referrerEntries", 17), (2000, "limits.manifestBytes", 15)],
)
async def test_endless_pages_are_limited(*, same: bool, entries: int, limit: str, most: int) -> None:
    limits = QUICK.model_copy(update={"manifest_bytes": MIB}) if limit == "limits.manifestBytes" else QUICK
    async with FaultyRegistry() as registry:
        registry.inject(faults.pages(same=same, entries=entries), Kind.REFERRERS)
        found, requests = await _discover(registry, limits)
        assert _limits_named(found) == {limit}
        assert requests <= most


async def test_endless_layers_of_one_referrer_are_limited() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        document = json.loads(_signatures(65))
        about = {"mediaType": image.media_type, "digest": str(image.digest), "size": image.size}
        registry.put_manifest("shop/web", json.dumps({**document, "subject": about, "artifactType": _BUNDLE}).encode())
        found, requests = await _discover(registry)
        assert _limits_named(found) == {"limits.signaturesPerImage"}
        assert requests == 5


async def test_evidence_of_one_image_shares_one_limit() -> None:
    """No piece exceeds its own limit. Pieces within the shared limit still count."""
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        blobs = [registry.put_blob("shop/web", bytes([number]) * 200_000) for number in range(5)]
        layers = [{"mediaType": media_types.SIMPLE_SIGNING, "digest": str(blob), "size": 200_000} for blob in blobs]
        document = {**json.loads(_signatures(0)), "layers": layers}
        registry.put_manifest("shop/web", json.dumps(document).encode(), tag=f"sha256-{image.digest.hex}.sig")
        found, requests = await _discover(registry, QUICK.model_copy(update={"evidence_bytes_per_image": 700_000}))
        assert len(found.attachments) == 3
        assert _limits_named(found) == {"limits.evidenceBytesPerImage"}
        assert requests == 7


async def test_payloads_and_annotations_over_their_limit_are_not_fetched() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        document = json.loads(_signatures(3))
        document["layers"][0]["size"] = 2**40
        document["layers"][1]["annotations"] = {"dev.cosignproject.cosign/signature": "A" * 70_000}
        registry.put_manifest("shop/web", json.dumps(document).encode(), tag=f"sha256-{image.digest.hex}.sig")
        registry.put_blob("shop/web", b"2")
        found, requests = await _discover(registry)
        assert len(found.attachments) == 1
        assert _limits_named(found) == {"limits.signatureBytes", "limits.annotationBytes"}
        assert requests == 5


class _Budget(Budget):
    """Records the reserved bytes and their maximum."""

    def __init__(self) -> None:
        super().__init__(2**20, "bytes")
        self.most = 0
        self.calls = 0

    async def reserve(self, count: int = 1, holder: str = "", requesters: Requesters | None = None) -> Reservation:
        held = await super().reserve(count, holder, requesters)
        self.calls += 1
        self.most = max(self.most, self.held)
        return held


async def test_large_payloads_wait_for_a_reservation_and_release_it() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        blobs = [registry.put_blob("shop/web", bytes([number]) * 100_000) for number in range(4)]
        small = registry.put_blob("shop/web", b"small")
        layers = [{"mediaType": media_types.SIMPLE_SIGNING, "digest": str(blob), "size": 100_000} for blob in blobs]
        layers.append({"mediaType": media_types.SIMPLE_SIGNING, "digest": str(small), "size": 5})
        document = {**json.loads(_signatures(0)), "layers": layers}
        registry.put_manifest("shop/web", json.dumps(document).encode(), tag=f"sha256-{image.digest.hex}.sig")
        budget = _Budget()
        async with transport(registry) as connections:
            found = await discover(
                RegistryClient(connections),
                [image.repository],
                image.digest,
                frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS}),
                QUICK,
                budget,
            )
        assert len(found.attachments) == 5
        assert (budget.calls, budget.most, budget.held) == (1, 400_000, 0)


async def test_a_canceled_lookup_releases_its_reservation() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        blob = registry.put_blob("shop/web", b"x" * 100_000)
        layer = {"mediaType": media_types.SIMPLE_SIGNING, "digest": str(blob), "size": 100_000}
        document = {**json.loads(_signatures(0)), "layers": [layer]}
        registry.put_manifest("shop/web", json.dumps(document).encode(), tag=f"sha256-{image.digest.hex}.sig")
        asked = asyncio.Event()

        async def behave(call: Call) -> web.StreamResponse:
            asked.set()
            return await faults.hang()(call)

        registry.inject(behave, Kind.BLOB)
        budget = _Budget()
        async with transport(registry) as connections:
            client = RegistryClient(connections)
            lookup = asyncio.ensure_future(
                discover(
                    client,
                    [image.repository],
                    image.digest,
                    frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS}),
                    QUICK,
                    budget,
                )
            )
            await asked.wait()
            lookup.cancel()
            with pytest.raises(asyncio.CancelledError):
                await lookup
        assert (budget.most, budget.held) == (100_000, 0)


async def test_bodies_with_a_wrong_length_are_rejected() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        blob = Descriptor("application/x", registry.put_blob("shop/web", b"content"), 7)
        async with transport(registry) as connections:
            client = RegistryClient(connections)
            for behavior, words in (
                (faults.lying_length(2**40), f"{2**40} announced"),
                (faults.endless(), "more"),
                (faults.gzip_bomb(MIB), "gzip"),
            ):
                registry.inject(behavior, Kind.MANIFEST, Kind.BLOB)
                for question in (client.resolve(image.reference), client.blob(image.repository, blob, limit=100)):
                    with pytest.raises(Refused) as caught:
                        await question
                    assert caught.value.reason.code in {Code.LIMIT_EXCEEDED, Code.MALFORMED}
                    assert words in caught.value.reason.found
                registry.heal()


def _hostile_manifests() -> dict[str, bytes]:
    """Documents within `manifest_bytes` that are costly to parse."""
    size = 4 * MIB - 100
    return {
        "deep": b'{"schemaVersion":2,"annotations":' + b"[" * (size // 2) + b"]" * (size // 2 - 50) + b"}",
        "wide/objects": b'{"schemaVersion":2,"layers":[' + b"{}," * (size // 3 - 20) + b"{}]}",
        "wide/strings": b'{"schemaVersion":2,"layers":[' + b'"ab",' * (size // 5 - 20) + b'""]}',
        "wide/names": b"{" + b",".join(b'"%d":0' % number for number in range(size // 12)) + b"}",
        "many/values": b'{"schemaVersion":2,"layers":[' + b'{"ab":0},' * 30_000 + b"{}]}",
        "one/number": b'{"schemaVersion":2,"layers":' + b"9" * (size - 50) + b"}",
        "one/string": faults.huge_manifest(4 * MIB),
        "escapes": b'{"schemaVersion":2,"x":"' + rb"\u00e9" * (size // 6 - 20) + b'"}',
    }


@pytest.mark.linux
async def test_memory_stays_limited_for_every_response() -> None:
    async with FaultyRegistry() as registry:
        images = ImageBuilder(registry)
        warm = images.image("warm/up", "latest")
        cases = []
        for path, raw in _hostile_manifests().items():
            registry.put_manifest(path, b"{}", tag="latest")
            registry.inject(faults.status(200, {"Content-Type": OCI_MANIFEST}, raw), Kind.MANIFEST, path=f"/{path}/")
            cases.append(f"manifest {path}")
        for name, behavior in (
            ("endless", faults.endless()),
            ("bomb", faults.gzip_bomb()),
            ("lying", faults.lying_length(2**40)),
        ):
            image = images.image(f"{name}/web", "latest")
            registry.inject(behavior, path=f"/{name}/")
            blob = registry.put_blob(image.path, b"content")
            cases += [f"manifest {image.path}", f"blob {image.path} {blob} 7", f"image {image.path} {image.digest}"]
        image = images.image("errors/web", "latest")
        registry.inject(_endless_error, path="/errors/")
        cases.append(f"image {image.path} {image.digest}")
        answers = await _probe(registry.host, f"image {warm.path} {warm.digest}", *cases)
    assert answers[0]["reasons"] == []
    assert len(answers) == len(cases) + 1
    for answer in answers[1:]:
        codes = {code for code, _ in answer["reasons"]}
        assert answer["reasons"] or answer["case"] == "manifest one/string", answer
        assert codes <= {Code.LIMIT_EXCEEDED, Code.MALFORMED, Code.REGISTRY_ERROR, Code.DIGEST_MISMATCH}, answer
        assert answer["growth"] < _GROWTH, answer


@pytest.mark.parametrize("kind", [Kind.MANIFEST, Kind.REFERRERS])
@pytest.mark.parametrize("body", [b"[" * MIB, b'{"a": "' + b"x" * MIB], ids=["deep", "cut off"])
@pytest.mark.parametrize("by_digest", [False, True])
async def test_a_refused_answer_is_freed_without_a_garbage_collection(kind: Kind, body: bytes, *, by_digest: bool) -> None:
    """A collection starts after a number of objects, whatever their size. So it may come after hundreds of responses."""
    policies = snapshot(policy(authorities=[authority("release", signing_key())]))
    async with FaultyRegistry() as registry, RunningGate(local(registry.host)) as gate:
        images = [ImageBuilder(registry).image(f"shop/app{number}", "1") for number in range(8)]
        for image in images:
            Signer(registry).sign(image, signing_key(), style=Style.BUNDLE)
        registry.inject(faults.status(200, {"Content-Type": OCI_INDEX}, body), kind)
        gc.disable()
        tracemalloc.start()
        try:
            for image in images:
                report = await gate.evaluate(image.pinned if by_digest else image.reference, policies)
                assert report.verdict == "Deny"
            kept = tracemalloc.get_traced_memory()[0]
        finally:
            tracemalloc.stop()
            gc.enable()
    assert kept < len(images) * len(body) / 2


async def _endless_error(call: Call) -> web.StreamResponse:
    response = web.StreamResponse(status=500)
    response.enable_chunked_encoding()
    await response.prepare(call.request)
    while not call.stopping.is_set():
        await response.write(b"x" * 65536)
    return response


async def _probe(*arguments: str) -> list[dict[str, Any]]:
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "tests.support.drivers.memory_probe", *arguments, stdout=asyncio.subprocess.PIPE
    )
    async with asyncio.timeout(300):
        output, _ = await process.communicate()
    return [json.loads(line) for line in output.splitlines()]
