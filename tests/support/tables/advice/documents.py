"""Rows for documents that exist but do not count, and for documents that BuildKit stores in an index."""

from collections.abc import Iterator
from typing import Any, Final

from controller.base.errors import Code
from controller.policy.api.predicate_types import SPDX
from tests.support.builders.stored_documents import BUILDER, PROVENANCE, SLSA, DocumentBuilder, scanned, stored_statement
from tests.support.tables.advice.scenario import RELEASE, Scenario, Table

TABLE: Final = Table()
SBOM: Final = scanned("left-pad")


@TABLE.row(Code.NO_EVIDENCE)
def signed_referrer_of_an_unknown_type(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={"storedAs": ["SignedManifest"]}, onMissing="Deny")
    documents = DocumentBuilder(scenario.registry)
    scenario.signer.sign(documents.attach(scenario.image, SBOM, "sbom/example"), RELEASE)
    yield
    scenario.signer.sign(documents.attach(scenario.image, SBOM), RELEASE)


@TABLE.row(Code.NO_EVIDENCE)
def referrer_in_place_of_an_attestation(scenario: Scenario) -> Iterator[None]:
    scenario.require(sbom={}, onMissing="Deny")
    DocumentBuilder(scenario.registry).attach(scenario.image, SBOM, "sbom/example")
    yield
    scenario.attest(SPDX, SBOM)


def _build(scenario: Scenario, provenance: dict[str, Any], *, has_subject: bool = True) -> None:
    scenario.require(provenance={"storedAs": ["SignedIndex"], "builders": [BUILDER]})
    documents = DocumentBuilder(scenario.registry)
    platform, _ = documents.platforms()
    manifest = documents.attestation_manifest(stored_statement(platform if has_subject else None, provenance, SLSA))
    scenario.image = documents.index([platform], [manifest], "1")
    scenario.signer.sign(scenario.image, RELEASE)


@TABLE.row(Code.WRONG_DIGEST)
def exported_without_a_name(scenario: Scenario) -> Iterator[None]:
    _build(scenario, PROVENANCE, has_subject=False)
    yield
    _build(scenario, PROVENANCE)


@TABLE.row(Code.MALFORMED)
def built_without_a_builder_id(scenario: Scenario) -> Iterator[None]:
    _build(scenario, {**PROVENANCE, "runDetails": {"builder": {"id": ""}}})
    yield
    _build(scenario, PROVENANCE)
