"""Images recorded with `sigward record` and evaluated from the record: the same verdicts, and undecided without a record."""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code, Invalid, Refused, Trait
from controller.base.settings import Limits
from controller.gate.decision.report import Report, Verdict
from controller.registry.replay.record_file import read_record
from controller.registry.replay.recorded_source import RecordedSource
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import OCI_LAYER
from controller.tools.demo.openpgp import ExtensionRegistry, Vendor
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from controller.verify.formats import notation
from tests.support.builders.recorded import Suite, case, record, replay
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, codes, local, policy, snapshot
from tests.support.scenes.notation import notarize
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keyless import SHAPES, trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import NOW, Responder, StatusSpec, ocsp_response, root
from tests.support.signers.pki import signer as issue
from tests.support.signers.sigstore import PrivateSigstore

RELEASE = signing_key("release")
CORP = policy(authorities=[authority("release", RELEASE)])


def outcome(report: Report) -> tuple[Verdict, list[str]]:
    return report.verdict, codes(report)


class TestRecordCommand:
    @pytest.fixture
    async def recorded(self, registry: EmbeddedRegistry, tmp_path: Path) -> tuple[CommandResult, Path, EmbeddedRegistry]:
        """Record signed and unsigned images, and stop the registry."""
        images, signer = ImageBuilder(registry), Signer(registry)
        signer.sign(images.image("shop/web", "1"), RELEASE)
        signer.sign(images.image("shop/bundled", "1"), RELEASE, style=Style.BUNDLE)
        images.image("shop/bare", "1")
        names = [f"{registry.host}/shop/{name}:1" for name in ("web", "bundled", "bare")]
        ran = await sigward("record", *names, "-o", tmp_path / "record", "--insecure-registry", registry.host)
        await registry.stop()
        return ran, tmp_path, registry

    async def test_a_record_contains_manifests_and_signatures_without_image_layers(
        self, recorded: tuple[CommandResult, Path, EmbeddedRegistry]
    ) -> None:
        ran, folder, registry = recorded
        assert (ran.code, "3 of them for referrers" in ran.out) == (0, True)
        kept = read_record(folder / "record", Limits())
        assert set(kept.trusted_roots) == {"public-good", "github"}
        assert abs(kept.time.timestamp() - time.time()) < 600
        index = json.loads((folder / "record/index.json").read_text())
        tags = {
            entry["annotations"]["org.opencontainers.image.ref.name"]
            for entry in index["manifests"]
            if "annotations" in entry
        }
        assert f"{registry.host}/shop/web:1" in tags
        assert any(tag.endswith(".sig") for tag in tags)
        stored = {path.name for path in (folder / "record/blobs/sha256").iterdir()}
        layers = [
            layer["digest"].removeprefix("sha256:")
            for path in (folder / "record/blobs/sha256").iterdir()
            for layer in json.loads(path.read_bytes() or b"{}").get("layers", [])
            if layer["mediaType"] == OCI_LAYER
        ]
        assert layers, "the images' manifests are there"
        assert stored.isdisjoint(layers), "their layers are not"

    async def test_tests_run_from_the_record_without_the_registry(
        self, recorded: tuple[CommandResult, Path, EmbeddedRegistry]
    ) -> None:
        _, folder, registry = recorded
        suite = Suite(folder)
        suite.write("policy.yaml", CORP)
        web, bundled, bare = (f"{registry.host}/shop/{name}:1" for name in ("web", "bundled", "bare"))
        suite.tests(
            case("signed", web, "Allow"),
            case("signed with cosign 3", bundled, "Allow"),
            case("unsigned", bare, "Deny", "corp/signed/NoEvidence"),
            record="record",
        )
        ran = await sigward("test", folder, "--require-coverage", "-o", "json")
        document = ran.document
        assert (ran.code, document["passed"], document["uncovered"]) == (0, 3, [])

    async def test_an_unrecorded_image_is_undecided(self, recorded: tuple[CommandResult, Path, EmbeddedRegistry]) -> None:
        _, folder, registry = recorded
        suite = Suite(folder)
        suite.write("policy.yaml", CORP)
        suite.tests(case("another tag", f"{registry.host}/shop/web:2", "Deny", "//NoEvidence"), record="record")
        ran = await sigward("test", folder)
        assert (ran.code, "Undecided (policy corp: NotRecorded)" in ran.out) == (3, True)

    async def test_a_failing_registry_leaves_no_record(self, faulty_registry: FaultyRegistry, tmp_path: Path) -> None:
        name = ImageBuilder(faulty_registry).image("shop/web", "1").reference
        faulty_registry.inject(faults.status(500), path="sig$")
        reach = ("--insecure-registry", faulty_registry.host)
        ran = await sigward("record", name, "-o", tmp_path / "record", *reach)
        assert (ran.code, list(tmp_path.iterdir())) == (3, [])  # noqa: ASYNC240 - a test may look
        faulty_registry.heal()
        faulty_registry.inject(faults.status(404), path="/manifests/1$")
        assert (await sigward("record", name, "-o", tmp_path / "record", *reach)).code == 1

    async def test_a_registry_that_forbids_its_base_endpoint_is_recorded_without_openpgp_signatures(
        self, faulty_registry: FaultyRegistry, tmp_path: Path
    ) -> None:
        name = ImageBuilder(faulty_registry).image("shop/web", "1").reference
        faulty_registry.inject(faults.status(403), path="^/v2/$")
        ran = await sigward("record", name, "-o", tmp_path / "r", "--insecure-registry", faulty_registry.host)
        assert (ran.code, "OpenPGP signatures will have an unknown result" in ran.err) == (0, True)
        trusted = {"name": "vendor", "openpgp": {"keyring": {"armored": Vendor("tools").keyring}}}
        known = snapshot(policy(authorities=[trusted]))
        report = await replay(tmp_path / "r", local(faulty_registry.host), name, known)
        assert outcome(report) == (Verdict.DENY, ["NotRecorded"])

    async def test_a_folder_with_other_files_is_refused(self, registry: EmbeddedRegistry, tmp_path: Path) -> None:
        name = ImageBuilder(registry).image("shop/web", "1").reference
        (tmp_path / "mine").write_text("keep")
        ran = await sigward("record", name, "-o", tmp_path, "--insecure-registry", registry.host)
        assert (ran.code, "not empty" in ran.err, len(list(tmp_path.iterdir()))) == (2, True, 1)  # noqa: ASYNC240 - a test may look

    async def test_an_existing_record_is_kept_without_a_request(self, registry: EmbeddedRegistry, tmp_path: Path) -> None:
        name = ImageBuilder(registry).image("shop/web", "1").reference
        command = ("record", name, "-o", tmp_path / "r", "--insecure-registry", registry.host)
        assert (await sigward(*command)).code == 0
        before = len(registry.requests)
        ran = await sigward(*command)
        assert (ran.code, "a record: to record again, remove the directory first" in ran.err) == (2, True)
        assert len(registry.requests) == before


class TestReplaying:
    """Verification from a record, also with data that is not in manifests and blobs."""

    async def test_an_index_and_its_platforms_are_evaluated_from_the_record(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, tmp_path: Path
    ) -> None:
        index = images.index("shop/multi", "1")
        signer.sign(index, RELEASE)
        signer.sign(index.platforms[0], RELEASE)
        settings, each = local(registry.host), {**CORP, "spec": {**CORP["spec"], "platforms": "Each"}}
        await record(tmp_path / "r", settings, [index.reference], now=NOW)
        await registry.stop()
        assert (await replay(tmp_path / "r", settings, index.reference, snapshot(CORP))).verdict is Verdict.ALLOW
        assert (await replay(tmp_path / "r", settings, index.pinned, snapshot(CORP))).verdict is Verdict.ALLOW
        one_missing = await replay(tmp_path / "r", settings, index.reference, snapshot(each))
        assert outcome(one_missing) == (Verdict.DENY, ["NoEvidence"])

    @pytest.mark.slow
    @pytest.mark.parametrize("shape", SHAPES)
    async def test_each_keyless_format_is_verified_from_the_record(
        self, registry: EmbeddedRegistry, images: ImageBuilder, tmp_path: Path, shape: str
    ) -> None:
        sigstore = PrivateSigstore()
        image = images.image("shop/web", "1")
        SHAPES[shape](registry, image, sigstore, sigstore.holder())
        settings, rule = local(registry.host), policy(authorities=[trusting()])
        await record(tmp_path / "r", settings, [image.reference], now=NOW)
        await registry.stop()
        known = snapshot(rule, trust_root_of(sigstore))
        assert (await replay(tmp_path / "r", settings, image.reference, known)).verdict is Verdict.ALLOW
        strange = snapshot(rule, trust_root_of(PrivateSigstore("other")))
        assert (await replay(tmp_path / "r", settings, image.reference, strange)).verdict is Verdict.DENY

    async def test_openpgp_signatures_are_verified_from_the_record(self, tmp_path: Path) -> None:
        async with ExtensionRegistry() as registry:
            image, bare = (ImageBuilder(registry).image("vendor/agent", tag) for tag in ("1", "2"))
            vendor = Vendor("tools")
            registry.add(image, vendor.signature(image))
            settings = local(registry.host)
            await record(tmp_path / "r", settings, [image.reference, bare.reference], now=time.time())
        trusted = {"name": "vendor", "openpgp": {"keyring": {"armored": vendor.keyring}}}
        known = snapshot(policy(authorities=[trusted]))
        assert (await replay(tmp_path / "r", settings, image.reference, known)).verdict is Verdict.ALLOW
        assert outcome(await replay(tmp_path / "r", settings, bare.reference, known)) == (Verdict.DENY, ["NoEvidence"])

    @pytest.mark.parametrize(
        ("status", "expected"),
        [
            (StatusSpec(), (Verdict.ALLOW, [])),
            (StatusSpec("revoked"), (Verdict.DENY, ["CertificateRevoked"])),
            (None, (Verdict.DENY, ["NotRecorded"])),
        ],
        ids=["good", "revoked", "not asked"],
    )
    async def test_revocation_status_is_taken_from_the_record(
        self,
        registry: EmbeddedRegistry,
        images: ImageBuilder,
        signer: Signer,
        tmp_path: Path,
        status: StatusSpec | None,
        expected: Any,
    ) -> None:
        async with Responder() as responder:
            by = issue(ocsp=(responder.url("/ocsp"),))
            responder.answers["/ocsp"] = ocsp_response(by, status or StatusSpec())
            image = images.image("shop/web", "1")
            notarize(signer, image, notation.JWS, by)
            settings = local(registry.host, revocation_hosts=(responder.host,))
            stores = {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]}
            rule = policy(authorities=[{"name": "pki", "x509": stores}])
            asked = [rule] if status else []
            reports = await record(tmp_path / "r", settings, [image.reference], *asked, now=NOW)
        again = await replay(tmp_path / "r", settings, image.reference, snapshot(rule))
        assert outcome(again) == expected
        assert [outcome(report) for report in reports] == ([expected] if status else [])

    async def test_a_malformed_answer_is_recorded_and_refused_again(
        self, faulty_registry: FaultyRegistry, tmp_path: Path
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        faulty_registry.inject(faults.content(b"{}"), path="sig$")
        settings = local(faulty_registry.host)
        (report,) = await record(tmp_path / "r", settings, [image.reference], CORP, now=NOW)
        await faulty_registry.stop()
        assert outcome(await replay(tmp_path / "r", settings, image.reference, snapshot(CORP))) == outcome(report)
        assert report.verdict is Verdict.DENY

    async def test_a_recorded_web_page_instead_of_the_referrers_hides_no_attestation(
        self, faulty_registry: FaultyRegistry, tmp_path: Path
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        faulty_registry.inject(faults.status(200, {"Content-Type": "text/html"}, b"<html>Welcome</html>"), Kind.REFERRERS)
        (report,) = await record(tmp_path / "r", local(faulty_registry.host), [image.reference], CORP, now=NOW)
        assert report.digest
        with pytest.raises(Refused) as refusal:
            await RecordedSource(tmp_path / "r", Limits()).referrers(image.reference.repository, report.digest)
        assert refusal.value.reason.trait is Trait.NO_LISTING

    async def test_a_changed_blob_in_the_record_is_refused(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, tmp_path: Path
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE, style=Style.BUNDLE)
        settings = local(registry.host)
        await record(tmp_path / "r", settings, [image.reference], now=NOW)
        for path in (tmp_path / "r/blobs/sha256").iterdir():
            if b"dsseEnvelope" in path.read_bytes():
                path.write_bytes(path.read_bytes().replace(b"dsse", b"essd"))
        report = await replay(tmp_path / "r", settings, image.reference, snapshot(CORP))
        assert outcome(report) == (Verdict.DENY, ["DigestMismatch"])

    async def test_an_invalid_record_is_reported_with_the_field(self, tmp_path: Path, registry: EmbeddedRegistry) -> None:
        image = ImageBuilder(registry).image("shop/web", "1")
        await record(tmp_path / "r", local(registry.host), [image.reference], now=NOW)
        path = tmp_path / "r/record.json"
        whole = json.loads(path.read_text())
        for change, message in (
            ({"surprise": 1}, "surprise: unknown field"),
            ({"time": "yesterday"}, "time: is wrong: expected an RFC 3339 time"),
            ({"version": 2}, "version: is wrong"),
            ({"statuses": [{"url": "http://x", "answer": "*"}]}, "statuses[0].answer: is wrong: expected base64"),
        ):
            path.write_text(json.dumps({**whole, **change}))
            with pytest.raises(Invalid) as caught:
                RecordedSource(tmp_path / "r", Limits())
            assert (caught.value.reason.code, message in str(caught.value)) == (Code.INVALID_FILE, True), str(caught.value)


class TestTrustedRoots:
    @pytest.fixture
    async def suite(self, registry: EmbeddedRegistry, images: ImageBuilder, tmp_path: Path) -> Suite:
        """A policy that names the public Sigstore, and an image signed under a private Sigstore."""
        sigstore = PrivateSigstore()
        image = images.image("shop/web", "1")
        SHAPES["bundle, Rekor 1"](registry, image, sigstore, sigstore.holder())
        await record(tmp_path / "record", local(registry.host), [image.reference], now=NOW)
        await registry.stop()
        suite = Suite(tmp_path)
        rule = policy(authorities=[trusting()])
        rule["spec"]["authorities"][0]["keyless"]["trustRoot"] = "public-good"
        suite.write("policy.yaml", rule)
        suite.write("private.json", json.dumps(sigstore.document()))
        suite.tests(case("signed", image.reference, "Allow"), record="record", trustedRoots={"public-good": "private.json"})
        return suite

    async def test_a_test_file_can_replace_a_trusted_root_and_the_output_says_so(self, suite: Suite) -> None:
        ran = await sigward("test", suite.folder)
        assert (ran.code, "trusted root public-good is" in ran.out) == (0, True)

    async def test_without_a_replacement_the_recorded_trusted_root_is_used(self, suite: Suite) -> None:
        text = (suite.folder / "sigward-test.yaml").read_text()
        (suite.folder / "sigward-test.yaml").write_text(text[: text.index("trustedRoots")] + text[text.index("tests:") :])
        assert (await sigward("test", suite.folder)).code == 1
        path = suite.folder / "record/record.json"
        kept = json.loads(path.read_text())
        kept["trustedRoots"] = {"public-good": json.loads((suite.folder / "private.json").read_text())}
        path.write_text(json.dumps(kept))
        assert (await sigward("test", suite.folder)).code == 0
