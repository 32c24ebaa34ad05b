"""The nightly job and the OpenVEX document of the guides, as printed, with real Trivy, cosign, oras and registries."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.base.model.validity import format_time
from tests.interop import tools
from tests.interop.conftest import missing
from tests.interop.cosign import Cosign
from tests.interop.refusing_proxy import refusing_proxy
from tests.interop.registry_client import Repository
from tests.interop.scenes.nightly_job import Timestamps, npm_package, offline_trivy, printed, timestamps
from tests.interop.scenes.platform_documents import push_files, push_index
from tests.interop.tools import Product, RunningRegistry
from tests.interop.trivy_database import write_database
from tests.support.builders import scans
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.policies import exception
from tests.support.drivers.commandline import run
from tests.support.drivers.gates import policy
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.interop

PACKAGE, CVE = "left-pad", "CVE-2026-1234"
KEYS: Final = ("scanner", "security", "stranger")
SETUPS: Final = {
    "cosign2": (2, Product.DISTRIBUTION, False),
    "cosign3": (3, Product.REFERRERS, True),
    "cosign2-bundles": (2, Product.REFERRERS, True),
    "cosign3-fallback-tag": (3, Product.DISTRIBUTION, True),
}
"""The version of cosign, the registry, and whether cosign writes bundles."""


@dataclass
class Night:
    """A repository, a directory with policies, and a terminal in which `sigward` reads them instead of a cluster."""

    folder: Path
    repository: Repository
    major: int
    bundles: bool
    clock: Timestamps
    keys: Path
    environment: dict[str, str]
    images: dict[str, str] = field(default_factory=dict)

    @property
    def image(self) -> str:
        if not self.images:
            self.images["image"] = self.repository.named(push_files(self.repository, npm_package(PACKAGE))["digest"])
        return next(iter(self.images.values()))

    def program(self, name: str, script: str) -> None:
        (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (self.folder / "bin" / name).chmod(0o755)

    def call(self, *command: str, lines: str = "") -> "subprocess.CompletedProcess[str]":
        return subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment,
            input=lines,
            capture_output=True,
            text=True,
            check=False,
            timeout=300,
        )

    def require(self, name: str = "scans", namespace: str = "", next_key: str = "", **changes: Any) -> None:
        """Write the guide's policy with OpenVEX, with a second key of the scanner and these changes of `vulnerabilities`."""
        spec = yaml.safe_load(printed("writing-policies.md", "yaml", "vex:").replace("public-good", "private"))
        for authority in spec["authorities"]:
            authority["keys"] = [{"pem": signing_key(authority["name"]).public_pem}]
        spec["require"][0]["vulnerabilities"] |= changes
        if next_key:
            spec["authorities"][0]["keys"].append({"pem": signing_key(next_key).public_pem})
        match: dict[str, Any] = {"images": [f"{self.repository.host}/**"]}
        if namespace:
            match["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
        self.write(name, policy(name, match=match, **spec))

    def write(self, name: str, document: object) -> None:
        (self.folder / "policies" / f"{name}.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")

    def publish(self, package: str = PACKAGE, **details: str) -> None:
        """Let Trivy's database have a vulnerability in only this package."""
        write_database(self.folder / "cache", package, CVE, **details)

    def flags(self, key: str = "scanner", *, stamped: bool = True) -> list[str]:
        flags = [f"--key={self.keys / key}.key", f"--new-bundle-format={str(self.bundles).lower()}"]
        if self.major == 3 and self.bundles and stamped:
            return [*flags, *self.clock.configured]
        flags.append("--tlog-upload=false")
        if self.major == 3:
            flags.append("--use-signing-config=false")
        return [*flags, f"--timestamp-server-url={self.clock.url}"] if stamped else flags

    def attest(self, kind: str, document: object, key: str = "scanner", image: str = "") -> None:
        (self.folder / "document.json").write_text(json.dumps(document), encoding="utf-8")
        self.cosign("attest", f"--type={kind}", "--predicate=document.json", *self.flags(key), image or self.image)

    def cosign(self, *arguments: str) -> None:
        done = self.call("cosign", *arguments, "--yes")
        assert done.returncode == 0, done.stderr

    def report(self, image: str = "") -> Any:
        done = self.call("trivy", "image", "--image-src=remote", "--format=cosign-vuln", image or self.image)
        return json.loads(done.stdout)

    def job(self, status: int, *flags: str, lines: str = "") -> str:
        done = self.call(sys.executable, "rescan.py", *(flags or self.flags()), lines=lines or f"shop {self.image}\n")
        assert (done.returncode, done.stderr) == (status, ""), done.stdout
        return done.stdout

    def sigward(self, *words: str) -> Any:
        place = ("--policy", self.folder / "policies", "--insecure-registry", self.repository.host)
        return run(*words, *place, "-o", "json").document

    def verdict(self, namespace: str = "shop") -> str:
        return str(self.sigward("verify", self.image, "-n", namespace)["images"][0]["verdict"])

    def stored(self, image: str = "") -> set[str]:
        """Return the digests of the signatures and attestations that the registry lists for the image."""
        digest = (image or self.image).partition("@")[2]
        found = {each["digest"] for each in self.repository.referrers(digest)}
        for suffix in ("sig", "att"):
            response = self.repository.manifest(f"{digest.replace(':', '-')}.{suffix}")
            found |= {each["digest"] for each in json.loads(response.content).get("layers", ())}
        return found

    def appends(self, status: int, *flags: str, lines: str = "") -> str:
        """Run the job, which must add a scan and remove nothing."""
        before = self.stored()
        output = self.job(status, *flags, lines=lines)
        after = self.stored()
        assert (before - after, len(after - before)) == (set(), 1), output
        return output


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    try:
        tools.find("trivy")
    except tools.ToolMissingError as error:
        missing(str(error))
    folder = tmp_path_factory.mktemp("keys")
    for name in KEYS:
        Cosign(3, folder).import_key(name, signing_key(name))
    return folder


@pytest.fixture
def night(
    request: pytest.FixtureRequest, tmp_path: Path, keys: Path, registries: dict[Product, RunningRegistry]
) -> Iterator[Night]:
    major, product, bundles = SETUPS[getattr(request, "param", "cosign3")]
    host = registries[product].host
    for name in ("bin", "policies"):
        (tmp_path / name).mkdir()
    (tmp_path / "rescan.py").write_text(printed("scans.md", "python"), encoding="utf-8")
    guard = {name: value for name, value in os.environ.items() if name.startswith(("PYTHON", "SIGWARD_"))}
    path = os.pathsep.join((str(tmp_path / "bin"), str(tools.BUILT), os.environ["PATH"]))
    with timestamps(tmp_path) as clock, refusing_proxy() as proxy:
        environment = tools.environment(tmp_path, **guard, **proxy, **offline_trivy(tmp_path / "cache"), PATH=path)
        made = Night(
            tmp_path,
            Repository(host, f"nightly/{tmp_path.name.lower().replace('_', '')}"),
            major,
            bundles,
            clock,
            keys,
            environment,
        )
        made.program("sigward", f'exec "{sys.executable}" -m controller "$@" --policy policies --insecure-registry {host}')
        made.program("cosign", f'exec "{tools.find(f"cosign{major}")}" "$@" --allow-http-registry')
        made.program("oras", f'exec "{tools.find("oras")}" "$@" --plain-http')
        made.write("root", clock.trust_root)
        made.require()
        made.publish("unrelated")
        yield made


@pytest.mark.parametrize("night", SETUPS, indirect=True)
def test_a_passing_scan_replaces_only_the_earlier_scans_of_its_kind(night: Night) -> None:
    report = night.report()
    night.attest("vuln", report)
    (first,) = night.stored()
    night.cosign("sign", *night.flags(), night.image)
    night.attest("cyclonedx", syft_cyclonedx("koa@2.0.0"))
    night.attest("openvex", json.loads(printed("writing-policies.md", "json")), "security")
    night.attest("vuln", night.report(), "security")
    night.attest("vuln", {**report, "scanner": {"uri": "pkg:github/anchore/grype@0.100.0", "result": scans.grype()}})
    report["scanner"]["result"]["Metadata"]["ImageID"] = f"sha256:{'ab' * 32}"
    night.attest("vuln", report)
    others = night.stored() - {first}
    assert len(others) == 6

    assert "passed, earlier scans removed: 1" in night.job(0)
    (second,) = night.stored() - others
    # cosign must be able to append to a tag that the job has rewritten.
    assert "passed, earlier scans removed: 1" in night.job(0)
    (third,) = night.stored() - others
    assert (len({first, second, third}), others <= night.stored(), night.verdict()) == (3, True, "Allow")


@pytest.mark.parametrize("night", ["cosign2", "cosign3"], indirect=True)
def test_a_scan_that_does_not_pass_removes_nothing(night: Night) -> None:
    night.attest("vuln", night.report())
    assert "no requirement has read and trusted the new scan" in night.appends(1, *night.flags("stranger"))
    assert "TimeNotProven" in night.appends(1, *night.flags(stamped=False))
    for severity in ("UNKNOWN", "HIGH"):
        night.publish(Severity=severity)
        assert f"Vulnerable: it has vulnerabilities that the policy denies {CVE}" in night.appends(1)
    assert night.verdict() == "Warn"

    night.publish(Severity="LOW")
    assert "passed, earlier scans removed: 4" in night.job(0)
    assert (len(night.stored()), night.verdict()) == (2, "Allow"), "the stranger's scan stays"


def test_grace_and_exceptions_are_not_a_pass(night: Night) -> None:
    night.attest("vuln", night.report())
    night.publish(PublishedDate=format_time(time.time() - 3600))
    night.require(grace="7d")
    assert "VulnerableInGrace" in night.appends(1)
    night.require(select="Newest")
    match = {"images": [f"{night.repository.host}/{night.repository.path}"], "namespaces": ["shop"]}
    night.write("exception", exception(policies=["scans"], match=match, expiresAt=format_time(time.time() + 3600)).value)
    assert night.verdict() == "Warn"
    assert "Vulnerable:" in night.appends(1)


def test_every_namespace_must_pass_the_scan(night: Night) -> None:
    night.attest("vuln", night.report())
    night.require("strict", namespace="bank", failOn="Low")
    night.publish(Severity="MEDIUM")
    lines = f"shop {night.image}\nbank {night.image}\n"
    assert "Vulnerable:" in night.appends(1, lines=lines)

    # Only `shop` trusts the scanner's new key, so `bank` depends on the first scan.
    night.publish("unrelated")
    night.require(next_key="stranger")
    assert "removed: 0" in night.appends(0, *night.flags("stranger"), lines=lines)


@pytest.mark.parametrize("night", ["cosign2", "cosign3"], indirect=True)
def test_each_platform_keeps_its_last_passing_scan(night: Night) -> None:
    night.images = push_index(night.repository)
    night.repository.put_manifest(night.repository.manifest(night.image.partition("@")[2]).content, "1")
    lines = f"shop {night.repository.named('deleted')}\nshop {night.repository.named('1')}\n"
    amd, arm = night.images["amd64"], night.images["arm64"]
    for image in (amd, arm):
        night.attest("vuln", night.report(image), image=image)
    amd_before, arm_before = night.stored(amd), night.stored(arm)
    night.publish("event-stream")
    output = night.job(1, lines=lines)
    assert ("deleted: not scanned" in output, f"{arm}: Vulnerable" in output) == (True, True), output
    assert (len(night.stored(amd)), night.stored(amd) != amd_before, night.stored(arm) > arm_before) == (1, True, True)
    assert night.verdict() == "Warn"


@pytest.mark.parametrize("night", ["cosign2"], indirect=True)
def test_a_mistyped_image_keeps_no_other_from_its_scan(night: Night) -> None:
    night.publish("unrelated")
    output = night.job(1, lines=f"shop {night.repository.host}/shop/wrong name:1\nshop {night.image}\n")
    assert ("wrong name:1: not scanned" in output, f"{night.image}: passed" in output) == (True, True), output


@pytest.mark.parametrize("night", ["cosign2"], indirect=True)
def test_nothing_is_removed_after_an_error(night: Night) -> None:
    night.attest("vuln", night.report())
    usual = {name: (night.folder / "bin" / name).read_text(encoding="utf-8") for name in ("sigward", "cosign", "oras")}
    before = night.stored()
    night.program("cosign", "exit 0")
    assert "no requirement has read" in night.job(1)
    night.program("cosign", usual["cosign"])
    (night.folder / "cache/db/trivy.db").unlink()
    assert "trivy exited with 1" in night.job(1)
    assert night.stored() == before

    night.publish("unrelated")
    night.program("oras", f'[ "$1" = resolve ] && exit 1\n{usual["oras"]}')
    assert "not read completely" in night.appends(1, lines=f"bank {night.repository.named('1')}\nshop {night.image}\n")
    night.write(
        "invalid", policy("invalid", match={"images": ["*/**"]}, authorities=[{"name": "a", "keys": [{"pem": "x"}]}])
    )
    night.appends(1)
    (night.folder / "policies/invalid.yaml").unlink()

    (night.folder / "sbom.json").write_text(json.dumps(syft_cyclonedx("koa@2.0.0")), encoding="utf-8")
    other_job = f"cosign attest --yes --type cyclonedx --predicate sbom.json {' '.join(night.flags())} {night.image} >&2"
    night.program("sigward", f'[ "$1" = verify ] && {other_job}\n{usual["sigward"]}')
    before = night.stored()
    assert "has changed" in night.job(1)
    assert (before < night.stored(), len(night.stored() - before)) == (True, 2)


@pytest.mark.parametrize("night", ["cosign2", "cosign3"], indirect=True)
def test_the_openvex_document_accepts_one_vulnerability_of_one_image(night: Night) -> None:
    image, other = night.image, night.repository.named(push_files(night.repository, npm_package(PACKAGE, "2.0.0"))["digest"])
    night.publish()
    for each in (image, other):
        night.attest("vuln", night.report(each), image=each)
    assert night.verdict() == "Deny"
    document = json.loads(printed("writing-policies.md", "json"))
    (night.folder / "vex.json").write_text(json.dumps(document), encoding="utf-8")
    command = printed("writing-policies.md", "sh", "openvex").replace(
        "--key security.key", " ".join(night.flags("security"))
    )
    night.cosign(*command.replace("IMAGE", image).split()[1:])
    assert (night.verdict(), night.sigward("verify", other)["images"][0]["verdict"]) == ("Allow", "Deny")
    assert "removed: 1" in night.job(0)

    document["statements"][0]["status"] = "affected"
    night.attest("openvex", document | {"version": 2, "timestamp": format_time(time.time())}, "security")
    assert night.verdict() == "Deny"
