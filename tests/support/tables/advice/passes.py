"""Rows for the warnings with which a requirement passes. `attestations.py` has those about the findings of a document."""

import hashlib
from collections.abc import Iterator
from typing import Any, Final

from controller.base.errors import Code
from controller.policy.api.predicate_types import CYCLONEDX, VULN
from controller.tools.demo import predicates
from controller.tools.demo.predicates import DemoComponent
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.gates import authority
from tests.support.signers.authorities import T0
from tests.support.signers.pki import DAY, NOW, moment
from tests.support.signers.sigstore import written
from tests.support.tables.advice.attestations import attest_sbom, publish_feed
from tests.support.tables.advice.certificates import trust_and_notarize, with_list
from tests.support.tables.advice.keyless import Pipeline
from tests.support.tables.advice.scenario import OTHER, RELEASE, Scenario, Table

TABLE: Final = Table()


@TABLE.row(Code.LICENSE_DENIED, "libfoo 1.0.0 (ad-hoc)", "ask the platform team", warns=True)
def unrecognized_license_that_only_warns(scenario: Scenario) -> Iterator[None]:
    licenses: dict[str, Any] = {"deny": ["AGPL-*"], "onUnrecognized": "Warn"}
    bill = {"name": "bill", "onMissing": "Deny", "sbom": {"licenses": licenses}}
    scenario.spec["require"] = [{"name": "signed", "signature": {}}, bill]
    scenario.sign()
    attest_sbom(scenario, DemoComponent("libfoo", "1.0.0", license="ad-hoc"))
    yield
    licenses["ignore"] = [{"package": "pkg:npm/libfoo", "reason": "reviewed"}]


@TABLE.row(Code.SBOM_INCOMPLETE, "states no license for any package", warns=True)
def sbom_without_any_license(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"licenses": {"deny": ["AGPL-*"]}, "select": "All"})
    attest_sbom(scenario, DemoComponent("libfoo", "1.0.0", license="NOASSERTION"))
    yield
    scenario.rebuild()
    attest_sbom(scenario)


@TABLE.row(Code.SBOM_INCOMPLETE, "licenses only for exempt packages", "ask the platform team", warns=True)
def licenses_only_for_exempt_packages(scenario: Scenario) -> Iterator[None]:
    licenses: dict[str, Any] = {"allow": ["NOASSERTION"], "ignore": [{"package": "pkg:deb/*", "reason": "system"}]}
    scenario.require(sbom={"licenses": licenses})
    bash = DemoComponent("debian/bash", "5.2.15-2", "deb", "GPL-3.0-or-later")
    attest_sbom(scenario, bash, DemoComponent("shop", "1.0.0", license="NOASSERTION"))
    yield
    licenses["onUnrecognized"] = "Ignore"


@TABLE.row(Code.ADVISORY_UNCERTAIN, warns=True)
def no_package_that_a_feed_covers(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"advisories": ["daily"]})
    publish_feed(scenario)
    document = predicates.cyclonedx(scenario.image, moment(NOW))
    scenario.attest(CYCLONEDX, document | {"components": [{"type": "library", "name": "a", "version": "1.0.0"}]})
    yield
    scenario.rebuild()
    attest_sbom(scenario)


@TABLE.row(Code.FEED_STALE, warns=True)
def stale_feed_that_only_warns(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"advisories": ["daily"]})
    publish_feed(scenario, hours_old=100)
    scenario.documents[0]["spec"]["onStale"] = "Warn"
    attest_sbom(scenario)
    yield
    publish_feed(scenario)


@TABLE.row(Code.TOO_OLD, "update the scanner's database", "a new vulnerability scan", warns=True)
def old_database(scenario: Scenario) -> Iterator[None]:
    def scan_with_database_of(built: float) -> None:
        report = scans.grype(descriptor={"name": "grype", "db": {"built": written(built)}})
        content = statement(VULN, scans.predicate(report, scanStartedOn=written(T0)), scenario.image.digest)
        ci.push(ci.sigstore.sign_statement(content=content))

    ci, scenario.now = Pipeline(scenario), T0 + 60
    scenario.require(vulnerabilities={"maxAge": "24h"})
    scan_with_database_of(T0 - 30 * DAY)
    yield
    scan_with_database_of(T0)


@TABLE.row(Code.TIME_NOT_PROVEN, "a timestamped signature", warns=True)
def signature_that_expires_with_its_certificate(scenario: Scenario) -> Iterator[None]:
    ci, scenario.now = Pipeline(scenario), T0 + 60
    scenario.spec["authorities"][0]["transparencyLog"] = "Optional"
    ci.sign(logs=())
    yield
    ci.sign(logs=(), stamps=1)


@TABLE.row(Code.SIGNATURE_EXPIRED, "ask the platform team", warns=True)
def expired_signature_at_level_permissive(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, expiry=NOW - 1)
    scenario.spec["authorities"][0]["x509"]["level"] = "Permissive"
    yield
    scenario.rebuild()
    trust_and_notarize(scenario)


@TABLE.row(Code.WRONG_SUBJECT, "ask the platform team", warns=True)
def another_signer_at_level_audit(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario)
    scenario.spec["authorities"][0]["x509"] |= {"level": "Audit", "identities": ["C=DE, ST=Berlin, O=Acme, CN=qa"]}
    scenario.spec["mode"] = "Warn"
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.REVOCATION_UNKNOWN, warns=True)
def soft_revocation_without_a_list(scenario: Scenario) -> Iterator[None]:
    with_list(scenario)
    scenario.spec["authorities"][0]["x509"]["revocation"] = "Soft"
    answer, scenario.responder.answers["/list"] = scenario.responder.answers["/list"], 500
    yield
    scenario.responder.answers["/list"] = answer


@TABLE.row(Code.NEW_SIGNER, warns=True)
def new_signer_that_only_warns(scenario: Scenario) -> Iterator[None]:
    scenario.spec |= {"newSigners": "Warn", "authorities": [authority("release", RELEASE, OTHER)]}
    scenario.spec["knownSigners"] = [{"signer": f"key:sha256:{hashlib.sha256(RELEASE.public_der).hexdigest()}"}]
    scenario.signer.sign(scenario.image, OTHER)
    yield
    scenario.rebuild()
    scenario.sign()


def _incomplete_scan(scenario: Scenario, report: dict[str, Any]) -> Iterator[None]:
    scenario.require(vulnerabilities={})
    scenario.attest(VULN, scans.predicate(report))
    yield
    scenario.rebuild()
    scenario.attest(VULN, scans.predicate(scans.trivy()))


@TABLE.row(Code.SCAN_INCOMPLETE, "centos-stream 9", warns=True)
def system_that_the_scanner_does_not_support(scenario: Scenario) -> Iterator[None]:
    yield from _incomplete_scan(scenario, scans.trivy(Metadata=scans.UNSUPPORTED, Results=[{"Class": "lang-pkgs"}]))


@TABLE.row(Code.SCAN_INCOMPLETE, "debian 10.13", warns=True)
def system_at_its_end_of_life(scenario: Scenario) -> Iterator[None]:
    yield from _incomplete_scan(scenario, scans.trivy(Metadata=scans.END_OF_LIFE))


@TABLE.row(Code.SCAN_INCOMPLETE, "an SBOM by Trivy", warns=True)
def scan_of_another_tools_sbom(scenario: Scenario) -> Iterator[None]:
    yield from _incomplete_scan(scenario, scans.INCOMPLETE["Grype scanned an SBOM by Trivy"])
