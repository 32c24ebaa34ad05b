"""An operation of every extra and of the worker process in the image, which has trimmed dependencies."""

import asyncio
import base64
import json
import os
import shutil
import tomllib
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import yaml
from aiohttp import ClientSession, test_utils, web
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from controller.base.net.self_signed import self_signed
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.e2e.key_stores import PIN, softhsm
from tests.e2e.processes import free_port
from tests.image.container import Container
from tests.interop.cache_server import cache_server
from tests.interop.release.programs import tool
from tests.support.builders import policies
from tests.support.builders.documents import syft_components
from tests.support.builders.evidence import bill
from tests.support.builders.reviews import pod, review
from tests.support.drivers import gates
from tests.support.drivers.cluster import NAMESPACE
from tests.support.drivers.signing import RELEASE
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.sigstore_services import TOKEN, serving, trust_config
from tests.support.servers.tuf import TufRepository
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.opensslca import SIGNER, OpensslCa
from tests.support.signers.sigstore import PrivateSigstore

ROOT: Final = Path(__file__).parents[2]
METRICS: Final = ("--metrics-host", "127.0.0.1", "--metrics-port", "0")
PATIENCE: Final = 120.0


def write(name: str, *documents: Any) -> None:
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(yaml.safe_dump_all(documents), encoding="utf-8")


def serve(folder: Path, port: int, settings: dict[str, Any]) -> list[str]:
    """Return the arguments of a replica that reads the directory `policies`."""
    write("settings.yaml", settings)
    certificate, key = self_signed(["127.0.0.1"]).write(folder)
    tls = ["--tls-cert", certificate.name, "--tls-key", key.name, "--host", "127.0.0.1", "--port", str(port)]
    return ["serve", "--policies", "policies", "--config", "settings.yaml", *tls, *METRICS]


def sign(container: Container, key: dict[str, Any]) -> Any:
    shutil.copy(Path(__file__).with_name("sign.py"), container.folder)
    Path("key.json").write_text(json.dumps(key))
    Path("payload").write_bytes(b"payload")
    container.run("sign.py", program="python")
    return json.loads(Path("signed.json").read_bytes())


def test_every_extra_has_a_test() -> None:
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["optional-dependencies"]
    for extra in extras:
        assert any(name.startswith(f"test_extra_{extra.replace('-', '_')}_") for name in globals()), extra


async def test_extra_cluster_writes_a_status_with_a_kubeconfig(container: Container, api: ApiServer) -> None:
    api.put("clustertrustpolicies", policies.policy_document(policies.spec(), "corp").value)
    kubeconfig = api.kubeconfig(container.folder, NAMESPACE).name
    write("settings.yaml", {"roots": {"refresh": "0s"}})
    with container.started(
        "operate", "--config=settings.yaml", "--kubeconfig", kubeconfig, "--namespace", NAMESPACE, *METRICS
    ):
        await until(lambda: (api.get("clustertrustpolicies", "corp") or {}).get("status"), PATIENCE)
    assert "Traceback" not in container.output()


async def test_extra_roots_fetches_a_trusted_root(container: Container) -> None:
    repository, published = TufRepository(container.folder / "tuf"), json.dumps(PrivateSigstore().document()).encode()
    repository.publish(published)
    application = web.Application()
    application.router.add_static("/", repository.folder)
    identity = {"issuer": {"exact": "https://issuer.example.com"}, "subject": {"exact": "release@example.com"}}
    authority = {"name": "ci", "keyless": {"trustRoot": "private", "identities": [identity]}}
    async with test_utils.TestServer(application) as server:
        tuf = {"url": str(server.make_url("")), "root": repository.first.decode()}
        root = {**policies.trust_root("private", {}).value, "spec": {"tuf": tuf}}
        write("policies/policy.yaml", root, policies.policy_document(policies.spec(authority)).value)
        with container.started(*serve(container.folder, 0, {"roots": {"folder": "/data/roots"}})):
            await until(lambda: list(container.folder.glob("roots/*/trusted_root.json")), PATIENCE)
    assert [path.read_bytes() for path in container.folder.glob("roots/*/trusted_root.json")] == [published]


async def test_extra_valkey_stores_a_lookup(container: Container, registry: EmbeddedRegistry, signed: Image) -> None:
    write("policies/policy.yaml", policies.policy_document(policies.spec(match={"images": [f"{registry.host}/**"]})).value)
    port = free_port()
    with cache_server() as cache:
        shutil.copy(cache.keys_file, "keys")
        settings = {
            "registries": {registry.host: {"insecure": True, "privateAddress": True}},
            "sharedCache": cache.settings(keysFile="/data/keys"),
            "roots": {"refresh": "0s"},
        }
        with container.started(*serve(container.folder, port, settings)):
            await until(lambda: "metricsPort" in container.output(), PATIENCE)
            async with ClientSession() as session:
                request = review(pod(str(signed.pinned)))
                async with session.post(f"https://127.0.0.1:{port}/validate", json=request, ssl=False) as response:
                    assert (await response.json())["response"]["allowed"], container.output()
            await until(cache.entries, PATIENCE)


async def test_the_worker_for_long_statements_runs(container: Container, registry: EmbeddedRegistry) -> None:
    rule = {"name": "sbom", "onMissing": "Deny", "onFailure": "Deny", "sbom": {}}
    write("policies/policy.yaml", gates.policy(authorities=[gates.authority("release", RELEASE)], require=[rule]))
    settings = {"registries": {registry.host: {"insecure": True, "privateAddress": True}}, "roots": {"refresh": "0s"}}
    sbom, port = {**bill(CYCLONEDX), "components": syft_components(700)}, free_port()
    with container.started(*serve(container.folder, port, settings)):
        await until(lambda: "metricsPort" in container.output(), PATIENCE)
        async with ClientSession() as session:
            for number in range(30):
                image = ImageBuilder(registry).image(f"shop/web{number}", "1")
                Signer(registry).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=sbom)
                request = review(pod(str(image.pinned)))
                async with session.post(f"https://127.0.0.1:{port}/validate", json=request, ssl=False) as response:
                    assert (await response.json())["response"]["allowed"], container.output()
                await asyncio.sleep(0.1)  # the worker starts meanwhile
        assert runs_worker() is (len(os.sched_getaffinity(0)) > 1), container.output()
    assert "worker process" not in container.output()


def runs_worker() -> bool:
    """Whether the Python of the image runs the worker for long statements."""
    for command_line in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            words = command_line.read_bytes().split(b"\0")
            if words[0].startswith(b"/opt/sigward/") and b"controller.gate.statement_worker" in words:
                return True
    return False


def test_extra_openpgp_verifies_recorded_signatures(container: Container) -> None:
    shutil.copytree(ROOT / "policies" / "vendor-openpgp", "vendor-openpgp")
    assert "vendor-openpgp" in container.run("test", "vendor-openpgp", "--require-coverage")


def test_extra_second_opinion_confirms_a_bundle_with_a_timestamp(container: Container) -> None:
    instance = PrivateSigstore()
    Path("root.json").write_text(json.dumps(instance.document()))
    Path("bundle.json").write_text(json.dumps(instance.sign_message(stamps=1, content=b"payload")))
    Path("payload").write_bytes(b"payload")
    trust = ("--certificate-identity", SUBJECT, "--certificate-oidc-issuer", ISSUER, "--trusted-root=root.json")
    assert container.run("verify-bundle", "payload", "--bundle=bundle.json", *trust, "--second-opinion").startswith(
        "verified"
    )


def test_extra_msi_verifies_an_installer(container: Container) -> None:
    OpensslCa(container.folder / "ca").issue("release", *SIGNER)
    Path("payload").write_bytes(b"original" * 1000)
    tool("msibuild shop.msi -a payload payload -s Shop")
    tool("osslsigncode sign -certs ca/release.pem -key ca/release.key -in shop.msi -out signed.msi")
    trust = ("--type=executable", "--ca=ca/Root.pem", "--publisher=C=DE, O=Acme, CN=release")
    (artifact,) = json.loads(container.run("verify-file", "signed.msi", *trust, "-o", "json"))["artifacts"]
    assert artifact["result"] == "Pass"


def test_extra_signing_signs_in_a_hardware_security_module(container: Container) -> None:
    softhsm(container.folder)
    Path("hsm.conf").write_text("directories.tokendir = /data/hsm\n")
    Path("pin").write_text(PIN)
    shutil.copy("/usr/lib/softhsm/libsofthsm2.so", "softhsm.so")
    signed = sign(container, {"pkcs11": {"token": "sigward", "label": "release", "secretName": "hsm"}})
    public = load_pem_public_key(RELEASE.public_pem.encode())
    assert isinstance(public, ec.EllipticCurvePublicKey)
    public.verify(base64.b64decode(signed["signature"]), b"payload", ec.ECDSA(SHA256()))


async def test_extra_signing_signs_without_a_key(container: Container) -> None:
    sigstore = PrivateSigstore()
    await asyncio.to_thread(Path("sigstore").write_text, TOKEN)
    async with serving(sigstore) as url:
        signed = await asyncio.to_thread(sign, container, {"keyless": {"trustConfig": trust_config(sigstore, url)}})
    assert signed["logEntry"]["inclusionProof"]
