"""The steps of the release workflow that need no container engine and no public service."""

import json
import re
import shutil
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from controller import __version__
from controller.base.model.reference import Digest
from controller.tools.demo import payloads, predicates
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.interop import tools
from tests.interop.ci_scripts import run_script
from tests.interop.cosign import Cosign
from tests.support.builders.evidence import statement
from tests.support.drivers.commandline import sigward
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.sigstore import PrivateSigstore

pytestmark = pytest.mark.interop

ROOT = Path(__file__).parents[2]
FILE = ".github/workflows/release.yml"
WORKFLOW = yaml.safe_load((ROOT / FILE).read_bytes())
STEPS = {step["id"]: step["run"] for job in WORKFLOW["jobs"].values() for step in job.get("steps", []) if "id" in step}
BASH = "bash -o pipefail"
TAG = f"v{__version__}"
REPOSITORY = "Example-Org/Admission"


class Release:
    """A checkout of `REPOSITORY`, and a registry in place of ghcr.io that has the built image."""

    def __init__(self, folder: Path, registry: EmbeddedRegistry) -> None:
        self.folder, self.registry = folder, registry
        self.image = ImageBuilder(registry).index(REPOSITORY.lower(), __version__)
        self.variables = WORKFLOW["env"] | {"REGISTRY": registry.host, "GITHUB_REPOSITORY": REPOSITORY}
        self.variables |= {"GITHUB_REF_NAME": TAG, "GITHUB_OUTPUT": "output", "IMAGE_DIGEST": str(self.image.digest)}
        shutil.copytree(ROOT / "charts/sigward", folder / "charts/sigward")

    async def outputs_of(self, step: str) -> dict[str, str]:
        done = await self.run(STEPS[step])
        assert done.returncode == 0, done.stdout + done.stderr
        return dict(line.split("=") for line in (self.folder / "output").read_text().split())

    async def run(self, script: str) -> subprocess.CompletedProcess[str]:
        return await run_script(BASH, script, self.folder, self.registry.host, **self.variables)

    async def publish_chart(self) -> Image:
        self.variables |= {name.upper(): value for name, value in (await self.outputs_of("addresses")).items()}
        digest = self.variables["CHART_DIGEST"] = (await self.outputs_of("chart"))["digest"]
        repository = self.registry.repository(f"{REPOSITORY.lower()}/charts/sigward")
        return Image(repository, Digest.parse(digest), "application/vnd.oci.image.manifest.v1+json", 1)

    def write_policy(self, sigstore: PrivateSigstore) -> None:
        text = (ROOT / "policies/sigward-itself/policy.yaml").read_text()
        folder = self.folder / "policies/sigward-itself"
        folder.mkdir(parents=True)
        (folder / "policy.yaml").write_text(text.replace("public-good", "private"))
        (folder / "root.json").write_text(json.dumps(trust_root_of(sigstore)))

    def sign_as_workflow(self, image: Image, sigstore: PrivateSigstore, repository: str, ref: str, sboms: int = 0) -> None:
        source, build_type = f"https://github.com/{repository}", "https://actions.github.io/buildtypes/workflow/v1"
        builder = f"{source}/{FILE}@{ref}"
        holder = sigstore.holder(Identity(builder, claims={"sourceRepositoryURI": source}))
        built = predicates.provenance(
            image, datetime.now(UTC), builder=builder, repository=source, ref=ref, build_type=build_type
        )
        sbom = predicates.spdx(image, datetime.now(UTC))
        documents = [("https://spdx.dev/Document", sbom | {"name": f"platform {number}"}) for number in range(sboms)]
        for kind, predicate in ((COSIGN_SIGN, {}), ("https://slsa.dev/provenance/v1", built), *documents):
            bundle = sigstore.sign_statement(
                ("dsse",), stamps=0, holder=holder, content=statement(kind, predicate, image.digest)
            )
            Signer(self.registry).refer(image, SIGSTORE_BUNDLE, payloads.encode(bundle), {})


@pytest.mark.parametrize(("tag", "code"), [(TAG, 0), (f"{TAG}1", 1), (TAG.rpartition(".")[0], 1), ("v0.1.0", 1)])
async def test_the_tag_must_be_the_version(tag: str, code: int) -> None:
    assert (await run_script(BASH, STEPS["version"], ROOT, "", GITHUB_REF_NAME=tag)).returncode == code


@pytest.mark.parametrize(("copy_flags", "code"), [("", 0), ("--platform linux/amd64", 1)])
async def test_the_tag_must_name_the_digest_that_was_tested(
    tmp_path: Path, registry: EmbeddedRegistry, copy_flags: str, code: int
) -> None:
    """crane stands in for `docker buildx imagetools`. With `--platform`, its copy has another digest."""
    release, crane = Release(tmp_path, registry), f'"{tools.find("crane")}" --insecure'
    release.variables |= {"IMAGE": str(release.image.repository), "GITHUB_REF_NAME": "v1.10.0"}
    docker = f"""docker() {{
      case $3 in
        create) {crane} copy {copy_flags} "$6" "$5" ;;
        inspect) {crane} digest "$4" | jq --raw-input '{{digest: .}}' ;;
      esac
    }}
    """
    done = await release.run(docker + STEPS["tag"])
    tagged = await release.run(f'{crane} digest "$IMAGE:1.10.0"')
    assert (done.returncode, tagged.returncode) == (code, 0), done.stderr + tagged.stderr
    assert (tagged.stdout.strip() == str(release.image.digest)) is (code == 0)


async def test_the_published_chart_runs_the_image_by_its_digest(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    release = Release(tmp_path, registry)
    await release.publish_chart()
    flags = f"--version {__version__} --plain-http --namespace sigward-system --kube-version 1.30.0"
    done = await release.run(f'helm template sigward "oci://$CHARTS/sigward" {flags}')
    used = set(re.findall(r'^ +image: "?([^"\s]+)', done.stdout, re.MULTILINE))
    assert used == {f"{release.image.reference}@{release.image.digest}"}, done.stderr


async def test_cosign_signs_the_platforms_the_sbom_and_the_chart(tmp_path: Path, registry: EmbeddedRegistry) -> None:
    release = Release(tmp_path, registry)
    image, chart = release.image, await release.publish_chart()
    flags = ("--key", Cosign(3, tmp_path).generate_key("release").public, "--insecure-registry", registry.host)
    (tmp_path / "linux-amd64.spdx.json").write_text(json.dumps(predicates.spdx(image, datetime.now(UTC))))
    done = await release.run(STEPS["sign"])
    assert done.returncode == 0, done.stderr
    assert (await sigward("verify", chart.pinned, *(each.pinned for each in image.platforms), *flags)).code == 0
    assert (await sigward("verify", image.pinned, "--attestation-type", "spdxjson", *flags)).code == 0


@pytest.mark.parametrize(
    ("repository", "ref", "summary"),
    [
        (REPOSITORY, f"refs/tags/{TAG}", "2 allowed"),
        (REPOSITORY, "refs/heads/main", "2 refused"),
        ("sigward/sigward", f"refs/tags/{TAG}", "2 refused"),
    ],
)
async def test_the_policy_admits_only_releases_of_this_repository(
    tmp_path: Path, registry: EmbeddedRegistry, repository: str, ref: str, summary: str
) -> None:
    release, sigstore = Release(tmp_path, registry), PrivateSigstore("private")
    release.write_policy(sigstore)
    for each in (release.image, await release.publish_chart()):
        release.sign_as_workflow(each, sigstore, repository, ref)
    done = await release.run(STEPS["verify"])
    assert f"2 images: {summary}" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize(("own", "foreign", "code"), [(2, 0, 0), (1, 1, 1)])
async def test_each_platform_needs_an_sbom_by_the_workflow(
    tmp_path: Path, registry: EmbeddedRegistry, own: int, foreign: int, code: int
) -> None:
    release, sigstore = Release(tmp_path, registry), PrivateSigstore("private")
    release.write_policy(sigstore)
    release.sign_as_workflow(await release.publish_chart(), sigstore, REPOSITORY, f"refs/tags/{TAG}")
    release.sign_as_workflow(release.image, sigstore, REPOSITORY, f"refs/tags/{TAG}", own)
    release.sign_as_workflow(release.image, sigstore, "stranger/fork", f"refs/tags/{TAG}", foreign)
    done = await release.run(STEPS["verify"] + STEPS["sboms"])
    assert (done.returncode, f"signed SBOMs: {own}, platforms: 2" in done.stdout) == (code, True), done.stdout + done.stderr
