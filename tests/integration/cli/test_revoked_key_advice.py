"""What people are told about the image of a leaked key, before and after the key is removed from its authority."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings.operator import ReverificationSettings
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.signer import Signer, Style
from controller.verify.keys import parse
from tests.support.builders import policies
from tests.support.drivers.cluster import QUICK, operating, put_installation, running_pod
from tests.support.drivers.commandline import on_terminal, sigward
from tests.support.drivers.gates import local
from tests.support.scenes.advice import next_build
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.scenes.failing_workloads import CTP, listed
from tests.support.scenes.find import LOG4J, SearchScene, policy_trusting
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.tables.advice.outputs import outputs, targets
from tests.support.tables.advice.scenario import Scenario

pytestmark = pytest.mark.slow

BUILD_AGAIN = "build a new image from its source"
NAMES_REVOKED = "names a key that policy leaked has revoked"


def revocation(key: str, images: str = "*/**") -> dict[str, Any]:
    fingerprint = f"sha256:{parse(signing_key(key).public_pem.encode()).spki_sha256}"
    spec = {"mode": "Audit", "match": {"images": [images]}, "revoked": {"keys": [fingerprint]}}
    return dict(policies.policy_document(spec, "leaked").value)


def words(text: str) -> str:
    return " ".join(text.replace("│", " ").split())


def forged_scene(registry: FaultyRegistry, folder: Path, kind: str) -> SearchScene:
    """Only the key `ci` has signed and attested the image, and the policy trusts only `release`."""
    scene = SearchScene(registry, folder)
    image = scene.image("forged")
    Signer(registry).sign(image, signing_key("ci"), style=Style.BUNDLE)
    scene.attest(image, CYCLONEDX, {"bomFormat": "CycloneDX"}, by="ci", style=Style.BUNDLE)
    scene.policies = [policy_trusting("release", require=[{"name": "needed", "onMissing": "Deny", kind: {}}])]
    return scene


@pytest.mark.parametrize("kind", ["signature", "sbom"])
async def test_nobody_is_advised_to_sign_the_image_of_a_removed_key(
    faulty_registry: FaultyRegistry, tmp_path: Path, kind: str
) -> None:
    scene = forged_scene(faulty_registry, tmp_path, kind)
    scene.policies.append(revocation("ci"))
    explained = await sigward("explain", *scene.flags())
    assert (explained.code, "WrongKey" in explained.out) == (1, True)
    assert NAMES_REVOKED in words(explained.out)
    assert BUILD_AGAIN in words(explained.out)
    assert " IMAGE" not in explained.out

    exception = ("--print-exception", "--reason", "urgent", "--owner", "shop", "--duration", "1d")
    assert (await sigward("verify", *scene.flags(), *exception)).code == 2, "the manifest names a tag"
    scene.deployments["forged"] = str(scene.image("forged").pinned)
    printed = await sigward("verify", *scene.flags(), *exception)
    assert NAMES_REVOKED in words(printed.err)
    assert ('"needed" were not checked' in words(printed.err)) is (kind == "sbom")


@pytest.mark.parametrize("replacement", ["key", "identity"])
async def test_every_output_advises_a_new_build(scenario: Scenario, replacement: str) -> None:
    if replacement == "identity":
        identity = {"issuer": {"exact": "https://issuer.example.com"}, "subject": {"exact": "ci@example.com"}}
        scenario.spec["authorities"] = [{"name": "ci", "keyless": {"trustRoot": "public-good", "identities": [identity]}}]
    scenario.spec["revoked"] = revocation("ci")["spec"]["revoked"]
    scenario.signer.sign(scenario.image, signing_key("ci"), style=Style.BUNDLE)
    for output, text in (await outputs(scenario)).items():
        assert BUILD_AGAIN in text.lower(), output
        assert scenario.image not in targets(text, scenario.image, next_build(scenario)), output


@pytest.mark.parametrize(("key", "images"), [("other", "*/**"), ("ci", "registry.example.com/**")])
async def test_the_revocation_of_another_key_or_image_changes_no_advice(
    faulty_registry: FaultyRegistry, tmp_path: Path, key: str, images: str
) -> None:
    scene = forged_scene(faulty_registry, tmp_path, "signature")
    scene.policies.append(revocation(key, images))
    explained = words((await sigward("explain", *scene.flags())).out)
    assert ("use an image signed by" in explained, NAMES_REVOKED in explained) == (True, False)


@pytest.mark.parametrize(("signer", "cause"), [("ci", "that policy leaked has revoked"), ("release", NAMES_REVOKED)])
async def test_no_other_cause_hides_a_revocation(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, signer: str, cause: str
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path)))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    put_installation(api)
    api.put("namespaces", {"metadata": {"name": "shop"}})
    image = SearchScene(faulty_registry, tmp_path).image("web", LOG4J)
    Signer(faulty_registry).sign(image, signing_key("ci"), style=Style.BUNDLE)
    api.put("pods", running_pod("web", f"{image.reference}@{image.digest}", ownerReferences=[]))
    licenses = {"name": "licenses", "sbom": {"of": ["release"], "licenses": {"deny": ["AGPL-3.0-only"]}}}
    api.put(CTP, policy_trusting("release", name="content", require=[licenses]))
    api.put(CTP, policy_trusting(signer, name="signatures"))
    api.put(CTP, revocation("ci"))
    settings = local(faulty_registry.host, limits=QUICK, reverification=ReverificationSettings(delay=0.1, follow=0.1))
    async with operating(api, tmp_path, settings):
        await listed(cannotRestart=1)
        for command in (("status", "--failing"), ("verify", "--running", "--insecure-registry", faulty_registry.host)):
            for shown in (await sigward(*command), await on_terminal(80, *command)):
                assert "AGPL-3.0-only" in shown.out, command
                assert cause in words(shown.out), command
