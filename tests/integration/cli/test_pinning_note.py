"""The note about operators that may fail with pinned Pods, and its table in the manual."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.pinning.operators import is_listed, read_operators
from tests.support.drivers.cluster import CTP, running_pod
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.adoption import RELEASE, Adoption
from tests.support.servers.apiserver import ApiServer
from tests.support.snapshots import Snapshots

NOTE = "operators that compare image names may fail"
PAGE = Path("docs/explanation/pinning.md")
KEEP: dict[str, Any] = {"unsafeKeepTag": {"reason": "it compares names"}}
REVOKES_A_KEY = policy("leaked", mode="Audit", revoked={"keys": ["sha256:" + "ab" * 32]})


@pytest.fixture
def site(api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path) -> Adoption:
    return Adoption(api, registry, tmp_path)


def signed(name: str = "corp", **spec: Any) -> dict[str, Any]:
    require = [{"name": "signed", "signature": {"of": ["ci"]}}]
    return policy(name, mode="Audit", authorities=[authority("ci", RELEASE)], require=require, **spec)


def run_pod(site: Adoption, path: str = "mirror/zalando/spilo-17", *, by_digest: bool = False) -> None:
    """Start a Pod whose kubelet has reported the digest."""
    image = site.push(path)
    Signer(site.registry).sign(image, RELEASE)
    pod = running_pod(path.replace("/", "-"), f"{image.reference}@{image.digest}" if by_digest else str(image.reference))
    name = pod["spec"]["containers"][0]["name"]
    pod["status"]["containerStatuses"] = [{"name": name, "imageID": str(image.pinned)}]
    site.api.put("namespaces", {"metadata": {"name": "shop"}})
    site.api.put("pods", pod)


@pytest.mark.parametrize("command", ["verify --running", "verify --running -o json", "report", "report -o markdown"])
async def test_one_note_names_the_operators_and_changes_no_result(site: Adoption, command: str) -> None:
    run_pod(site)
    run_pod(site, "longhornio/longhorn-manager")
    site.api.put(CTP, signed())
    ran = await site.run(*command.split())
    assert ran.code == 0, ran.out
    said = ran.out.lower()
    assert [text for text in (NOTE, "zalando postgres", "--manager-image", "is incomplete") if text not in said] == []
    assert command == "report" or said.count(NOTE) == 1  # the page repeats its banners under "Limits"
    assert ("ready to enforce" in said) is command.startswith("report")


@pytest.mark.parametrize(
    ("case", "policies", "has_note"),
    [
        ("by digest", [signed()], False),
        ("another image", [signed()], False),
        ("pinning off", [signed()], False),
        ("no policy", [signed(match={"images": ["example.com/**"]}), REVOKES_A_KEY], False),
        ("kept tag", [signed(**KEEP), REVOKES_A_KEY], False),
        ("a second policy pins", [signed(**KEEP), signed("second")], True),
    ],
)
async def test_only_an_image_that_would_be_pinned_gets_the_note(
    site: Adoption, case: str, policies: list[dict[str, Any]], *, has_note: bool
) -> None:
    run_pod(site, "zalando/logical-backup" if case == "another image" else "zalando/spilo-17", by_digest=case == "by digest")
    for each in policies:
        site.api.put(CTP, each)
    flags = ("--config", site.write("settings.yaml", "mutate: false")) if case == "pinning off" else ()
    ran = await site.run("verify", "--running", *flags)
    assert (ran.code, NOTE in ran.out) == (0, has_note), ran.out


@pytest.mark.parametrize(
    ("mode", "owner", "tag", "has_note"),
    [
        ("Warn", "Cluster", ":1", True),
        ("Audit", "Cluster", ":1", False),
        ("Warn", "Cluster", "", False),
        ("Warn", "ReplicaSet", ":1", False),
    ],
)
async def test_the_note_stays_for_a_pod_that_sigward_may_have_pinned(
    site: Adoption, mode: str, owner: str, tag: str, *, has_note: bool
) -> None:
    image = site.push("cloudnative-pg/postgresql")
    Signer(site.registry).sign(image, RELEASE)
    pod = running_pod("db-1", f"{image.repository}{tag}@{image.digest}")
    if owner == "Cluster":
        pod["metadata"]["ownerReferences"][0] |= {"apiVersion": "postgresql.cnpg.io/v1", "kind": owner}
    site.api.put("namespaces", {"metadata": {"name": "shop"}})
    site.api.put("pods", pod)
    corp = signed()
    corp["spec"]["mode"] = mode
    site.api.put(CTP, corp)
    said = (await site.run("report", "-o", "markdown")).out.lower()
    assert ("ready to enforce" in said, NOTE in said, "cannot tell whether it added them" in said) == (
        True,
        has_note,
        has_note,
    )


@pytest.mark.slow
async def test_suggest_and_publishers_give_the_note(site: Adoption) -> None:
    run_pod(site, "cloudnative-pg/postgresql")
    for ran in (await site.suggest(), await sigward("publishers", "cloudnative-pg", "--mode", "Enforce")):
        for text in (ran.out.replace("\n# ", " "), ran.err):
            assert (NOTE in text, "OPERATOR_IMAGE_NAME" in text) == (True, True), text
        assert "unsafeKeepTag" not in next(yaml.safe_load_all(ran.out))["spec"]
    ran = await sigward("publishers", "dex")
    assert NOTE not in ran.out + ran.err


def test_the_end_of_a_name_decides() -> None:
    assert is_listed("docker.io/rancher/mirrored-longhornio-longhorn-manager")
    assert not any(map(is_listed, ("example.com/spilo-17/exporter", "example.com/notvirt-launcher", "example.com/lite")))


def test_the_page_has_the_table(snapshots: Snapshots) -> None:
    rows = []
    for each in read_operators():
        endings = ", ".join(f"`{name}`" for name in each.repositories)
        rows.append(f"| [{each.name}]({each.evidence}) | {endings} | {each.effect} | {each.fix} |\n")
    page = PAGE.read_text(encoding="utf-8")
    expected, count = re.subn(r"(\| operator \|.*\n.*\n)(?:\|.*\n)*", lambda found: found[1] + "".join(rows), page)
    assert count == 1
    snapshots.assert_file(PAGE, expected)
