"""A reusable workflow as a subject needs a claim about its caller: `sigward lint` and `kubectl apply` say so."""

from pathlib import Path

import pytest

from tests.support.drivers.webhook_in_cluster import webhook_in_cluster
from tests.support.scenes.lint_in_cluster import SETTINGS, rules, warnings
from tests.support.servers.apiserver import ApiServer
from tests.support.tables.lint import MAIN, keyless

BUILDER = "https://github.com/docker/github-builder/.github/workflows/build.yml"
GENERATOR = "https://github.com/slsa-framework/slsa-github-generator/.github/workflows/builder_go_slsa3.yml"
CALLER = {"sourceRepositoryURI": "https://github.com/acme/shop"}


@pytest.mark.parametrize(
    "subject",
    [
        {"glob": f"{BUILDER}@refs/tags/v*"},
        {"exact": f"{BUILDER}@{'a' * 40}"},
        {"exact": f"{GENERATOR}@refs/tags/v2.1.0"},
        {"regex": r"^https://github\.com/slsa-framework/slsa-github-generator/.*@refs/tags/v2\.\d+\.\d+$"},
        {"regex": r"https://github\.com/fluxcd/.*"},
        {"glob": "https://github.com/argoproj/argo-cd/.github/workflows/*@refs/tags/v3.*"},
        {"exact": "https://github.com/acme/shared-workflows/.github/workflows/sign.yml@refs/heads/main"},
    ],
    ids=str,
)
def test_only_a_claim_about_the_caller_helps(subject: dict[str, str]) -> None:
    assert "any-caller" in rules(keyless(subject))
    assert "any-caller" in rules(keyless(subject, claims={"sourceRepositoryRef": "refs/heads/main"}))
    assert "any-caller" in rules(keyless(subject, claims={"buildSignerURI": f"{BUILDER}@refs/tags/v1"}))
    assert "any-caller" not in rules(keyless(subject, claims=CALLER))
    assert "any-caller" not in rules(keyless(subject, claims={"sourceRepositoryOwnerURI": "https://github.com/acme"}))


@pytest.mark.parametrize(
    "subject",
    [
        {"exact": MAIN},
        {"exact": MAIN.replace("acme", "reusable-cups")},
        {"exact": MAIN.replace("heads/main", "heads/reusable")},
        {"glob": "https://github.com/argoproj/argo-cd/.github/workflows/release.yaml@refs/tags/v*"},
    ],
    ids=str,
)
def test_other_workflows_need_no_claim(subject: dict[str, str]) -> None:
    assert "any-caller" not in rules(keyless(subject))


async def test_the_finding_is_a_warning_of_kubectl_apply(api: ApiServer, tmp_path: Path) -> None:
    subject = {"glob": f"{BUILDER}@refs/tags/v*"}
    async with webhook_in_cluster(api, tmp_path, SETTINGS) as webhook:
        assert "To fix [any-caller]: set the claim sourceRepositoryURI" in await warnings(webhook, keyless(subject))
        assert await warnings(webhook, keyless(subject, claims=CALLER)) == ""
