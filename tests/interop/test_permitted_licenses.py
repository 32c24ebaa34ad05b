"""The example policy for licenses, with SBOMs that the installed Syft and Trivy write during the test.

`tests/integration/cli/find/test_application_sboms.py` has more images, whose SBOMs are recorded.
"""

from importlib.metadata import distribution
from typing import Final

import pytest
import yaml

from tests.interop import tools
from tests.interop.cosign import Storage
from tests.interop.registry_client import Repository
from tests.interop.scenes.platform_documents import TYPES, Bench, bench, push_files
from tests.support.builders.tool_documents.applications import example_requirements
from tests.support.drivers.commandline import run
from tests.support.drivers.gates import policy

__all__ = ["bench"]
pytestmark = pytest.mark.interop

_SITE_PACKAGES: Final = "usr/lib/python3/site-packages"
_PYMUPDF: Final = {
    f"{_SITE_PACKAGES}/pymupdf-1.26.3.dist-info/METADATA": b"Metadata-Version: 2.1\nName: PyMuPDF\nVersion: 1.26.3\n"
    b"License: Dual Licensed - GNU AFFERO GPL 3.0 or Artifex Commercial License\n"
}


def application() -> dict[str, bytes]:
    """A static Go program, and pip with its launchers for Windows, which have neither a license nor a package URL."""
    pip = [file for file in distribution("pip").files or () if file.suffix == ".exe" or ".dist-info/" in str(file)]
    program = {"usr/bin/server": tools.find("referrers-registry").read_bytes()}
    return program | {f"{_SITE_PACKAGES}/{file}": file.read_binary() for file in pip}


_UNUSUAL: Final = {
    f"{_SITE_PACKAGES}/lib{number}-1.0.dist-info/METADATA": f"Metadata-Version: 2.1\nName: lib{number}\nVersion: 1.0\n"
    f"License: {name}\n".encode()
    for number, name in enumerate(("UNKNOWN", "BSD (3-clause)", "Apache License (2.0)", "SPDX-License-Identifier: MIT"))
}
"""Licenses as older Python packages state them."""


@pytest.mark.parametrize(
    ("tool", "form"), [("syft", "cyclonedx-json"), ("syft", "spdx-json"), ("trivy", "cyclonedx"), ("trivy", "spdx-json")]
)
def test_the_example_admits_an_application_and_refuses_it_with_pymupdf(bench: Bench, tool: str, form: str) -> None:
    file = bench.folder / "policy.yaml"
    authorities = [{"name": "scanner", "keys": [{"pem": bench.key.public_pem}]}]
    file.write_text(yaml.safe_dump(policy(authorities=authorities, require=example_requirements())))
    flags = ("--policy", file, "--insecure-registry", bench.host)

    def attested(files: dict[str, bytes]) -> str:
        repository = Repository(bench.host, f"permitted/{tool}-{form}")
        image = repository.named(push_files(repository, files)["digest"])
        scanner = Bench(bench.folder, bench.host, bench.cosign, bench.key, (("image", image),))
        bench.cosign.attest(image, bench.key, Storage.BUNDLE, TYPES[form], scanner.document(tool, form, "image", "amd64"))
        return image

    image = attested(application() | _UNUSUAL)
    (report,) = run("explain", image, *flags, "-o", "json").document["images"]
    assert report["verdict"] == "Allow"
    assert "packages state no license" in report["policies"][0]["requirements"][0]["note"]

    refused = run("verify", attested(_PYMUPDF), *flags)
    output = " ".join(refused.out.lower().split())
    assert (refused.code, "pymupdf 1.26.3" in output, "✗ never (sbom)" in output) == (1, True, True), output
