"""`sigward explain` and `verify` with the policies and settings of the cluster in the kubeconfig."""

from pathlib import Path

import pytest
import yaml

from tests.support.builders import policies
from tests.support.drivers import gates
from tests.support.drivers.cluster import NAMESPACE
from tests.support.drivers.commandline import sigward
from tests.support.scenes.cluster_policies import OTHER, RELEASE, QuickstartCluster, policy_with_key_reference
from tests.support.scenes.cluster_policies import world as world  # noqa: PLC0414 - a fixture


@pytest.mark.parametrize(
    ("written", "found"),
    [
        (None, "no such file"),
        ("", "not the YAML of a kubeconfig"),
        ("not: [yaml", "not the YAML of a kubeconfig"),
        ("{apiVersion: v1, kind: Config, current-context: gone, contexts: [], clusters: [], users: []}", "gone"),
    ],
)
async def test_an_unusable_kubeconfig_is_reported_with_the_reason(tmp_path: Path, written: str | None, found: str) -> None:
    path = tmp_path / "kubeconfig"
    if written is not None:
        path.write_text(written, encoding="utf-8")
    ran = await sigward("explain", "x.example/y:1", "--kubeconfig", path)
    assert (ran.code, ran.out) == (2, "")
    assert f"kubeconfig {path} cannot be used" in ran.err
    assert found in ran.err.partition("; found ")[2]


@pytest.mark.parametrize("command", ["explain", "verify"])
async def test_explain_and_verify_use_the_policies_of_the_cluster(world: QuickstartCluster, command: str) -> None:
    ran = await world.ask(command, world.name("shop/unsigned:1"))
    assert (ran.code, ran.err) == (1, "")
    assert ran.lines[0] == f"checked with the policies of context here ({world.api.url}), namespace shop"
    assert "policy quickstart (ClusterTrustPolicy, Enforce): refused" in ran.out
    ran = await world.ask(command, world.name("shop/web:1"), "-o", "json")
    assert ran.code == 0, ran.out
    assert ran.document["cluster"] == {"context": "here", "server": world.api.url, "namespaces": ["shop"]}


async def test_the_kubeconfig_comes_from_the_environment_variable_of_kubectl(
    world: QuickstartCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(world.kubeconfig))
    assert (await sigward("explain", world.name("shop/web:1"))).code == 0
    page = await sigward("explain", world.name("shop/web:1"), "-o", "html")
    assert f"with the policies of context here ({world.api.url}), namespace shop" in page.out


async def test_the_namespace_selects_the_policies_as_in_the_webhook(world: QuickstartCluster) -> None:
    listed = [{"name": "listed", "digests": [f"sha256:{'0' * 64}"]}]
    match = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"tier": "prod"}}}
    release = [gates.authority("release", RELEASE)]
    world.api.put("clustertrustpolicies", gates.policy("prod", match=match, authorities=release, require=listed))
    world.api.put(
        "trustpolicies", gates.policy("own", kind="TrustPolicy", namespace="lab", authorities=[gates.authority("o", OTHER)])
    )
    world.api.put("namespaces", {"metadata": {"name": "lab"}})
    for namespace, names in (("shop", ["prod", "quickstart"]), ("lab", ["quickstart", "own"])):
        ran = await world.ask("verify", world.name("shop/web:1"), "-n", namespace, "-o", "json")
        (image,) = ran.document["images"]
        assert (ran.code, sorted(each["name"] for each in image["policies"])) == (1, sorted(names))
    assert not [each for each in world.api.asked("trustpolicies") if "/namespaces/" not in each.path]


async def test_only_secrets_that_policies_name_are_read(world: QuickstartCluster) -> None:
    world.api.put("secrets", dict(policies.secret("keys", NAMESPACE, **{"cosign.pub": RELEASE.public_pem}).value))
    world.api.put("clustertrustpolicies", policy_with_key_reference("quickstart", "secretKeyRef"))
    assert (await world.ask("explain", world.name("shop/web:1"))).code == 0
    assert [each.path for each in world.api.asked("secrets")] == [f"/api/v1/namespaces/{NAMESPACE}/secrets/keys"]


async def test_a_key_in_a_forbidden_secret_is_undecided(world: QuickstartCluster) -> None:
    world.api.put("clustertrustpolicies", policy_with_key_reference("quickstart", "secretKeyRef"))
    world.api.faults["secrets"] = 403
    ran = await world.ask("explain", world.name("shop/web:1"))
    assert ran.code == 3
    text = " ".join(ran.out.replace("│", "").split())
    assert f"Secret {NAMESPACE}/keys may not be read by you (KeyUnavailable)" in text
    assert f"ask a user who may get Secret keys in namespace {NAMESPACE}" in text
    assert "--policy" in text
    ran = await world.ask("verify", world.name("shop/web:1"), "-o", "json")
    assert ran.document["result"] == "Undecided"


async def test_the_settings_of_the_installation_are_used(world: QuickstartCluster) -> None:
    world.api.delete("clustertrustpolicies", "quickstart")
    assert (await world.ask("verify", world.name("shop/unsigned:1"))).code == 0, "no policy is about it"
    world.install(unmatchedImages="Deny")
    ran = await world.ask("verify", world.name("shop/unsigned:1"))
    assert (ran.code, ran.err) == (1, "")


async def test_a_user_who_may_not_list_deployments_gets_the_settings(world: QuickstartCluster) -> None:
    world.api.faults["deployments"] = 403
    ran = await world.ask("verify", world.name("shop/web:1"))
    assert (ran.code, ran.err) == (0, "")


async def test_unreadable_settings_are_reported_with_the_flag_that_replaces_them(world: QuickstartCluster) -> None:
    world.api.faults["deployments"] = world.api.faults["validatingwebhookconfigurations"] = 403
    flags = ("--insecure-registry", world.registry.host)
    ran = await world.ask("verify", world.name("shop/web:1"), *flags)
    assert ran.code == 0
    text = " ".join(ran.out.split())
    assert (text.count("the settings of an installation could not be read"), "--config" in text, ran.err) == (1, True, "")


async def test_unreadable_exceptions_are_reported(world: QuickstartCluster) -> None:
    world.api.faults["trustexceptions"] = 403
    ran = await world.ask("verify", world.name("shop/unsigned:1"))
    assert ran.code == 1
    assert ("this could not be read: exceptions" in " ".join(ran.out.split()), ran.err) == (True, "")
    ran = await world.ask("verify", world.name("shop/web:1"))
    assert (ran.code, "exceptions" in ran.out + ran.err) == (0, False)


@pytest.mark.parametrize("command", ["explain", "verify"])
async def test_a_developer_without_rights_gets_one_error_and_is_not_told_to_log_in(
    world: QuickstartCluster, command: str
) -> None:
    for plural in ("clustertrustpolicies", "deployments", "validatingwebhookconfigurations"):
        world.api.faults[plural] = 403
    ran = await world.ask(command, world.name("shop/web:1"))
    assert (ran.code, ran.out) == (3, "")
    error, step = ran.err.splitlines()
    assert "rbac.explainers), or without the cluster --policy DIR, --key FILE" in error
    assert step.endswith("ask the platform team to run this command, or to give you this role")


@pytest.mark.parametrize(("status", "step"), [(401, "log in to the cluster"), (403, "if shop is not your namespace")])
async def test_only_rejected_credentials_need_a_login(world: QuickstartCluster, status: int, step: str) -> None:
    world.api.faults["trustpolicies"] = status
    ran = await world.ask("explain", world.name("shop/web:1"))
    assert (ran.code, f"next: {step}" in ran.err, "log in" in ran.err) == (3, True, status == 401)


async def test_another_namespace_is_not_suggested_to_a_user_who_has_chosen_one(world: QuickstartCluster) -> None:
    world.api.faults["trustpolicies"] = 403
    ran = await world.ask("explain", world.name("shop/web:1"), "-n", "bank")
    assert (ran.code, "next: ask an administrator of the cluster" in ran.err) == (3, True), ran.err


async def test_every_page_of_policies_is_read(world: QuickstartCluster) -> None:
    world.api.largest_page = 1
    strict = gates.policy("a-first", authorities=[gates.authority("other", OTHER)])
    world.api.put("clustertrustpolicies", strict)
    ran = await world.ask("verify", world.name("shop/web:1"), "-o", "json")
    assert [each["name"] for each in ran.document["images"][0]["policies"]] == ["a-first", "quickstart"]


async def test_each_manifest_is_evaluated_in_its_namespace(world: QuickstartCluster, tmp_path: Path) -> None:
    world.api.put(
        "trustpolicies", gates.policy("own", kind="TrustPolicy", namespace="lab", authorities=[gates.authority("o", OTHER)])
    )
    world.api.put("namespaces", {"metadata": {"name": "lab"}})
    spec = {"containers": [{"name": "web", "image": world.name("shop/web:1")}]}
    pods = [
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", **more}, "spec": spec}
        for more in ({}, {"namespace": "lab"})
    ]
    path = tmp_path / "pods.yaml"
    path.write_text(yaml.safe_dump_all(pods), encoding="utf-8")
    ran = await world.ask("verify", "-f", path, "-o", "json")
    assert [each["result"] for each in ran.document["images"]] == ["Pass", "Refused"]
    assert ran.document["cluster"]["namespaces"] == ["lab", "shop"]


async def test_tree_verifies_with_cluster_policies_and_works_without_a_cluster(
    world: QuickstartCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    ran = await world.ask("tree", world.name("shop/web:1"))
    assert ran.code == 0
    assert ran.lines[0] == f"verified with the policies of context here ({world.api.url})"
    assert "me (policy quickstart): verified" in ran.out
    await world.api.stop()
    assert (await world.ask("tree", world.name("shop/web:1"))).code == 3, "this cluster was asked for"
    monkeypatch.setenv("KUBECONFIG", str(world.kubeconfig))
    ran = await sigward("tree", world.name("shop/web:1"), "--insecure-registry", world.registry.host)
    assert ran.code == 0
    assert "nothing is verified, because the policies of the cluster could not be read" in ran.err


@pytest.mark.parametrize("command", ["explain", "verify"])
async def test_without_a_cluster_the_error_names_the_flags_to_use(command: str) -> None:
    ran = await sigward(command, "registry.example.com/shop/web:1")
    assert (ran.code, ran.out, len(ran.err.splitlines())) == (2, "", 1)
    for choice in ("--policy DIR", "--key FILE", "--certificate-identity", "--certificate-oidc-issuer", "~/.kube/config"):
        assert choice in ran.err


async def test_an_unreachable_cluster_or_missing_installation_is_reported_with_alternatives(
    world: QuickstartCluster,
) -> None:
    world.api.unknown |= {"clustertrustpolicies"}
    ran = await world.ask("explain", world.name("shop/web:1"))
    assert (ran.code, "Sigward is not installed in the cluster" in ran.err, "--key FILE" in ran.err) == (2, True, True)
    await world.api.stop()
    ran = await world.ask("explain", world.name("shop/web:1"))
    assert (ran.code, "did not respond" in ran.err, "--key FILE" in ran.err) == (3, True, True)
