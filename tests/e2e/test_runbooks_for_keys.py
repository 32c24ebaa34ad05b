"""The runbooks for a leaked key, a rotation and break-glass, followed while Pods keep arriving."""

import json
import re
import shlex
from pathlib import Path

import yaml

from controller.policy.advisories.file_format import ARTIFACT_TYPE
from controller.tools.demo.images import Image
from tests.e2e.background import Loop
from tests.e2e.replicas import CHART, REPOSITORY, VALIDATING
from tests.e2e.runbook import EXCLUDED, INSTALLATION, Day, following, steps_of
from tests.e2e.scenes.runbooks import inline, require_signatures, trust_release_elsewhere
from tests.support.advisories import osv_record
from tests.support.builders.policies import at, exception
from tests.support.drivers.gates import policy
from tests.support.scenes.feeds import FEED_PATH, advisory_feed, naming, push_feed

ROTATION = "guides/operations/key-rotation.md"
LEAK = "guides/operations/leaked-key.md"


def assert_only_the_key_was_replaced(day: Day) -> None:
    """Both policies must end up with the vendor's key in one authority, and the spare and the new key in the other."""
    vendor, spare, new = (fingerprint(day, name) for name in ("vendor", "spare", "next"))
    listing = "kubectl get ctp corp storefront -o json | jq -c '[.items[].status.authorities[] | [.keys[].sha256] | sort]'"
    day.check(listing, json.dumps([[vendor], sorted([spare, new])] * 2, separators=(",", ":")))


def assert_the_feed_stops_the_removal(day: Day) -> None:
    """The script's failure must also be that of each command line, in a shell without `pipefail`."""
    pages = "".join(text for page in (ROTATION, LEAK) for text in steps_of(page).values())
    for command in sorted(set(re.findall(r"^\$ (sh change-key.sh (?:try|remove) .*)", pages, re.MULTILINE))):
        done = day.run(f"sh -c {shlex.quote(command)}")
        assert (done.returncode, f"{FEED_PATH}:latest depends on the old key" in done.stderr) == (1, True), done.stderr


def fingerprint(day: Day, key: str) -> str:
    return day.must(f"openssl pkey -pubin -in {key}.pub -outform DER | sha256sum")[:64]


def of_vendor(day: Day, package: str) -> Image:
    """An image with an SBOM by the key `vendor`, which does not leak."""
    image = day.shop.unsigned(f"vendor/{package}")
    component = {"type": "library", "name": package, "version": "1.0.0", "purl": f"pkg:npm/{package}@1.0.0"}
    sbom = {"bomFormat": "CycloneDX", "specVersion": "1.5", "components": [component]}
    (day.folder / "sbom.json").write_text(json.dumps(sbom), encoding="utf-8")
    day.must(f"cosign attest --key vendor.key --type cyclonedx --predicate sbom.json {image.pinned}")
    return image


def test_a_key_has_leaked(tmp_path: Path, loop: Loop) -> None:
    with following(LEAK, tmp_path, loop) as day:
        shop = day.shop
        require_signatures(day)
        script = steps_of(ROTATION)[1].partition("```sh\n")[2].partition("```")[0]
        (day.folder / "change-key.sh").write_text(script, encoding="utf-8")

        def thief_publishes_feed() -> None:
            feed = f"registry.example.com/{FEED_PATH}:latest"
            day.must("sigward advisories --osv harmless.json -o forged.feed")
            day.must(f"oras push --artifact-type {ARTIFACT_TYPE} {feed} forged.feed; cosign sign --key release.key {feed}")

        (day.folder / "advisories").mkdir()
        for file, package in (("advisories/own.json", "malware"), ("harmless.json", "other")):
            (day.folder / file).write_text(json.dumps(osv_record("MAL-2026-1", "npm", package)), encoding="utf-8")
        thief_publishes_feed()
        web, legacy, forged = (day.signed(f"shop/{name}", "release") for name in ("web", "legacy", "retired"))
        bought = day.signed("shop/web", "vendor", tag="bought")
        clean, malware, unmatched = of_vendor(day, "clean"), of_vendor(day, "malware"), shop.unsigned("other/tool")
        require = [{"name": "sbom", "onMissing": "Deny", "sbom": {"advisories": ["daily"]}}]
        match = {"images": [f"{shop.registry.host}/vendor/**"]}
        shop.cluster.apply(
            advisory_feed(shop.registry, authority={"keys": inline(day, "spare", "release")}, onStale="Deny"),
            policy("vendor", match=match, authorities=[{"name": "vendor", "keys": inline(day, "vendor")}], require=require),
            policy("earlier", mode="Audit", match={"images": ["*/**"]}, revoked={"keys": ["ab" * 32]}),
        )
        day.deploy("web", web)
        leaked = fingerprint(day, "release")
        day.values |= {"5f" * 32: leaked, "5f" * 6: leaked[:12]}
        day.values["sha256:WEB_DIGEST"] = str(web.digest)
        day.expect(starting=[web, legacy, forged, bought, clean, malware, unmatched], refused=[shop.unsigned()])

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
        assert_the_feed_stops_the_removal(day)
        day.must("oras tag $FEED@$DIGEST latest")
        day.step(6)
        assert_only_the_key_was_replaced(day)


def test_a_key_is_rotated(tmp_path: Path, loop: Loop) -> None:
    with following(ROTATION, tmp_path, loop) as day:
        unsigned = day.shop.unsigned()
        day.deploy("unsigned", str(unsigned.pinned))
        require_signatures(day)
        web, night, retired = (day.signed(f"shop/{name}", "release") for name in ("web", "night", "retired"))
        bought = day.signed("shop/web", "vendor", tag="bought")
        day.deploy("bought", bought)
        day.deploy("web", web)
        day.deploy("night", night, replicas=0)
        trust_release_elsewhere(day)
        in_secret, of_tenant, ended = (day.signed(f"{name}/app", "release") for name in ("secret", "tenant", "ended"))
        day.deploy("secret", in_secret)
        day.deploy("tenant", of_tenant)
        feed = push_feed(day.shop.registry, naming("unrelated", hours_old=5), key=None)
        day.must(f"cosign sign --key release.key {feed.pinned}")
        day.shop.cluster.apply(advisory_feed(day.shop.registry, authority={"keys": inline(day, "spare", "release")}))
        day.expect(starting=[web, night, retired, bought, in_secret, of_tenant], refused=[unsigned, ended])
        day.values |= {"2 of 3 workloads": "4 of 5 workloads", "1 of 3 workloads": "1 of 5 workloads"}
        build = day.shop.unsigned("shop/web", "2")
        day.values["sha256:NEW_BUILD_DIGEST"] = str(build.digest)

        listing, *_ = day.step(1, starting=[build])
        for line in ("Policy secret, ", "TrustPolicy shop/tenant, ", "ended, authority ci, key valid until", "Feed daily"):
            assert line in listing
        day.must(f"cosign sign --key next.key {ended.pinned}")
        ends = day.must("kubectl get ctp ended -o jsonpath='{.spec.authorities[0].keys[*].notAfter}'").split()
        assert ends == [ends[0]] * 2, "the new key does not reopen an authority"
        assert_the_feed_stops_the_removal(day)
        day.must(f"cosign sign --key next.key {feed.pinned}")
        for wrong in ("remove release.pub vendor.pub", "remove release.key next.pub", "remove next.pub next.pub"):
            done = day.run(f"sh change-key.sh {wrong}")
            assert (done.returncode != 0, done.stdout) == (True, ""), wrong
        day.step(2)
        tried = {item["metadata"]["name"] for item in json.loads(day.must("cat next-policies.json"))["items"]}
        assert tried == {"corp", "storefront", "secret", "tenant", "ended", "unrelated", "daily"}
        day.step(3)
        day.values["sleep 20"] = "sleep 1"  # `cache.refusalTtl` of this installation
        day.step(4, refused=[retired])
        assert_only_the_key_was_replaced(day)


def excluded_namespaces(day: Day) -> set[str]:
    hooks = day.shop.cluster.get(VALIDATING, INSTALLATION)["webhooks"]
    (selector,) = (hook["namespaceSelector"] for hook in hooks if hook["name"] == "validate.sigward.dev")
    return {name for each in selector["matchExpressions"] if each["operator"] == "NotIn" for name in each["values"]}


def test_break_glass(tmp_path: Path, loop: Loop) -> None:
    page = "guides/operations/break-glass.md"
    with following(page, tmp_path, loop, limits={"exceptions": 2}) as day:
        shop = day.shop
        require_signatures(day)
        hotfix, other = shop.unsigned("shop/web", "hotfix"), shop.unsigned("shop/api")
        day.values["sha256:HOTFIX_DIGEST"] = str(hotfix.digest)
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
        day.check(reasons, "Expired Expired Active Active")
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

        # The release of the test has another name.
        day.values |= {f"{verb} sigward ": f"{verb} {INSTALLATION} " for verb in ("values", "upgrade")}
        day.values |= {"configuration sigward": f"configuration {INSTALLATION}", "charts/sigward": str(CHART)}
        day.values["--no-hooks"] = (
            "--no-hooks --force-conflicts"  # Helm's library has installed it, as another field manager
        )
        day.change_scope(measures["Exclude a namespace"])
        day.expect(starting=[other])
        assert excluded_namespaces(day) == {INSTALLATION, *EXCLUDED, "shop"}
        day.values |= {'+ ["shop"]': '- ["shop"]', ',…"shop"]': ",…]"}
        day.change_scope(measures["Exclude a namespace"].partition("$ kubectl -n shop run")[0] + "```\n")
        assert excluded_namespaces(day) == {INSTALLATION, *EXCLUDED}
        day.expect(refused=[other])
        day.follow(measures["Turn Sigward off"])
        day.expect(starting=[other])
