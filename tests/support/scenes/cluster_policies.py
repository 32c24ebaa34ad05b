"""A cluster after the quickstart, for commands that read its policies."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders import policies
from tests.support.drivers import gates
from tests.support.drivers.cluster import NAMESPACE, webhook_configuration
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

RELEASE, OTHER = signing_key("release"), signing_key("other")


@dataclass(frozen=True, slots=True)
class QuickstartCluster:
    """A cluster after the quickstart, and a registry."""

    api: ApiServer
    registry: EmbeddedRegistry
    kubeconfig: Path

    def name(self, image: str) -> str:
        return f"{self.registry.host}/{image}"

    async def ask(self, command: str, *arguments: object) -> CommandResult:
        return await sigward(command, *arguments, "--kubeconfig", self.kubeconfig)

    def install(self, **settings: Any) -> None:
        """Write the settings as `helm install` does."""
        reach = {"insecure": True, "privateAddress": True, "caFile": "/etc/sigward/registry-ca/ca.crt"}
        written = {"registries": {self.registry.host: reach}, "dockerConfig": "/etc/sigward/registry/config.json"}
        data = {"config.yaml": yaml.safe_dump({**written, **settings})}
        self.api.put("configmaps", {"metadata": {"name": "sigward", "namespace": NAMESPACE}, "data": data})


def policy_with_key_reference(name: str, kind: str = "configMapKeyRef", **spec: Any) -> dict[str, Any]:
    """The quickstart's policy, with its key in a ConfigMap or Secret."""
    ref = {"namespace": NAMESPACE, "name": "keys", "key": "cosign.pub"}
    return gates.policy(name, authorities=[{"name": "me", "keys": [{kind: ref}]}], **spec)


@pytest.fixture
async def world(api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path) -> QuickstartCluster:
    images, signer = ImageBuilder(registry), Signer(registry)
    signer.sign(images.image("shop/web", "1"), RELEASE)
    images.image("shop/unsigned", "1")
    made = QuickstartCluster(api, registry, api.kubeconfig(tmp_path, "shop"))
    api.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    made.install()
    api.put("namespaces", {"metadata": {"name": "shop", "labels": {"tier": "prod"}}})
    api.put("configmaps", dict(policies.config_map("keys", NAMESPACE, **{"cosign.pub": RELEASE.public_pem}).value))
    api.put("clustertrustpolicies", policy_with_key_reference("quickstart"))
    return made
