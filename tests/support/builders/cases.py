"""Cases as JSON files: an image in a registry, its evidence, a policy, and the expected result of `sigward verify`.

`tests/data/cases/README.md` describes the fields of a file.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

from controller.registry.cosign_tags import cosign_tag
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

FOLDER: Final = Path(__file__).parents[2] / "data" / "cases"
COUNTER: Final = ".counter"
"""End of the name of a counter-case: a similar image with the opposite verdict."""
_STYLES: Final = {"att": Style.TAG, "referrers": Style.BUNDLE}


@dataclass(frozen=True, slots=True)
class Case:
    """A file of `tests/data/cases/`."""

    name: str
    document: Mapping[str, Any]

    @property
    def expected(self) -> Mapping[str, Any]:
        """The expected verdict, result, reason codes and messages."""
        expected: Mapping[str, Any] = self.document["expect"]
        return expected


def cases() -> list[Case]:
    """All cases, by name."""
    return [Case(path.stem, json.loads(path.read_text(encoding="utf-8"))) for path in sorted(FOLDER.glob("*.json"))]


async def verify(case: Case, registry: FaultyRegistry, folder: Path) -> CommandResult:
    """Store the image and its evidence in `registry`, and run `sigward verify -o json` with the case's policy."""
    document, key = case.document, signing_key("release")
    builder, signer = ImageBuilder(registry), Signer(registry)
    image = builder.index("shop/web", "1") if document.get("image") == "index" else builder.image("shop/web", "1")
    parts = {"index": image, **dict(zip(("amd64", "arm64"), image.platforms, strict=False))}
    if document.get("signed"):
        signer.sign(image, key)
    for one in document.get("evidence", []):
        for number in range(one.get("times", 1)):
            time = f"{number // 60:02}:{number % 60:02}"
            predicate = json.loads(_with_digests(json.dumps(one["predicate"]), parts).replace("{n}:00", time))
            signer.attest(
                parts[one.get("for", "index")],
                key,
                predicate_type=one["type"],
                predicate=predicate,
                style=_STYLES[one["in"]],
            )
    _misbehave(registry, image, document.get("registry", {}))
    policy = folder / f"{case.name}.yaml"
    policy.write_text(yaml.safe_dump(_policy(document, image, key.public_pem)), encoding="utf-8")
    arguments = ("--policy", policy, "--insecure-registry", registry.host, "-o", "json")
    return await sigward("verify", image.reference, *arguments)


def _with_digests(text: str, parts: Mapping[str, Image]) -> str:
    for name, part in parts.items():
        text = text.replace(f"<{name}>", part.digest.hex)
    return text


def _policy(document: Mapping[str, Any], image: Image, pem: str) -> dict[str, Any]:
    spec = {
        "match": {"images": [f"{image.repository.registry}/**"]},
        "authorities": [{"name": "release", "keys": [{"pem": pem}]}],
        **({"require": document["require"]} if "require" in document else {}),
        **document.get("spec", {}),
    }
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": "ClusterTrustPolicy", "metadata": {"name": "corp"}, "spec": spec}


def _misbehave(registry: FaultyRegistry, image: Image, wanted: Mapping[str, Any]) -> None:
    """Configure the case's status for missing manifests and its support for the referrers API."""
    body = json.dumps(wanted.get("body", {})).encode()
    if "absent" in wanted:
        registry.inject(faults.instead_of_404(wanted["absent"], body), Kind.MANIFEST)
    if "listed" in wanted:
        tagged = registry.manifest(image.path, cosign_tag(image.digest, wanted["listed"]))
        assert tagged
        listing = {"schemaVersion": 2, "manifests": [tagged.descriptor()]}
        registry.inject(faults.content(json.dumps(listing).encode()), Kind.REFERRERS)
    if "referrers" in wanted:
        registry.inject(faults.status(wanted["referrers"], {"Content-Type": "application/json"}, body), Kind.REFERRERS)
