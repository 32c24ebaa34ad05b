"""An SBOM under another predicate type stays missing, and the message names its format."""

import json
from typing import Any

import pytest

from controller.gate.decision.report import Outcome, RequirementResult
from controller.policy.api.predicate_types import ALIASES, CYCLONEDX, SPDX
from tests.support.builders.evidence import attestation, bill, statement
from tests.support.builders.policies import policy_document, spec, verdict
from tests.support.signers.keys import signing_key

SYFT = {"artifacts": [{"name": "a" * 5000}], "artifactRelationships": [], "descriptor": {"name": "syft"}}
SPDX_3 = {"@context": "https://spdx.org/rdf/3.0.1/spdx-context.jsonld", "@graph": []}


def result_for(predicate: Any, *, signer: str = "release") -> RequirementResult:
    rule = {"name": "bill", "sbom": {"packages": {"deny": ["pkg:npm/express"]}}}
    evidence = attestation(statement(ALIASES["custom"], predicate), signing_key(signer))
    (result,) = verdict([policy_document(spec(require=[rule]))], evidence).policies[0].requirements
    assert result.outcome is Outcome.MISSING
    return result


@pytest.mark.parametrize(
    ("document", "name"),
    [
        (SYFT, "Syft's own JSON"),
        (bill(CYCLONEDX), "CycloneDX JSON"),
        (bill(SPDX), "SPDX JSON"),
        (SPDX_3, "SPDX JSON"),
        ('<?xml version="1.0"?>\n<bom xmlns="http://cyclonedx.org/schema/bom/1.6"/>', "CycloneDX XML"),
        ("SPDXVersion: SPDX-2.3\nDataLicense: CC0-1.0", "SPDX tag-value"),
    ],
)
def test_the_format_is_named_with_and_without_the_wrapper_of_cosign(document: Any, name: str) -> None:
    text = document if isinstance(document, str) else json.dumps(document)
    for predicate in (document, {"Data": text, "Timestamp": "2026-01-01T00:00:00Z"}):
        assert f"the SBOM in {name} has another predicate type" in str(result_for(predicate).reason)


@pytest.mark.parametrize("predicate", [{"artifacts": ["a.tar"]}, {"Data": "approved"}, {"Data": "<html/>"}, {"Data": 1}])
def test_other_content_is_not_called_an_sbom(predicate: Any) -> None:
    assert str(result_for(predicate).reason).endswith(f"found only {ALIASES['custom']}")


def test_the_content_of_an_untrusted_signer_is_not_described() -> None:
    assert "Syft" not in str(result_for(SYFT, signer="other").reason)
