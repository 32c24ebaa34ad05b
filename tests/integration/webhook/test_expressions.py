"""Expressions in the webhook, about the namespace, user, operation and object of a review."""

from pathlib import Path
from typing import Any

import pytest

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
TYPE = "https://acme.example/review/v1"


def labeled(name: str, **labels: str) -> dict[str, Any]:
    annotations = {"owner": f"{name} team"}
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": labels, "annotations": annotations},
    }


SPACES = {"ns-prod": labeled("prod", tier="prod", team="shop"), "ns-dev": labeled("dev", tier="dev", team="lab")}


def conditional(*expressions: str) -> dict[str, Any]:
    conditions = [{"name": f"c{number}", "expression": text} for number, text in enumerate(expressions)]
    return policy(authorities=[authority("release", RELEASE)], match={"images": ["*/**"], "matchConditions": conditions})


async def ask(webhook: Webhook, image: str, place: str, *, kind: str = "Pod", **request: Any) -> Response:
    document = workload(kind, pod_spec(image), namespace=place, labels={"app": "web"})
    return await webhook.validate(review(document, namespace=place, **request))


@pytest.mark.parametrize("kind", ["Pod", "Deployment", "CronJob"])
async def test_a_condition_uses_the_labels_of_the_namespace(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, kind: str
) -> None:
    image = str(images.image("shop/web", "1").reference)
    corp = conditional("namespace.labels['tier'] == 'prod'", "namespace.annotations.owner.endsWith('team')")
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        refused = await ask(webhook, image, "prod", kind=kind)
        assert not refused.allowed
        assert '- it has no signature by "release" (policy corp, requirement "signed")' in refused.message
        assert (await ask(webhook, image, "dev", kind=kind)).allowed
        assert not (await ask(webhook, image, "unknown", kind=kind)).allowed


async def test_conditions_use_the_request_and_the_object(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    image = str(images.image("shop/web", "1").reference)
    corp = conditional(
        "!(request.userInfo.username == 'restore' && 'system:masters' in request.userInfo.groups)",
        "request.operation != 'UPDATE' || request.subResource == 'ephemeralcontainers' || request.dryRun",
        "!has(object.metadata.annotations) && request.kind.kind == object.kind && image.tag == '1'",
    )
    restorer = {"username": "restore", "groups": ["system:masters"]}
    old = workload("Pod", pod_spec("x:1"))
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        assert not (await ask(webhook, image, "prod")).allowed
        assert (await ask(webhook, image, "prod", userInfo=restorer)).allowed
        assert not (await ask(webhook, image, "prod", userInfo={**restorer, "groups": []})).allowed
        assert (await ask(webhook, image, "prod", operation="UPDATE", old=old)).allowed
        assert not (await ask(webhook, image, "prod", operation="UPDATE", old=old, dryRun=True)).allowed
        assert (await ask(webhook, image.replace(":1", ":2"), "prod")).allowed


async def test_a_failed_validation_denies_with_the_message_of_the_policy(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    reviewers = [{"team": "shop", "name": "ann"}]
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={"author": "bob", "reviewers": reviewers})
    rule = {
        "expression": "predicate.reviewers.exists(r, r.team == namespace.labels['team'] && r.name != predicate.author)",
        "message": "nobody of the team that runs it has reviewed it",
    }
    corp = policy(
        authorities=[authority("ci", RELEASE)],
        require=[{"name": "reviewed", "attestation": {"predicateType": TYPE, "validations": [rule]}}],
    )
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        assert (await ask(webhook, str(image.reference), "prod")).allowed
        refused = await ask(webhook, str(image.reference), "dev")
        assert not refused.allowed
        assert '- nobody of the team that runs it has reviewed it (policy corp, requirement "reviewed")' in refused.message
        for secret in ("ann", "bob", "lab"):  # the message must not contain values of the predicate
            assert f"'{secret}'" not in refused.message
            assert f" {secret} " not in refused.message


async def test_validations_see_the_verified_type_subject_and_signer(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """Validations see only verified data: type, subject and signer come from the signed bytes."""
    image = images.image("shop/web", "1")
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate='{"ok": true}')
    rules = [
        {"expression": f"statement.predicateType == '{TYPE}' && statement.type.startsWith('https://in-toto.io/Statement/')"},
        {"expression": "statement.subject.exists(s, 'sha256:' + s.digest.sha256 == image.digest)"},
        {"expression": f"signer.authority == 'ci' && signer.key == '{RELEASE.fingerprint}' && signer.issuer == ''"},
        {"expression": "predicate.ok"},  # the predicate is a string that contains JSON
    ]
    corp = policy(
        authorities=[authority("ci", RELEASE)],
        require=[{"name": "ok", "attestation": {"predicateType": TYPE, "validations": rules}}],
    )
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        response = await ask(webhook, str(image.reference), "prod")
    assert (response.allowed, response.message) == (True, "")


async def test_functions_of_kubernetes_decide_conditions_and_validations(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    good = {"source": "https://git.example/shop", "builder": "v2.10"}
    changes: list[dict[str, Any]] = [
        {},
        {"source": "https://git.example@other.example/"},
        {"builder": "v2.8"},
        {"scores": [1, 9.8]},
    ]
    rules = [
        "url(predicate.source).getHost() == 'git.example'",
        "semver(predicate.builder, true).isGreaterThan(semver('2.9.0'))",
        "predicate.?scores.orValue([0]).max() < 7",
    ]
    corp = conditional("namespace.labels[?'tier'].orValue('prod').upperAscii() == 'PROD'")
    attestation = {"predicateType": TYPE, "validations": [{"expression": rule} for rule in rules]}
    corp["spec"]["require"] = [{"name": "built", "attestation": attestation}]
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        for number, change in enumerate(changes):
            image = images.image(f"shop/web{number}", "1")
            signer.attest(image, RELEASE, predicate_type=TYPE, predicate=good | change)
            response = await ask(webhook, str(image.reference), "prod")
            assert (response.allowed, "that meets this rule" in response.message) == (not change, bool(change))
            assert (await ask(webhook, str(image.reference), "dev")).allowed


async def test_a_result_for_an_optional_field_is_not_reused_for_other_values(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1")
    signer.attest(image, RELEASE, predicate_type=TYPE, predicate={"team": "shop"})
    rule = {"expression": "object.?owner.?team.orValue('shop') == predicate.team"}
    corp = policy(
        authorities=[authority("ci", RELEASE)],
        require=[{"name": "owned", "attestation": {"predicateType": TYPE, "validations": [rule]}}],
    )
    pod = workload("Pod", pod_spec(str(image.reference)), namespace="prod")
    async with Webhook(tmp_path / "app", {"corp": corp, **SPACES}, local(registry.host)) as webhook:
        for owner, allowed in ((None, True), ("lab", False), ({"team": "shop"}, True), ({"team": "lab"}, False)):
            assert (await webhook.validate(review({**pod, "owner": owner}, namespace="prod"))).allowed is allowed
