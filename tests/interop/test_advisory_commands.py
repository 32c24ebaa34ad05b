"""Real oras and cosign run the commands that `sigward advisories` prints, and the daily jobs of the manual."""

import json
import zipfile
from pathlib import Path

import pytest
import yaml

from controller.policy.advisories.feed import Counts, Feed
from controller.policy.advisories.file_format import ARTIFACT_TYPE
from tests.interop.ci_scripts import run_script
from tests.interop.cosign import Cosign
from tests.interop.tools import Product, RunningRegistry
from tests.support.advisories import kev_catalogue, osv_record

pytestmark = pytest.mark.interop

TEMPLATES = Path(__file__).parents[2] / "docs/guides/policies/ci"


class Publisher:
    """A folder with downloaded sources and a key, and a repository for the feed."""

    def __init__(self, folder: Path, host: str) -> None:
        self.folder, self.host = folder, host
        self.repository = f"{host}/security/{folder.name}"
        with zipfile.ZipFile(folder / "malicious.zip", "w") as archive:
            archive.writestr(
                "osv/malicious/npm/a/MAL-1.json", json.dumps(osv_record("MAL-1", "npm", "a", versions=["1.0.0", ">= 2"]))
            )
        (folder / "kev.json").write_text(json.dumps(kev_catalogue("CVE-2026-1000")))
        (folder / "advisories").mkdir()
        (folder / "advisories/own.json").write_text(json.dumps(osv_record("ACME-1", "npm", "b")))
        Cosign(3, folder).generate_key("release")

    async def run(self, script: str, **variables: str) -> str:
        done = await run_script("sh", script, self.folder, self.host, FEED=self.repository, **variables)
        assert done.returncode == 0, done.stderr
        return done.stdout

    async def signed_feed(self) -> Feed:
        """Return the feed at the tag `latest`, after a check of its type and its signature."""
        await self.run('sigward verify "$FEED:latest" --key release.pub')
        manifest = json.loads(await self.run('oras manifest fetch "$FEED:latest"'))
        (layer,) = manifest["layers"]
        await self.run(f'oras blob fetch "$FEED@{layer["digest"]}" --output fetched')
        feed = Feed((self.folder / "fetched").read_bytes())
        assert (manifest["artifactType"], layer["digest"]) == (ARTIFACT_TYPE, feed.digest)
        return feed


@pytest.fixture
def publisher(registries: dict[Product, RunningRegistry], tmp_path: Path) -> Publisher:
    return Publisher(tmp_path, registries[Product.DISTRIBUTION].host)


@pytest.mark.parametrize("name", ["advisories.feed", "{folder}/it's 04:17.feed"], ids=["plain", "absolute"])
async def test_the_printed_commands(publisher: Publisher, name: str) -> None:
    output = await publisher.run(
        'sigward advisories --public-osv malicious.zip -o "$NAME"', NAME=name.format(folder=publisher.folder)
    )
    push, sign = output.splitlines()[-2:]
    pushed = await publisher.run(push.replace(" IMAGE ", ' "$FEED:latest" '))
    digest = pushed.rpartition("Digest: ")[2].strip()
    await publisher.run(sign.replace("KEY", "release.key").replace("IMAGE@DIGEST", f'"$FEED@{digest}"'))
    assert (await publisher.signed_feed()).lookup("npm", "a")


@pytest.mark.parametrize("system", ["github-actions", "gitlab-ci"])
async def test_the_daily_job(publisher: Publisher, system: str) -> None:
    template = yaml.safe_load((TEMPLATES / f"advisories-{system}.yml").read_bytes())
    if system == "github-actions":
        scripts = [step["run"] for step in template["jobs"]["publish"]["steps"][-2:]]
    else:
        scripts = template["advisories-build"]["script"] + template["advisories-publish"]["script"]
    await publisher.run("\n".join(scripts))
    assert (await publisher.signed_feed()).counts == Counts(2, 2, 1)
