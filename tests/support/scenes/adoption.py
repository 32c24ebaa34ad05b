"""A cluster in which teams install what Sigward's commands print, by following the printed steps."""

import json
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.drivers.cluster import CTP, NAMESPACE, running_pod, webhook_configuration
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.scenes.suggest import PRIVATE
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

PLURALS = {"ClusterTrustPolicy": CTP, "TrustRoot": "trustroots", "TrustException": "trustexceptions"}
RELEASE = signing_key("release")


@dataclass
class Adoption:
    api: ApiServer
    registry: EmbeddedRegistry
    folder: Path
    unmatched: str = "Allow"

    def __post_init__(self) -> None:
        reach = {self.registry.host: {"insecure": True, "privateAddress": True}}
        settings = yaml.safe_dump({"registries": reach, "unmatchedImages": self.unmatched, "limits": {"retries": 0}})
        own = {"name": "sigward", "namespace": NAMESPACE}
        self.api.put("deployments", {"metadata": own})
        self.api.put("configmaps", {"metadata": own, "data": {"config.yaml": settings}})
        self.api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
        self.key = self.write("cosign.pub", RELEASE.public_pem)
        self.root = self.write("root.json", json.dumps(PRIVATE.document()))

    def write(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text, encoding="utf-8")
        return self.folder / name

    def push(self, path: str, tag: str = "1") -> Image:
        return ImageBuilder(self.registry).image(path, tag)

    def deploy(self, namespace: str, image: object, name: str = "web") -> None:
        self.api.put("namespaces", {"metadata": {"name": namespace}})
        self.api.put("pods", running_pod(name, str(image), owner=name, namespace=namespace))

    async def run(self, *arguments: object) -> CommandResult:
        flags = ("--kubeconfig", self.api.kubeconfig(self.folder), "--insecure-registry", self.registry.host)
        return await sigward(*arguments, *flags)

    async def suggest(self, *arguments: object) -> CommandResult:
        return await self.run("suggest", *arguments, "--key", self.key, "--trusted-root", self.root)

    def text_to_install(self, ran: CommandResult) -> str:
        """Return the output, in Enforce mode if its steps ask for that in this cluster."""
        script = re.search(r"`sed '(.*?)' FILE \| kubectl create", ran.err)
        if script and self.unmatched == "Deny":
            return subprocess.run(["sed", script[1]], input=ran.out, capture_output=True, text=True, check=True).stdout
        return ran.out

    def follow(self, ran: CommandResult) -> list[str]:
        """Install the output as its steps say for this cluster. Return the names that exist already."""
        if "kubectl create" not in " ".join(ran.err.split()):
            return []
        existing = []
        for document in yaml.safe_load_all(self.text_to_install(ran)):
            if self.api.get(PLURALS[document["kind"]], document["metadata"]["name"]):
                existing.append(document["metadata"]["name"])
            else:
                self.api.put(PLURALS[document["kind"]], document)
        return existing

    def objects(self) -> list[dict[str, Any]]:
        """The installed objects, as in a file."""
        stored = (each for plural in PLURALS.values() for each in self.api.all(plural))
        return [each | {"metadata": {"name": each["metadata"]["name"]}} for each in stored]
