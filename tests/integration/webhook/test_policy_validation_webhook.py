"""The `/policies` endpoint validates Sigward's resources when they are written, and names the invalid field."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, Settings
from tests.support.builders.policies import HOUR, NOON, outage_exception
from tests.support.builders.reviews import review
from tests.support.drivers.gates import Clock, authority, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.signers.keys import signing_key

CORP = policy(authorities=[authority("release", signing_key("release"))])
OWN = policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("release", signing_key("release"))])

MANY = [
    {"name": name, "keys": [{"secretKeyRef": {"name": f"{name}{number}", "key": "k"}} for number in range(17)]}
    for name in ("release", "dev")
]
EITHER = [{"name": "signed", "signature": {"of": ["release", "dev"]}}]


@pytest.fixture
async def webhook(tmp_path: Path) -> AsyncIterator[Webhook]:
    settings = Settings(limits=Limits(lame_duck=0, policies_per_namespace=1))
    async with Webhook(tmp_path / "app", {"corp": CORP, "own": OWN}, settings, Clock(NOON + HOUR)) as running:
        yield running


async def applied(webhook: Webhook, document: dict[str, Any], **request: Any) -> Response:
    return await webhook.apply(review(document, name=document["metadata"]["name"], **request))


def changed(document: dict[str, Any], **spec: Any) -> dict[str, Any]:
    return {**document, "spec": {**document["spec"], **spec}}


async def test_a_valid_resource_is_admitted(webhook: Webhook) -> None:
    root = {**policy("own-root", kind="TrustRoot"), "spec": {"inline": "{}"}}
    for document in (CORP, {**OWN, "metadata": {"name": "own", "namespace": "other"}}, outage_exception()):
        response = await applied(webhook, document)
        assert (response.allowed, response.message) == (True, "")
    assert not (await applied(webhook, root)).allowed


@pytest.mark.parametrize(
    ("document", "message"),
    [
        (changed(CORP, packages={"denny": ["x"]}), "spec.packages"),
        (
            changed(CORP, require=[{"name": "bill", "sbom": {"packages": {"denny": ["pkg:npm/x@1"]}}}]),
            "spec.require[0].sbom.packages.denny",
        ),
        (changed(CORP, authorities=[{"name": "release", "keys": [{"pem": "no key"}]}]), "spec.authorities[0].keys[0].pem"),
        (changed(CORP, match={"images": ["icr.io"]}), "spec.match.images[0]"),
        (changed(OWN, match={"images": ["*/**"], "namespaceSelector": {}}), "spec.match.namespaceSelector"),
        (
            changed(CORP, authorities=[{"name": "ci", "keyless": {"trustRoot": "public-good", "identities": [
                {"issuer": {"exact": "https://issuer"}, "subject": {"regex": "("}}]}}]),
            "spec.authorities[0].keyless.identities[0].subject.regex",
        ),
        (outage_exception(expiresAt="2027-02-15T08:00:00Z"), "spec.expiresAt"),
        (outage_exception(policies=[]), "spec.policies"),
        (changed(OWN, authorities=MANY, require=EITHER), "spec.authorities: namespace shop names too many Secrets"),
        ({**CORP, "kind": "TrustPolicies"}, "no such kind"),
        ({**CORP, "apiVersion": "sigward.dev/v2"}, "no such kind"),
        ({**CORP, "sepc": {}}, "sepc"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)  # fmt: skip
@pytest.mark.parametrize("operation", ["CREATE", "UPDATE"])
async def test_an_invalid_resource_is_denied_with_the_name_of_the_field(
    webhook: Webhook, document: dict[str, Any], message: str, operation: str
) -> None:
    old = {**document, "spec": {}} if operation == "UPDATE" else None
    response = await applied(webhook, document, operation=operation, old=old)
    assert (response.status, response.allowed) == (200, False)
    assert message in response.message
    assert response.message.startswith(f"{document['kind']} {document['metadata']['name']}: ")
    assert webhook.audit_lines[-1]["verdict"] == "Deny"


def keyless(name: str, **root: str) -> dict[str, Any]:
    identity = {"issuer": {"exact": "https://i"}, "subject": {"exact": "s"}}
    return {"name": name, "keyless": {"trustRoot": "public-good", "identities": [identity], **root}}


RELEASE, COPY = (authority(name, signing_key("release")) for name in ("release", "copy"))
SIGNED = {"name": "signed", "signature": {"of": ["release"]}}
SHA = f"SHA256:{signing_key('release').fingerprint[:12]}…"
UNUSED = "no requirement uses this authority, so its signatures have no effect"
TWICE_KEY = f"two authorities trust the same key, which counts as a single signer for both ({SHA}, also in release)"
TWICE_NAME = (
    "two authorities trust the same identity, which counts as a single signer for both (s of https://i, also in release)"
)
PROBABLY_NOT_MEANT = [
    ([RELEASE, authority("idle", signing_key("idle"))], [f"{UNUSED} (idle)"]),
    ([RELEASE, COPY], [f"{UNUSED} (copy)", TWICE_KEY]),
    ([keyless("release"), keyless("ci")], [f"{UNUSED} (ci)", TWICE_NAME]),
    ([keyless("release"), keyless("ci", trustRoot="written-later")], [f"{UNUSED} (ci)"]),
    ([RELEASE], []),
]


@pytest.mark.parametrize(
    ("authorities", "warnings"), PROBABLY_NOT_MEANT, ids=["unused", "key", "identity", "two roots", "nothing"]
)
async def test_a_probable_mistake_is_admitted_with_a_warning(
    webhook: Webhook, authorities: list[dict[str, Any]], warnings: list[str]
) -> None:
    document = changed(CORP, authorities=authorities, require=[SIGNED])
    response = await applied(webhook, document)
    shown = [f"ClusterTrustPolicy corp: spec.authorities[1]: {warning}" for warning in warnings]
    assert (response.allowed, response.warnings) == (True, shown)
    assert not (
        await applied(webhook, document, operation="UPDATE", old=document)
    ).warnings  # the update does not change the spec


async def test_metadata_of_a_stored_invalid_policy_may_change_and_it_may_be_deleted(webhook: Webhook) -> None:
    broken = changed(CORP, packages={"denny": []})
    labeled = {
        **broken,
        "metadata": {**broken["metadata"], "labels": {"team": "shop"}, "deletionTimestamp": "2027-01-15T08:00:00Z"},
    }
    assert (await applied(webhook, labeled, operation="UPDATE", old=broken)).allowed
    assert (await applied(webhook, {**labeled, "status": {"conditions": []}}, operation="UPDATE", old=broken)).allowed
    assert (await webhook.apply(review(None, operation="DELETE", old=broken))).allowed
    slipped = {**labeled, "packages": {"deny": ["pkg:npm/x"]}}
    assert not (await applied(webhook, slipped, operation="UPDATE", old=broken)).allowed


async def test_a_policy_over_the_namespace_limit_is_denied(webhook: Webhook) -> None:
    second = {**OWN, "metadata": {"name": "second", "namespace": "shop"}}
    response = await applied(webhook, second)
    assert not response.allowed
    assert "no additional TrustPolicy is allowed in namespace shop: expected at most 1" in response.message
    assert (await applied(webhook, changed(OWN, mode="Warn"), operation="UPDATE", old=OWN)).allowed


async def test_a_policy_may_name_a_trust_root_that_does_not_exist_yet(webhook: Webhook) -> None:
    keyless = {"trustRoot": "ours", "identities": [{"issuer": {"exact": "https://i"}, "subject": {"exact": "s"}}]}
    assert (await applied(webhook, changed(CORP, authorities=[{"name": "ci", "keyless": keyless}]))).allowed


async def test_malformed_reviews_are_refused(webhook: Webhook) -> None:
    response = await webhook.apply(b"{}")
    assert response.status == 400
    other_kind = review(CORP)
    other_kind["request"]["object"] = {**CORP, "kind": "TrustRoot"}
    response = await webhook.apply(other_kind)
    assert (response.status, response.allowed) == (200, False)


async def test_a_policy_that_exceeds_a_limit_of_its_namespace_is_denied_with_the_limit(tmp_path: Path) -> None:
    """Stored policies count towards the limit. An update that uses less is allowed even above the limit."""
    refs = [{"name": f"k{number}", "secretKeyRef": {"name": f"s{number}", "key": "k"}} for number in range(3)]
    rules = [{"name": "r", "attestation": {"predicateType": "https://a.example/t", "validations": [{"expression": "true"}]}}]
    stored = changed(OWN, authorities=[{"name": "release", "keys": refs}], require=rules)
    second = {**OWN, "metadata": {"name": "second", "namespace": "shop"}}
    more = [{"name": "release", "keys": [{"secretKeyRef": {"name": "another", "key": "k"}}]}]
    asked = (
        ({"trust_policy_bytes_per_namespace": 600}, second, "spec: namespace shop has too many bytes of TrustPolicies"),
        ({"expressions_per_namespace": 7}, changed(second, require=rules), "spec: namespace shop has too many characters"),
        (
            {"referenced_objects_per_namespace": 3},
            changed(second, authorities=more),
            "spec.authorities: namespace shop names",
        ),
    )
    for number, (limit, document, message) in enumerate(asked):
        settings = Settings(limits=Limits(lame_duck=0, **limit))
        async with Webhook(tmp_path / str(number), {"own": stored}, settings, Clock(NOON + HOUR)) as running:
            response = await applied(running, document)
            assert (response.allowed, response.message.startswith(f"TrustPolicy second: {message}")) == (False, True), (
                response.message
            )
            assert (await applied(running, {**document, "metadata": {"name": "second", "namespace": "bank"}})).allowed
            assert (await applied(running, changed(stored, mode="Warn"), operation="UPDATE", old=stored)).allowed
