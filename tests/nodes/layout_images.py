"""Builds small images without a builder, in the OCI layout that `cosign save` writes and `cosign load` pushes."""

import gzip
import hashlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tests.nodes.cluster import Object
from tests.nodes.commands import CommandError

_LAYER_TYPES: Final = {
    "application/vnd.oci.image.manifest.v1+json": "application/vnd.oci.image.layer.v1.tar+gzip",
    "application/vnd.docker.distribution.manifest.v2+json": "application/vnd.docker.image.rootfs.diff.tar.gzip",
}
"""The media type of a layer, by that of its manifest."""
_KIND: Final = "kind"
"""The annotation by which cosign tells an image from its signatures."""
_IMAGE: Final = "dev.cosignproject.cosign/image"


class Layout:
    """A directory into which `cosign save` has written a base image, which may have several platforms."""

    def __init__(self, directory: Path, architecture: str) -> None:
        self.directory = directory
        entries = json.loads((directory / "index.json").read_bytes())["manifests"]
        (base,) = (entry for entry in entries if entry.get("annotations", {}).get(_KIND, "").startswith(_IMAGE))
        if base["mediaType"] not in _LAYER_TYPES:
            platforms = {
                entry["platform"]["architecture"]: entry
                for entry in self._read(base)["manifests"]
                if entry.get("platform", {}).get("os") == "linux"
            }
            if architecture not in platforms:
                raise CommandError(f"Expected a base image for linux/{architecture}, found: {', '.join(platforms)}")
            base = platforms[architecture]
        self._base: Object = base

    def build(self, layer: bytes, command: str) -> str:
        """Make the base with this tar file and command the only image of the layout, and return its digest."""
        media_type, manifest = self._base["mediaType"], self._read(self._base)
        config = self._read(manifest["config"])
        config["config"]["Cmd"] = [command]
        config["rootfs"]["diff_ids"].append(_digest(layer))
        config.pop("history", None)  # it is optional, and would need an entry for each layer
        manifest = {
            "schemaVersion": 2,
            "mediaType": media_type,
            "config": self._write(manifest["config"]["mediaType"], json.dumps(config).encode()),
            "layers": [*manifest["layers"], self._write(_LAYER_TYPES[media_type], gzip.compress(layer))],
        }
        image = self._write(media_type, json.dumps(manifest).encode())
        index = {"schemaVersion": 2, "manifests": [{**image, "annotations": {_KIND: _IMAGE}}]}
        (self.directory / "index.json").write_text(json.dumps(index), encoding="utf-8")
        return str(image["digest"])

    def _path(self, digest: str) -> Path:
        return self.directory.joinpath("blobs", *digest.split(":"))

    def _read(self, descriptor: Object) -> Object:
        found: Object = json.loads(self._path(descriptor["digest"]).read_bytes())
        return found

    def _write(self, media_type: str, content: bytes) -> Object:
        self._path(_digest(content)).write_bytes(content)
        return {"mediaType": media_type, "digest": _digest(content), "size": len(content)}


def sbom_of(name: str, digest: str, files: Mapping[str, bytes]) -> Object:
    """Return a CycloneDX document for busybox with these files. It says that it omits the base image's libraries."""
    added = [
        {"type": "file", "name": f"/{path}", "hashes": [{"alg": "SHA-256", "content": hashlib.sha256(content).hexdigest()}]}
        for path, content in files.items()
    ]
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {"type": "container", "name": name, "version": digest}},
        "components": [{"bom-ref": "base", "type": "application", "name": "busybox", "purl": "pkg:generic/busybox"}, *added],
        "compositions": [{"aggregate": "incomplete", "assemblies": ["base"]}],
    }


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
