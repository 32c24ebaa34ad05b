"""Every command, and how to get its prediction. A new command must be added to one of these tables."""

import json
import tempfile
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any, Final

import yaml

from tests.integration.operator.agreement.cluster import Object
from tests.integration.operator.agreement.installation import Installation
from tests.support.drivers.commandline import sigward

Manifests = dict[str, Object]
"""By their namespaces."""


def _write(folder: Path, name: str, *documents: Any) -> Path:
    (folder / name).write_text("\n---\n".join(map(json.dumps, documents)), encoding="utf-8")
    return folder / name


def _policy_file(site: Installation) -> Path:
    """Write the policies of the cluster into a new directory."""
    return _write(Path(tempfile.mkdtemp(dir=site.folder)), "policies.yaml", *site.cluster.stored)


async def _verify_manifests(command: str, site: Installation, manifests: Manifests) -> set[str]:
    ran = await site.command(command, "-f", _write(site.folder, "all.yaml", *manifests.values()), "-o", "json")
    return {each["object"]["namespace"] for each in ran.document["images"] if each["verdict"] == "Deny"}


async def _verify_name(command: str, site: Installation, namespace: str) -> bool:
    return bool((await site.command(command, site.cluster.app, "-n", namespace, "-o", "json")).document["exitCode"])


async def _batch(site: Installation, namespace: str) -> bool:
    policies = _policy_file(site)
    entry = {"type": "container", "image": site.cluster.app, "policy": policies.name}
    entries = _write(policies.parent, "batch.json", {"artifacts": [entry]})
    return bool((await site.command("batch", entries, "-n", namespace, "-o", "json")).document["exitCode"])


async def _record(site: Installation, *arguments: object) -> tuple[Path, dict[str, Any]] | None:
    """Return the test file that `record` writes, and its content; None if the image is gone, which `record` refuses."""
    policies = _policy_file(site)
    tests = policies.with_name("new.test.yaml")
    ran = await site.command("record", *arguments, "--policy", policies, "-o", policies.with_name("record"), "--test", tests)
    if "is not in its registry" in ran.err:
        return None
    assert ran.code == 0, ran.err
    return tests, yaml.safe_load(tests.read_text(encoding="utf-8"))


async def _record_manifests(site: Installation, manifests: Manifests) -> set[str]:
    """A manifest has a test of its own only if it differs from that of its image. `sigward test` must confirm them all."""
    files = {form: _write(site.folder, f"{form}.yaml", manifest) for form, manifest in manifests.items()}
    if not (recorded := await _record(site, *(f"--filename={file}" for file in files.values()))):
        return set(manifests)
    tests, content = recorded
    assert (ran := await sigward("test", tests)).code == 0, ran.out
    verdicts = {Path(each.get("manifest", "")).stem: each["expect"]["verdict"] for each in content["tests"]}
    return {form for form in manifests if verdicts.get(form, verdicts.get("")) == "Deny"}


async def _record_name(site: Installation, namespace: str) -> bool:
    recorded = await _record(site, site.cluster.app, "-n", namespace)
    return not recorded or recorded[1]["tests"][0]["expect"]["verdict"] == "Deny"


async def _test(site: Installation, cases: list[dict[str, str]]) -> set[str]:
    """Return the names of the tests whose images are denied. Only the name of the image is recorded."""
    if not (recorded := await _record(site, site.cluster.app)):
        return {each["name"] for each in cases}
    tests, content = recorded
    _write(tests.parent, tests.name, content | {"tests": [each | {"expect": {"verdict": "Allow"}} for each in cases]})
    results = (await sigward("test", tests, "-o", "json")).document["tests"]
    return {each["name"] for each in results if each["found"].startswith("Deny")}


async def _test_manifests(site: Installation, manifests: Manifests) -> set[str]:
    files = {form: _write(site.folder, f"{form}.yaml", manifest) for form, manifest in manifests.items()}
    return await _test(site, [{"name": form, "manifest": f"../{file.name}"} for form, file in files.items()])


async def _test_name(site: Installation, namespace: str) -> bool:
    return bool(await _test(site, [{"name": "name", "image": site.cluster.app, "namespace": namespace}]))


ON_MANIFESTS: Final[dict[str, Callable[[Installation, Manifests], Awaitable[set[str]]]]] = {
    "verify": partial(_verify_manifests, "verify"),
    "explain": partial(_verify_manifests, "explain"),
    "record": _record_manifests,
    "test": _test_manifests,
}
"""Each returns the namespaces of the manifests that the command denies."""
ON_NAMES: Final[dict[str, Callable[[Installation, str], Awaitable[bool]]]] = {
    "verify": partial(_verify_name, "verify"),
    "batch": _batch,
    "record": _record_name,
    "test": _test_name,
}
"""Each returns whether the command denies the image of the templates in a namespace."""
FROM_FILES: Final = frozenset({"batch", "record", "test"})
"""These reject an invalid policy as wrong input."""
ON_CLUSTERS: Final = frozenset({"verify", "explain", "report", "status"})
"""`Comparison` asks these about the running workloads."""
WITHOUT_PREDICTION: Final = {
    "verify-attestation": "it calls `verify` with a policy from flags, and never with that of a webhook",
    **dict.fromkeys(("demo", "check", "serve"), "it runs or asks the webhook itself"),
    **dict.fromkeys(("operate", "recheck"), "`status` shows the results"),
    **dict.fromkeys(("verify-bundle", "verify-file"), "it verifies no image"),
    **dict.fromkeys(("tree", "find", "history", "prune", "suggest"), "it describes evidence, and gives no verdict"),
    **dict.fromkeys(("sign", "serve-signing"), "it decides on a signature, and not on an admission"),
    **dict.fromkeys(("publishers", "import", "advisories", "lint", "completion", "crds", "docs"), "it reads no workload"),
}
