"""A registry with images and documents, and `sigward find` for them."""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import yaml

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo import predicates
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.predicates import DemoComponent
from controller.tools.demo.signer import Signer, Style
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, policy
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

CLEAN: Final = DemoComponent("express", "4.21.2")
LOG4J: Final = DemoComponent("org.apache.logging.log4j/log4j-core", "2.14.1", "maven", "AGPL-3.0-only")
OLD_LOG4J: Final = ("--package", "pkg:maven/org.apache.logging.log4j/log4j-core@<2.17.1")


def policy_trusting(*keys: str, name: str = "corp", **spec: Any) -> dict[str, Any]:
    """A policy with an authority per key. By default it requires a signature by the first."""
    spec.setdefault("require", [{"name": "signed", "signature": {"of": [keys[0]]}}])
    return policy(name, authorities=[authority(key, signing_key(key)) for key in keys], **spec)


@dataclass
class SearchScene:
    """Each image has a Deployment in namespace `shop` that is named after it. The policy trusts the key `release`."""

    registry: FaultyRegistry
    folder: Path
    deployments: dict[str, str] = field(default_factory=dict)
    policies: list[dict[str, Any]] = field(default_factory=lambda: [policy_trusting("release")])

    def image(self, name: str, *components: DemoComponent) -> Image:
        """Push and deploy an image. With components, it has an SBOM."""
        image = ImageBuilder(self.registry).image(f"shop/{name}", "1")
        self.deployments[name] = str(image.reference)
        if components:
            self.sbom(image, *components)
        return image

    def index(self, name: str) -> Image:
        """Push and deploy an index of two platforms."""
        index = ImageBuilder(self.registry).index(f"shop/{name}", "1")
        self.deployments[name] = str(index.reference)
        return index

    def sbom(self, image: Image, *components: DemoComponent, by: str = "release", about: Image | None = None) -> None:
        """Attest an SBOM for `image`, which names the image `about`."""
        self.attest(image, CYCLONEDX, predicates.cyclonedx(about or image, datetime.now(UTC), components), by=by)

    def attest(self, image: Image, kind: str, document: object, *, by: str = "release", style: Style = Style.TAG) -> None:
        """Attest any document."""
        Signer(self.registry).attest(image, signing_key(by), predicate_type=kind, predicate=document, style=style)

    def write(self, name: str, *documents: object) -> Path:
        """Write a YAML file."""
        (self.folder / name).write_text(yaml.safe_dump_all(documents), encoding="utf-8")
        return self.folder / name

    def flags(self) -> tuple[object, ...]:
        """The flags for the Deployments, the policies and the registry."""
        objects = [
            workload("Deployment", pod_spec(image)) | {"metadata": {"name": name, "namespace": "shop"}}
            for name, image in self.deployments.items()
        ]
        files = ("-f", self.write("manifests.yaml", *objects), "--policy", self.write("policy.yaml", *self.policies))
        return (*files, "--insecure-registry", self.registry.host)

    async def find(self, *arguments: object) -> CommandResult:
        """Run the command."""
        return await sigward("find", *self.flags(), *arguments)

    async def answer(self, *arguments: object) -> tuple[int, list[str], list[str]]:
        """Return the exit status, and the workloads and platforms that were found and that are unknown."""
        return found_and_unknown(await self.find(*arguments, "-o", "json"))


def found_and_unknown(ran: CommandResult) -> tuple[int, list[str], list[str]]:
    """Return the exit status, and `WORKLOAD PLATFORM` of the matches and of the unknown images."""
    document = ran.document
    found, unknown = (
        sorted({f"{row['workload']} {row['platform']}".strip() for row in document[name]}) for name in ("matches", "unknown")
    )
    return ran.code, found, unknown
