"""Attacks on a replica in a cluster (rows 27, 30, 34, 39 and 40); other attack tests are in the file of their feature."""

import json
from collections.abc import Iterator

import pytest

from controller.base.settings import Limits
from controller.tools.demo.request_log import Kind
from tests.e2e.background import Loop
from tests.e2e.objects import pod
from tests.e2e.processes import until
from tests.e2e.replicas import Installation, Replica
from tests.e2e.shop import Shop
from tests.support.builders.reviews import UID
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.admission_bypass import REFUSED, UNANSWERABLE
from tests.support.servers import faults
from tests.support.servers.servers import Recorder
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.e2e


def codes(replica: Replica, shop: Shop) -> set[str]:
    """The reason codes of the last decision in the namespace."""
    (image, *_) = replica.audit(shop.namespace)[-1]["images"]
    found = {reason["code"] for policy in image["policies"] for reason in policy.get("reasons", [])}
    return found | ({image["reason"]["code"]} if "reason" in image else set())


def test_an_invalid_policy_denies_the_images_that_it_matches(
    shop: Shop, installation: Installation, replica: Replica
) -> None:
    """Row 39: the policy was written without the webhook, as by an older version or a restored backup."""
    good = shop.signed()
    shop.enforce()
    installation.pause()
    try:
        bill = [{"name": "bill", "sbom": {"packages": {"denny": ["pkg:npm/x"]}}}]
        shop.cluster.apply(shop.corp(require=bill))
    finally:
        installation.configure()
    message = shop.settles(good, admitted=False)
    assert "policy corp" in message
    assert "denny" in message
    assert codes(replica, shop) == {"InvalidPolicy"}
    shop.cluster.kubectl("delete", "ctp", "corp")
    shop.settles(good, admitted=True)


HUGE = b'{"request": {"uid": "' + b"x" * Limits().review_bytes + b'"}}'


@pytest.mark.parametrize("path", ["/validate", "/mutate"])
def test_a_malformed_review_gets_no_admission_response(installation: Installation, replica: Replica, path: str) -> None:
    """Row 27: any client of the Service can send such a request. The API server refuses for any status except 200."""
    sent = {**UNANSWERABLE, "huge": HUGE}
    assert {name: installation.send(path, raw)[0] for name, raw in sent.items()} == dict.fromkeys(sent, 400)
    assert replica.ready() == ""


def test_an_ambiguous_review_is_denied_with_its_uid(installation: Installation, replica: Replica) -> None:
    """Row 27: a null object, the wrong kind, a duplicate image or a duplicate operation."""
    for name, (raw, reason) in REFUSED.items():
        status, text = installation.send("/validate", raw)
        assert status == 200, f"{name}: {text}"
        response = json.loads(text)["response"]
        assert (response["uid"], response["allowed"]) == (UID, False), name
        assert reason in response["status"]["message"]
    assert replica.ready() == ""


@pytest.fixture
def internal_service(loop: Loop) -> Iterator[Recorder]:
    """A service on the node. No registry may cause a request to it."""
    recorder = Recorder(body=b'{"token": "t"}')
    loop.run(recorder.__aenter__())
    yield recorder
    loop.run(recorder.__aexit__(None, None, None))


@pytest.mark.parametrize("attack", ["redirect", "realm"])
def test_a_registry_cannot_redirect_to_an_internal_service(
    shop: Shop, replica: Replica, internal_service: Recorder, attack: str
) -> None:
    """Row 30 (CVE-2026-24117 and kin)."""
    image = shop.signed(f"shop/{attack}")
    shop.enforce()
    fault = (
        faults.redirect(internal_service.url) if attack == "redirect" else faults.challenge(f"{internal_service.url}/token")
    )
    met = shop.registry.inject(fault, path=f"/shop/{attack}/")
    message = shop.refuse("led", f"{image.reference}@{image.digest}")
    assert f"does not call {internal_service.host}, because its address is not public" in message
    assert codes(replica, shop) == {"AddressNotAllowed"}
    assert met.hits > 0
    assert len(internal_service.requests) == 0


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_a_reference_to_an_internal_address_is_not_requested(
    shop: Shop, replica: Replica, internal_service: Recorder, host: str
) -> None:
    """Row 40: a service on the node. `tests/unit/registry/test_addresses.py` covers the remaining internal addresses."""
    shop.enforce(policy("all", authorities=[authority("release", signing_key("release"))]))
    done = shop.create("inside", f"{internal_service.host.replace('127.0.0.1', host)}/shop/web:1")
    assert done.returncode != 0
    assert codes(replica, shop) == {"AddressNotAllowed"}


def test_a_slow_registry_is_named_before_the_api_servers_timeout(shop: Shop, replica: Replica) -> None:
    """Row 34 (Kyverno 5714)."""
    image = shop.signed("shop/slow")
    shop.enforce()
    shop.registry.inject(faults.hang(), Kind.REFERRERS, Kind.MANIFEST, path="/shop/slow/")
    message = shop.refuse("slow", f"{image.reference}@{image.digest}")
    assert f"no response in time from {shop.registry.host}" in message
    assert codes(replica, shop) == {"Deadline"}
    shop.registry.heal()
    until(lambda: shop.create("slow", f"{image.reference}@{image.digest}", "--dry-run=server").returncode == 0, "remembered")


def test_a_pod_in_an_excluded_namespace_is_not_verified(shop: Shop) -> None:
    bad = shop.unsigned()
    shop.enforce()
    done = shop.cluster.create(pod("system", "kube-system", bad), "--dry-run=server")
    assert done.returncode == 0, done.stderr
