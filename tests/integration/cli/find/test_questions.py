"""The queries of `find` and its output formats."""

import csv
from datetime import UTC, datetime

import pytest
import yaml

from controller.policy.api.predicate_types import ALIASES, SPDX, VULN
from controller.tools.demo import predicates
from controller.tools.demo.predicates import DemoComponent, DemoFinding
from controller.tools.demo.signer import Signer, Style
from tests.support.builders import scans
from tests.support.drivers.commandline import sigward
from tests.support.scenes.find import CLEAN, LOG4J, OLD_LOG4J, SearchScene, policy_trusting
from tests.support.signers.authorities import SUBJECT
from tests.support.signers.keyless import SHAPES
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

NOW = datetime.now(UTC)
XZ = DemoFinding("CVE-2024-3094", "LOW", "xz-utils", "5.6.0")


async def test_the_table_names_the_workload_and_the_match(scene: SearchScene) -> None:
    image = scene.image("web", CLEAN, LOG4J)
    scene.image("patched", DemoComponent(LOG4J.name, "2.17.1", "maven"))
    scene.image("bare")

    ran = await scene.find(*OLD_LOG4J)

    assert ran.code == 1
    assert ran.lines[2].split() == ["shop", "Deployment/web", str(image.reference), "-", LOG4J.purl]
    assert ran.lines[3:-1] == [
        "",
        "Found in 1 of 3 images.",
        "Unknown: 1 image (1 without a usable SBOM, 0 not readable). --show-unknown names them.",
    ]
    assert "Deployment/bare" in (await scene.find(*OLD_LOG4J, "--show-unknown")).out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("question", "found"),
    [
        (("--package", "log4j-core"), ["java"]),
        (("--package", "org.apache.logging.log4j:log4j-core"), ["java"]),
        (("--package", "LOG4J*"), ["java"]),
        (("--package", "log4j"), []),
        (("--package", "*log4j*"), ["java"]),
        (("--package", "pkg:maven/log4j-core@<2.17.1"), ["java"]),
        (("--package", "pkg:maven/log4j-core@>=2.17.1"), []),
        (("--package", "xz-utils"), ["debian"]),
        (("--package", "@acme/ui", "--package", "log4j-core"), ["java", "node"]),
        (("--license", "AGPL-*"), ["java"]),
        (("--license", "GPL-3.0-only"), []),
    ],
)
async def test_packages_and_licenses(scene: SearchScene, question: tuple[str, ...], found: list[str]) -> None:
    scene.image("java", CLEAN, LOG4J)
    scene.image("debian", DemoComponent("debian/liblzma5", "5.6.0?upstream=xz-utils", "deb"))
    node = scene.image("node")
    either = DemoComponent("@acme/ui", "1.0.0", license="MIT OR GPL-3.0-only")
    scene.attest(node, SPDX, predicates.spdx(node, NOW, [either]), style=Style.BUNDLE)

    assert await scene.answer(*question) == (1 if found else 0, found, [])


async def test_a_search_without_a_match_says_how_to_widen_it(scene: SearchScene) -> None:
    scene.image("web", LOG4J)

    ran = await scene.find("--package", "log4j")

    assert ran.lines[0].startswith("No exact match in 1 of 1 image. Only similar names")
    assert "--package '*log4j*'" in ran.lines[-1]


async def test_a_printed_policy_has_the_namespace_that_the_question_lacks(scene: SearchScene) -> None:
    scene.image("web", LOG4J)

    ran = await scene.find("--package", "pkg:maven/log4j-core@<2.17.1", "--print-policy")

    (requirement,) = yaml.safe_load(ran.out)["spec"]["require"]
    assert requirement["sbom"]["packages"]["deny"] == ["pkg:maven/*/log4j-core@<2.17.1"]


async def test_every_matching_component_is_listed_and_csv_has_no_formula(scene: SearchScene) -> None:
    scene.image("web", *(DemoComponent(f"part-{number}", "1.0.0", license="=GPL") for number in range(12)))
    scene.image("bare")

    ran = await scene.find("--license", "*GPL*", "-o", "csv", "--show-unknown")

    rows = list(csv.DictReader(ran.lines))
    assert [row["result"] for row in rows] == ["Found"] * 12 + ["Unknown"]
    assert rows[0]["detail"] == "'=GPL (pkg:npm/part-0@1.0.0)"
    assert "Unknown: 1 image" in ran.err


async def test_a_vulnerability_needs_a_scan_that_could_know_it(scene: SearchScene) -> None:
    for name, year, findings in (("hit", 2025, [XZ]), ("clean", 2024, []), ("early", 2023, [])):
        image = scene.image(name)
        scene.attest(image, VULN, predicates.scan(image, datetime(year, 6, 1, tzinfo=UTC), findings))
    scene.image("only-sbom", CLEAN)

    assert await scene.answer("--vulnerability", "cve-2024-3094") == (1, ["hit"], ["early", "only-sbom"])
    assert "the oldest scan is of 2024-06-01" in (await scene.find("--vulnerability", XZ.identifier)).out


async def test_a_new_scan_with_an_old_database_proves_no_absence(scene: SearchScene) -> None:
    for name, built in (("current", "2024-05-31T04:00:00Z"), ("stale", "2023-02-01T04:00:00Z")):
        descriptor = {"name": "grype", "timestamp": scans.SCANNED, "db": {"status": {"built": built}}}
        scene.attest(scene.image(name), VULN, scans.predicate(scans.grype(descriptor=descriptor)))

    assert await scene.answer("--vulnerability", XZ.identifier) == (3, [], ["stale"])
    assert "database is of 2023-02-01" in (await scene.find("--vulnerability", XZ.identifier, "--show-unknown")).out


@pytest.mark.parametrize("source", ["https://github.com/acme/shop", "git@github.com:Acme/shop.git", "github.com/*/shop/"])
async def test_a_source_in_any_spelling(scene: SearchScene, source: str) -> None:
    for name in ("shop", "shopping"):
        image = scene.image(name)
        built = predicates.provenance(image, NOW, repository=f"https://github.com/acme/{name}")
        scene.attest(image, ALIASES["slsaprovenance1"], built)
    other = scene.image("other")
    scene.attest(other, ALIASES["slsaprovenance1"], predicates.provenance(other, NOW, build_type="https://example.com/new"))

    assert await scene.answer("--source", source) == (1, ["shop"], ["other"])


async def test_a_signer_by_fingerprint_or_by_the_claim_of_a_certificate(scene: SearchScene) -> None:
    scene.policies = [policy_trusting("release", "second")]
    for key in ("release", "second"):
        Signer(scene.registry).sign(scene.image(key), signing_key(key))
    private = PrivateSigstore("private")
    SHAPES["cosign 2, annotations"](scene.registry, scene.image("keyless"), private, private.holder())
    (match,) = (await scene.find("--signer", "second", "-o", "json")).document["matches"]

    assert await scene.answer("--signer", match["match"]) == (1, ["second"], ["keyless"])
    assert await scene.answer("--signer", "sec*nd") == (1, ["second"], ["keyless"])
    assert await scene.answer("--signer", SUBJECT) == (3, [], ["keyless"])
    assert await scene.answer("--signer", SUBJECT, "--unverified") == (1, ["keyless"], [])


@pytest.mark.parametrize(
    "wrong",
    [
        ("--package", "log4j-core@"),
        ("--package", "pkg:npm/lodash@<"),
        ("--package", "log4j-core:2.14.1"),
        ("--package", " "),
        ("--package", "pkg:mvn/org.apache.logging.log4j/log4j-core"),
        ("--package", "pkg:maven/org.apache.logging.log4j:log4j-core:2.14.1"),
        ("--package", "pkg:npm/lodash<4.17.21"),
        ("--package", "pkg:maven/org.apache.logging.log4j/log4j-core@2.0.0-2.14.1"),
        ("--package", "log4j-core|xz"),
        ("--package", "CVE-2021-44228"),
        ("--license", "AGPL"),
        ("--vulnerability", "CVE-2024"),
        ("--vulnerability", "log4shell"),
        ("--source", "acme/shop"),
        ("--source", "https://github.com/acme"),
        ("--source", "https://github.com/acme/shop/tree/main"),
        ("--signer", "cosign.pub"),
        ("--source", "https://github.com/acme/shop@refs/heads/main"),
        ("--print-policy", "--signer", "x"),
    ],
)
async def test_a_question_that_could_match_nothing_is_wrong_usage(scene: SearchScene, wrong: tuple[str, ...]) -> None:
    scene.image("web", CLEAN)

    ran = await scene.find(*wrong)

    assert (ran.code, ran.out) == (2, "")
    assert wrong[0] in ran.err


@pytest.mark.slow
@pytest.mark.parametrize("question", [OLD_LOG4J, ("--package", "log4j-core"), ("--license", "AGPL-*")])
async def test_the_printed_policy_refuses_what_was_found(scene: SearchScene, question: tuple[str, ...]) -> None:
    index = scene.index("web")
    scene.sbom(index, CLEAN)
    scene.sbom(index.platforms[1], LOG4J)
    scene.image("clean", CLEAN)
    scene.sbom(scene.image("foreign"), LOG4J, by="untrusted")

    ran = await scene.find(*question, "--print-policy", "--unverified")

    printed = yaml.safe_load(ran.out)
    assert (ran.code, printed["spec"]["mode"], printed["spec"]["match"]) == (1, "Audit", {"images": [str(index.repository)]})
    assert "unmatchedImages: Deny" in ran.err
    assert f"no policy for {scene.registry.host}/shop/foreign" in ran.err
    printed["spec"]["mode"] = "Enforce"
    scene.policies = [printed]
    verified = await sigward("verify", *scene.flags(), "--unmatched", "allow", "-o", "json")
    assert [each["result"] for each in verified.document["images"]] == ["Refused", "Pass", "Pass"]


async def test_the_signer_of_a_namespace_is_not_printed_for_the_cluster(scene: SearchScene) -> None:
    scene.policies = [policy_trusting("release", kind="TrustPolicy", namespace="shop")]
    scene.image("web", LOG4J)

    printed = yaml.safe_load((await scene.find(*OLD_LOG4J, "--print-policy")).out)

    assert (printed["kind"], printed["metadata"]["namespace"]) == ("TrustPolicy", "shop")
