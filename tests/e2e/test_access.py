"""The roles of docs/guides/operations/access.md allow users the work of their role, and no more."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import settings
from tests.e2e.processes import until
from tests.e2e.replicas import REPOSITORY, Installation
from tests.e2e.scenes.release_changes import empty
from tests.e2e.shop import RELEASE, Shop
from tests.support.drivers.commandline import run
from tests.support.servers.registry import FaultyRegistry

__all__ = ["empty"]

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def release(
    empty: Cluster, open_registry: FaultyRegistry, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Installation]:
    """The only release of its cluster, with a policy."""
    folder = tmp_path_factory.mktemp("access")
    made = Installation(empty, folder, "sigward-system", settings(open_registry.host, roots={"refresh": "0s"}))
    empty.kubectl("apply", "--server-side", "-f", str(made.chart / "files" / "crds"))
    empty.wait_for_definitions()
    made.install()
    empty.apply(Shop(empty, open_registry, "default").corp())
    made.values["rbac"] = {"explainers": [{"kind": "Group", "name": "developers"}]}
    made.configure()
    yield made
    made.uninstall()


def acting_as(release: Installation, user: str, *groups: str) -> Path:
    document = yaml.safe_load(release.cluster.kubeconfig.read_text(encoding="utf-8"))
    document["users"][0]["user"] |= {"as": user, "as-groups": list(groups)}
    path = release.folder / "acting.kubeconfig"
    path.write_text(yaml.safe_dump(document), encoding="utf-8")
    return path


def test_the_admin_of_a_namespace_explains_a_refusal(
    empty: Cluster, release: Installation, registry: FaultyRegistry
) -> None:
    shop = Shop(empty, registry, "default")
    empty.kubectl("create", "rolebinding", "jane", "--clusterrole=admin", "--user=jane")
    needed = (("list", "trustpolicies"), ("get", "serviceaccounts"))
    until(lambda: all(empty.may("jane", *each) for each in needed), "the aggregated role")
    forbidden = run("explain", shop.signed().reference, "--kubeconfig", acting_as(release, "jane"))
    assert forbidden.code == 3
    error, step = forbidden.err.splitlines()
    assert ("rbac.explainers" in error, "platform team" in step, "log in" in step) == (True, True, False)
    for image, code in ((shop.signed(), 0), (shop.unsigned(), 1)):  # only the settings allow this registry
        ran = run("explain", image.reference, "--kubeconfig", acting_as(release, "jane", "developers", "others"))
        assert ran.code == code, ran.err


def test_a_developer_explains_a_refusal_with_keys_in_a_config_map(
    empty: Cluster, release: Installation, registry: FaultyRegistry
) -> None:
    shop = Shop(empty, registry, "default")
    empty.kubectl(
        "-n", release.name, "create", "configmap", "trusted-keys", f"--from-literal=release.pub={RELEASE.public_pem}"
    )
    key = {"configMapKeyRef": {"namespace": release.name, "name": "trusted-keys", "key": "release.pub"}}
    with release.replica():  # it validates the policy
        empty.apply(shop.corp(authorities=[{"name": "release", "keys": [key]}]))
    empty.kubectl("create", "rolebinding", "joe", "--clusterrole=edit", "--user=joe")
    needed = (("list", "trustpolicies"), ("get", "serviceaccounts"))
    until(lambda: all(empty.may("joe", *each) for each in needed), "the aggregated role")
    joe = ("--kubeconfig", acting_as(release, "joe", "developers"))
    ran = run("explain", shop.signed().reference, "-n", "default", *joe)
    assert ran.code == 3
    assert "may get ConfigMap trusted-keys" in " ".join(ran.out.split())

    page = (REPOSITORY / "docs/guides/operations/access.md").read_text(encoding="utf-8")
    for command in re.findall(r"^    kubectl (.*trusted-keys.*)", page, re.MULTILINE):
        empty.kubectl(*command.split())
    empty.catch_up()
    for image, code in ((shop.signed(), 0), (shop.unsigned(), 1)):
        assert run("explain", image.reference, "-n", "default", *joe).code == code
    ran = run("status", "--failing", "default", *joe)
    assert (ran.code, "try again" in ran.err) == (3, False)
    assert "describe deployments" in ran.err


def test_the_example_roles(empty: Cluster, release: Installation) -> None:
    page = (REPOSITORY / "docs/guides/operations/access.md").read_text(encoding="utf-8")
    empty.kubectl("apply", "-f", "-", stdin="---\n".join(re.findall(r"(?s)```yaml\n(.*?)```", page)))
    writes = {"auditor": [], "policy-author": ["ctp", "tr"], "on-call": ["tx"]}
    for user, kinds in writes.items():
        empty.kubectl("create", "clusterrolebinding", user, f"--clusterrole=sigward-{user}", f"--user={user}")
        empty.catch_up()
        assert [kind for kind in ("ctp", "tr", "tx") if empty.may(user, "create", kind)] == kinds
    for role in ("view", "sigward-auditor", "sigward-status"):
        empty.kubectl("create", "clusterrolebinding", f"ops-{role}", f"--clusterrole={role}", "--user=ops")
    empty.kubectl("-n", release.name, "create", "rolebinding", "ops", "--role=sigward-status", "--user=ops")
    empty.catch_up()
    until(lambda: empty.may("ops", "list", "pods"), "the aggregated role")
    run("status", "--kubeconfig", acting_as(release, "ops"))

    def denied() -> set[str]:
        assert empty.own is not None
        return {each["objectRef"]["resource"] for each in empty.own.requests("ops") if each["responseStatus"]["code"] == 403}

    until(lambda: "secrets" in denied(), "the audit log")
    assert denied() == {"secrets"}
