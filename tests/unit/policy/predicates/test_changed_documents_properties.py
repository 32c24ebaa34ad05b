"""SPDX 3.0 and scans with any value in any field are read or refused, and raise no other error."""

import contextlib
import copy
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from controller.base.errors import Refused
from controller.policy.api.predicate_types import SPDX, VULN
from controller.policy.predicates.content_check import ContentReader
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.reading import ReadContext
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.packages import DeniedPackage
from controller.policy.predicates.scans.check import ScanRule
from controller.policy.predicates.scans.model import ScanSeverity
from tests.support.builders import spdx3
from tests.support.builders.documents import VULNS, go_program, listing, rated, vulns
from tests.support.builders.evidence import IMAGE
from tests.support.builders.scans import predicate, trivy

SBOM = SbomRule(
    (DeniedPackage.parse("pkg:npm/left-*", "deny"),),
    LicenseLists(allow=("mit",)),
    requires_supplier=True,
    max_components=100,
)
SCAN = ScanRule(ScanSeverity.LOW, only_fixable=False, ignored={}, max_age=None, max_findings=100, max_blocking_findings=100)
TEXTS = st.sampled_from(["", "type", "@id", "id", spdx3.PACKAGE, "expandedlicensing_OrLaterOperator", "root", "net"])
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | TEXTS,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(TEXTS, inner, max_size=2),
    max_leaves=4,
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("reader", "kind", "document"),
    [
        (SBOM, SPDX, spdx3.document(spdx3.package(suppliedBy="SPDXRef:Tool-1"), *spdx3.expression("MIT"))),
        (SCAN, VULNS, vulns(rated(("cvss", "5.0")))),
        (SCAN, VULN, predicate(trivy(Results=[go_program()]))),
        (SCAN, VULN, predicate(listing("secret"))),
    ],
)
@given(value=VALUES, data=st.data())
def test_any_value_in_any_member(reader: ContentReader, kind: str, document: Any, value: Any, data: st.DataObject) -> None:
    changed = inner = copy.deepcopy(document)
    while True:
        name = data.draw(st.sampled_from(list(inner) if isinstance(inner, dict) else range(len(inner))))
        if not isinstance(inner[name], dict | list) or not inner[name] or data.draw(st.integers(0, 5)) == 5:
            break
        inner = inner[name]
    inner[name] = value
    with contextlib.suppress(Refused):
        reader.read(changed, ReadContext(IMAGE, kind, 1.0))
