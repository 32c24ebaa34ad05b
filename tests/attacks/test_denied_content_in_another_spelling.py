"""A denied package or license is in the SBOM, in a spelling that a particular tool writes."""

from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from tests.support.builders.documents import code
from tests.support.builders.evidence import bill

DENIED = "PackageDenied"
OLD, BOUND, NEW = (f"v0.0.0-{year}0729212818-a2a9c4f76ef5" for year in (2023, 2024, 2025))
EPL, LGPL = "http://www.eclipse.org/legal/epl-v10.html", "http://www.gnu.org/licenses/old-licenses/lgpl-2.1.html"


def of_package(denied: str, purl: str, name: str = "x", version: str = "") -> str:
    """The result for a package in a long list, which is the same in both formats."""
    rule = {"sbom": {"packages": {"deny": [denied]}}}
    version = version or purl.partition("@")[2].partition("?")[0] or "1"
    references = [{"referenceType": "purl", "referenceLocator": purl}]
    in_spdx = code(rule, (SPDX, bill(SPDX, name=name, versionInfo=version, externalRefs=references)))
    assert in_spdx == code(rule, (CYCLONEDX, bill(CYCLONEDX, name=name, version=version, purl=purl)))
    return in_spdx


@pytest.mark.parametrize(
    ("purl", "denied", "other"),
    [
        ("pkg:deb/debian:buster:widget@1.8", "pkg:deb/debian/widget", "pkg:deb/ubuntu/widget"),
        ("pkg:deb/debian%3Abuster%3Awidget@1.8", "pkg:deb/debian/wid*", "pkg:deb/debian/buster"),
        ("pkg:deb/debian:12/widget@1.8", "pkg:deb/debian/widget@<2", "pkg:deb/debian/widget@<1"),
        ("pkg:deb/debian/bookworm/widget@1.8", "pkg:deb/debian/widget", "pkg:deb/ubuntu/widget"),
        ("pkg:deb/lucid:i386:widget@1.8", "pkg:deb/ubuntu/widget", "pkg:rpm/widget"),
        ("pkg:deb/debian/widget:amd64@1.8", "pkg:deb/debian/widget", "pkg:deb/debian/amd64"),
        ("pkg:rpm/8:widget@1.8-1.el8", "pkg:rpm/redhat/widget@1.8", "pkg:rpm/redhat/widget@1.9"),
        ("pkg:rpm/8:widget:2@1.8-1.el8", "pkg:rpm/redhat/widget@1.8", "pkg:rpm/redhat/gadget"),
        ("pkg:alpine/3.15:widget@1.8-r0", "pkg:apk/alpine/widget", "pkg:deb/widget"),
        ("pkg:alpine/libwidget@1.8-r0?upstream=widget", "pkg:apk/alpine/widget@1.8", "pkg:apk/alpine/widget@1.7"),
        ("pkg:apk/alpine/widget@1.8-r0", "pkg:alpine/widget", "pkg:apk/wolfi/widget"),
        ("pkg:apk/unknown/widget@1.8-r0", "pkg:apk/wolfi/widget", "pkg:apk/wolfi/gadget"),
        ("pkg:apk/wolfi/widget@1.8-r0", "pkg:apk/chainguard/widget", "pkg:apk/alpine/widget"),
        ("pkg:apk/wolfi/libwidget@1.8-r0?origin=widget", "pkg:apk/wolfi/widget", "pkg:apk/wolfi/gadget"),
        ("pkg:maven/org.acme:widget@1.8", "pkg:maven/org.acme/widget", "pkg:maven/com.other/widget"),
        ("pkg:gradle/org.acme/widget@1.8", "pkg:maven/org.acme/*", "pkg:maven/com.other/*"),
        ("pkg:go/example.com/widget@v1.8.0", "pkg:golang/example.com/widget", "pkg:golang/example.org/widget"),
    ],
)
def test_package_url(purl: str, denied: str, other: str) -> None:
    assert of_package(denied, purl) == DENIED
    assert of_package(other, purl) == ""


@pytest.mark.parametrize(
    ("bounds", "version", "expected"),
    [
        (f"<{BOUND}", NEW, ""),
        (f"<{BOUND}", f"{NEW}+dirty", ""),
        (f"<{BOUND}", BOUND, ""),
        (f"<{BOUND}", OLD, DENIED),
        (f"<={BOUND}", BOUND, DENIED),
        (f"<{BOUND}", BOUND.replace("a2a9", "ffff"), DENIED),  # another commit of the same second
        (BOUND, NEW, ""),
        (f">={BOUND}", "v0.0.0-00010101000000-000000000000", DENIED),
        (f">={BOUND},<v1.2.0", OLD, ""),
        (f">={BOUND},<v1.2.0", NEW, DENIED),
        (">=v1.0.0,<v1.2.0", NEW, DENIED),
        (">=v1.0.0,<v1.2.0", f"{NEW}+dirty", DENIED),
    ],
)
def test_go_version_without_a_tag(bounds: str, version: str, expected: str) -> None:
    assert of_package(f"pkg:golang/example.com/parser@{bounds}", f"pkg:golang/example.com/parser@{version}") == expected


@pytest.mark.parametrize(
    ("bounds", "version", "expected"),
    [
        ("<1.2.3-2", "1.2.3+dfsg-1", DENIED),
        ("<1.2.3-2", "1.2.3+dfsg-2", ""),
        ("1.2.3-1", "2:1.2.3+dfsg1-1+b2", DENIED),
        ("1.2.3-1", "1.2.3+ds+dfsg.1-1", DENIED),
        (">=1.2.3-1", "1.2.3~dfsg-1", DENIED),
        ("1.2.3-3", "1.2.3+dfsg+~cs8.31-3", DENIED),
        ("<1.2.3-2", "1.2.3+dfsg+~cs8.31-3", ""),
        ("1.2.3", "1.2.3+dfsg+b1", DENIED),
        ("<1.2.3+dfsg-2", "1.2.3+dfsg-1", DENIED),
        ("<1.2.3+dfsg-2", "1.2.3+dfsg2-1", ""),
        ("1:5.4.5-1", "1:5.6.1+really5.4.5-1", DENIED),
    ],
)
def test_repacked_source_counts_only_if_the_rule_has_it(bounds: str, version: str, expected: str) -> None:
    assert of_package(f"pkg:deb/debian/widget@{bounds}", f"pkg:deb/debian/widget@{version}") == expected


def test_a_web_address_is_no_package_url() -> None:
    denied, address = "pkg:npm/event-stream@3.3.6", "https://example.com/build-images"
    assert of_package(denied, address, "Hosted Image") == ""
    assert of_package(denied, address, "event-stream", "3.3.6") == DENIED
    assert of_package(denied, address, "event-stream", "4.0.1") == ""
    for unreadable in ("npm/other@1", "pkg:npm", "ftp://example.com/x"):
        assert of_package(denied, unreadable) == "SbomIncomplete"


def of_license(text: str, **lists: Any) -> str:
    """The result for a license with this name, which is the same in both formats."""
    rule = {"sbom": {"licenses": lists}}
    described = [{"licenseId": "LicenseRef-1", "name": text, "extractedText": "NOASSERTION"}]
    in_spdx = code(rule, (SPDX, {**bill(SPDX, licenseDeclared="LicenseRef-1"), "hasExtractedLicensingInfos": described}))
    assert in_spdx == code(rule, (CYCLONEDX, bill(CYCLONEDX, licenses=[{"license": {"name": text}}])))
    return in_spdx


@pytest.mark.parametrize(
    ("text", "second"),
    [
        (f"{EPL}, {LGPL}", "LGPL-2.1-only"),
        (f"{LGPL},{EPL}", "LGPL-2.1-only"),
        (f"{LGPL} {EPL}", "LGPL-2.1-only"),
        (f"{LGPL}; {EPL}", "LGPL-2.1-only"),
        (f"MIT or {EPL}", "MIT"),
        (f"Apache License, Version 2.0, {EPL}", "Apache-2.0"),
        ("Apache License, Version 2.0, Eclipse Public License, Version 1.0", "Apache-2.0"),
        ("Eclipse Public License, Version 1.0 and The MIT License", "MIT"),
        (f"MIT, Eclipse Public License 1.0 ({EPL})", "MIT"),
    ],
)
def test_several_licenses_in_one_text(text: str, second: str) -> None:
    for denied in ("EPL-1.0", second):
        assert of_license(text, deny=[denied]) == "LicenseDenied"
        assert of_license(text, allow=[denied]) == "LicenseDenied"
    assert of_license(text, deny=["AGPL-*"], onUnrecognized="Deny") == ""
    assert of_license(text, allow=["EPL-1.0", second]) == ""
    for addition in (", https://example.com/terms", ", not for commercial use"):
        assert of_license(text + addition, allow=["EPL-1.0", second]) == "LicenseDenied"
        assert of_license(text + addition, deny=["EPL-1.0"]) == "LicenseDenied"


@pytest.mark.parametrize(
    ("address", "identifier"),
    [
        ("https://www.gnu.org/licenses/agpl-3.0.en.html", "AGPL-3.0-only"),
        ("http://www.fsf.org/licensing/licenses/agpl-3.0.html", "AGPL-3.0-only"),
        ("https://opensource.org/license/agpl-v3", "AGPL-3.0-only"),
        ("https://www.gnu.org/licenses/gpl-3.0.html#license-text", "GPL-3.0-only"),
        ("https://www.gnu.org/software/classpath/license.html", "GPL-2.0-only"),
        ("https://www.eclipse.org/org/documents/epl-2.0/EPL-2.0.txt", "EPL-2.0"),
        ("https://creativecommons.org/licenses/by-nc/4.0/legalcode#s2a1", "CC-BY-NC-4.0"),
        ("https://mozilla.org/MPL/2.0/index.txt", "MPL-2.0"),
        ("https://api.github.com/licenses/mit", "MIT"),
    ],
)
def test_a_license_only_by_its_address(address: str, identifier: str) -> None:
    by_url = (CYCLONEDX, bill(CYCLONEDX, licenses=[{"license": {"url": address}}]))
    assert of_license(address, deny=[identifier]) == "LicenseDenied"
    assert of_license(address, allow=[identifier]) == ""
    assert of_license(f"https://example.com/?{address}", allow=[identifier]) == "LicenseDenied"
    assert code({"sbom": {"licenses": {"deny": [identifier]}}}, by_url) == "LicenseDenied"
    assert code({"sbom": {"licenses": {"allow": [identifier]}}}, by_url) == ""


@pytest.mark.parametrize(
    ("address", "of_the_page"),
    [
        ("https://creativecommons.org/share-your-work/cclicenses/#by-nc", "CC-PDM-1.0"),
        ("https://docs.python.org/3/license.html#openssl", "Python-2.0.1"),
    ],
)
def test_a_fragment_may_select_another_license_of_its_page(address: str, of_the_page: str) -> None:
    assert of_license(address, allow=[of_the_page]) == "LicenseDenied"
    assert of_license(address, deny=["CC-BY-NC-*"], onUnrecognized="Deny") == "LicenseDenied"
