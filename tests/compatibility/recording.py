"""Record this version as a release: `python -m tests.compatibility.recording`, at the commit of the release.

It writes the directory of the last entry of `releases.py`: the interface as data, and the stored data. It serves a TUF
repository on port 1, where nothing listens during tests, because the address belongs to the name of the stored directory.
"""

import asyncio
import json
import shutil
import tempfile
from pathlib import Path
from typing import Any, Final

import yaml
from aiohttp import web

from tests.compatibility import interface, present, stored
from tests.compatibility.releases import RELEASES
from tests.compatibility.running import processes
from tests.support.drivers import chart
from tests.support.drivers.webhook_in_cluster import until
from tests.support.environment import isolate
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.tuf import TufRepository
from tests.support.signers.sigstore import PrivateSigstore

_FOLDER: Final = RELEASES[-1].changed_files
_POLICIES: Final = ("company-certificates", "company-key", "github-workflow", "sbom-required", "vendor-openpgp")
_SETTINGS: Final = {
    "unmatchedImages": "Deny",
    "cache": {"tagTtl": "30s"},
    "certificates": {"lifetime": "720h"},
    "events": False,
    "imagePaths": [{"group": "argoproj.io", "kind": "Rollout", "template": "/spec/template"}],
    "limits": {"requestTimeout": 5, "retries": 0},
    "notifications": {"url": "https://hooks.example.com", "secretFile": "/etc/sigward/notifications/key"},
    "registries": {"registry.example.com": {"mirrors": ["mirror.example.com"], "privateAddress": True}},
    "remap": {"docker.io": "mirror.example.com/hub"},
    "reverification": {"interval": "12h"},
    "warnBefore": "240h",
}
_VALUES: Final = {
    "settings": _SETTINGS,
    "notifications": {"secretName": "hook"},
    "webhook": {"customKinds": [{"apiGroups": ["argoproj.io"], "apiVersions": ["*"], "resources": ["rollouts"]}]},
}


async def _files() -> None:
    """Write the trusted root that the webhook stores, the Secrets that the operator writes, and the data of `stored.py`."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        repository = TufRepository(folder / "repository")
        repository.publish(json.dumps(PrivateSigstore("private").document()).encode())
        spec = {"tuf": {"url": "http://127.0.0.1:1", "root": repository.first.decode()}}
        head = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustRoot", "metadata": {"name": "private"}}
        (_FOLDER / "trust-root.yaml").write_text(yaml.safe_dump({**head, "spec": spec}), encoding="utf-8")
        application = web.Application()
        application.router.add_static("/", repository.folder)
        runner = web.AppRunner(application)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 1).start()
        async with ApiServer() as api, processes(folder, api, _FOLDER):
            await until(lambda: _is_ready(api.all("trustroots")[0]))
            secrets = {made["metadata"]["name"]: made for made in api.all("secrets")}
        await runner.cleanup()
        (_FOLDER / "secrets.json").write_text(json.dumps(secrets, indent=1, sort_keys=True) + "\n", encoding="utf-8")
        shutil.copytree(folder / "roots", _FOLDER / "roots", symlinks=True)
        data = json.dumps(await stored.record(folder / "stored"), indent=1, sort_keys=True)
        (_FOLDER / "stored.json").write_text(data + "\n", encoding="utf-8")


def _is_ready(made: dict[str, Any]) -> bool:
    return any(each["status"] == "True" for each in made.get("status", {}).get("conditions", ()))


def _remove_unchanged(previous: Path) -> None:
    """Remove the files that the previous version has with the same content, and the directories that become empty."""
    for path in sorted(_FOLDER.rglob("*"), reverse=True):
        earlier = previous / path.relative_to(_FOLDER)
        if path.is_file() and earlier.is_file() and path.read_bytes() == earlier.read_bytes():
            path.unlink()
        elif path.is_dir() and not any(path.iterdir()):
            path.rmdir()


def main() -> None:
    """Write everything anew."""
    shutil.rmtree(_FOLDER, ignore_errors=True)
    for name in _POLICIES:
        shutil.copytree(Path("policies") / name, _FOLDER / "policies" / name, ignore=shutil.ignore_patterns("*.md"))
    settings = chart.one("ConfigMap", values=_VALUES)["data"]["config.yaml"]
    (_FOLDER / "settings.yaml").write_text(settings, encoding="utf-8")
    read = json.dumps(present.read_settings(yaml.safe_load(settings)), indent=1, sort_keys=True)
    (_FOLDER / "settings.read.json").write_text(read + "\n", encoding="utf-8")
    asyncio.run(_files())
    for section, items in interface.SECTIONS.items():
        (_FOLDER / f"{section}.json").write_text(interface.text(items()), encoding="utf-8")
    _remove_unchanged(RELEASES[-2].folder)


if __name__ == "__main__":
    isolate()
    main()
