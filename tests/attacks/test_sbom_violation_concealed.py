"""A denied license or package is concealed by a placeholder, a missing detail, or the spelling of a media type."""

from collections.abc import Iterator
from typing import Any

import pytest

from controller.base.errors import Code, Reason, Trait
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.sbom.check import SbomRule
from tests.support.builders import spdx3
from tests.support.builders.evidence import attestation, statement
from tests.support.builders.indexes import CLEAN, DENIED, platform_cyclonedx
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.policies import authority_for, policy_document, reason_codes, spec, verdict
from tests.support.scenes.stored_documents import ALLOWED, MANIFEST, RELEASE, document_scene, stored_sbom_policy


@pytest.mark.parametrize(
    "members",
    [
        {},
        {"spdxId": "https://spdx.org/rdf/3.0.1/terms/ExpandedLicensing/NoneLicense"},
        {"spdxId": "SPDXRef:Nothing", "name": "NOASSERTION", "simplelicensing_licenseText": "NOASSERTION"},
    ],
)
@pytest.mark.parametrize("licenses", [{"deny": ["AGPL-*"]}, {"allow": ["MIT"]}])
def test_no_assertion_does_not_hide_the_declared_license(members: dict[str, str], licenses: dict[str, Any]) -> None:
    policy = policy_document(spec(authority_for(), require=[{"name": "licenses", "sbom": {"licenses": licenses}}]))
    for license, expected in (("AGPL-3.0-only", ("Deny", {"LicenseDenied"})), ("MIT", ALLOWED)):
        sbom = spdx3.document(spdx3.package(), *spdx3.only_declared(license, **members))
        report = verdict([policy], attestation(statement(spdx3.TYPE, sbom), RELEASE))
        assert (report.verdict.value, set(reason_codes(report))) == expected


def test_a_violation_wins_in_any_order_of_the_rules() -> None:
    class Reversed(SbomRule, frozen=True):
        def _component_problems(self, *arguments: Any) -> Iterator[Reason | None]:
            return reversed(list(SbomRule._component_problems(self, *arguments)))

    sbom = syft_cyclonedx("widget@1.0.0")
    sbom["components"][0]["licenses"] = [{"expression": "AGPL-3.0-only"}]
    for rule in (SbomRule, Reversed):
        problem = rule((), LicenseLists(deny=("agpl-*",)), requires_supplier=True, max_components=10).problem(sbom)
        assert problem
        assert (problem.code, problem.trait) == (Code.LICENSE_DENIED, Trait.VIOLATION)


@pytest.mark.parametrize(
    "media_type", ["application/vnd.cyclonedx+json;version=1.6", "Application/vnd.CycloneDX+json ; a=b"]
)
async def test_a_media_type_may_have_a_parameter(media_type: str) -> None:
    async with document_scene() as scene:
        image, _ = scene.documents.platforms()
        for package, expected in ((CLEAN, ALLOWED), (DENIED, ("Deny", {"PackageDenied"}))):
            scene.sign(scene.documents.attach(image, platform_cyclonedx(package), media_type))
            assert await scene.result(image, stored_sbom_policy(MANIFEST, select="All")) == expected
