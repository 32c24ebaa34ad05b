"""No printed command sends the identity of a private signer to the public Sigstore."""

import re
from typing import Any

import pytest

from controller.tools.demo.media_types import SPDX
from tests.support.builders.evidence import statement
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority
from tests.support.drivers.signing import Release
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers import pki
from tests.support.signers.keyless import trust_root_of, trusting
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.tables.advice.keyless import Pipeline, name_ca_as_github
from tests.support.tables.advice.scenario import RELEASE, Scenario

OWN = "--signing-config FILE --trusted-root FILE"
SIGNED: dict[str, Any] = {"signature": {}}
NAMED: dict[str, Any] = {"signature": {"signedName": "Repository"}}
SBOM: dict[str, Any] = {"sbom": {}, "onMissing": "Deny"}
PRIVATE_ROOT = trusting()["keyless"]["trustRoot"]


def identity(root: str) -> dict[str, Any]:
    return {"name": root, "keyless": {**trusting()["keyless"], "trustRoot": root}}


def company() -> dict[str, Any]:
    stores = {"ca": {"pem": pki.root().pem.decode()}}
    return {"name": "company", "x509": {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme"]}}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("authorities", "requirement", "ending"),
    [
        ([identity(PRIVATE_ROOT)], SIGNED, f"cosign sign {OWN} IMAGE"),
        ([identity(PRIVATE_ROOT)], SBOM, f'--predicate "$f" {OWN} IMAGE'),
        ([identity(PRIVATE_ROOT)], NAMED, "--use-signing-config=false --fulcio-url URL --rekor-url URL IMAGE"),
        ([identity("public-good"), identity(PRIVATE_ROOT)], SIGNED, f"cosign sign {OWN} IMAGE"),
        ([identity("public-good")], SIGNED, "cosign sign IMAGE"),
        ([identity("github")], SBOM, ""),
        ([authority("release", RELEASE, trustRoot=PRIVATE_ROOT)], SIGNED, f"--key KEY {OWN} IMAGE"),
        ([authority("release", RELEASE)], SIGNED, "cosign sign --key KEY IMAGE"),
        ([company()], SBOM, "--tlog-upload=false --use-signing-config=false IMAGE"),
        ([company()], NAMED, "--certificate-chain CHAIN --tlog-upload=false IMAGE"),
    ],
)
async def test_the_command_follows_the_trusted_root(
    scenario: Scenario, authorities: list[dict[str, Any]], requirement: dict[str, Any], ending: str
) -> None:
    scenario.documents.append(trust_root_of(PrivateSigstore()))
    scenario.spec["authorities"] = authorities
    if len(authorities) > 1:
        requirement = {"signature": {"of": [each["name"] for each in authorities]}}
    scenario.require(**requirement)
    text = (await scenario.ask()).text
    commands = re.findall(r"cosign (?:sign|attest) [^;]*IMAGE", text)
    assert [command.endswith(ending) for command in commands] == ([True] if ending else []), text
    assert ending or "actions/attest" in text


async def test_evidence_of_a_private_repository_comes_before_a_missing_signature(scenario: Scenario) -> None:
    ci = Pipeline(scenario)
    name_ca_as_github(ci)
    ci.push(ci.sigstore.sign_statement(content=statement(SPDX, {}, scenario.image.digest), logs=(), stamps=1))
    scenario.spec["authorities"] = [identity("public-good")]
    scenario.spec["require"] = [{"name": "signed", **SIGNED}, {"name": "bom", **SBOM}]
    for text in ((await scenario.ask()).text, (await sigward("verify", scenario.name, *scenario.flags())).out):
        assert ("GitHub's Sigstore instance" in " ".join(text.split()), "cosign sign" in text) == (True, False), text


async def test_the_command_for_approvers_names_a_private_instance(faulty_registry: FaultyRegistry) -> None:
    release = Release(faulty_registry)
    await release.request()
    assert OWN not in (await release.advance())["command"]

    release = Release(faulty_registry)
    release.spec["authorities"][0]["trustRoot"] = "staging"
    await release.request()
    assert (await release.advance())["command"].endswith(f"{OWN} {release.image.pinned}")


async def test_a_timestamp_server_comes_without_the_signing_config(scenario: Scenario) -> None:
    """Otherwise cosign 3 fails with "cannot specify service URLs and use signing config"."""
    scenario.spec["authorities"] = [company() | {"trustRoot": "public-good", "transparencyLog": "Required"}]
    scenario.require(signature={"minAge": "1h"})
    scenario.sign()
    assert "--timestamp-server-url URL --use-signing-config=false IMAGE" in (await scenario.ask()).text
