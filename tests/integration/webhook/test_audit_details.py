"""The audit line names the signers, the version of the policy and the feed on which a decision rested."""

from typing import Any

import pytest

from controller.base.model.reference import Digest
from controller.base.model.validity import format_time
from controller.gate.admission.subject import Workload
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import CYCLONEDX, OPENVEX, VULN
from controller.policy.compile import compile_policies
from controller.policy.compile.cache import CompilationCache
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from controller.webhook.audit_lines import PolicyDetails
from tests.support.advisories import feed_of, osv_record
from tests.support.builders import scans
from tests.support.builders.feeds import loaded_feed
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.drivers.gates import START, RunningGate, authority, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.slow

RELEASE, OTHER = signing_key("release"), signing_key("other")


def signer(key: SigningKey, *requirements: str) -> dict[str, Any]:
    digest = Digest.of(key.public_der)
    return {"id": f"key:{digest}", "key": str(digest), "requirements": list(requirements)}


async def test_cached_results_and_earlier_evidence_name_the_versions_in_force(faulty_registry: FaultyRegistry) -> None:
    image, signing = ImageBuilder(faulty_registry).image("shop/web", "1"), Signer(faulty_registry)
    signing.sign(image, RELEASE)
    signing.sign(image, OTHER)
    signing.attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=syft_cyclonedx("koa@2.0.0"))
    corp = policy(
        authorities=[authority("release", RELEASE)],
        require=[{"name": "signed", "signature": {}}, {"name": "clean", "sbom": {"advisories": ["daily"]}}],
        mode="Warn",
        namespaceModes=[{"namespaces": ["shop"], "mode": "Enforce"}],
    )
    record, cache, details = osv_record("MAL-1", "npm", "worm"), CompilationCache(), PolicyDetails()
    # The spec stays the same, as after a change that was taken back, or a deletion and a new creation.
    versions = [("a", 1, START - 60), ("a", 3, START - 60), ("b", 3, START - 60), ("b", 3, START)]
    async with RunningGate(local(faulty_registry.host)) as gate:
        for number, (uid, generation, built_at) in enumerate(versions, 1):
            own = Document({**corp, "metadata": {"name": "corp", "uid": uid, "generation": generation}})
            policies = compile_policies(
                [own, *loaded_feed(record, built_at=built_at)], number, gate.settings.limits, cache=cache
            )
            new, cached = [
                details.of(await gate.evaluate(image.pinned, policies, workload=Workload("shop"))) for _ in range(2)
            ]
            assert cached is new
            feed = {"name": "daily", "digest": feed_of(record, built_at=built_at).digest, "builtAt": format_time(built_at)}
            expected = {
                "uid": uid,
                "generation": generation,
                "signers": [signer(RELEASE, "signed", "clean")],
                "feeds": [feed],
            }
            assert {name: new[0][name] for name in expected} == expected

            faulty_registry.inject(faults.status(503))
            gate.clock.pass_(3600)
            earlier = await gate.evaluate(image.pinned, policies, workload=Workload("shop"))
            assert earlier.stale
            assert {name: details.of(earlier)[0][name] for name in expected} == expected
            faulty_registry.heal()
            gate.clock.pass_(3600)


async def test_the_signer_of_a_suppression_is_named(faulty_registry: FaultyRegistry) -> None:
    image, signing = ImageBuilder(faulty_registry).image("shop/web", "1"), Signer(faulty_registry)
    scan = scans.predicate(scans.trivy(scans.trivy_vulnerability(), Metadata={}))
    suppression = scans.openvex(scans.vex_statement(products=[{"@id": f"pkg:oci/web@{image.digest}"}]))
    signing.attest(image, RELEASE, predicate_type=VULN, predicate=scan)
    signing.attest(image, OTHER, predicate_type=OPENVEX, predicate=suppression)
    corp = policy(
        authorities=[authority("release", RELEASE), authority("other", OTHER)],
        require=[{"name": "scan", "vulnerabilities": {"of": ["release"], "vex": {"of": ["other"]}}}],
    )
    async with RunningGate(local(faulty_registry.host)) as gate:
        (line,) = PolicyDetails().of(await gate.evaluate(image.pinned, snapshot(corp)))
    assert line["signers"] == [signer(RELEASE, "scan"), signer(OTHER, "scan")]
