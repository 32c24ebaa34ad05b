"""Less access never gives a wider exception: `verify --print-exception` with each thing that it reads taken away.

With full access, the command waives only the missing signature, because the image's SBOM passes.
"""

import base64
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders import policies
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.drivers.cluster import CTP, NAMESPACE, webhook_configuration
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.key_services import CloudScene, cloud_scene  # noqa: F401 - a fixture
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, BasicAuthentication, TokenAuthentication
from tests.support.servers.key_services import AWS_KEY
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
PRINT = ("-n", "shop", "--print-exception", "--reason", "urgent", "--owner", "shop", "--duration", "1h")
CLUSTER = Account("cluster", "secret")


def corp(key: object = None, **spec: Any) -> dict[str, Any]:
    trusted = [authority("vendor", signing_key("vendor")), {"name": "ci", "keys": [key or {"pem": RELEASE.public_pem}]}]
    require = [
        {"name": "signed", "signature": {"of": ["vendor"]}},
        {"name": "sbom", "onMissing": "Deny", "sbom": {"of": ["ci"], "packages": {"deny": ["pkg:npm/worm"]}}},
    ]
    return policy(authorities=trusted, require=require, **spec)


def push(registry: FaultyRegistry, *, has_sbom: bool) -> Image:
    image = ImageBuilder(registry).image("shop/web", "1", content=b"web")
    if has_sbom:
        Signer(registry).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=syft_cyclonedx("left-pad@1.0.0"))
    return image


def waived(ran: CommandResult) -> set[str]:
    return {name for document in yaml.safe_load_all(ran.out) for name in document["spec"]["requirements"]}


def check_rule(full: CommandResult, less: CommandResult, *, can_tell: bool) -> None:
    assert waived(full) == {"signed"}, full.err
    assert "unread" not in full.err
    if can_tell:
        assert (less.code, less.out) == (3, ""), less.err
        assert "no exception is printed" in less.err
        return
    assert (less.code, "signed" in waived(less)) == (0, True), less.err
    unread = [line for line in less.err.splitlines() if " unread: " in line]
    assert [name for name in waived(less) - waived(full) if not any(f'"{name}"' in line for line in unread)] == [], less.err


@dataclass(frozen=True)
class Site:
    """The image is named at `registry`. `other` is its mirror or its signature repository."""

    api: ApiServer
    registry: FaultyRegistry
    other: FaultyRegistry
    folder: Path

    def install(self, *hosts: str, **of_registry: Any) -> None:
        reach = {"insecure": True, "privateAddress": True, "hosts": list(hosts)}
        registries = {self.registry.host: reach | of_registry, self.other.host: reach}
        data = {"config.yaml": yaml.safe_dump({"registries": registries, "limits": {"retries": 0}})}
        self.api.put("configmaps", {"metadata": {"name": "sigward", "namespace": NAMESPACE}, "data": data})

    def arrange(self, source: str) -> FaultyRegistry:
        """Store the SBOM only in this source, and return its registry."""
        holder = self.registry if source in {"image", "registry behind a mirror"} else self.other
        for registry in (self.registry, self.other):
            push(registry, has_sbom=registry is holder)
        if source == "signature repository":
            self.api.put(CTP, corp(signatureRepositories=[f"{self.other.host}/shop/web"]))
        elif "mirror" in source:
            self.install(mirrors=[self.other.host], mirrorsComplete=source == "complete mirror")
        return holder

    def log_in(self, registry: FaultyRegistry) -> None:
        auths = {registry.host: {"auth": base64.b64encode(b"jane:expired").decode()}}
        (self.folder / "config.json").write_text(json.dumps({"auths": auths}), encoding="utf-8")

    async def print_exception(self) -> CommandResult:
        flags = ("--kubeconfig", self.api.kubeconfig(self.folder), "--insecure-registry", self.registry.host)
        return await sigward("verify", push(self.registry, has_sbom=False).pinned, *PRINT, *flags)


@pytest.fixture
async def site(api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Site]:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    api.put("namespaces", {"metadata": {"name": "shop", "labels": {"tier": "prod"}}})
    api.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    api.put(CTP, corp())
    async with FaultyRegistry() as registry, FaultyRegistry() as other:
        made = Site(api, registry, other, tmp_path)
        made.install()
        yield made


RESPONSES: dict[str, Callable[[FaultyRegistry], object]] = {
    "Basic": lambda registry: setattr(registry, "authentication", BasicAuthentication(CLUSTER)),
    "token": lambda registry: setattr(registry, "authentication", TokenAuthentication(CLUSTER)),
    "403": lambda registry: registry.inject(faults.status(403)),
    "404": lambda registry: registry.inject(faults.status(404), path="shop/web"),
    "503": lambda registry: registry.inject(faults.status(503)),
}
SOURCES = ("image", "mirror", "complete mirror", "registry behind a mirror", "signature repository")
LOSSES = [
    ("Basic", False),
    ("token", False),
    ("403", False),
    ("Basic", True),
    ("token", True),
    ("404", True),
    ("503", False),
]


@pytest.mark.slow
@pytest.mark.parametrize(("response", "is_logged_in"), LOSSES)
@pytest.mark.parametrize("source", SOURCES)
async def test_without_access_to_a_registry(site: Site, source: str, response: str, *, is_logged_in: bool) -> None:
    registry = site.arrange(source)
    full = await site.print_exception()
    RESPONSES[response](registry)
    if is_logged_in:
        site.log_in(registry)
    less = await site.print_exception()
    can_tell = not is_logged_in and response != "503"
    check_rule(full, less, can_tell=can_tell)
    assert not can_tell or f"docker login {registry.host}" in less.err


@pytest.mark.slow
@pytest.mark.parametrize("status", [401, 403])
@pytest.mark.parametrize("source", ["image", "complete mirror"])
async def test_storage_that_denies_a_redirected_request_is_an_outage(site: Site, source: str, status: int) -> None:
    """The registry has granted the request, and no login is sent to its storage."""
    registry = site.arrange(source)
    full = await site.print_exception()
    async with FaultyRegistry() as storage:
        storage.inject(faults.status(status))
        registry.inject(faults.redirect(f"http://{storage.host}"), path="/blobs/")
        site.install(storage.host, **({"mirrors": [site.other.host], "mirrorsComplete": True} if "mirror" in source else {}))
        less = await site.print_exception()
        assert storage.requests
    check_rule(full, less, can_tell=False)


@pytest.mark.parametrize("kind", ["configmaps", "namespaces", "trustexceptions"])
async def test_without_access_to_an_object(site: Site, kind: str) -> None:
    site.arrange("mirror" if kind == "configmaps" else "image")
    if kind == "namespaces":
        site.api.put(CTP, corp(match={"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}))
    if kind == "trustexceptions":
        site.api.put(CTP, corp({"pem": signing_key("other").public_pem}))
        match = {"images": [f"{site.registry.host}/shop/web"], "namespaces": ["shop"]}
        site.api.put(kind, policies.exception(match=match, requirements=["sbom"]).value)
    full = await site.print_exception()
    site.api.faults[kind] = 403
    check_rule(full, await site.print_exception(), can_tell=True)


async def test_labels_that_no_policy_reads_need_no_permission(site: Site) -> None:
    site.arrange("image")
    site.api.faults["namespaces"] = 403
    assert waived(await site.print_exception()) == {"signed"}


@pytest.mark.parametrize("status", [403, 503])
async def test_without_access_to_a_kms(scene: CloudScene, registry: FaultyRegistry, status: int) -> None:
    image, written = push(registry, has_sbom=True), corp({"kms": f"awskms:///{AWS_KEY}"})
    full = await scene.run("verify", image, written, *PRINT)
    scene.services.failure = status
    check_rule(full, await scene.run("verify", image, written, *PRINT), can_tell=status == 403)
