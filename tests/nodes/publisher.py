"""Pushes small images with crane and files with oras, describes them with Syft, and signs them with cosign."""

import io
import tarfile
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.nodes.cluster import Cluster
from tests.nodes.commands import Shell, program

_ENVIRONMENT: Final = {"COSIGN_PASSWORD": "", "SYFT_CHECK_FOR_APP_UPDATE": "false"}
_WITHOUT_PUBLIC_SERVICES: Final = ("--tlog-upload=false", "--use-signing-config=false")


@dataclass(frozen=True)
class Image:
    """A pushed image.

    Attributes:
        name: Registry, repository and tag, as a Pod names them.
        source: Registry, repository and digest, as the clients name them.
        greeting: The line that its container prints. It is unique to this image.
    """

    name: str
    source: str
    digest: str
    greeting: str

    @property
    def pinned(self) -> str:
        return f"{self.name}@{self.digest}"


@contextmanager
def layer(folder: Path, files: Mapping[str, bytes], links: Mapping[str, str] | None = None) -> Iterator[Path]:
    """Yield a tar file with these executable files and symbolic links."""
    with tempfile.NamedTemporaryFile(dir=folder, suffix=".tar") as file:
        with tarfile.open(file.name, "w") as archive:
            for name, content in files.items():
                member = tarfile.TarInfo(name)
                member.size, member.mode = len(content), 0o755
                archive.addfile(member, io.BytesIO(content))
            for name, target in (links or {}).items():
                member = tarfile.TarInfo(name)
                member.type, member.linkname = tarfile.SYMTYPE, target
                archive.addfile(member)
        yield Path(file.name)


class Publisher:
    """A team with a new signing key, which is stored without a password in the cluster's folder."""

    def __init__(self, cluster: Cluster) -> None:
        self._registry, self._folder = cluster.registry, cluster.folder
        self._shell = Shell(cluster.shell.prefix, {**cluster.shell.environment, **_ENVIRONMENT})
        self._platform = f"--platform=linux/{cluster.items('nodes')[0]['status']['nodeInfo']['architecture']}"
        self.key, self.public_key = self._folder / "cosign.key", self._folder / "cosign.pub"
        self.key.unlink(missing_ok=True)
        self._shell.run("cosign", "generate-key-pair", f"--output-key-prefix={self._folder / 'cosign'}")

    def push(self, path: str, files: Mapping[str, bytes] | None = None) -> Image:
        """Push a new, unsigned image with these further files as `repository:tag`. An existing tag moves."""
        greeting = f"{path} {uuid.uuid4()}"
        script = f"#!/bin/sh\ntrap exit TERM\necho {greeting}\nsleep 86400 &\nwait\n"
        with layer(self._folder, {"start": script.encode(), **(files or {})}) as start:
            change = (f"--append={start}", "--cmd=/start", f"--tag={self._registry.push}/{path}")
            source = self._shell.run("crane", "mutate", self._platform, *change, self._registry.busybox)
        return Image(f"{self._registry.pull}/{path}", source, source.partition("@")[2], greeting)

    def push_file(self, path: str, file: Path, artifact_type: str) -> Image:
        """Push a file as an unsigned artifact."""
        options = (f"--artifact-type={artifact_type}", "--format=go-template={{.reference}}")
        push = (program("oras"), "push", *options, f"{self._registry.push}/{path}", file.name)
        source = self._shell.run("sh", "-c", 'cd "$0" && exec "$@"', file.parent, *push)  # oras takes a relative path
        return Image(f"{self._registry.pull}/{path}", source, source.partition("@")[2], greeting="")

    def sign(self, image: Image) -> None:
        self._shell.run("cosign", "sign", "--yes", f"--key={self.key}", *_WITHOUT_PUBLIC_SERVICES, image.source)

    def attest_sbom(self, image: Image) -> None:
        sbom = self._folder / "sbom.json"
        self._shell.run("syft", self._platform, f"registry:{image.source}", f"--output=cyclonedx-json={sbom}")
        self.attest(image, sbom)

    def attest(self, image: Image, sbom: Path) -> None:
        predicate = ("--type=cyclonedx", f"--predicate={sbom}")
        self._shell.run(
            "cosign", "attest", "--yes", f"--key={self.key}", *_WITHOUT_PUBLIC_SERVICES, *predicate, image.source
        )

    def release(self, path: str, files: Mapping[str, bytes] | None = None) -> Image:
        """Push an image with a signature and an SBOM."""
        image = self.push(path, files)
        self.sign(image)
        self.attest_sbom(image)
        return image
