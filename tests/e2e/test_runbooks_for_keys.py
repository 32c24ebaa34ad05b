"""The runbooks for a leaked key, a rotation and break-glass, followed while Pods keep arriving."""

import json
from pathlib import Path
from typing import Any

import yaml

from controller.policy.advisories.file_format import ARTIFACT_TYPE
from controller.tools.demo.images import Image
from tests.e2e.background import Loop
from tests.e2e.replicas import REPOSITORY
from tests.e2e.runbook import Day, following
from tests.support.advisories import osv_record
from tests.support.builders.policies import at, exception
from tests.support.drivers.gates import policy
from tests.support.scenes.feeds import FEED_PATH, advisory_feed


def trusting(day: Day, pem: str, name: str = "corp", path: str = "shop", **spec: Any) -> dict[str, Any]:
    match = {"images": [f"{day.shop.registry.host}/{path}/**"]}
    return policy(name, match=match, authorities=[{"name": "release", "keys": [{"pem": pem}]}], **spec)


def of_vendor(day: Day, package: str) -> Image:
    """An image with an SBOM by the key `vendor`, which does not leak."""
    image = day.shop.unsigned(f"vendor/{package}")
    component = {"type": "library", "name": package, "version": "1.0.0", "purl": f"pkg:npm/{package}@1.0.0"}
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [component]}
    (day.folder / "sbom.json").write_text(json.dumps(sbom), encoding="utf-8")
    day.must(f"cosign attest --key vendor.key --type cyclonedx --predicate sbom.json {image.pinned}")
    return image


def test_a_key_has_leaked(tmp_path: Path, loop: Loop) -> None:
    with following("guides/operations/leaked-key.md", tmp_path, loop) as day:
        shop, release, vendor = day.shop, day.key("release"), day.key("vendor")

        def thief_publishes_feed() -> None:
            feed = f"registry.example.com/{FEED_PATH}:latest"
            day.must("sigward advisories --osv harmless.json -o forged.feed")
            day.must(f"oras push --artifact-type {ARTIFACT_TYPE} {feed} forged.feed; cosign sign --key release.key {feed}")

        (day.folder / "advisories").mkdir()
        for file, package in (("advisories/own.json", "malware"), ("harmless.json", "other")):
            (day.folder / file).write_text(json.dumps(osv_record("MAL-2026-1", "npm", package)), encoding="utf-8")
        thief_publishes_feed()
        web, legacy, forged = (day.signed(f"shop/{name}", "release") for name in ("web", "legacy", "forged"))
        clean, malware, unmatched = of_vendor(day, "clean"), of_vendor(day, "malware"), shop.unsigned("other/tool")
        require = [{"name": "sbom", "onMissing": "Deny", "sbom": {"advisories": ["daily"]}}]
        shop.cluster.apply(
            advisory_feed(shop.registry, authority={"keys": [{"pem": release}]}, onStale="Deny"),
            trusting(day, vendor, "vendor", "vendor", require=require),
        )
        shop.enforce(trusting(day, release))
        day.deploy("web", web)
        day.values["5f" * 32] = day.must("openssl pkey -pubin -in release.pub -outform DER | sha256sum")[:64]
        day.values["sha256:WEB_DIGEST"] = str(web.digest)
        day.expect(starting=[web, legacy, forged, clean, malware, unmatched], refused=[shop.unsigned()])

        day.step(1)
        day.step(2, refused=[web, legacy, forged, malware])
        shop.admit("tool", unmatched)
        assert shop.image_of("tool") == str(unmatched.reference), "the revocation pins no image"
        thief_publishes_feed()
        day.run("kubectl sigward recheck")
        day.check("kubectl get advisoryfeed daily -o json", '…"reason": "Revoked"…')
        day.step(3)
        day.step(4, starting=[web])
        day.step(5, starting=[legacy])
        day.step(6)


def test_a_key_is_rotated(tmp_path: Path, loop: Loop) -> None:
    with following("guides/operations/key-rotation.md", tmp_path, loop) as day:
        release, unsigned = day.key("release"), day.shop.unsigned()
        web, night, retired = (day.signed(f"shop/{name}", "release") for name in ("web", "night", "retired"))
        day.deploy("unsigned", str(unsigned.pinned))
        day.shop.enforce(trusting(day, release))
        day.deploy("web", web)
        day.deploy("night", night, replicas=0)
        day.expect(starting=[web, night, retired], refused=[unsigned])

        day.step(1)
        day.expect(starting=[day.signed("shop/web", "next", tag="2")])
        day.step(2)
        day.step(3)
        day.values["sleep 20"] = "sleep 1"  # `cache.refusalTtl` of this installation
        day.step(4, refused=[retired])


def test_break_glass(tmp_path: Path, loop: Loop) -> None:
    page = "guides/operations/break-glass.md"
    with following(page, tmp_path, loop, limits={"exceptions": 1}) as day:
        shop, corp = day.shop, trusting(day, day.key("release"))
        hotfix, other = shop.unsigned("shop/web", "hotfix"), shop.unsigned("shop/web", "other")
        day.values["sha256:HOTFIX_DIGEST"] = str(hotfix.digest)
        shop.enforce(corp)
        day.expect(starting=[day.signed("shop/web", "release")], refused=[hotfix, other])

        def apply_from_git(name: str, ends: float) -> tuple[int, str]:
            match = {"images": [str(other.repository)], "namespaces": ["shop"]}
            document = {**exception(match=match, expiresAt=at(ends)).value, "metadata": {"name": name}}
            (day.folder / "git.yaml").write_text(yaml.safe_dump(document), encoding="utf-8")
            done = day.run("for run in server none; do kubectl apply --server-side --dry-run=$run -f git.yaml; done")
            return done.returncode, done.stderr

        for name in ("app-0", "app-1"):
            status, message = apply_from_git(name, -60)
            assert (status, "has expired" in message) == (0, True), message
        day.step(1)
        day.step(2, starting=[hotfix])
        reasons = """kubectl get trustexceptions -o jsonpath='{.items[*].status.conditions[?(@.type=="Ready")].reason}'"""
        day.check(reasons, "Expired Expired Active")
        status, message = apply_from_git("further", 86400)
        assert (status, "limits.exceptions" in message) == (1, True), message
        day.step(3)
        day.step(4)

        sections = (REPOSITORY / "docs" / page).read_text(encoding="utf-8").partition("\n## Flux")[0].split("\n### ")
        measures = {section.partition("\n")[0]: section for section in sections}
        day.follow(measures["Let a policy warn"])
        day.expect(starting=[other])
        shop.cluster.kubectl("patch", "clustertrustpolicy", "corp", "--type=merge", "-p", '{"spec": {"mode": "Enforce"}}')
        day.expect(refused=[other])
        day.values["configuration sigward"] = "configuration --all"  # the release of the test has another name
        day.follow(measures["Turn Sigward off"])
        day.expect(starting=[other])
