"""The example policies/post-quantum-hybrid requires a classical and a post-quantum signer."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import KeyType, SigningKey
from tests.support.drivers.gates import RunningGate, codes, local, snapshot
from tests.support.signers.keys import signing_key

EXAMPLE = Path(__file__).parents[3] / "policies" / "post-quantum-hybrid" / "policy.yaml"
CLASSICAL = signing_key("classical", KeyType.P256)
SECOND = signing_key("second", KeyType.ED25519)
KINDS = [KeyType.ML_DSA_44, KeyType.ML_DSA_65, KeyType.ML_DSA_87]


def example(*keys: SigningKey) -> dict[str, Any]:
    """The example with the given keys, for every registry. The rest is unchanged."""
    document: dict[str, Any] = yaml.safe_load(EXAMPLE.read_text(encoding="utf-8"))
    document["spec"]["match"]["images"] = ["*/**"]
    for authority, key in zip(document["spec"]["authorities"], keys, strict=True):
        authority["keys"][0]["pem"] = key.public_pem
    return document


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_both_signers_are_required(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, kind: KeyType, style: Style
) -> None:
    quantum = signing_key("quantum", kind)
    policies = snapshot(example(CLASSICAL, quantum))
    signed = {
        "both": (CLASSICAL, quantum),
        "classical": (CLASSICAL,),
        "quantum": (quantum,),
        "two classical": (CLASSICAL, SECOND),
    }
    async with RunningGate(local(registry.host)) as gate:
        found = {}
        for name, keys in signed.items():
            image = images.image(f"critical/{name.replace(' ', '-')}", "1", content=name.encode())
            signer.sign(image, *keys, style=style)
            found[name] = await gate.evaluate(image.reference, policies)
    assert found["both"].verdict is Verdict.ALLOW
    for name in ("classical", "quantum", "two classical"):
        assert (found[name].verdict, codes(found[name])) == (Verdict.DENY, ["ThresholdNotMet"])
    assert "missing post-quantum" in str(found["classical"].policies[0].requirements[0].reason)
    assert "missing classical" in str(found["quantum"].policies[0].requirements[0].reason)


async def test_the_signatures_may_be_stored_in_different_formats(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    quantum = signing_key("quantum", KeyType.ML_DSA_65)
    image = images.image("critical/web", "1")
    signer.sign(image, CLASSICAL, style=Style.TAG)
    signer.sign(image, quantum, style=Style.BUNDLE)
    async with RunningGate(local(registry.host)) as gate:
        assert (await gate.evaluate(image.reference, snapshot(example(CLASSICAL, quantum)))).verdict is Verdict.ALLOW


async def test_a_key_in_both_roles_is_a_single_signer(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("critical/web", "1")
    signer.sign(image, CLASSICAL)
    async with RunningGate(local(registry.host)) as gate:
        report = await gate.evaluate(image.reference, snapshot(example(CLASSICAL, CLASSICAL)))
    assert (report.verdict, codes(report)) == (Verdict.DENY, ["ThresholdNotMet"])
