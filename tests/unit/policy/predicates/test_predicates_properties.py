"""Readers of SBOMs, licenses, scans, OpenVEX and provenance refuse malformed documents and raise no other error."""

import contextlib
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.errors import Refused
from controller.policy.api.predicate_types import CYCLONEDX, VULN
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.patterns import UriPattern
from controller.policy.predicates.provenance.check import ProvenanceRule
from controller.policy.predicates.reading import ReadContext
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.packages import DeniedPackage
from controller.policy.predicates.scans import openvex as openvex_documents
from controller.policy.predicates.scans.check import ScanRule
from controller.policy.predicates.scans.model import ScanSeverity
from tests.support.builders.evidence import IMAGE
from tests.support.builders.provenances import (
    COMMIT,
    SHOP,
    buildkit,
    buildkit_v02,
    chains_v1,
    cloud_build,
    pipelinerun,
    taskrun,
    with_value,
    workflow,
)
from tests.support.builders.scans import OPENSSL, openvex, predicate, product

SBOM_RULE = SbomRule(
    (DeniedPackage.parse("pkg:npm/x", "deny"),), LicenseLists(("mit",), ()), requires_supplier=True, max_components=100
)
SCAN_RULE = ScanRule(
    ScanSeverity.HIGH,
    only_fixable=False,
    ignored={"cve-1": 9.0},
    max_age=86400.0,
    max_findings=100,
    max_blocking_findings=10,
)
PROVENANCE_RULE = ProvenanceRule((UriPattern("https://**"),), SHOP, (UriPattern("refs/heads/*"),))


def json_values(leaves: st.SearchStrategy[Any], names: str, *, members: int = 5, size: int = 12) -> st.SearchStrategy[Any]:
    """JSON values in which objects have some of `names` as fields."""
    return st.recursive(
        leaves,
        lambda inner: st.one_of(
            st.lists(inner, max_size=3), st.dictionaries(st.sampled_from(names.split()), inner, max_size=members)
        ),
        max_leaves=size,
    )


def scalars(*texts: str) -> st.SearchStrategy[Any]:
    return st.one_of(st.none(), st.booleans(), st.integers(-1, 3), st.sampled_from(["", *texts]))


@settings(max_examples=200)
@given(text=st.text("MITGPL-3.0 ()ANDORWH", max_size=60))
def test_license_expressions(text: str) -> None:
    LicenseLists(("mit",), ("gpl*",)).problem(text)


@pytest.mark.slow
@settings(max_examples=150)
@given(
    document=json_values(
        st.one_of(scalars("1.6", "SPDX-2.3", "CycloneDX"), st.integers(), st.text(max_size=4)),
        "bomFormat specVersion components packages spdxVersion licenses purl name relationships",
    )
)
def test_sboms(document: Any) -> None:
    with contextlib.suppress(Refused):
        SBOM_RULE.problem(document)


@pytest.mark.slow
@settings(max_examples=150)
@given(
    result=json_values(
        scalars("1.6", "CycloneDX", "grype", "x"),
        "Results Class Vulnerabilities VulnerabilityID SchemaVersion ArtifactName matches vulnerability descriptor name "
        "bomFormat specVersion vulnerabilities id affects ratings components",
    )
)
def test_scans(result: Any) -> None:
    for kind, document in ((VULN, predicate(result)), (VULN, result), (CYCLONEDX, result)):
        with contextlib.suppress(Refused):
            SCAN_RULE.read(document, ReadContext(IMAGE, kind, 1.0))


@pytest.mark.slow
@settings(max_examples=150)
@given(
    document=json_values(
        scalars("https://openvex.dev/ns", "fixed", "2026-11-19T00:00:00Z", product(), OPENSSL, IMAGE.hex),
        "@context @id timestamp version statements status vulnerability products name subcomponents aliases identifiers "
        "purl hashes sha-256",
        members=6,
    )
)
def test_openvex_documents(document: Any) -> None:
    for whole in (document, openvex(document), openvex(statements=document)):
        with contextlib.suppress(Refused):
            openvex_documents.read(whole, 100)


@given(
    made=st.sampled_from([taskrun(), pipelinerun(), chains_v1(), buildkit(), buildkit_v02(), cloud_build(), workflow()]),
    value=json_values(
        scalars(SHOP, f"git+{SHOP}", "gateway.v0", COMMIT), "uri digest name source args tasks params", members=4, size=8
    ),
    data=st.data(),
)
def test_provenance_with_any_value_in_any_member(made: dict[str, Any], value: Any, data: st.DataObject) -> None:
    path: list[str] = []
    inner: Any = made
    while inner and isinstance(inner, dict | list) and (not path or data.draw(st.booleans())):
        name = data.draw(st.sampled_from(sorted(inner) if isinstance(inner, dict) else range(len(inner))))
        path.append(str(name))
        inner = inner[name]
    if path[-1] != "buildType":
        with contextlib.suppress(Refused):
            PROVENANCE_RULE.problem(with_value(made, "/".join(path), value))
