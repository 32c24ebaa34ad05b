"""Every output names all causes, or says how many it has left out."""

import re

import pytest

from controller.base.structs import replace
from controller.gate.admission.review import MAX_WARNING, MAX_WARNINGS, fit_warnings
from controller.messages.enforcement import describe_refusal
from controller.messages.hints import hints_for
from controller.messages.kinds import Kind
from controller.messages.step import Action, Target
from controller.messages.warnings import warnings
from controller.policy.api.predicate_types import CYCLONEDX, OPENVEX
from controller.policy.compile.compiled import Help
from tests.support.builders import scans
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.signers.authorities import SUBJECT, Identity
from tests.support.signers.keyless import trusting
from tests.support.tables.advice.attestations import attest_sbom, attest_scan
from tests.support.tables.advice.combinations import AGPL, EVENT_STREAM, SBOM, SEVEN, SIGNED, add_expired_exception
from tests.support.tables.advice.keyless import Pipeline
from tests.support.tables.advice.scenario import RELEASE, Scenario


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
    assert scenario.kinds == [Kind.PACKAGE, Kind.LICENSE, Kind.VULNERABILITY, Kind.MISSING]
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
            response = await webhook.validate(review)
            assert (response.allowed, "expired at" in response.message) == (False, namespace == "shop")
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


@pytest.mark.parametrize("length", [1, 60, 80])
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


WORKFLOW = SUBJECT.partition("@")[0]


@pytest.mark.slow
@pytest.mark.parametrize("beside", ["nothing", "identity", "authority", "issuer", "key"])
@pytest.mark.parametrize(
    ("subject", "awaits_approval"),
    [
        ({"exact": SUBJECT}, False),
        ({"exact": f"{WORKFLOW}@{'a' * 40}"}, False),
        ({"glob": "https://github.com/acme/*/.github/workflows/*@refs/heads/main"}, False),
        ({"regex": re.escape(SUBJECT)}, False),
        ({"regex": f"^({SUBJECT})$"}, False),
        ({"regex": f"{WORKFLOW}2@refs/heads/main|{SUBJECT}"}, False),
        ({"regex": "https://github.com/acme/.*/main"}, False),
        ({"glob": "https://github.com/acme/*/.github/workflows/approve.yml@refs/heads/main"}, True),
        ({"regex": "https://github.com/acme/approvals/.*@refs/heads/main"}, True),
        ({"regex": "^https://github.com/acme/[^@]+@refs/heads/main$"}, False),
        ({"regex": r"^https://github\.com/acme/approvals/[^@]+@refs/heads/main$"}, True),
        ({"regex": r"https://github\.com/acme/approvals/.*"}, True),
        ({"regex": "^https://github.com/acme/"}, False),
        ({"regex": "https://github.com/acme/.*/tags/.*"}, False),
        ({"regex": "^https://github.com/acme/approvals/.*$"}, True),
        ({"regex": "https://github.com/acme/[^@]+/approve.yml@refs/tags/.*"}, True),
        ({"regex": "qa@example.com|security@example.com"}, True),
    ],
    ids=str,
)
async def test_a_broader_policy_gets_no_build_of_a_wrong_branch_signed(
    scenario: Scenario, subject: dict[str, str], beside: str, *, awaits_approval: bool
) -> None:
    ci = Pipeline(scenario, subject=subject)
    other = trusting(subject={"exact": "https://github.com/acme/tools/.github/workflows/a.yml@refs/heads/main"})
    first = {"authority": other, "issuer": trusting(issuer={"exact": "https://example.com"}), "key": authority("", RELEASE)}
    if beside in first:
        scenario.require(signature={"of": ["another", "ci"], "threshold": 1})
        scenario.spec["authorities"].insert(0, {**first[beside], "name": "another"})
    elif beside == "identity":
        scenario.spec["authorities"][0]["keyless"]["identities"][:0] = other["keyless"]["identities"]
    any_branch = trusting(subject={"glob": f"{WORKFLOW}@refs/heads/*"})
    scenario.documents.append(policy("company", authorities=[{**any_branch, "name": "github"}]))
    ci.sign(holder=ci.sigstore.holder(Identity(f"{WORKFLOW}@refs/heads/experiment")))
    await scenario.ask()
    assert Kind.INVALID_POLICY not in scenario.kinds
    assert hints_for(scenario.reports[0], for_owner=True) == [], "a signer of one authority must not join another"
    assert {step.target for step in scenario.steps} == {Target.IMAGE if awaits_approval else Target.NEW_IMAGE}


@pytest.mark.slow
@pytest.mark.parametrize("unmatched", ["Allow", "Warn", "Deny"])
async def test_a_failing_trust_policy_does_not_conceal_that_unmatched_images_are_denied(
    scenario: Scenario, unmatched: str
) -> None:
    scenario.spec["match"] = {"images": ["registry.example.com/**"]}
    scenario.settings["unmatchedImages"] = unmatched
    scenario.documents.append(policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("ci", RELEASE)]))
    refusal = " ".join((await scenario.ask()).lines)
    explained = await sigward("explain", scenario.name, "-n", "shop", *scenario.flags())
    scenario.sign()
    stays_refused = not (await scenario.ask()).admitted
    assert ["no cluster policy covers" in text for text in (refusal, explained.out)] == [stays_refused] * 2


@pytest.mark.slow
@pytest.mark.parametrize("on_missing", ["Deny", "Warn", "Ignore"])
@pytest.mark.parametrize("document", ["absent", "xml", "empty", "usable"])
async def test_a_printed_exception_names_the_rules_without_a_usable_document(
    scenario: Scenario, document: str, on_missing: str
) -> None:
    sbom = {"name": "sbom", "onMissing": on_missing, "sbom": {"packages": {"deny": ["pkg:npm/worm"]}}}
    scenario.documents.append(policy("contents", authorities=[authority("ci", RELEASE)], require=[sbom]))
    usable = syft_cyclonedx("express@4.21.2")
    if content := {"xml": "<bom/>", "empty": usable | {"components": []}, "usable": usable}.get(document):
        scenario.attest(CYCLONEDX, content)
    flags = ("--print-exception", "--reason", "urgent", "--owner", "shop", "--duration", "1d")
    ran = await sigward("verify", scenario.name, "-n", "shop", *scenario.flags(), *flags)
    assert (ran.code, 'requirement "sbom" were not checked' in " ".join(ran.err.split())) == (0, document != "usable")
