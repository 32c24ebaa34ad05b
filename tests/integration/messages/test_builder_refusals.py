"""Refusals of provenance fit the builder: they name no other builder's tool, and advise a step that its user can take."""

import re
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.gate.decision.report import Report, Verdict
from controller.messages.causes import deciding_causes
from controller.messages.hints import hints_for
from controller.messages.sentences import sentence
from controller.messages.steps import steps_for
from tests.support.builders import provenances
from tests.support.builders.evidence import statement
from tests.support.builders.policies import policy_document, spec, trust_root, verdict
from tests.support.builders.provenances import ABSENT, GENERATOR, MAIN, OTHER, SHOP, v02, v1, with_value
from tests.support.builders.scans import signed_document
from tests.support.signers import sigstore
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import trusting

PAGE: Final = (Path(__file__).parents[3] / "docs/reference/provenance.md").read_text(encoding="utf-8")
PRIVATE: Final = sigstore.PrivateSigstore("private")
V1: Final = "https://slsa.dev/provenance/v1"
WORKFLOW: Final = "https://github.com/acme/shop/.github/workflows/release.yml@refs/heads/main"
GENERATOR_WORKFLOW: Final = f"{GENERATOR}/.github/workflows/generator_container_slsa3.yml@refs/tags/v2.1.0"
ATTESTER: Final = "https://github.com/slsa-framework/actions/.github/workflows/attest_actions.yml@refs/tags/v1.0.0"
CHAINS: Final = "https://kubernetes.io/namespaces/tekton-chains/serviceaccounts/tekton-chains-controller"
GOOGLE: Final = "https://cloudbuild.googleapis.com/GoogleHostedWorker"
GITHUB: Final = with_value(provenances.workflow(), "runDetails/builder/id", WORKFLOW)
DOCUMENTS: Final = {
    "GitHub": GITHUB,
    "attester": with_value(provenances.watched(), "runDetails/builder/id", WORKFLOW),
    "generator": with_value(v02(f"{GENERATOR}/container@v1", f"git+{SHOP}@{MAIN}"), "builder/id", GENERATOR_WORKFLOW),
    "GitLab": v1("https://docs.gitlab.com/ci/pipeline_security/slsa/provenance_v1", {"source": SHOP}),
    "Jenkins": v02("https://gitlab.eclipse.org/eclipsefdn/security/slsa-jenkins-plugin@v1", f"git+{SHOP}@origin/main"),
    "Cloud Build": provenances.cloud_build(),
    "Tekton": provenances.chains_v1(),
    "BuildKit": provenances.buildkit(f"{SHOP}.git"),
}
TOOLS: Final = {
    "docker": "BuildKit",
    "BuildKit": "BuildKit",
    "CHAINS": "Tekton",
    "Chains": "Tekton",
    "Cloud Build": "Cloud Build",
    "GitHub": "GitHub",
}
ANY_REF: Final = {"source": {"repository": SHOP}}
AT_TAG: Final = {"source": {"repository": SHOP, "refs": ["refs/tags/v*"]}}


def words(report: Report) -> str:
    """Return the causes, the steps with their commands, and the hints of `explain`."""
    steps = [" ".join((step.text, *map(str, step.commands))) for step in steps_for(report)]
    return ". ".join((*map(sentence, deciding_causes(report)), *steps, *hints_for(report, for_owner=True)))


def evaluated(document: dict[str, Any], *requirements: dict[str, Any]) -> Report:
    evidence = signed_document(V1 if "runDetails" in document else "https://slsa.dev/provenance/v0.2", document)
    return verdict(policy_document(spec(require=list(requirements))), evidence)


def refusal(document: dict[str, Any], rule: dict[str, Any]) -> str:
    return words(evaluated(document, {"name": "built", "provenance": {"builders": ["https://**"], **rule}}))


def keyless(authority: dict[str, Any], requirements: list[Any], *bundles: dict[str, Any]) -> Report:
    documents = [policy_document(spec(authority, require=requirements)), trust_root("private", PRIVATE.document())]
    return verdict(documents, *map(sigstore.bundle_evidence, bundles))


@pytest.mark.parametrize("builder", DOCUMENTS)
def test_no_refusal_names_the_tool_of_another_builder(builder: str) -> None:
    for rule in ({"source": {"repository": OTHER}}, AT_TAG, {"level": 3}, {"builders": [OTHER]}, {"buildTypes": [OTHER]}):
        text = refusal(DOCUMENTS[builder], rule)
        assert {owner for tool, owner in TOOLS.items() if tool in text} <= {builder}, text
        assert "cosign" not in text


@pytest.mark.parametrize(
    ("document", "rule", "cause", "step"),
    [
        (DOCUMENTS["GitLab"], AT_TAG, "proves no ref", "this builder records no ref"),
        (DOCUMENTS["Tekton"], AT_TAG, "proves no ref", "this builder records no ref"),
        (DOCUMENTS["BuildKit"], AT_TAG, "proves no ref", "a context that names the ref"),
        (provenances.buildkit(context="oci-layout://a"), ANY_REF, "names no source", "as its only context"),
        (
            with_value(DOCUMENTS["Tekton"], "buildDefinition/resolvedDependencies", []),
            ANY_REF,
            "names no source",
            "in the results CHAINS-GIT_URL",
        ),
        (v02("https://cloudbuild.googleapis.com/CloudBuildSteps@v0.1", ""), ANY_REF, "names no source", "with a trigger"),
        (v1("https://witness.dev/slsa-build@v0.1", {}), ANY_REF, "names no source", "no provenance of this builder"),
        (v1("https://ci.example/v1", {"source": SHOP}), ANY_REF, "cannot be read", "tell the platform team"),
        (
            with_value(GITHUB, "buildDefinition/internalParameters/github/runner_environment", "self-hosted"),
            {"level": 2},
            "counts as level 1",
            "on a runner that GitHub hosts",
        ),
        (GITHUB, {"level": 3}, "counts as level 2", "if there is none, tell the platform team"),
        (DOCUMENTS["attester"], {"level": 2}, "counts as level 1", "if there is none, tell the platform team"),
    ],
)
def test_the_step_fits_the_builder(document: dict[str, Any], rule: dict[str, Any], cause: str, step: str) -> None:
    text = refusal(document, rule)
    assert (cause in text, step in text) == (True, True), text


@pytest.mark.parametrize(
    ("subject", "builder", "step"),
    [
        (GENERATOR_WORKFLOW, GENERATOR_WORKFLOW, "calling the workflow generator_container_slsa3.yml"),
        (WORKFLOW, WORKFLOW, "made with actions/attest-build-provenance"),
        (ATTESTER, WORKFLOW, "calling the workflow attest_actions.yml"),
        (CHAINS, "https://konflux.example/builder", "made by Tekton Chains"),
        ("", "https://tekton.dev/chains/v2", "made by Tekton Chains"),
        ("", GOOGLE, "made by Cloud Build"),
        ("", provenances.BUILDER, "cosign attest"),
    ],
)
def test_a_builder_that_signs_by_itself_gets_no_command(subject: str, builder: str, step: str) -> None:
    authority = trusting(subject={"exact": subject}) if subject else spec()["authorities"][0]
    text = words(keyless(authority, [{"name": "built", "provenance": {"builders": [builder]}}]))
    assert (step in text, "cosign" in text) == (True, "cosign" in step), text
    assert ("push-to-registry" in text) == (subject == WORKFLOW), text


def test_chains_stores_no_log_entry_with_an_image_signature() -> None:
    content = statement("https://sigstore.dev/cosign/sign/v1", None)
    bundle = PRIVATE.sign_statement(holder=PRIVATE.holder(Identity(CHAINS)), content=content, logs=())
    text = words(keyless(trusting(subject={"exact": CHAINS}), [{"name": "signed", "signature": {}}], bundle))
    assert "no log entry is stored with it" in text
    assert ("require the provenance" in text, "cosign" in text) == (True, False)


def example(word: str) -> dict[str, Any]:
    (block,) = (block for block in re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL) if word in block)
    found: dict[str, Any] = yaml.safe_load(block.replace("public-good", "private").replace("[ci]", "[release]"))
    return found


@pytest.mark.parametrize(
    ("path", "value", "expected"),
    [
        ("runDetails/builder/id", GOOGLE, Verdict.ALLOW),
        ("runDetails/metadata/invocationId", "https://cloudbuild.googleapis.com/v1/projects/acme-2/builds/1", Verdict.DENY),
        ("buildDefinition/externalParameters/buildConfigSource", ABSENT, Verdict.DENY),
        ("buildDefinition/externalParameters/buildConfigSource/ref", "refs/heads/try", Verdict.DENY),
    ],
)
def test_the_manuals_rule_for_cloud_build(path: str, value: Any, expected: Verdict) -> None:
    run = "https://cloudbuild.googleapis.com/v1/projects/acme/locations/global/builds/1"
    document = with_value(provenances.cloud_build(), "runDetails/metadata/invocationId", run)
    document["buildDefinition"]["externalParameters"]["buildConfigSource"]["repository"] = "git+https://github.com/acme/ci"
    assert evaluated(with_value(document, path, value), *example("invocationId")["require"]).verdict is expected


@pytest.mark.parametrize(("caller", "expected"), [("acme/shop", Verdict.ALLOW), ("else/shop", Verdict.DENY)])
def test_the_manuals_policy_for_a_reusable_workflow(caller: str, expected: Verdict) -> None:
    central, source = "https://github.com/acme/ci/.github/workflows/build.yml@refs/tags/v1", f"https://github.com/{caller}"
    document = with_value(GITHUB, "runDetails/builder/id", central)
    document["buildDefinition"]["externalParameters"]["workflow"] |= {"repository": source, "ref": "refs/tags/v1.0.0"}
    identity = Identity(central, claims={"sourceRepositoryURI": source})
    bundle = PRIVATE.sign_statement(holder=PRIVATE.holder(identity), content=statement(V1, document))
    policy = example("central-build")
    assert keyless(policy["authorities"][0], policy["require"], bundle).verdict is expected
