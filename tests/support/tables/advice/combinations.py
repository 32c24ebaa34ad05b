"""Rows with several causes, several signers, or long names."""

import hashlib
from collections.abc import Iterator
from typing import Any, Final

from controller.base.errors import Code
from controller.policy.api.predicate_types import ALIASES, CYCLONEDX
from controller.tools.demo import predicates
from controller.tools.demo.predicates import DemoComponent, DemoFinding
from controller.tools.demo.signer import Style
from tests.support.builders import provenances
from tests.support.builders.evidence import bill, statement
from tests.support.builders.policies import exception
from tests.support.drivers.gates import authority, policy
from tests.support.signers.authorities import SUBJECT, T0, Identity
from tests.support.signers.keyless import trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import DAY, NOW, moment
from tests.support.signers.sigstore import written
from tests.support.tables.advice.attestations import attest_sbom, attest_scan
from tests.support.tables.advice.keyless import Pipeline
from tests.support.tables.advice.scenario import OTHER, RELEASE, Scenario, Table

TABLE: Final = Table()
QA: Final = signing_key("qa")
SIGNED: Final[dict[str, Any]] = {"name": "signed", "signature": {}}
DENIED: Final = ["pkg:npm/event-stream@3.3.6", "pkg:maven/org.apache.logging.log4j/log4j-core@<2.17.1"]
RULES: Final = {"packages": {"deny": DENIED}, "licenses": {"deny": ["AGPL-*"]}}
SBOM: Final[dict[str, Any]] = {"name": "sbom", "sbom": RULES, "onMissing": "Deny"}
EVENT_STREAM: Final = DemoComponent("event-stream", "3.3.6")
AGPL: Final = DemoComponent("pdfkitx", "2.0.0", license="AGPL-3.0-only")
SEVEN: Final = [DemoFinding(f"CVE-2026-2333{n}", "HIGH", "lodash", "4.17.20", "4.17.21") for n in range(7)]


def run_pipeline(scenario: Scenario) -> None:
    scenario.rebuild()
    scenario.sign()
    attest_sbom(scenario)


def revoke_other_key(scenario: Scenario) -> None:
    revoked = {"keys": [hashlib.sha256(OTHER.public_der).hexdigest()]}
    document = policy("revoked-7804ca81a0e3")
    scenario.documents.append({**document, "spec": {"match": document["spec"]["match"], "revoked": revoked}})


def require_approval(scenario: Scenario) -> None:
    scenario.documents.append(policy("pci", authorities=[authority("qa", QA)], require=[{**SIGNED, "name": "approved"}]))


@TABLE.row(Code.WRONG_KEY)
def waiting_for_approval(scenario: Scenario) -> Iterator[None]:
    require_approval(scenario)
    scenario.sign()
    yield
    scenario.signer.sign(scenario.image, QA)


@TABLE.row(Code.WRONG_SUBJECT)
def keyless_build_waiting_for_approval(scenario: Scenario) -> Iterator[None]:
    ci, approver = Pipeline(scenario), "https://github.com/acme/qa/.github/workflows/approve.yml@refs/heads/main"
    scenario.documents.append(policy("pci", authorities=[{**trusting(subject={"exact": approver}), "name": "qa"}]))
    ci.sign()
    yield
    ci.sign(holder=ci.sigstore.holder(Identity(approver)))


@TABLE.row(Code.NO_EVIDENCE)
def neither_signer_and_no_sbom(scenario: Scenario) -> Iterator[None]:
    require_approval(scenario)
    scenario.spec["require"] = [SIGNED, SBOM]
    scenario.settings["refusals"] = {"message": "ask in #platform", "helpUrl": "https://wiki.acme.test/images"}
    yield
    scenario.sign()
    attest_sbom(scenario)
    scenario.signer.sign(scenario.image, QA)


@TABLE.row(Code.NO_EVIDENCE)
def signed_without_sbom(scenario: Scenario) -> Iterator[None]:
    scenario.spec["require"] = [SIGNED, SBOM]
    scenario.sign()
    yield
    attest_sbom(scenario)


@TABLE.row(Code.NO_EVIDENCE)
def index_without_sboms(scenario: Scenario) -> Iterator[None]:
    scenario.spec["require"] = [SIGNED, SBOM]
    scenario.image = scenario.images.index("shop/web", "1")
    scenario.sign()
    yield
    scenario.spec["require"] = [SIGNED, {**SBOM, "platforms": "IndexOrEach"}]
    for scenario.image in scenario.image.platforms:  # noqa: B020 - the helper attests the scenario's image
        attest_sbom(scenario)


@TABLE.row(Code.NO_EVIDENCE)
def unsigned_tag_of_a_vendor(scenario: Scenario) -> Iterator[None]:
    vendor = scenario.trust_vendor()
    yield
    scenario.lookaside.add(scenario.image, vendor.signature(scenario.image))


def _attest_keyless(scenario: Scenario, ci: Pipeline, subject: str) -> None:
    scan = predicates.scan(scenario.image, moment(T0), ())
    for kind, predicate in (("slsaprovenance1", provenances.workflow()), ("vuln", scan)):
        content = statement(ALIASES[kind], predicate, scenario.image.digest)
        ci.push(ci.sigstore.sign_statement(holder=ci.sigstore.holder(Identity(subject)), content=content))


@TABLE.row(Code.WRONG_SUBJECT)
def keyless_build_from_a_wrong_branch(scenario: Scenario) -> Iterator[None]:
    workflow = "https://github.com/acme/ranker/.github/workflows/release.yml@refs/heads/"
    ci = Pipeline(scenario, subject={"exact": f"{workflow}main"})
    built = {"name": "provenance", "provenance": {"builders": ["https://**"]}}
    scenario.spec["require"] = [SIGNED, built, {"name": "scan", "vulnerabilities": {}}]
    ci.sign(holder=ci.sigstore.holder(Identity(f"{workflow}fix-login")))
    _attest_keyless(scenario, ci, f"{workflow}fix-login")
    yield
    scenario.rebuild()
    ci.sign(holder=ci.sigstore.holder(Identity(f"{workflow}main")))
    _attest_keyless(scenario, ci, f"{workflow}main")


@TABLE.row(Code.WRONG_SUBJECT)
def keyless_build_of_a_fork(scenario: Scenario) -> Iterator[None]:
    ci = Pipeline(scenario)
    ci.sign(holder=ci.sigstore.holder(Identity(SUBJECT.replace("acme", "contractor"))))
    yield
    scenario.rebuild()
    ci.sign()


@TABLE.row(Code.NO_EVIDENCE)
def keyless_build_without_provenance(scenario: Scenario) -> Iterator[None]:
    ci = Pipeline(scenario)
    scenario.spec["require"] = [SIGNED, {"name": "provenance", "provenance": {"builders": ["https://**"]}}]
    ci.sign()
    yield
    _attest_keyless(scenario, ci, SUBJECT)


@TABLE.row(Code.PACKAGE_DENIED)
def package_and_license_under_a_long_name(scenario: Scenario) -> Iterator[None]:
    scenario.spec["require"] = [SIGNED, SBOM]
    path = "customer-experience/search-and-recommendations/production/query-understanding-api"
    short_name, scenario.image = scenario.name, scenario.images.image(path, "2026.12.30-rc.4-g1a2b3c4")
    scenario.name = str(scenario.image.reference)
    scenario.sign()
    attest_sbom(scenario, EVENT_STREAM, AGPL)
    yield
    scenario.name = short_name
    run_pipeline(scenario)


@TABLE.row(Code.LICENSE_DENIED)
def license_and_no_signature(scenario: Scenario) -> Iterator[None]:
    scenario.spec["require"] = [SIGNED, SBOM]
    attest_sbom(scenario, AGPL)
    yield
    run_pipeline(scenario)


@TABLE.row(Code.LICENSE_DENIED)
def unrecognized_license(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"licenses": {"deny": ["AGPL-*"], "onUnrecognized": "Deny"}})
    attest_sbom(scenario, DemoComponent("pdfkitx", "2.0.0", license="Pdfkitx Terms of Use"))
    yield
    run_pipeline(scenario)


@TABLE.row(Code.SBOM_INCOMPLETE)
def empty_sbom(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={})
    scenario.attest(CYCLONEDX, bill(CYCLONEDX) | {"components": []})
    yield
    attest_sbom(scenario)


@TABLE.row(Code.SBOM_INCOMPLETE)
def empty_sbom_when_all_must_pass(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"select": "All"})
    scenario.attest(CYCLONEDX, bill(CYCLONEDX) | {"components": []})
    yield
    run_pipeline(scenario)


@TABLE.row(Code.LIMIT_EXCEEDED)
def oversized_sbom_when_all_must_pass(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"select": "All"})
    scenario.attest(CYCLONEDX, bill(CYCLONEDX) | {"comment": "x" * 4096})
    scenario.limits["attestationBytes"] = 4096
    yield
    del scenario.limits["attestationBytes"]


@TABLE.row(Code.VULNERABLE)
def seven_vulnerabilities_and_a_signer_for_vex(scenario: Scenario) -> Iterator[None]:
    scenario.spec["authorities"].append(authority("security", QA))
    scenario.require(vulnerabilities={"of": ["release"], "failOn": "High", "vex": {"of": ["security"]}})
    attest_scan(scenario, *SEVEN)
    yield
    scenario.rebuild()
    attest_scan(scenario)


@TABLE.row(Code.REVOKED)
def revoked_key_and_no_sbom(scenario: Scenario) -> Iterator[None]:
    scenario.spec |= {"require": [SIGNED, SBOM], "authorities": [authority("release", RELEASE, OTHER)]}
    revoke_other_key(scenario)
    scenario.signer.sign(scenario.image, OTHER)
    yield
    run_pipeline(scenario)


@TABLE.row(Code.REVOKED)
def revoked_key_that_only_one_policy_lists(scenario: Scenario) -> Iterator[None]:
    scenario.documents.append(policy("team", authorities=[authority("release", RELEASE)]))
    scenario.spec["authorities"] = [authority("release", RELEASE, OTHER)]
    revoke_other_key(scenario)
    scenario.signer.sign(scenario.image, OTHER)
    yield
    run_pipeline(scenario)


@TABLE.row(Code.WRONG_KEY)
def revoked_key_that_no_policy_lists(scenario: Scenario) -> Iterator[None]:
    revoke_other_key(scenario)
    scenario.signer.sign(scenario.image, OTHER, style=Style.BUNDLE)
    yield
    run_pipeline(scenario)


@TABLE.row(Code.THRESHOLD_NOT_MET)
def revoked_key_under_a_threshold(scenario: Scenario) -> Iterator[None]:
    scenario.spec["authorities"] = [authority("release", RELEASE, OTHER), authority("qa", QA)]
    scenario.require(signature={"of": ["release", "qa"], "threshold": 2})
    revoke_other_key(scenario)
    for key in (OTHER, QA):
        scenario.signer.sign(scenario.image, key)
    yield
    run_pipeline(scenario)
    scenario.signer.sign(scenario.image, QA)


@TABLE.row(Code.THRESHOLD_NOT_MET)
def failed_validation_under_a_threshold(scenario: Scenario) -> Iterator[None]:
    def sign(ref: str) -> None:
        ci.sign(holder=ci.sigstore.holder(Identity(claims={"sourceRepositoryRef": ref})))
        scenario.signer.sign(scenario.image, QA)

    ci = Pipeline(scenario)
    scenario.spec["authorities"].append(authority("qa", QA))
    expression = "signer.authority == 'qa' || signer.claims.sourceRepositoryRef == 'refs/tags/' + image.tag"
    rule = {"expression": expression, "message": "the image was signed for another Git tag"}
    names = [each["name"] for each in scenario.spec["authorities"]]
    scenario.require(signature={"of": names, "threshold": 2, "validations": [rule]})
    sign("refs/heads/main")
    yield
    scenario.rebuild()
    sign("refs/tags/1")


@TABLE.row(Code.WRONG_SUBJECT)
def wrong_branch_that_a_broader_policy_accepts(scenario: Scenario) -> Iterator[None]:
    ci = Pipeline(scenario)
    any_branch = trusting(subject={"glob": SUBJECT.replace("main", "*")})
    scenario.documents.append(policy("company", authorities=[{**any_branch, "name": "github"}]))
    ci.sign(holder=ci.sigstore.holder(Identity(SUBJECT.replace("main", "experiment"))))
    yield
    scenario.rebuild()
    ci.sign()


@TABLE.row(Code.NO_EVIDENCE)
def revoked_key_under_a_policy_for_sboms_alone(scenario: Scenario) -> Iterator[None]:
    scenario.spec |= {"require": [SBOM], "authorities": [authority("release", RELEASE, OTHER)]}
    revoke_other_key(scenario)
    scenario.signer.sign(scenario.image, OTHER, style=Style.BUNDLE)
    yield
    run_pipeline(scenario)


@TABLE.row(Code.WRONG_CONFIG)
def image_without_a_label(scenario: Scenario) -> Iterator[None]:
    scenario.require(config={"validations": [{"expression": "config.labels['team'] == 'shop'"}]})
    yield
    scenario.image = scenario.images.image("shop/web", "1", config={"Labels": {"team": "shop"}})


def add_expired_exception(scenario: Scenario) -> None:
    document = dict(exception(match={"images": ["*/**"], "namespaces": ["shop"]}, expiresAt=written(NOW - 60)).value)
    document["metadata"]["creationTimestamp"] = written(NOW - DAY)
    scenario.documents.append(document)


@TABLE.row(Code.NO_EVIDENCE)
def expired_exception(scenario: Scenario) -> Iterator[None]:
    add_expired_exception(scenario)
    yield
    scenario.sign()


@TABLE.row(Code.NO_EVIDENCE, "cosign sign", "cosign attest --key KEY --type cyclonedx")
def unsigned_and_no_sbom_that_only_warns(scenario: Scenario) -> Iterator[None]:
    scenario.spec["require"] = [SIGNED, {"name": "sbom", "sbom": RULES}]
    yield
    scenario.sign()
    attest_sbom(scenario)


def attest_denied_package_with_old_key(scenario: Scenario) -> None:
    scenario.spec |= {
        "require": [SIGNED, {"name": "sbom", "sbom": RULES}],
        "authorities": [authority("release", RELEASE, OTHER)],
    }
    scenario.signer.sign(scenario.image, OTHER)
    document = predicates.cyclonedx(scenario.image, moment(NOW), [EVENT_STREAM, AGPL])
    scenario.signer.attest(scenario.image, OTHER, predicate_type=CYCLONEDX, predicate=document)


@TABLE.row(Code.PACKAGE_DENIED, "no longer trusted (it is revoked by policy corp)")
def denied_package_and_revoked_key(scenario: Scenario) -> Iterator[None]:
    attest_denied_package_with_old_key(scenario)
    scenario.spec["revoked"] = {"keys": [hashlib.sha256(OTHER.public_der).hexdigest()]}
    yield
    scenario.rebuild()
    scenario.sign()
    attest_sbom(scenario)


@TABLE.row(Code.PACKAGE_DENIED, "no longer trusted (it has expired)")
def denied_package_and_expired_key(scenario: Scenario) -> Iterator[None]:
    attest_denied_package_with_old_key(scenario)
    scenario.spec["authorities"][0]["keys"][1]["notAfter"] = written(NOW - DAY)
    yield
    scenario.rebuild()
    scenario.sign()
    attest_sbom(scenario)
