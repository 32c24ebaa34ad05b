"""Every output names all causes, or says how many it has left out."""

import pytest

from controller.base.structs import replace
from controller.gate.admission.review import MAX_WARNING, MAX_WARNINGS, fit_warnings
from controller.messages.enforcement import describe_refusal
from controller.messages.kinds import Kind
from controller.messages.step import Action
from controller.messages.warnings import warnings
from controller.policy.api.predicate_types import OPENVEX
from controller.policy.compile.compiled import Help
from tests.support.builders import scans
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import policy
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.signers.authorities import SUBJECT, Identity
from tests.support.tables.advice.attestations import attest_sbom, attest_scan
from tests.support.tables.advice.combinations import AGPL, EVENT_STREAM, SBOM, SEVEN, SIGNED, add_expired_exception
from tests.support.tables.advice.keyless import Pipeline
from tests.support.tables.advice.scenario import Scenario


async def test_explain_lists_everything_and_a_single_line_counts_what_it_leaves_out(scenario: Scenario) -> None:
    scenario.spec["require"] = [SIGNED, SBOM, {"name": "scan", "vulnerabilities": {}}]
    attest_sbom(scenario, EVENT_STREAM, AGPL)
    attest_scan(scenario, *SEVEN)
    for form in ("text", "json", "html"):
        shown = (await sigward("explain", scenario.name, *scenario.flags(), "-o", form)).out
        assert [
            part for part in ("event-stream", "pdfkitx", *(each.identifier for each in SEVEN)) if part not in shown
        ] == [], form
    await scenario.ask()
    assert scenario.kinds == [Kind.PACKAGE, Kind.LICENCE, Kind.VULNERABILITY, Kind.MISSING]
    assert describe_refusal(scenario.reports[0]).count("policy corp") == 4
    for limit in range(100, 500, 20):
        line = describe_refusal(scenario.reports[0], limit)
        left_out = 3 - line.count("; also ")
        assert (len(line) <= limit, not left_out or f"and {left_out} more cause" in line) == (True, True), line


async def test_only_the_namespaces_of_an_expired_exception_learn_of_it(scenario: Scenario) -> None:
    add_expired_exception(scenario)
    async with scenario.webhook() as webhook:
        for namespace in ("shop", "other", "shop"):  # they must not share a cached report
            review = scenario.review()
            review["request"]["namespace"] = review["request"]["object"]["metadata"]["namespace"] = namespace
            answer = await webhook.validate(review)
            assert (answer.allowed, "expired at" in answer.message) == (False, namespace == "shop")
    await scenario.ask()
    assert "expired at" in describe_refusal(scenario.reports[0])


async def test_a_trusted_openvex_document_is_not_of_a_wrong_type(scenario: Scenario) -> None:
    scenario.require(vulnerabilities={"vex": {"of": ["release"]}})
    attest_scan(scenario, SEVEN[0])
    scenario.attest(OPENVEX, scans.openvex(scans.vex_statement(products=None)))
    ran = await sigward("verify", scenario.name, *scenario.flags())
    assert (ran.code, "WrongPredicateType" in ran.out) == (1, False), ran.out
    await scenario.ask()
    assert [step.action for step in scenario.steps] == [Action.REPLACE, Action.STATE_VEX]


async def test_the_advice_for_a_trust_policy_alone_lets_it_decide(scenario: Scenario) -> None:
    scenario.sign()
    file = scenario.write("own.yaml", policy(kind="TrustPolicy", namespace="shop", **scenario.spec))
    command = ("verify", scenario.name, "-n", "shop", "--policy", file, "--insecure-registry", scenario.registry.host)
    ran = await sigward(*command, "-o", "json")
    assert (ran.code, ran.document["images"][0]["next"].endswith("--unmatched allow")) == (1, True)
    assert (await sigward(*command, "--unmatched", "allow")).code == 0
    scenario.rebuild()
    refused = await sigward(*command, "--unmatched", "allow")
    assert (refused.code, "(Unmatched)" in refused.out) == (1, False)


async def test_too_many_images_are_not_blamed_on_evidence(scenario: Scenario) -> None:
    scenario.limits["imagesPerObject"] = 2
    manifest = scenario.write("many.yaml", workload("Deployment", pod_spec(*(f"{scenario.name}{n}" for n in range(3)))))
    assert "split the workload" in (await sigward("verify", "-f", manifest, *scenario.flags())).err


@pytest.mark.parametrize("length", [1, 60, 120])
async def test_warnings_keep_the_whole_signer_and_the_whole_help(scenario: Scenario, length: int) -> None:
    ci, signer = Pipeline(scenario), SUBJECT.replace("acme", "a" * length)
    ci.sign(holder=ci.sigstore.holder(Identity(signer)))
    scenario.spec["mode"] = "Warn"
    await scenario.ask()
    (report,) = scenario.reports
    names = [f"registry.example.com/{'team/' * 20}web-{number}:1" for number in range(40)]
    many = [replace(report, container_image=replace(report.container_image, image=name)) for name in names]
    text, url = "ask " * 49 + "us", "https://wiki.example.com/" + "a" * 175
    lines = warnings(many, Help(text, url))
    assert (max(map(len, lines)) <= MAX_WARNING, sum(map(len, lines)) <= MAX_WARNINGS) == (True, True)
    assert (signer in lines[0], lines[-2].endswith(text), lines[-1].endswith(url)) == (True, True, True), lines
    assert fit_warnings(lines) == list(lines)
