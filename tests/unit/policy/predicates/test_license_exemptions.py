"""`licenses.ignore` exempts only packages that certainly match, and only from the license rules."""

from typing import Any

import pytest

from controller.base.errors import Clue, Code, Invalid
from controller.policy.api.field_types import OnFinding
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.reading import ReadContext, ReadResult
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.license_exemptions import parse_exemption
from controller.policy.predicates.sbom.package_lists import PackageList
from controller.policy.predicates.sbom.packages import DeniedPackage
from tests.support.builders.evidence import IMAGE, bill

ONLY_MIT = LicenseLists(allow=("mit",))


def read(entry: str, *components: dict[str, Any], lists: LicenseLists = ONLY_MIT, **rules: Any) -> ReadResult:
    rules = {"denied": (), "requires_supplier": False, **rules}
    rule = SbomRule(licenses=lists, max_components=100, license_exemptions=(parse_exemption(entry, "package"),), **rules)
    return rule.read({**bill(CYCLONEDX), "components": list(components)}, ReadContext(IMAGE, CYCLONEDX, 0))


def component(purl: str, license_name: str = "", **fields: str) -> dict[str, Any]:
    licenses = [{"license": {"name": license_name}}] if license_name else []
    return {"type": "library", "name": "widget", "purl": purl, "licenses": licenses, **fields}


@pytest.mark.parametrize(
    ("entry", "purl", "version", "is_exempt"),
    [
        ("pkg:pypi/Zope.Interface", "pkg:pypi/zope-interface@5.0", "5.0", True),
        ("pkg:pypi/widget", "pkg:pypi/widget", "UNKNOWN", True),
        ("pkg:npm/@acme/*", "pkg:npm/%40acme/web@1.0.0", "", True),
        ("pkg:npm/widget@^1.2.0 || 3.0.1", "pkg:npm/widget@3.0.1", "3.0.1", True),
        ("pkg:deb/widget@5.6.1", "pkg:deb/debian/widget@5.6.1-1?arch=amd64", "5.6.1-1", True),
        ("pkg:rpm/fedora/widget@>=1:5.6", "pkg:rpm/fedora/widget@5.6-1?epoch=1", "1:5.6-1", True),
        ("pkg:golang/acme.com/repo/api", "pkg:golang/acme.com/repo@v1.0.0#api", "", True),
        ("pkg:npm/own@0.0.0", "pkg:npm/own@0.0.0", "0.0.0", True),
        ("pkg:generic/oracle/openjdk@21.0.3+9-LTS", "pkg:generic/oracle/openjdk@21.0.3%2B9-LTS", "21.0.3+9-LTS", True),
        ("pkg:generic/oracle/openjdk@21.0.3+9-LTS", "pkg:generic/oracle/openjdk@21.0.4%2B7-LTS", "", False),
        ("pkg:npm/own@0.0.0", "pkg:npm/own@0.0.0", "2.0.0", False),
        # Another package, or a guess
        ("pkg:npm/widget", "pkg:pypi/widget@1.0", "", False),
        ("pkg:npm/widget", "pkg:npm/%40thief/widget@1.0.0", "", False),
        ("pkg:npm/widget", "pkg:npm/other@1.0.0", "", False),
        ("pkg:npm/widget", "", "1.0.0", False),
        ("pkg:npm/widget", "npm/widget", "1.0.0", False),
        ("pkg:deb/debian/widget", "pkg:deb/debian/libwidget@1?upstream=widget", "", False),
        ("pkg:deb/debian/widget", "pkg:deb/widget@1", "", False),
        ("pkg:maven/org.acme/widget", "pkg:maven/widget/widget@1.0", "", False),
        ("pkg:golang/acme.com/widget@<6", "pkg:golang/acme.com/widget/v5@v5.0.0", "", False),
        ("pkg:golang/acme.com/repo", "pkg:golang/acme.com/repo@v1.0.0#api", "", False),
        # A version that is outside of the range, or unknown
        ("pkg:npm/widget@<2", "pkg:npm/widget@2.0.0", "", False),
        ("pkg:npm/widget@<2", "pkg:npm/widget", "1.0.0", False),
        ("pkg:npm/widget@<2", "pkg:npm/widget@0.0.0-development", "", False),
        ("pkg:npm/widget@<2", "pkg:npm/widget@next1", "", False),
        ("pkg:npm/widget@^1.2.0", "pkg:npm/widget@%5E1.2.0", "", False),
        ("pkg:npm/widget@<2", "pkg:npm/widget@1.0.0", "3.0.0", False),
        # A pre-release of an excluded version may already have its license.
        ("pkg:npm/widget@<2.0.0", "pkg:npm/widget@2.0.0-beta.1", "", False),
        ("pkg:npm/widget@!=2.0.0", "pkg:npm/widget@2.0.0-beta.1", "", False),
        ("pkg:pypi/widget@<2", "pkg:pypi/widget@2.0rc1", "", False),
        ("pkg:maven/a/widget@[1.0,2.0)", "pkg:maven/a/widget@2.0.0-M1", "", False),
        ("pkg:deb/widget@<7.4", "pkg:deb/debian/widget@1:7.4~rc1-1", "", False),
        ("pkg:npm/widget@<2.0.0", "pkg:npm/widget@1.9.0-beta.1", "", True),
        ("pkg:npm/widget@<2.0.0-rc.1", "pkg:npm/widget@2.0.0-beta.1", "", True),
        # A snapshot may be its release or a later version, and so may have another license.
        ("pkg:deb/widget@<=7.2.4", "pkg:deb/debian/widget@7.2.4+git20240401-1", "", False),
        ("pkg:apk/widget@!=7.4.0", "pkg:apk/alpine/widget@7.4.0_git20240401-r1", "", False),
        ("pkg:apk/widget@7.4.*", "pkg:apk/alpine/widget@7.4.0_git20240401-r1", "", True),
        ("pkg:apk/widget@7.4.0_git20240401", "pkg:apk/alpine/widget@7.4.0_git20240401-r1", "", True),
        ("pkg:golang/acme.com/widget@<2", "pkg:golang/acme.com/widget@v0.0.0-20240729212818-a2a9c4f76ef5", "", False),
    ],
)
def test_only_a_certain_match_is_exempt(entry: str, purl: str, version: str, *, is_exempt: bool) -> None:
    result = read(entry, component(purl, "AGPL-3.0-only", version=version))
    assert (result.problem and result.problem.code, bool(result.note)) == (
        None if is_exempt else Code.LICENSE_DENIED,
        is_exempt,
    )


def test_a_second_package_url_must_match_too() -> None:
    references = [{"referenceType": "purl", "referenceLocator": f"pkg:npm/{name}@1.0.0"} for name in ("express", "other")]
    rule = SbomRule((), ONLY_MIT, False, 100, license_exemptions=(parse_exemption("pkg:npm/express", ""),))  # noqa: FBT003
    assert [rule.problem(bill(SPDX, externalRefs=references[:count])) is None for count in (1, 2)] == [True, False]


@pytest.mark.parametrize(
    "versions", ["1.0 to 2.0", "latest", "4.1.0-4.1.2", "<1.2.5,<2.3.1", ">=2.0,<1.0", "<<1", "1.0..2.0"]
)
def test_an_unclear_range_is_invalid(versions: str) -> None:
    with pytest.raises(Invalid, match=r"ignore.*version range"):
        parse_exemption(f"pkg:npm/widget@{versions}", "ignore[0].package")


@pytest.mark.parametrize(
    ("lists", "license_name", "kind"),
    [
        (ONLY_MIT, "", "library"),
        (LicenseLists(deny=("agpl-*",)), "AGPL-3.0-only", "library"),
        (LicenseLists(deny=("agpl-*",)), "AGPL-3.0-only", "file"),
        (LicenseLists(deny=("agpl-*",)), "Acme terms", "library"),
        (LicenseLists(unrecognized=OnFinding.WARN), "Acme terms", "library"),
        (LicenseLists(unrecognized=OnFinding.DENY), "Acme terms", "library"),
        (LicenseLists(unrecognized=OnFinding.DENY), "no license", "library"),
    ],
)
def test_every_license_rule_is_waived_for_that_package_alone(lists: LicenseLists, license_name: str, kind: str) -> None:
    fine = component("pkg:npm/widget-core@1.0.0", "MIT", name="widget-core", version="1.0.0")
    widget, other = (
        component(f"pkg:npm/{name}@1.0.0", license_name, version="1.0.0", type=kind) for name in ("widget", "other")
    )
    result = read("pkg:npm/widget*", fine, widget, lists=lists)
    assert (result.problem, result.warnings, result.note) == (None, (), "`licenses.ignore` exempts widget 1.0.0")
    result = read("pkg:npm/widget*", fine, widget, other, lists=lists)
    assert result.problem or result.warnings or "not recogni" in result.note


def test_the_number_of_a_build_is_not_proposed_as_the_end_of_a_range() -> None:
    assert DeniedPackage.parse("pkg:generic/oracle/openjdk@21.0.3+9-LTS", "").versions.correction == "21.0.3"


def test_the_other_rules_still_apply() -> None:
    entry, widget = "pkg:npm/widget", component("pkg:npm/widget@1.0.0", version="1.0.0")
    problems = [read(entry, widget, denied=(DeniedPackage.parse(entry, ""),)), read(entry, widget, requires_supplier=True)]
    assert [each.problem and each.problem.code for each in problems] == [Code.PACKAGE_DENIED, Code.SUPPLIER_MISSING]
    compared_with_advisories = PackageList(read(entry, widget, lists_packages=True).listed)
    assert compared_with_advisories.text().split() == [b"npm/widget@1.0.0"]


def test_a_missing_license_does_not_hide_a_denied_one() -> None:
    problem = read(
        "pkg:npm/other", component("pkg:npm/a", name="a"), component("pkg:npm/b", "GPL-3.0-only", name="b")
    ).problem
    assert problem is not None
    causes = [(each.has(Clue.MISSING_LICENSE), tuple(map(str, each.items))) for each in (problem, *problem.also)]
    assert causes == [(False, ("b (GPL-3.0-only)",)), (True, ("a",))]
