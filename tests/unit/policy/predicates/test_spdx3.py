"""SPDX 3.0: the rules for SBOMs apply to its packages, licenses and suppliers."""

from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from tests.support.builders.documents import code
from tests.support.builders.evidence import OTHER
from tests.support.builders.spdx3 import CONTEXT, LISTED, PACKAGE, TYPE, document, expression, node, package, related

PURL = "pkg:npm/event-stream@3.3.6"
DENY = {"packages": {"deny": [PURL]}}
MIT, GPL = f"{LISTED}MIT", f"{LISTED}GPL-2.0-only"


def result(rule: dict[str, Any], *nodes: dict[str, Any], **changes: Any) -> str:
    return code({"sbom": rule}, (TYPE, {**document(*nodes), **changes}))


def test_the_only_object_of_a_graph_may_not_have_its_own_context() -> None:
    """The context could rename the fields of the packages inside it, and so hide them."""
    only_object = node("SpdxDocument", "DOCUMENT", name="shop/web", element=[package()])
    assert result({}, **{"@graph": [only_object]}) == ""
    only_object["@context"] = {"url": "software_packageUrl"}
    assert result({}, **{"@graph": [only_object]}) == "Malformed"


def test_types_and_image() -> None:
    for kind in (SPDX, TYPE, f"{SPDX}/v3.0.1"):
        assert code({"sbom": DENY}, (kind, document(package()))) == ""
    assert code({"sbom": {}}, (CYCLONEDX, document(package()))) == "Malformed"
    assert code({"sbom": {}}, (TYPE, document(package(), image=OTHER))) == "ContentContradicts"
    assert result({}) == "SbomIncomplete"


@pytest.mark.parametrize(
    "denied",
    [
        package(software_packageUrl=PURL),
        package(name="event-stream", software_packageVersion="3.3.6", software_packageUrl=None),
        package(externalIdentifier=[{"externalIdentifierType": "packageUrl", "identifier": PURL}]),
        node(
            "software_File", "File", name="a.tgz", externalIdentifier={"externalIdentifierType": "purl", "identifier": PURL}
        ),
        node("Bundle", "Bundle", element=[package(software_packageUrl=PURL)]),
        {"@type": "software_Package", "@id": "urn:1", "name": "a", "software_packageUrl": PURL},
        node("ai_AIPackage", "Model", name="a", software_packageUrl=PURL),
    ],
)
def test_a_denied_package_in_any_place(denied: dict[str, Any]) -> None:
    assert result(DENY, package(spdxId="urn:other"), denied) == "PackageDenied"


def license_set(kind: str, *members: Any) -> dict[str, Any]:
    return {"type": f"expandedlicensing_{kind}junctiveLicenseSet", "expandedlicensing_member": list(members)}


@pytest.mark.parametrize(
    ("licenses", "denied", "allowed"),
    [
        ([MIT], False, True),
        ([GPL], True, False),
        ([MIT, GPL], True, False),
        ([license_set("Dis", MIT, GPL)], False, True),
        ([license_set("Con", MIT, GPL)], True, False),
        ([license_set("Con", GPL, license_set("Dis", MIT, GPL))], True, False),
        ([{"type": "expandedlicensing_OrLaterOperator", "expandedlicensing_subjectLicense": GPL}], True, False),
        (
            [
                {
                    "type": "expandedlicensing_WithAdditionOperator",
                    "expandedlicensing_subjectExtendableLicense": GPL,
                    "expandedlicensing_subjectAddition": f"{LISTED}Classpath-exception-2.0",
                }
            ],
            True,
            False,
        ),
        ([node("expandedlicensing_ListedLicense", "L", name="GPL-2.0-only")], True, False),
        ([node("expandedlicensing_ListedLicense", "L", name="MIT License")], False, True),
        ([node("expandedlicensing_CustomLicense", "L", name="GPLv2")], True, False),
        ([node("expandedlicensing_CustomLicense", "L", name="Acme")], False, False),
        (["expandedlicensing_NoAssertionLicense"], False, False),
        ([MIT, "expandedlicensing_NoAssertionLicense"], False, False),
        ([GPL, "expandedlicensing_NoAssertionLicense"], True, False),
        ([MIT, "https://example.com/another-document#license"], False, False),
    ],
)
def test_license_objects(licenses: list[Any], *, denied: bool, allowed: bool) -> None:
    nodes = (package(), related("hasDeclaredLicense", *licenses))
    only_deny = {"deny": ["GPL-*"], "onUnrecognized": "Ignore"}
    assert result({"licenses": only_deny}, *nodes) == ("LicenseDenied" if denied else "")
    assert result({"licenses": {"allow": ["MIT"]}}, *nodes) == ("" if allowed else "LicenseDenied")


def test_the_origin_of_a_relationship_as_a_list() -> None:
    relationship = {**related("hasDeclaredLicense", GPL), "from": [PACKAGE]}
    assert result({"licenses": {"deny": ["GPL-*"]}}, package(), relationship) == "LicenseDenied"
    assert result({}, package(), {**relationship, "from": ["urn:other", PACKAGE]}) == "Malformed"


def test_the_concluded_license_counts_unless_it_says_nothing() -> None:
    rule, declared = {"licenses": {"deny": ["GPL-*"]}}, (package(), *expression("GPL-2.0-only"))
    assert result(rule, *declared, *expression("MIT", "hasConcludedLicense")) == ""
    nothing = "https://spdx.org/rdf/3.0.1/terms/ExpandedLicensing/NoAssertionLicense"
    assert result(rule, *declared, related("hasConcludedLicense", nothing)) == "LicenseDenied"


def test_licenses_of_files_references_and_prefixes() -> None:
    rule = {"licenses": {"deny": ["GPL-*"]}}
    file = node("software_File", "File", name="a.c")
    assert result(rule, package(), file, related("hasConcludedLicense", GPL, origin=file["spdxId"])) == "LicenseDenied"

    license, relationship = expression("LicenseRef-1")
    text = node("simplelicensing_SimpleLicensingText", "Text", simplelicensing_licenseText="GPLv2")
    license["simplelicensing_customIdToUri"] = [{"type": "DictionaryEntry", "key": "LicenseRef-1", "value": text["spdxId"]}]
    assert result(rule, package(), license, relationship, text) == "LicenseDenied"

    in_full = related("HAS_DECLARED_LICENSE", GPL, origin=PACKAGE.replace("SPDXRef:", "https://example.com/1#"))
    context: dict[str, Any] = {"@context": [CONTEXT, {"SPDXRef": "https://example.com/1#"}]}
    assert result(rule, package(), in_full, **context) == "LicenseDenied"


CIRCLE = {**license_set("Con", MIT, "urn:circle"), "spdxId": "urn:circle"}


@pytest.mark.parametrize(
    ("nodes", "changes", "expected"),
    [
        ([], {"@context": CONTEXT.replace("3.0.1", "3.1")}, "Malformed"),
        ([], {"@context": [CONTEXT, "https://example.com/context"]}, "Malformed"),
        ([], {"@context": [CONTEXT, {"url": "https://spdx.org/rdf/3.0.1/terms/Software/packageUrl"}]}, "Ambiguous"),
        ([], {"spdxVersion": "SPDX-2.3"}, "Malformed"),
        ([package(software_packageUrl=PURL)], {}, "Ambiguous"),
        ([{"spdxId": PACKAGE, "software_packageUrl": PURL}], {}, "Malformed"),
        ([package(spdxId="urn:2", software_packageUrl={"@value": PURL})], {}, "Malformed"),
        ([node("https://spdx.org/rdf/3.0.1/terms/Software/Package", "2", name="event-stream")], {}, "Malformed"),
        ([related("hasDeclaredLicense", CIRCLE)], {}, "Malformed"),
        ([related("hasDeclaredLicense", *(f"{LISTED}A-{number}" for number in range(900)), GPL)], {}, "Malformed"),
    ],
)
def test_a_document_that_cannot_be_read_fails(nodes: list[dict[str, Any]], changes: dict[str, Any], expected: str) -> None:
    assert result({}, package(), *nodes, **changes) == expected


def test_a_document_of_another_kind_is_no_sbom() -> None:
    whole = document(package(), node("security_Vulnerability", "CVE", name="CVE-2026-1"))
    assert code({"sbom": {}}, (TYPE, whole)) == ""
    whole["@graph"] = [one for one in whole["@graph"] if one["type"] != "software_Sbom"]
    assert code({"sbom": {}}, (TYPE, whole)) == "SbomIncomplete"
    assert result({}, node("ai_AIPackage", "Model", name="model")) == "SbomIncomplete"
