"""A refused user runs the `sigward explain` command of the refusal, which reads policies, keys and settings under RBAC."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.objects import workload_object
from tests.e2e.processes import until
from tests.e2e.shop import RELEASE, Shop
from tests.support.builders.policies import config_map, secret
from tests.support.builders.reviews import pod_spec
from tests.support.drivers.commandline import run
from tests.support.drivers.gates import policy

pytestmark = pytest.mark.e2e


@pytest.fixture
def developer(shop: Shop) -> Iterator[Path]:
    """A kubeconfig with read access to everything except Secrets and exceptions."""
    binding = f"{shop.namespace}-developer"
    kubeconfig = shop.cluster.service_account(shop.namespace, "developer")
    account = f"--serviceaccount={shop.namespace}:developer"
    shop.cluster.kubectl("create", "clusterrolebinding", binding, "--clusterrole=view", account)
    user = f"system:serviceaccount:{shop.namespace}:developer"
    until(lambda: shop.cluster.may(user, "list", "clustertrustpolicies"), "the aggregated role")
    yield kubeconfig
    shop.cluster.kubectl("delete", "clusterrolebinding", binding)


def referring(shop: Shop, kind: str) -> dict[str, Any]:
    ref = {"namespace": shop.namespace, "name": "keys", "key": "pub"}
    return shop.corp(authorities=[{"name": "me", "keys": [{kind: ref}]}])


def test_explain_for_the_image_of_a_refusal_gives_the_webhooks_verdict(shop: Shop, developer: Path) -> None:
    signed = shop.signed()
    shop.cluster.apply(dict(config_map("keys", shop.namespace, pub=RELEASE.public_pem).value))
    shop.enforce(referring(shop, "configMapKeyRef"))
    shop.settles(signed, admitted=True)
    deployment = workload_object("Deployment", shop.namespace, pod_spec(str(shop.unsigned().reference)), "web")
    message = shop.cluster.apply(deployment, check=False).stderr
    refused = re.search(r"Sigward refused (\S+) ", message)
    assert refused is not None, message
    flags = ("-n", shop.namespace, "--kubeconfig", developer)
    ran = run("explain", refused[1], *flags)
    assert ran.code == 1, ran.err
    assert f"namespace {shop.namespace}" in ran.lines[0]
    assert "expected  a signature by me (key SHA256:" in ran.out
    assert run("explain", signed.reference, *flags).code == 0


def test_a_key_in_a_secret_needs_permission_to_read_it(shop: Shop, developer: Path) -> None:
    signed = shop.signed()
    shop.cluster.apply(dict(secret("keys", shop.namespace, pub=RELEASE.public_pem).value))
    shop.enforce(referring(shop, "secretKeyRef"))
    ran = run("explain", signed.reference, "-n", shop.namespace, "--kubeconfig", developer)
    assert ran.code == 3
    assert "(KeyUnavailable)" in ran.out
    assert f"ask a user who may get Secret keys in namespace {shop.namespace}" in " ".join(ran.out.split())
    ran = run("explain", signed.reference, "-n", shop.namespace, "--kubeconfig", shop.cluster.kubeconfig)
    assert (ran.code, ran.err) == (0, "")
    assert "Enforcement:" not in ran.out  # the chart's webhook configuration receives every Pod of this namespace


def test_a_namespaced_policy_applies_in_its_namespace_only(shop: Shop) -> None:
    signed = shop.signed()
    listed = [{"name": "listed", "digests": [f"sha256:{'0' * 64}"]}]
    own = policy("own", kind="TrustPolicy", namespace=shop.namespace, require=listed)
    shop.cluster.apply(shop.corp(), own)
    shop.settles(signed, admitted=False)
    for namespace, code in ((shop.namespace, 1), ("default", 0)):
        assert run("verify", signed.reference, "-n", namespace, "--kubeconfig", shop.cluster.kubeconfig).code == code
