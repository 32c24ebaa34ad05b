"""Attack 33: a revoked image is wrapped in an index that a node can pull, but that Sigward refuses to read."""

import json
import time
from typing import Any

import pytest

from controller.base.errors import Code, Undecided
from controller.base.model.reference import Digest, Reference
from controller.base.settings import Limits, Unmatched
from controller.gate.decision.report import ContainerImage, Verdict
from controller.gate.decision.verdict import unresolved
from controller.tools.demo.images import AMD64, ImageBuilder
from controller.tools.demo.media_types import OCI_INDEX
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders import policies
from tests.support.builders.evidence import IMAGE, OTHER
from tests.support.drivers.gates import Clock, RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize("tagged", [False, True])
@pytest.mark.parametrize("flaw", ["unknown algorithm", "missing index"])
@pytest.mark.parametrize(
    "fields", [{}, {"onUnavailable": "Warn"}, {"mode": "Audit", "misspelled": True}], ids=["enforced", "lenient", "invalid"]
)
async def test_the_index_is_denied_despite_an_exception(
    registry: EmbeddedRegistry, images: ImageBuilder, fields: dict[str, Any], flaw: str, *, tagged: bool
) -> None:
    revoked, harmless = images.image("shop/web", "1"), images.image("shop/web", "2", content=b"harmless")
    entry = {**revoked.descriptor(), "platform": AMD64.document()}
    odd = {"digest": "blake3:" + "a" * 64} if flaw == "unknown algorithm" else {"digest": str(OTHER), "mediaType": OCI_INDEX}
    content = json.dumps({"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [entry, {**entry, **odd}]}).encode()
    registry.put_manifest(revoked.path, content, tag="wrapped")
    index = Reference(revoked.repository, "wrapped", None if tagged else Digest.of(content))
    current = snapshot(
        policy(authorities=[authority("release", signing_key("release"))]),
        policy("revocations", revoked={"digests": [str(revoked.digest)]}, **fields),
        policies.exception(policies=["*"], match={"images": ["*/**"], "namespaces": ["*"]}).value,
    )
    async with RunningGate(local(registry.host), Clock(time.time()), pins=True) as gate:
        assert (await gate.evaluate(harmless.pinned, current)).verdict is Verdict.WARN
        assert (await gate.evaluate(index, current)).verdict is Verdict.DENY


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (Code.BUSY, Verdict.DENY),
        (Code.ADDRESS_NOT_ALLOWED, Verdict.DENY),
        (Code.INTERNAL, Verdict.DENY),
        (Code.UNREACHABLE, Verdict.WARN),
        (Code.UNAUTHORIZED, Verdict.WARN),
    ],
)
def test_the_digest_alone_suffices_only_in_an_outage(code: Code, expected: Verdict) -> None:
    current = policies.snapshot_of(
        policies.policy_document(policies.spec(revoked={"digests": [str(OTHER)]})), policies.exception()
    )
    error = Undecided(code, "no manifest", source="registry.example.com")
    pinned = Reference.parse(policies.IMAGE_NAME).pinned(IMAGE)
    report = unresolved(ContainerImage(str(pinned), "", "web"), pinned, policies.applied(current), error, Unmatched.DENY)
    assert report.verdict is expected


@pytest.mark.parametrize("mode", ["Audit", "Warn"])
@pytest.mark.parametrize(
    "fields", [{}, {"onUnavailable": "Warn"}, {"misspelled": True}], ids=["plain", "lenient", "invalid"]
)
@pytest.mark.parametrize("code", [Code.BUSY, Code.ADDRESS_NOT_ALLOWED, Code.INTERNAL, Code.UNREACHABLE])
def test_a_provoked_failure_denies_in_every_mode(mode: str, fields: dict[str, Any], code: Code) -> None:
    def is_denied(image: Reference, **revoked: Any) -> bool:
        matched = policies.applied(
            policies.snapshot_of(policies.policy_document(policies.spec(mode=mode, **fields, **revoked)))
        )
        report = unresolved(ContainerImage(str(image), ""), image, matched, Undecided(code, "no manifest"), Unmatched.ALLOW)
        assert report.verdict is not Verdict.DENY or report.undecided_reason
        return report.verdict is Verdict.DENY

    tagged = Reference.parse(policies.IMAGE_NAME)
    for image in (tagged, tagged.pinned(IMAGE)):
        assert is_denied(image, revoked={"digests": [str(OTHER)]}) is (code is not Code.UNREACHABLE)
        assert not is_denied(image)


@pytest.mark.parametrize(
    "fields",
    [{"mode": "Audit"}, {"mode": "Warn"}, {"onUnavailable": "Warn"}, {"mode": "Audit", "misspelled": True}, {}],
    ids=["audit", "warn", "lenient", "invalid", "exception"],
)
async def test_with_require_access_a_withheld_login_denies_and_an_outage_does_not(
    faulty_registry: FaultyRegistry, fields: dict[str, Any]
) -> None:
    index = ImageBuilder(faulty_registry).index("shop/web", "1")
    exception = policies.exception(policies=["*"], match={"images": ["*/**"], "namespaces": ["*"]}).value
    settings = local(faulty_registry.host, limits=Limits(retries=0), unmatched_images=Unmatched.ALLOW)
    for status, required, denied in ((401, False, False), (401, True, True), (403, True, True), (503, True, False)):
        revoked = {"digests": [str(index.platforms[0].digest)], "requireAccess": required}
        current = snapshot(policy(revoked=revoked, **fields), exception)
        faulty_registry.heal()
        faulty_registry.inject(faults.status(status))
        async with RunningGate(settings, Clock(time.time()), pins=True) as gate:
            for image in (index.pinned, index.reference) if fields else (index.pinned,):
                report = await gate.evaluate(image, current)
                assert (report.verdict is Verdict.DENY) is denied
                assert not denied or "Unauthorized" in codes(report)
