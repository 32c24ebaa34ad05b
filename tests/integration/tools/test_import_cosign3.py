"""policy-controller requires a signature by cosign 3 as an attestation of the signature's predicate type."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.commandline import sigward
from tests.support.signers.keys import signing_key

SIGNED = {"name": "signed", "predicateType": COSIGN_SIGN}
REVIEWED = {"name": "reviewed", "predicateType": "https://acme.example/review/v1"}


def demanding(key: str, *attestations: object, form: str = "bundle") -> dict[str, Any]:
    return {"key": {"data": signing_key(key).public_pem}, "signatureFormat": form, "attestations": list(attestations)}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("authorities", "admitted"),
    [
        ([demanding("ci", SIGNED)], {"ci-none", "ci-ci"}),
        ([demanding("ci", SIGNED), demanding("qa", form="legacy")], {"ci-none", "ci-ci", "qa-ci"}),
        ([demanding(key, SIGNED, REVIEWED) for key in ("ci", "qa")], {"ci-ci"}),
        ([demanding("ci", SIGNED | {"policy": {"type": "cue", "data": "predicate: ok: true"}})], set()),
        ([demanding("ci", SIGNED | {"policy": {"type": "rego", "data": "package sigstore"}})], set()),
    ],
    ids=["alone", "or a legacy signature", "with an attestation", "with CUE", "with Rego"],
)
async def test_the_rule_becomes_a_signature_and_loses_no_other_check(
    registry: EmbeddedRegistry, tmp_path: Path, authorities: list[object], admitted: set[str]
) -> None:
    spec = {"images": [{"glob": f"{registry.host}/shop/**"}], "authorities": authorities}
    original = {"apiVersion": "policy.sigstore.dev/v1beta1", "kind": "ClusterImagePolicy", "metadata": {"name": "shop"}}
    file = tmp_path / "policy.yaml"
    file.write_text(yaml.safe_dump({**original, "spec": spec}), encoding="utf-8")
    imported = await sigward("import", file)
    assert imported.code == (0 if admitted else 1), imported.err
    file.write_text(imported.out, encoding="utf-8")

    for tag in ("none-ci", "ci-none", "ci-ci", "qa-ci"):
        signer, reviewer = map(signing_key, tag.split("-"))
        image = ImageBuilder(registry).image("shop/web", tag)
        Signer(registry).sign(image, signer, style=Style.BUNDLE)
        Signer(registry).attest(image, reviewer, predicate_type=REVIEWED["predicateType"], predicate={}, style=Style.BUNDLE)
        ran = await sigward("verify", image.reference, "--policy", file, "--insecure-registry", registry.host)
        assert ran.code == (0 if tag in admitted else 1), ran.out + ran.err
