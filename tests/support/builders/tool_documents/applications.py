"""SBOMs of whole images by the real Syft and Trivy, which `tests/data/applications/README.md` describes.

`make application-sboms` runs this module with the directory of the built file systems, and so records them again.
"""

import gzip
import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import yaml

from controller.base.model.reference import Digest
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.tools.demo.media_types import OCI_CONFIG, OCI_LAYER, OCI_MANIFEST
from tests.interop import tools

_ROOT: Final = Path(__file__).parents[4]
_FOLDER: Final = _ROOT / "tests" / "data" / "applications"
IMAGES: Final = ("debian", "flask", "express", "next", "java", "go", "ghostscript", "pymupdf")
_PLACEHOLDER: Final = "0" * 64
"""It stands for the digests of the image in a recording."""
_FIELDS: Final = frozenset(
    {
        *("type", "bom-ref", "group", "name", "version", "purl", "licenses", "evidence"),
        *("SPDXID", "versionInfo", "licenseConcluded", "licenseDeclared", "primaryPackagePurpose", "sourceInfo"),
    }
)


class Recording(NamedTuple):
    """The SBOM of an image by a tool, in the format `cyclonedx` or `spdx`."""

    image: str
    tool: str
    form: str

    def __str__(self) -> str:
        return f"{self.image}.{self.tool}.{self.form}"

    @property
    def path(self) -> Path:
        return _FOLDER / f"{self}.json.gz"

    @property
    def predicate_type(self) -> str:
        return CYCLONEDX if self.form == "cyclonedx" else SPDX

    def document(self, digest: Digest) -> Any:
        """Return the document as if it were about the image with this digest."""
        return json.loads(gzip.decompress(self.path.read_bytes()).decode().replace(_PLACEHOLDER, digest.hex))


RECORDINGS: Final = tuple(
    Recording(image, tool, form)
    for image in IMAGES
    for tool in ("syft", "trivy")
    for form in ("cyclonedx", "spdx")
    if (image, tool) != ("java", "trivy")  # Trivy reads no archive without its Java database
)


def example_requirements() -> list[dict[str, Any]]:
    """Return the requirements of the example policy for licenses."""
    document = yaml.safe_load((_ROOT / "policies" / "permitted-licenses" / "policy.yaml").read_bytes())
    requirements: list[dict[str, Any]] = document["spec"]["require"]
    return requirements


def _write_image(files: Path, layout: Path) -> list[str]:
    """Write a directory as an image in an OCI layout, and return the digests of its manifest and configuration."""
    blobs = layout / "blobs" / "sha256"
    blobs.mkdir(parents=True)

    def blob(media_type: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        (blobs / digest).write_bytes(content)
        return {"mediaType": media_type, "size": len(content), "digest": f"sha256:{digest}"}

    with tarfile.open(layout / "layer.tar", "w") as archive:
        for entry in sorted(files.iterdir()):
            archive.add(entry, entry.name)
    layer = blob(OCI_LAYER.removesuffix("+gzip"), (layout / "layer.tar").read_bytes())
    fields = {
        "os": "linux",
        "architecture": "amd64",
        "config": {},
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
    }
    config = blob(OCI_CONFIG, json.dumps(fields).encode())
    parts = {"mediaType": OCI_MANIFEST, "config": config, "layers": [layer]}
    manifest = blob(OCI_MANIFEST, json.dumps({"schemaVersion": 2, **parts}).encode())
    (layout / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [manifest]}))
    (layout / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))
    return [each["digest"].removeprefix("sha256:") for each in (manifest, config)]


def _generate(recording: Recording, folder: Path) -> Any:
    """Run the tool without a network. The image is in the directory of its name in `folder`."""
    if recording.tool == "syft":
        arguments = ["scan", f"oci-dir:{recording.image}", "--quiet", "--output", f"{recording.form}-json"]
    else:
        form = "spdx-json" if recording.form == "spdx" else recording.form
        offline = ["--skip-db-update", "--skip-java-db-update", "--offline-scan", "--skip-version-check"]
        arguments = ["image", *offline, "--disable-telemetry", "--quiet", "--format", form, "--input", recording.image]
    command = ["unshare", "--net", str(tools.find(recording.tool)), *arguments]
    environment = tools.environment(folder, SYFT_CHECK_FOR_APP_UPDATE="false")
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE, cwd=folder, env=environment).stdout)


def _shorten(document: Mapping[str, Any]) -> dict[str, Any]:
    """Keep every package, with the fields that rules for packages and licenses read."""
    if "bomFormat" in document:
        components = [_component(each) for each in document["components"] if each["type"] != "file"]
        generators = [
            {name: tool[name] for name in ("name", "version")} for tool in document["metadata"]["tools"]["components"]
        ]
        metadata = {"tools": {"components": generators}, "component": _component(document["metadata"]["component"])}
        return {
            "bomFormat": "CycloneDX",
            "specVersion": document["specVersion"],
            "metadata": metadata,
            "components": components,
        }
    return {name: value for name, value in document.items() if name != "files"} | {
        "packages": [_component(each) for each in document["packages"]],
        "relationships": [each for each in document["relationships"] if each["relationshipType"] == "DESCRIBES"],
    }


def _component(component: Mapping[str, Any]) -> dict[str, Any]:
    short = {name: value for name, value in component.items() if name in _FIELDS}
    kept = ("aquasecurity:trivy:Src", "syft:location:0:path")
    if properties := [each for each in component.get("properties", ()) if each["name"].startswith(kept)]:
        short["properties"] = properties
    if urls := [each for each in component.get("externalRefs", ()) if each["referenceType"] == "purl"]:
        short["externalRefs"] = urls
    return short


def main(file_systems: Path) -> None:
    """Record all SBOMs."""
    for image in IMAGES:
        with tempfile.TemporaryDirectory() as folder:
            digests = _write_image(file_systems / image, Path(folder, image))
            for recording in (each for each in RECORDINGS if each.image == image):
                text = json.dumps(_shorten(_generate(recording, Path(folder))), indent=1)
                for digest in digests:
                    text = text.replace(digest, _PLACEHOLDER)
                recording.path.write_bytes(gzip.compress(text.encode(), mtime=0))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
