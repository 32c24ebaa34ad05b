"""A replica asks the usual place of a publisher's signatures first. That saves requests, and changes no verdict."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Any, NamedTuple

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from controller.base.model.reference import Digest
from controller.gate.decision.report import Report, Verdict
from controller.gate.pipeline.memory.place_hints import is_pass_final
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.builders.evidence import bill
from tests.support.builders.signers import known_key
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import root

KEYS = {name: signing_key(name) for name in ("first", "second", "untrusted")}
TRUSTED = [authority("first", KEYS["first"]), authority("second", KEYS["second"])]
REVOKES_FIRST = {"keys": [str(Digest.of(KEYS["first"].public_der))]}
DENIED = "pkg:npm/express@4.21.2"


def requiring(*requirements: dict[str, Any], **fields: Any) -> dict[str, Any]:
    """A policy with requirements that trust all its authorities by default."""
    fields.setdefault("authorities", TRUSTED)
    names = [each["name"] for each in fields["authorities"]]
    require = []
    for number, requirement in enumerate(requirements):
        rules = {kind: {"of": names, **rule} for kind, rule in requirement.items() if isinstance(rule, dict)}
        require.append({"name": f"r{number}", "onMissing": "Deny", **requirement, **rules})
    return policy(require=require, **fields)


SIGNED = requiring({"signature": {}})
POLICIES = [
    SIGNED,
    requiring({"signature": {"of": ["second"]}}),
    requiring({"signature": {"threshold": 2}}),
    requiring({"signature": {}}, revoked=REVOKES_FIRST),
    requiring({"signature": {}, "platforms": "Each"}),
    requiring({"signature": {}, "platforms": "IndexOrEach"}),
    requiring({"signature": {}}, newSigners="Deny", knownSigners=[known_key(KEYS["second"])]),
    requiring({"signature": {}, "platforms": "IndexOrEach"}, newSigners="Warn", knownSigners=[known_key(KEYS["second"])]),
    *(
        requiring({"signature": {}}, {"onFailure": "Deny", "sbom": {"select": select, "packages": {"deny": [DENIED]}}})
        for select in ("Any", "All")
    ),
]


class Piece(NamedTuple):
    """A signature, or an SBOM with `package`."""

    key: str
    style: Style
    on_platforms: bool = False
    package: str = ""


def publish(registry: EmbeddedRegistry, path: str, pieces: Sequence[Piece], tag: str = "1") -> Image:
    index, signer = ImageBuilder(registry).index(path, tag), Signer(registry)
    for piece in pieces:
        for image in index.platforms if piece.on_platforms else (index,):
            if piece.package:
                sbom = bill(CYCLONEDX, purl=piece.package, name=piece.package[8:].partition("@")[0])
                signer.attest(image, KEYS[piece.key], predicate_type=CYCLONEDX, predicate=sbom, style=piece.style)
            else:
                signer.sign(image, KEYS[piece.key], style=piece.style)
    return index


async def teach(gate: RunningGate, registry: EmbeddedRegistry, style: Style, path: str = "shop/earlier") -> None:
    earlier = publish(registry, path, [Piece("first", style)], "earlier")
    assert (await gate.evaluate(earlier.pinned, snapshot(SIGNED))).passed
    registry.requests.clear()


def result(report: Report) -> tuple[object, ...]:
    return report.verdict, report.passed, report.stale, codes(report)


STYLES = st.sampled_from([Style.TAG, Style.BUNDLE])
PACKAGES = st.sampled_from(["", "", "", DENIED, "pkg:npm/left-pad@1.3.0"])
PIECES = st.builds(Piece, st.sampled_from(list(KEYS)), STYLES, st.booleans(), PACKAGES)
IN_BOTH = [Piece("first", Style.TAG), Piece("second", Style.BUNDLE)]
SBOMS = [Piece("first", Style.TAG, package="pkg:npm/left-pad@1.3.0"), Piece("first", Style.BUNDLE, package=DENIED)]


@pytest.mark.slow
@given(STYLES, st.lists(PIECES, max_size=5), st.lists(st.sampled_from(POLICIES), min_size=1, max_size=3))
@example(Style.TAG, IN_BOTH, POLICIES[:4])
@example(Style.BUNDLE, IN_BOTH, POLICIES[:4])
@example(Style.TAG, [*IN_BOTH, *SBOMS], [SIGNED, *POLICIES[-2:]])
@example(Style.TAG, [Piece("untrusted", Style.TAG), Piece("first", Style.BUNDLE)], [SIGNED])
def test_a_hint_changes_no_verdict(usual: Style, pieces: list[Piece], policies: list[dict[str, Any]]) -> None:
    """The policies are applied in turn, so that a later policy finds the earlier partial evidence in the cache."""

    async def compare() -> None:
        async with (
            EmbeddedRegistry() as registry,
            RunningGate(local(registry.host)) as plain,
            RunningGate(local(registry.host), uses_hints=True) as hinted,
        ):
            await teach(hinted, registry, usual)
            image = publish(registry, "shop/web", pieces)
            for number, document in enumerate(policies, 2):
                compiled = snapshot(document, number=number)
                assert not compiled.policies[0].invalid_reason
                expected = await plain.evaluate(image.pinned, compiled)
                assert result(await hinted.evaluate(image.pinned, compiled)) == result(expected)

    asyncio.run(compare())


def keyless(name: str, **identity: Any) -> dict[str, Any]:
    trusted = {"issuer": {"exact": "https://issuer.example"}, "subject": {"exact": f"{name}@example.com"}, **identity}
    return {"name": name, "keyless": {"trustRoot": "public-good", "identities": [trusted]}}


COMPANY = {
    "name": "pki",
    "x509": {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme"]},
}


@pytest.mark.parametrize(
    ("document", "is_final"),
    [
        (requiring({"signature": {"threshold": 2}}), True),
        (requiring({"signature": {}}, authorities=[keyless("a"), keyless("b")]), True),
        (requiring({"signature": {"threshold": 2}}, authorities=[keyless("a"), keyless("b")]), False),
        (
            requiring(
                {"signature": {}}, authorities=[*TRUSTED, keyless("a", subject={"regex": ".*"}, insecureAnySubject=True)]
            ),
            False,
        ),
        (requiring({"signature": {}}, authorities=[*TRUSTED, COMPANY]), False),
        (requiring({"signature": {}}, newSigners="Warn"), False),
        (requiring({"sbom": {"select": "Any"}}), False),
        (requiring({"vulnerabilities": {"vex": {"of": ["second"]}}}), False),
    ],
)
def test_a_search_ends_early_only_if_no_further_evidence_can_undo_a_pass(
    document: dict[str, Any], *, is_final: bool
) -> None:
    (compiled,) = snapshot(document).policies
    assert not compiled.invalid_reason
    assert is_pass_final([compiled]) is is_final


@pytest.fixture
async def gate(faulty_registry: FaultyRegistry) -> AsyncIterator[RunningGate]:
    async with RunningGate(local(faulty_registry.host, limits={"retries": 0}), uses_hints=True) as running:
        yield running


async def test_the_hint_of_a_repository_precedes_that_of_its_registry(
    gate: RunningGate, faulty_registry: FaultyRegistry
) -> None:
    await teach(gate, faulty_registry, Style.TAG, "shop/old")
    await teach(gate, faulty_registry, Style.BUNDLE, "shop/new")

    in_other_repository = publish(faulty_registry, "shop/third", [Piece("first", Style.BUNDLE)])
    assert (await gate.evaluate(in_other_repository.pinned, snapshot(SIGNED))).passed
    assert not [request for request in faulty_registry.requests if request.path.endswith(".sig")]

    faulty_registry.requests.clear()
    assert (await gate.evaluate(publish(faulty_registry, "shop/old", IN_BOTH).pinned, snapshot(SIGNED))).passed
    assert [request.path[-4:] for request in faulty_registry.requests.counted] == [".sig"]


async def test_no_place_is_asked_twice_for_an_unsigned_image(gate: RunningGate, faulty_registry: FaultyRegistry) -> None:
    await teach(gate, faulty_registry, Style.TAG)
    report = await gate.evaluate(publish(faulty_registry, "shop/web", []).pinned, snapshot(SIGNED))
    paths = [request.path for request in faulty_registry.requests.counted]
    assert (codes(report), len(paths)) == (["NoEvidence"], len(set(paths)))


@pytest.mark.parametrize(("usual", "kind", "path"), [(Style.TAG, Kind.MANIFEST, r"\.sig$"), (Style.BUNDLE, Kind.BLOB, "")])
async def test_the_other_place_counts_if_the_usual_one_fails(
    gate: RunningGate, faulty_registry: FaultyRegistry, usual: Style, kind: Kind, path: str
) -> None:
    await teach(gate, faulty_registry, usual)
    faulty_registry.inject(faults.status(500), kind, path=path)
    assert (await gate.evaluate(publish(faulty_registry, "shop/web", IN_BOTH).pinned, snapshot(SIGNED))).passed


async def test_an_image_does_not_fail_before_the_other_place_has_answered(
    gate: RunningGate, faulty_registry: FaultyRegistry
) -> None:
    await teach(gate, faulty_registry, Style.TAG)
    faulty_registry.inject(faults.status(500), Kind.REFERRERS)
    image = publish(faulty_registry, "shop/web", [Piece("untrusted", Style.TAG)])
    assert (await gate.evaluate(image.pinned, snapshot(SIGNED))).undecided


async def test_complete_evidence_stays_complete_for_an_outage(gate: RunningGate, faulty_registry: FaultyRegistry) -> None:
    await teach(gate, faulty_registry, Style.TAG)
    image = publish(faulty_registry, "shop/web", IN_BOTH)
    by_second = snapshot(POLICIES[1], number=2)
    assert (await gate.evaluate(image.pinned, by_second)).passed
    await teach(gate, faulty_registry, Style.TAG, "shop/web")
    gate.clock.pass_(gate.settings.cache.evidence_ttl)
    assert (await gate.evaluate(image.pinned, snapshot(SIGNED, number=3))).passed

    gate.clock.pass_(gate.settings.cache.evidence_ttl)
    faulty_registry.inject(faults.status(503))
    report = await gate.evaluate(image.pinned, by_second)
    assert (report.verdict, report.stale) == (Verdict.ALLOW, True)


async def test_a_place_that_is_asked_late_is_no_outage(
    gate: RunningGate, faulty_registry: FaultyRegistry, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a slow first step would let `onUnavailable: Warn` admit an image with an untrusted signature."""
    loop = asyncio.get_running_loop()

    def taking(seconds: float, behavior: faults.Behavior) -> faults.Behavior:
        async def behave(call: faults.Call) -> Any:
            before = loop.time
            monkeypatch.setattr(loop, "time", lambda: before() + seconds)
            return await behavior(call)

        return behave

    await teach(gate, faulty_registry, Style.TAG)
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    Signer(faulty_registry).sign(image, KEYS["untrusted"], annotations={"so": "that its blob is fetched"})
    faulty_registry.inject(taking(2.5, faults.slow(0)), Kind.BLOB, times=1)
    faulty_registry.inject(taking(3.6, faults.hang()), Kind.REFERRERS)
    report = await gate.evaluate(image.pinned, snapshot(requiring({"signature": {}}, onUnavailable="Warn")), within=6)
    assert (report.verdict, codes(report)) == (Verdict.DENY, ["Busy"])
