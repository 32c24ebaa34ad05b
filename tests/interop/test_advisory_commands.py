"""Real oras and cosign run the commands that `sigward advisories` prints, and the daily jobs of the manual."""

import json
import zipfile
from pathlib import Path

import pytest
import yaml

from controller.gate.feeds.fetch import fetch_feed
from controller.policy.advisories.feed import Counts, Feed
from controller.policy.advisories.file_format import ARTIFACT_TYPE
from controller.policy.compile.compiled_feed import LoadedFeed
from tests.interop.ci_scripts import run_script
from tests.interop.cosign import Cosign
from tests.interop.tools import Product, RunningRegistry
from tests.support.advisories import kev_catalog, osv_record
from tests.support.drivers.gates import RunningGate, local, snapshot
from tests.support.scenes.feeds import advisory_feed
from tests.support.servers.zoo import ZooRegistry
from tests.support.servers.zoo_profiles import GITLAB, Oddity, Profile

pytestmark = pytest.mark.interop

TEMPLATES = Path(__file__).parents[2] / "docs/guides/policies/ci"


class Publisher:
    """A directory with downloaded sources and a key, and a repository for the feed."""

    def __init__(self, folder: Path, host: str) -> None:
        self.folder, self.host = folder, host
        self.repository = f"{host}/security/{folder.name}"
        with zipfile.ZipFile(folder / "malicious.zip", "w") as archive:
            archive.writestr(
                "osv/malicious/npm/a/MAL-1.json", json.dumps(osv_record("MAL-1", "npm", "a", versions=["1.0.0", ">= 2"]))
            )
        (folder / "kev.json").write_text(json.dumps(kev_catalog("CVE-2026-1000")))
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


async def test_the_daily_job_on_github(publisher: Publisher) -> None:
    template = yaml.safe_load((TEMPLATES / "advisories-github-actions.yml").read_bytes())
    await publisher.run("\n".join(step["run"] for step in template["jobs"]["publish"]["steps"][-2:]))
    assert (await publisher.signed_feed()).counts == Counts(2, 2, 1)


async def test_the_daily_job_on_gitlab(tmp_path: Path) -> None:
    template = yaml.safe_load((TEMPLATES / "advisories-gitlab-ci.yml").read_bytes())
    script = "\n".join(template["advisories-build"]["script"] + template["advisories-publish"]["script"])
    async with ZooRegistry(Profile("GitLab", GITLAB.referrers, (Oddity.LISTED_MEDIA_TYPES,), login="none")) as registry:
        publisher = Publisher(tmp_path, registry.host)
        await publisher.run(script)
        refused = await publisher.run(f'! oras push --artifact-type {ARTIFACT_TYPE} "$FEED:own" advisories.feed 2>&1')
        assert "unknown media type" in refused

        authority = {"keys": [{"pem": (tmp_path / "release.pub").read_text()}]}
        feed = advisory_feed(registry, image=f"{publisher.repository}:latest", authority=authority)
        async with RunningGate(local(registry.host)) as running:
            loaded = await fetch_feed(snapshot(feed), "daily", running.source, running.settings)
    assert isinstance(loaded, LoadedFeed), loaded
    assert loaded.content.counts == Counts(2, 2, 1)
