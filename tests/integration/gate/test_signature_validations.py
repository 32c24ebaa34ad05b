"""`signature.validations`, with a running registry and the caches of a gate."""

import itertools
import random
from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.model.validity import format_time
from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import Report, Verdict
from controller.policy.compile.compiled import Snapshot
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import statement
from tests.support.drivers.gates import Clock, RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import T0, Identity
from tests.support.signers.keyless import trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore

SIGSTORE = PrivateSigstore()
OWNER = "https://github.com/acme"
OWN_REPOSITORY = f"signer.claims.sourceRepositoryURI == '{OWNER}/' + image.repository.split('/')[2]"
OWN_TAG = "signer.claims.sourceRepositoryRef == 'refs/tags/' + image.tag"
REVIEW = "https://example.com/review/v1"


class Shop:
    """An unsigned image, and a gate. All signatures have the identity of one reusable workflow."""

    def __init__(self, registry: FaultyRegistry, gate: RunningGate) -> None:
        self.registry, self.gate, self.signer = registry, gate, Signer(registry)
        self.image = ImageBuilder(registry).image("acme/web", "v1", content=b"web")

    def sign(self, caller: str = "web", tag: str = "v1", image: Image | None = None, kind: str = COSIGN_SIGN) -> None:
        image = image or self.image
        claims = {"sourceRepositoryURI": f"{OWNER}/{caller}", "sourceRepositoryRef": f"refs/tags/{tag}"}
        content = statement(kind, {}, image.digest)
        bundle = SIGSTORE.sign_statement(holder=SIGSTORE.holder(Identity(claims=claims)), content=content)
        self.signer.refer(image, SIGSTORE_BUNDLE, payloads.encode(bundle), {})

    def named(self, tag: str) -> str:
        return f"{self.image.repository}:{tag}@{self.image.digest}"

    async def report(self, policies: Snapshot, tag: str = "v1", workload: Workload | None = None) -> Report:
        return await self.gate.evaluate(self.named(tag), policies, workload=workload)


@pytest.fixture
async def shop(faulty_registry: FaultyRegistry) -> AsyncIterator[Shop]:
    async with RunningGate(local(faulty_registry.host), Clock(T0 + 3600), uses_hints=True) as gate:
        yield Shop(faulty_registry, gate)


def requiring(*expressions: str, authorities: Any = None, platforms: str = "Index", **rule: Any) -> Snapshot:
    signature = {"validations": [{"expression": expression} for expression in expressions], **rule}
    require = [{"name": "signed", "signature": signature}]
    document = policy(authorities=authorities or [trusting()], require=require, platforms=platforms)
    return snapshot(document, trust_root_of(SIGSTORE))


@pytest.mark.parametrize("seed", range(3))
async def test_no_result_is_reused_for_another_name_namespace_or_object(shop: Shop, seed: int) -> None:
    copy = ImageBuilder(shop.registry).image("acme/billing", "v1", content=b"web")
    assert copy.digest == shop.image.digest
    shop.sign()
    shop.signer.copy(shop.image, copy)
    policies = requiring(OWN_REPOSITORY, OWN_TAG, "namespace.name == 'shop'", "object.metadata.name == 'web'")
    requests = 2 * list(itertools.product((shop.image, copy), ("v1", "v2"), ("shop", "bank"), ("web", "other")))
    random.Random(seed).shuffle(requests)
    for image, tag, namespace, name in requests:
        workload = Workload(namespace, object={"metadata": {"name": name}})
        report = await shop.gate.evaluate(f"{image.repository}:{tag}@{image.digest}", policies, workload=workload)
        is_right = (image, tag, namespace, name) == (shop.image, "v1", "shop", "web")
        assert (report.passed, codes(report)) == ((True, []) if is_right else (False, ["ValidationFailed"]))


async def test_two_names_in_one_request_are_evaluated_separately(shop: Shop) -> None:
    shop.sign()
    names = [shop.named("v2"), shop.named("v1"), f"{shop.image.repository}@{shop.image.digest}"]
    assert [report.passed for report in await shop.gate.evaluate_all(names, requiring(OWN_TAG))] == [False, True, False]


@pytest.mark.slow
async def test_earlier_evidence_admits_in_an_outage_only_under_the_signed_name(shop: Shop) -> None:
    shop.sign(tag="v1")
    shop.sign(tag="v1.0")
    policies = requiring(OWN_TAG)
    assert (await shop.report(policies)).passed
    shop.gate.clock.pass_(3600)
    shop.registry.inject(faults.status(503))
    verdicts = [(await shop.report(policies, tag)).verdict for tag in ("v1", "v2", "v1.0")]
    assert [verdict is Verdict.DENY for verdict in verdicts] == [False, True, False]


async def test_one_signature_must_meet_all_rules_and_others_do_not_block(shop: Shop) -> None:
    shop.sign("web", "v0")
    shop.sign("billing", "v1")
    policies = requiring(OWN_REPOSITORY, OWN_TAG)
    assert codes(await shop.report(policies)) == ["ValidationFailed"]
    shop.sign("web", "v1")
    shop.gate.clock.pass_(3600)
    assert (await shop.report(policies)).verdict is Verdict.ALLOW


async def test_an_attestation_that_meets_the_rules_is_no_signature(shop: Shop) -> None:
    shop.sign("billing")
    shop.sign("web", kind=REVIEW)
    assert codes(await shop.report(requiring(OWN_REPOSITORY))) == ["ValidationFailed"]


async def test_only_signatures_that_meet_the_rules_count_towards_the_threshold(shop: Shop) -> None:
    keys = {name: signing_key(name) for name in ("ann", "bob")}
    for key in keys.values():
        shop.signer.sign(shop.image, key)
    rule: dict[str, Any] = {"authorities": [authority(*each) for each in keys.items()], "of": list(keys), "threshold": 2}
    assert (await shop.report(requiring("signer.authority != 'eve'", **rule))).passed
    assert codes(await shop.report(requiring("signer.authority != 'bob'", **rule))) == ["ThresholdNotMet"]


async def test_equal_authorities_with_other_names_share_no_result(shop: Shop) -> None:
    shop.signer.sign(shop.image, signing_key())
    for name in ("first", "second"):
        policies = requiring("signer.authority == 'first'", authorities=[authority(name, signing_key())])
        assert (await shop.report(policies)).passed is (name == "first")


async def test_the_signature_of_each_platform_must_meet_the_rules(shop: Shop) -> None:
    shop.image = ImageBuilder(shop.registry).index("acme/web", "v1")
    first, second = shop.image.platforms
    shop.sign(image=first)
    shop.sign("billing", image=second)
    assert (await shop.report(requiring(OWN_TAG, platforms="Each"))).passed
    assert codes(await shop.report(requiring(OWN_REPOSITORY, platforms="Each"))) == ["ValidationFailed"]


@pytest.mark.parametrize(
    ("expression", "code"),
    [
        ("signer.claims.buildTrigger != 'pull_request'", "ExpressionFailed"),
        ("image.repository.split('/')[9] != ''", "ExpressionFailed"),
        ("request.userInfo.username != 'eve'", "ExpressionFailed"),
        ("dyn(signer.key)", "ExpressionFailed"),
        ("lists.range(900).all(a, lists.range(900).all(b, b >= 0))", "LimitExceeded"),
    ],
)
async def test_an_error_never_counts_as_true(shop: Shop, expression: str, code: str) -> None:
    shop.sign()
    report = await shop.report(requiring("true", expression))
    assert (report.verdict, codes(report)) == (Verdict.DENY, [code])


async def test_a_result_that_depends_on_the_time_expires(shop: Shop) -> None:
    shop.sign()
    policies = requiring(f"now < timestamp('{format_time(shop.gate.clock() + 1)}')")
    assert (await shop.report(policies)).passed
    shop.gate.clock.pass_(Limits().expression_now + 1)
    assert codes(await shop.report(policies)) == ["ValidationFailed"]


async def test_the_validations_of_an_attestation_read_the_claims(shop: Shop) -> None:
    shop.sign(kind=REVIEW)
    require = [{"name": "reviewed", "attestation": {"predicateType": REVIEW, "validations": [{"expression": OWN_TAG}]}}]
    policies = snapshot(policy(authorities=[trusting()], require=require), trust_root_of(SIGSTORE))
    assert [(await shop.report(policies, tag)).passed for tag in ("v1", "v2")] == [True, False]


@pytest.mark.parametrize(
    ("expression", "words"),
    [
        ("!has(signer.claims.sourceRepositoryUri)", "sourceRepositoryURI (did you mean it?)"),
        ("predicate.approved", "does not compile"),
    ],
)
def test_a_rule_that_cannot_work_makes_the_policy_invalid(expression: str, words: str) -> None:
    reason = str(requiring(expression).policies[0].invalid_reason)
    assert "spec.require[0].signature.validations[0].expression" in reason
    assert words in reason


def test_the_operator_keeps_the_fields_that_the_rules_read() -> None:
    (compiled,) = requiring("object.metadata.name == namespace.labels['app']").policies
    assert compiled.object_paths == {("metadata", "name")}
    assert compiled.cel_variables == {"object", "namespace.labels"}
