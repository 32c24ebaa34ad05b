"""The README's refusal and its output of `verify` are what its policy really causes."""

import os
import re
from pathlib import Path
from typing import Any, Final

import yaml

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import bill
from tests.support.builders.reviews import review, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import local
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

README: Final = Path(__file__).parents[3] / "README.md"
REGISTRY: Final = "registry.example.com"
KEY: Final = signing_key("release")


def block(language: str) -> str:
    (found,) = re.findall(rf"```{language}\n(.*?)\n```", README.read_text(encoding="utf-8"), re.DOTALL)
    return str(found)


def assert_shown(real: str, language: str) -> None:
    if os.environ.get("SIGWARD_SNAPSHOTS") == "write":
        README.write_text(README.read_text(encoding="utf-8").replace(block(language), real), encoding="utf-8")
    assert block(language) == real


def policy(registry: EmbeddedRegistry) -> dict[str, Any]:
    document: dict[str, Any] = yaml.safe_load(block("yaml").replace(REGISTRY, registry.host))
    document["spec"]["authorities"][0]["keys"] = [{"pem": KEY.public_pem}]
    return document


def as_shown(text: str, registry: EmbeddedRegistry) -> str:
    return re.sub(r"(?i)(sha256:)[0-9a-f]{12,64}…?", r"\1…", text.replace(registry.host, REGISTRY)).strip()


async def test_the_refusal(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    image, signer = ImageBuilder(registry).image("shop/web", "3.0"), Signer(registry)
    signer.sign(image, KEY)
    sbom = bill(CYCLONEDX, name="event-stream", version="3.3.6", purl="pkg:npm/event-stream@3.3.6")
    signer.attest(image, KEY, predicate_type=CYCLONEDX, predicate=sbom)
    request = review(workload("Deployment", {"containers": [{"name": "web", "image": str(image.reference)}]}))
    async with Webhook(tmp_path, {"policy": policy(registry)}, local(registry.host)) as webhook:
        response = await webhook.validate(request)
    assert_shown(as_shown(response.message, registry), "text")


async def test_the_output_of_verify(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    image, file = ImageBuilder(registry).image("shop/web", "1.5"), tmp_path / "policy.yaml"
    file.write_text(yaml.safe_dump(policy(registry)), encoding="utf-8")
    ran = await sigward("verify", image.reference, "--policy", file, "--insecure-registry", registry.host)
    command = f"$ sigward verify {REGISTRY}/shop/web:1.5 --policy {file.name}"
    assert_shown(f"{command}\n{as_shown(ran.out, registry)}", "console")
