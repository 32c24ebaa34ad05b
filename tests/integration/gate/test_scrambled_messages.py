"""No verdict depends on the text of a message: with every text of every reason scrambled, all verdicts stay."""

import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code, Reason
from controller.policy.api.predicate_types import SPDX
from controller.tools.demo.media_types import SIMPLE_SIGNING
from controller.tools.demo.request_log import Kind
from tests.support.builders import policies
from tests.support.builders.cases import Case, cases, verify
from tests.support.builders.evidence import attestation, bill, statement
from tests.support.builders.indexes import CLEAN, list_of_images
from tests.support.builders.nightly import ADMITTED, nightly
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.builders.stored_documents import scanned
from tests.support.scenes.stored_documents import ALLOWED, MANIFEST, RELEASE, document_scene, stored_sbom_policy
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.tables.policy_fields import CASES
from tests.support.tables.policy_fields.case import evaluate, holds

REAL_CASES = cases()


@pytest.fixture(autouse=True)
def _scrambled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Scramble a message when it is read. That also reaches reasons that modules hold as constants, and empty strings."""

    def scrambling(field: Any) -> Callable[[Reason], str]:
        return lambda reason: hashlib.sha256(ascii(field.__get__(reason)).encode()).hexdigest()[:8]

    for name in ("message", "expected", "found", "advice"):
        monkeypatch.setattr(Reason, name, property(scrambling(vars(Reason)[name])))
    monkeypatch.setattr(policies, "_answers", {})  # these results must not reach other tests
    assert "text" not in str(Reason(Code.INTERNAL, "text", "text", "text"))


@pytest.mark.slow
def test_the_fields_of_policies() -> None:
    changed = [
        path for path, case in CASES.items() if not holds(case, evaluate(case, case.before), evaluate(case, case.after))
    ]
    assert changed == []


@pytest.mark.slow
@pytest.mark.parametrize("case", REAL_CASES, ids=[case.name for case in REAL_CASES])
async def test_the_documents_of_real_tools(case: Case, faulty_registry: FaultyRegistry, tmp_path: Path) -> None:
    (image,) = (await verify(case, faulty_registry, tmp_path)).document["images"]
    assert image["verdict"] == case.expected["verdict"]


def test_an_empty_sbom() -> None:
    rule = {"allowEmpty": True, "packages": {"deny": ["pkg:npm/express"]}}
    document = policy_document(spec(require=[{"name": "sbom", "sbom": rule}]))
    empty, denied = (attestation(statement(SPDX, sbom), RELEASE) for sbom in ({**bill(SPDX), "packages": []}, bill(SPDX)))
    assert verdict(document, empty).verdict == "Allow"
    assert reason_codes(verdict(document, empty, denied)) == {Code.PACKAGE_DENIED}


async def test_an_sbom_that_lists_the_images_of_an_index() -> None:
    async with document_scene() as scene:
        index = scene.documents.index(scene.documents.platforms(), ())
        scene.signer.attest(index, RELEASE, predicate_type=SPDX, predicate=list_of_images(index))
        for platform in index.platforms:
            scene.signer.attest(platform, RELEASE, predicate_type=SPDX, predicate=scanned(CLEAN))
        assert await scene.result(index, stored_sbom_policy("Attestation")) == ALLOWED


async def test_a_web_page_instead_of_the_referrers() -> None:
    async with nightly() as night:
        night.attest()
        night.registry.inject(faults.status(200, {"Content-Type": "text/html"}, b"<html>Welcome</html>"), Kind.REFERRERS)
        assert await night.result("All") == ADMITTED


async def test_a_long_layer_beside_the_signature_of_a_manifest() -> None:
    async with document_scene(signature_bytes=4096) as scene:
        image, _ = scene.documents.platforms()
        referrer = scene.documents.attach(image, scanned(CLEAN))
        scene.sign(referrer)
        scene.signer.append(referrer, "sig", SIMPLE_SIGNING, b"x" * 5000, {})
        assert await scene.result(image, stored_sbom_policy(MANIFEST, select="All")) == ALLOWED
