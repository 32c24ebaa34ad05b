"""A demo release for `sigward batch`: an image, an npm package and two firmware files.

The manifest is the JSON file that lists these artifacts. The firmware sensor.bin is changed after signing, and so fails.

The command `sigward demo` calls `write`, verifies the release, and compares the result with `EXPECTED`. It prints `NAME` as
the heading, and `STORY` as the introduction.
"""

import base64
import hashlib
import json
import tarfile
from pathlib import Path
from typing import Final

from controller.base.errors import Code
from controller.tools.demo import payloads
from controller.tools.demo.setup import Stage
from controller.tools.demo.signing_keys import SigningKey

NAME: Final = "a release manifest"
MANIFEST: Final = Path("release", "release.json")
STORY: Final = "`sigward batch` verifies all artifacts of a release. An attacker replaced sensor.bin after it was signed."
EXPECTED: Final = (None, None, None, Code.WRONG_DIGEST)
"""The expected reason code for the image, the package, gateway.bin and sensor.bin. None means that the entry passes."""


def write(stage: Stage, manifest: Path) -> None:
    """Push the image, and write the manifest and all files to a new directory. `stage` has the demo's registry and keys."""
    folder = manifest.parent
    folder.mkdir()
    stage.signer.sign(stage.push_image("shop/release:1.4"), stage.release_key)
    (folder / "release.pub").write_text(stage.release_key.public_pem, encoding="utf-8")
    image_entry = {"type": "container", "image": stage.full_name("shop/release:1.4"), "public_key": "release.pub"}
    entries = [image_entry, _write_npm_package(folder), *_write_firmware(folder, stage.release_key)]
    # The attack: replace the file after its checksum was signed.
    (folder / "sensor.bin").write_bytes(b"other firmware")
    entry_lines = ",\n".join(json.dumps(entry) for entry in entries)
    manifest.write_text('{"artifacts": [\n' + entry_lines + "\n]}\n", encoding="utf-8")


def _write_npm_package(folder: Path) -> dict[str, str]:
    """Write an npm package with the signature and the keys of its registry, and return its entry of the manifest."""
    registry_key = SigningKey.generate()
    package = "ui@1.4.0"
    (folder / "package.json").write_bytes(payloads.encode({"name": "ui", "version": "1.4.0"}))
    with tarfile.open(folder / "ui.tgz", "w:gz") as archive:
        archive.add(folder / "package.json", "package/package.json")
    integrity = base64.b64encode(hashlib.sha512((folder / "ui.tgz").read_bytes()).digest()).decode()
    # An npm registry signs the text `NAME@VERSION:sha512-HASH`.
    signature = payloads.signature(f"{package}:sha512-{integrity}".encode(), registry_key)
    (folder / "ui.json").write_bytes(payloads.encode({"dist": {"signatures": [{"sig": signature}]}}))
    (folder / "npm.json").write_bytes(
        payloads.encode({"keys": [{"key": base64.b64encode(registry_key.public_der).decode()}]})
    )
    return {"type": "npm", "path": "ui.tgz", "package": package, "signature": "ui.json", "registry_keys": "npm.json"}


def _write_firmware(folder: Path, key: SigningKey) -> list[dict[str, str]]:
    """Write two files and a signed list of their checksums, and return their entries of the manifest."""
    files = {"gateway.bin": b"gateway 1.4", "sensor.bin": b"sensor 1.4"}
    checksums = "".join(f"{hashlib.sha256(content).hexdigest()}  {name}\n" for name, content in files.items()).encode()
    checksums_signature = key.sign(checksums)
    for name, content in files.items():
        (folder / name).write_bytes(content)
    (folder / "SHA256SUMS").write_bytes(checksums)
    (folder / "SHA256SUMS.sig").write_bytes(checksums_signature)
    verification_files = {"checksums": "SHA256SUMS", "signature": "SHA256SUMS.sig", "public_key": "release.pub"}
    return [{"type": "file", "path": name, **verification_files} for name in files]
