"""The registry, images, key and certificate that all sides use."""

import json
import os
import re
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.compare.client import Outcome
from bench.compare.responder import Responder, response
from bench.compare.workloads import Publisher, Workload
from controller.base.model.reference import Digest
from controller.base.net.self_signed import self_signed
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import OCI_INDEX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signing_keys import SigningKey

_ROUTE = re.compile(r"/v2/(.+)/(manifests|blobs|referrers)/([^/?]+)")
_ABSENT = response(404, b'{"errors":[{"code":"MANIFEST_UNKNOWN","message":"not found"}]}')


class Registry(Responder):
    """A read-only registry with the content of `store`, which does not listen itself."""

    def __init__(self) -> None:
        super().__init__()
        self.store = EmbeddedRegistry()

    def clear(self) -> None:
        """Drop all content. The SBOMs of a single round take more than 100 MB."""
        address, _, port = self.store.host.rpartition(":")
        self.store = EmbeddedRegistry(address=address, port=int(port))

    def answer(self, _: str, target: str, /) -> bytes:
        route = _ROUTE.match(target)
        if not route:
            return response(200, b"{}") if target == "/v2/" else _ABSENT
        path, kind, name = route.groups()
        if kind == "referrers":
            listed = [referrer.descriptor() for referrer in self.store.referrers(path, Digest.parse(name))]
            index = {"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": listed}
            return response(200, json.dumps(index).encode(), OCI_INDEX)
        if kind == "blobs":
            blob = self.store.blob(path, Digest.parse(name))
            return _ABSENT if blob is None else response(200, blob, "application/octet-stream")
        found = self.store.manifest(path, Digest.parse(name) if ":" in name else name)
        if found is None:
            return _ABSENT
        return response(200, found.content, found.media_type, f"Docker-Content-Digest: {found.digest}\r\n")


@dataclass(frozen=True)
class Testbed:
    """The shared parts. The registry and the webhooks have the same self-signed certificate."""

    folder: Path
    registry: Registry
    plain_http: bool
    key: SigningKey
    public_key: Path
    tls_cert: Path
    tls_key: Path

    @property
    def host(self) -> str:
        """The registry's address and port."""
        return self.registry.store.host

    @property
    def environment(self) -> dict[str, str]:
        """The environment of the measured programs, without the user's credentials, cluster and proxies."""
        # All sides load the same CAs. Without SSL_CERT_DIR, Go would read the system's CAs a second time.
        trust = {"SSL_CERT_FILE": str(self.folder / "ca-bundle.pem"), "SSL_CERT_DIR": str(self.folder / "none")}
        return {"PATH": os.environ["PATH"], "HOME": str(self.folder), **trust}

    @property
    def publisher(self) -> Publisher:
        """Pushes images to the registry."""
        return Publisher(self.registry.store, self.key)

    def trusted(self, workload: Workload, count: int) -> list[Image]:
        """Push new images that all sides must admit."""
        return [self.publisher.trusted(workload) for _ in range(count)]

    def failing(self, outcome: Outcome, count: int) -> list[Image]:
        """Push new images that Sigward must refuse, or admit with a warning."""
        return [self.publisher.failing(outcome) for _ in range(count)]


@asynccontextmanager
async def running_testbed(folder: Path, *, plain_http: bool) -> AsyncIterator[Testbed]:
    """Write the key and the certificate to `folder`, and run the registry."""
    # Go's registry client tries both HTTPS and HTTP at 127.0.0.1. It treats 127.0.0.2 like a real registry.
    address = "127.0.0.1" if plain_http else "127.0.0.2"
    certificate, tls_key = self_signed(["localhost", "127.0.0.1", "127.0.0.2"]).write(folder)
    _write_bundle(folder / "ca-bundle.pem", certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, tls_key)
    key, public_key = SigningKey.generate(), folder / "cosign.pub"
    public_key.write_text(key.public_pem, encoding="ascii")
    registry = Registry()
    async with registry.listening(address, None if plain_http else tls) as port:
        registry.store = EmbeddedRegistry(address=address, port=port)
        yield Testbed(folder, registry, plain_http, key, public_key, certificate, tls_key)


def _write_bundle(path: Path, certificate: Path) -> None:
    """Write the system's CAs and `certificate`. Loading the system's CAs is part of a real start."""
    system = ssl.get_default_verify_paths().cafile
    path.write_bytes(certificate.read_bytes() + (Path(system).read_bytes() if system else b""))
