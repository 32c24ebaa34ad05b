"""The resource definitions in a real API server: short names, examples and schema validation."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.policy.api.field_types import Mode
from controller.tools.publishers.entries import read_publishers
from controller.tools.publishers.policy import policy_of
from tests.e2e.cluster import Cluster
from tests.e2e.replicas import VALIDATING, Installation
from tests.support.builders.policies import authority_for, exception, policy_document, spec
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).parents[2]
EXAMPLES = sorted((ROOT / "policies").glob("*/*.yaml"))
GOOD = policy_document(spec(authority_for("release")), "e2e").value


@pytest.fixture(scope="module", autouse=True)
def without_webhook(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[None]:
    """Remove the webhooks, so that only the resource definitions validate objects."""
    if not cluster.kubectl("get", VALIDATING, "sigward-system", "--ignore-not-found").stdout:
        yield
        return
    installation: Installation = request.getfixturevalue("installation")
    installation.pause()
    yield
    installation.configure()


def named(document: Any, name: str) -> dict[str, Any]:
    metadata = {key: value for key, value in document["metadata"].items() if key != "creationTimestamp"}
    return {**document, "metadata": {**metadata, "name": name}}


def test_an_exception_keeps_a_null_in_place_of_its_digests(cluster: Cluster, namespace: str) -> None:
    """If the API server dropped it, the webhook would see an exception for the whole repository."""
    match = {"images": ["registry.example.com/shop/web"], "namespaces": ["shop"], "digests": None}
    text = yaml.safe_dump(named(exception(match=match).value, namespace))
    created = cluster.kubectl("create", "--dry-run=server", "-o", "yaml", "-f", "-", stdin=text)
    assert yaml.safe_load(created.stdout)["spec"]["match"] == match


def test_resources_are_listed_by_their_short_names(cluster: Cluster, namespace: str) -> None:
    cluster.apply(named(GOOD, namespace), named(exception().value, namespace))
    columns = cluster.kubectl("get", "ctp", namespace).stdout.split()
    assert columns[:5] == ["NAME", "MODE", "READY", "FAILING", "UNDECIDED"]
    assert cluster.kubectl("get", "tx", namespace).stdout.split()[:4] == ["NAME", "EXPIRES", "OWNER", "READY"]
    assert cluster.kubectl("-n", namespace, "get", "tp").stderr.startswith("No resources found")
    assert "clustertrustpolicy.sigward.dev" in cluster.kubectl("get", "sigward", "-o", "name").stdout
    cluster.kubectl("delete", "ctp,tx", namespace)


@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_every_example_passes_the_dry_run_of_the_server(cluster: Cluster, path: Path) -> None:
    done = cluster.kubectl("create", "--dry-run=server", "-f", str(path), check=False)
    assert done.returncode == 0, done.stderr


BOTH = {"pem": signing_key().public_pem, "secretKeyRef": {"namespace": "sec", "name": "keys", "key": "pub"}}
REFUSED: list[tuple[dict[str, Any], str]] = [
    ({"spec": {**GOOD["spec"], "mode": "Strict"}}, "spec.mode"),
    ({"spec": {**GOOD["spec"], "require": []}}, "spec.require"),
    ({"spec": {**GOOD["spec"], "authorities": [{"name": "a"}]}}, "exactly one of keys, keyless, x509, openpgp"),
    (
        {"spec": spec(authority_for("a"), authority_for("b"))},
        "`require` can only be left out if the policy has a single authority",
    ),
    ({"spec": {"match": {"images": ["*/**"]}}}, "at least one authority, `require` or `revoked`"),
    (
        {"spec": spec(authority_for("a"), require=[{"name": "s", "signature": {"of": ["b"]}}])},
        "must be an authority of this policy",
    ),
    (
        {
            "spec": spec(
                {"name": "a", "keys": [{"pem": signing_key().public_pem, "secretKeyRef": {"name": "x", "key": "pub"}}]}
            )
        },
        "exactly one of pem, secretKeyRef, configMapKeyRef",
    ),
]


@pytest.mark.parametrize(("change", "message"), REFUSED, ids=[message for _, message in REFUSED])
def test_the_schema_refuses_invalid_fields(cluster: Cluster, change: dict[str, Any], message: str) -> None:
    done = cluster.create({**named(GOOD, "refused"), **change}, "--dry-run=server")
    assert done.returncode != 0
    assert message in done.stderr


def test_a_misspelled_field_is_stored_for_the_webhooks_validation(cluster: Cluster) -> None:
    """Pruning would silently drop the restriction. Kept, the webhook refuses the policy, or the policy denies its images."""
    bill = {"name": "bill", "sbom": {"packages": {"denny": ["pkg:npm/x"]}}}
    document = named({**GOOD, "spec": {**GOOD["spec"], "require": [bill]}}, "misspelled")
    done = cluster.create(document, "--dry-run=server", "-o", "json")
    assert done.returncode == 0, done.stderr
    kept = yaml.safe_load(done.stdout)
    assert kept["spec"]["require"][0]["sbom"]["packages"] == {"denny": ["pkg:npm/x"]}


def test_an_exception_needs_both_lists_and_no_entry_beside_a_star(cluster: Cluster) -> None:
    good = named(exception().value, "refused")
    for change, message in (
        ({"policies": ["*", "corp"]}, "so it must be the only entry"),
        ({"requirements": []}, "spec.requirements"),
    ):
        done = cluster.create({**good, "spec": {**good["spec"], **change}}, "--dry-run=server")
        assert done.returncode != 0
        assert message in done.stderr


def test_the_policies_of_all_publishers_pass_the_dry_run_of_the_server(cluster: Cluster) -> None:
    policies = yaml.safe_dump_all(policy_of(publisher, Mode.ENFORCE) for publisher in read_publishers().values())
    stored = cluster.kubectl("create", "--dry-run=server", "--validate=strict", "-o", "yaml", "-f", "-", stdin=policies)
    assert stored.stdout.count("claimPatterns:") == policies.count("claimPatterns:") > 0
