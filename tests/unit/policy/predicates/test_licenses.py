"""Licenses in the spellings of SBOM generators: names, URLs, strings and references."""

import base64
from typing import Any

import pytest

from controller.gate.decision.report import Verdict
from controller.policy.predicates.licenses.names import identifier_of, possible_identifiers
from controller.policy.predicates.licenses.spdx_list import LICENSES
from controller.policy.predicates.licenses.texts import licenses_in_text
from tests.support.builders.evidence import attestation, bill, statement
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.signers.keys import signing_key

CYCLONEDX, SPDX = "https://cyclonedx.org/bom", "https://spdx.dev/Document"
AGPL = (
    "GNU AFFERO GENERAL PUBLIC LICENSE\n Version 3, 19 November 2007\n\n Copyright (C) 2007 Free Software Foundation, Inc."
)
NOTICE = """This program is free software: you can redistribute it and/or modify it
under the terms of the GNU Affero General Public License as published by the
Free Software Foundation, either version 3 of the License, or (at your option)
any later version."""
MENTION = "Acme Public License\n\nThis license is not compatible with the GNU Affero General Public License, Version 3.0."
APACHE = "Apache License\nVersion 2.0, January 2004\nhttp://www.apache.org/licenses/\n\nTERMS AND CONDITIONS"
AGPL_DENIED = {"deny": ["AGPL-*"]}
CLASSPATH_IDENTIFIER = "GPL-2.0-only WITH Classpath-exception-2.0"


def evaluated(document: Any, kind: str, licenses: dict[str, Any]) -> str:
    """Return `Allow`, or another verdict with its reason codes."""
    wanted = policy_document(spec(require=[{"name": "bill", "onMissing": "Deny", "sbom": {"licenses": licenses}}]))
    report = verdict(wanted, attestation(statement(kind, document), signing_key()))
    return " ".join((report.verdict.value, *(code.value for code in reason_codes(report))))


def stated(*licenses: dict[str, Any]) -> dict[str, Any]:
    return bill(CYCLONEDX, licenses=list(licenses))


def named(name: str, **more: Any) -> dict[str, Any]:
    return {"license": {"name": name, **more}}


def text(content: str, **more: Any) -> dict[str, Any]:
    return {"text": {"content": content, **more}}


DENIED = [
    (named("Unknown - See URL", url="https://www.gnu.org/licenses/agpl-3.0.html"), "an address"),
    (named("License", url="gnu.org/licenses/agpl.html"), "an address without scheme"),
    (named("CUSTOM", **text(AGPL)), "a text"),
    (named("CUSTOM", **text(base64.b64encode(AGPL.encode()).decode(), encoding="base64")), "a text in base64"),
    (named("CUSTOM", **text(f"<h1>{AGPL}</h1>", contentType="text/html")), "a text in HTML"),
    (named("CUSTOM", **text(f"{APACHE}\n\n{AGPL}")), "the second of two texts"),
    (named("declared license of 'x'", **text("AGPLv3+")), "a name as text"),
    (named("declared license of 'x'", **text(NOTICE)), "GNU's notice"),
    (named("CUSTOM", **text(f"{APACHE}\n\nParts: {NOTICE}")), "GNU's notice in another text"),
    ({"license": text(AGPL)}, "a text without name"),
    (named("License :: OSI Approved :: GNU Affero General Public License v3"), "a classifier"),
    (
        {"expression": "MIT AND LicenseRef-a", "expressionDetails": [{"licenseIdentifier": "LicenseRef-a", **text(AGPL)}]},
        "1.7",
    ),
    (named("LicenseRef-Callaway-AGPLv3+"), "Fedora's reference"),
    (named('"GNU AGPL, Version 3";link="https://www.gnu.org/licenses/agpl-3.0.html"'), "OSGi's header"),
    (
        named("MIT;description='a',Acme;link=https://www.gnu.org/licenses/agpl-3.0.html"),
        "the second license of OSGi's header",
    ),
    (named('"Acme"', **text(AGPL)), "a text beside OSGi's header"),
    (named('MIT;also="AGPL-3.0-only"'), "an attribute that OSGi's header does not have"),
]


@pytest.mark.parametrize("license", [one for one, _ in DENIED], ids=[what for _, what in DENIED])
def test_a_denied_license_is_found(license: dict[str, Any]) -> None:
    assert evaluated(stated(license), CYCLONEDX, AGPL_DENIED) == "Deny LicenseDenied"


ADMITTED = [
    (named("CUSTOM", **text(MENTION)), "a mention"),
    (named("CUSTOM", **text(APACHE)), "another text"),
    (named("MIT", url="https://www.gnu.org/licenses/"), "a name that suffices"),
    (named("CUSTOM", **text("%%%", encoding="base64")), "no base64"),
    (
        {"expression": "MIT OR LicenseRef-a", "expressionDetails": [{"licenseIdentifier": "LicenseRef-a", **text(AGPL)}]},
        "1.7",
    ),
]


@pytest.mark.parametrize("license", [one for one, _ in ADMITTED], ids=[what for _, what in ADMITTED])
def test_a_similar_license_is_not_the_denied_license(license: dict[str, Any]) -> None:
    assert evaluated(stated(license), CYCLONEDX, AGPL_DENIED) == "Allow"


APACHE_NOTICE = """Copyright 2017 Acme

   Licensed under the Apache License, Version 2.0 (the "License");
   you may not use this file except in compliance with the License."""
BUNDLE = '"The Apache Software License, Version 2.0";link="https://www.apache.org/licenses/LICENSE-2.0.txt"'
FOSS = "The GNU General Public License, v2 with Universal FOSS Exception, v1.0"
CLASSPATH = "GNU General Public License, version 2 (GPL2), with the classpath exception"


@pytest.mark.parametrize(
    ("license", "denied", "others"),
    [
        (named(BUNDLE), "Apache-2.0", "MIT"),
        (named("declared license file: LICENSE", **text(APACHE_NOTICE)), "Apache-2.0", "Apache-1.1"),
        (named(FOSS), "GPL-2.0-only", "GPL-3.0-only"),
        (named(FOSS), "GPL-2.0-only WITH Universal-FOSS-exception-1.0", CLASSPATH_IDENTIFIER),
        (named("Apache License 2.0 with LLVM Exceptions"), "Apache-*", "MIT"),
        ({"expression": "GPL-2.0+"}, "GPL-2.0-only", "GPL-3.0-only"),
        ({"expression": "GPL-2.0-or-later"}, "GPL-2.0-only", "GPL-3.0-only"),
        ({"expression": "GPL-2.0-only"}, "GPL-2.0-only", "GPL-2.0-or-later"),
    ],
)
def test_only_the_named_license_is_denied(license: dict[str, Any], denied: str, others: str) -> None:
    assert evaluated(stated(license), CYCLONEDX, {"deny": [denied]}) == "Deny LicenseDenied"
    assert evaluated(stated(license), CYCLONEDX, {"deny": [others]}) == "Allow"


ALLOWED = [
    ([named(BUNDLE)], ["Apache-2.0"], "Allow"),
    ([named("Apache-2.0;link='https://a.example',MIT")], ["Apache-2.0", "MIT"], "Allow"),
    ([named("Apache-2.0;link='https://a.example',MIT")], ["Apache-2.0"], "Deny LicenseDenied"),
    ([named('"Acme";link="https://www.apache.org/licenses/LICENSE-2.0.txt"')], ["Apache-2.0"], "Deny LicenseDenied"),
    ([named(FOSS)], ["GPL-2.0-only"], "Allow"),
    ([named(FOSS)], ["GPL-3.0-only"], "Deny LicenseDenied"),
    ([named(CLASSPATH)], ["GPL-2.0-only"], "Allow"),
    ([named("GPL2 w/ CPE")], [CLASSPATH_IDENTIFIER], "Allow"),
    ([named("GPL v2 with Commons Clause")], ["GPL-2.0-only"], "Deny LicenseDenied"),
    ([named("GPL v2 with Acme Exception")], ["GPL-2.0-only"], "Deny LicenseDenied"),
    ([named("BSD License", url="https://opensource.org/licenses/BSD-3-Clause")], ["BSD-3-Clause"], "Allow"),
    ([named("MIT, not for sale", url="https://opensource.org/licenses/MIT")], ["MIT"], "Deny LicenseDenied"),
    ([named("CUSTOM", **text(APACHE))], ["Apache-2.0"], "Deny LicenseDenied"),  # the following text may restrict the license
    ([named("License :: OSI Approved :: Apache Software License")], ["Apache-2.0"], "Deny LicenseDenied"),
    (
        [named("License :: OSI Approved :: Apache Software License"), {"license": {"id": "Apache-2.0"}}],
        ["Apache-2.0"],
        "Allow",
    ),
    (
        [
            named("License :: OSI Approved :: Apache Software License"),
            named("declared license of 'x'", **text("Apache 2.0")),
        ],
        ["Apache-2.0"],
        "Allow",
    ),
    ([named("License :: OSI Approved"), {"license": {"id": "Apache-2.0"}}], ["Apache-2.0"], "Allow"),
    ([named("License :: Other/Proprietary License"), {"license": {"id": "MIT"}}], ["MIT"], "Deny LicenseDenied"),
    ([named("SEE LICENSE IN TERMS.md"), {"license": {"id": "MIT"}}], ["MIT"], "Deny LicenseDenied"),  # npm: terms of its own
    ([named("declared license file: LICENSE", **text(MENTION)), {"license": {"id": "MIT"}}], ["MIT"], "Allow"),
    ([named("BSD")], ["BSD-*"], "Allow"),
    ([{"license": {"id": "MIT"}}, named("OR"), named("GPL-2.0-only")], ["MIT"], "Allow"),
    ([{"license": {"id": "MIT"}}, named("AND"), named("OR"), named("GPL-2.0-only")], ["MIT"], "Deny LicenseDenied"),
    ([named("GPL-2.0-only"), named("WITH"), named("Classpath-exception-2.0")], ["GPL-2.0-only"], "Allow"),
    (
        [named("see LICENSE", acknowledgement="declared"), {"license": {"id": "MIT", "acknowledgement": "concluded"}}],
        ["MIT"],
        "Allow",
    ),
    ([named("NOASSERTION")], ["MIT"], "Deny LicenseDenied"),
    ([named("UNLICENSED")], ["Unlicense"], "Deny LicenseDenied"),
]


@pytest.mark.parametrize(("licenses", "allow", "expected"), ALLOWED)
def test_a_list_of_allowed_licenses(licenses: list[dict[str, Any]], allow: list[str], expected: str) -> None:
    assert evaluated(stated(*licenses), CYCLONEDX, {"allow": allow}) == expected


@pytest.mark.slow
@pytest.mark.parametrize("name", ["((x) or " * 199 + "x", "(" * 4000, "x or " * 80_000], ids=["nested", "open", "long"])
def test_a_name_that_is_not_a_valid_expression(name: str) -> None:
    unrecognized = {"deny": ["AGPL-*"], "onUnrecognized": "Deny"}
    assert evaluated(stated(named(name)), CYCLONEDX, AGPL_DENIED) == "Allow"
    assert evaluated(stated(named(name)), CYCLONEDX, unrecognized) == "Deny LicenseDenied"


def referring(expression: str, **info: Any) -> dict[str, Any]:
    """An SPDX document that explains `LicenseRef-1`."""
    infos = [{"licenseId": "LicenseRef-1", "extractedText": "NOASSERTION", **info}]
    return {**bill(SPDX, licenseConcluded="NOASSERTION", licenseDeclared=expression), "hasExtractedLicensingInfos": infos}


REFERENCES = [
    ("LicenseRef-1", {"name": "AGPLv3+"}, AGPL_DENIED, False),
    ("MIT AND (LicenseRef-1)", {"name": "AGPLv3+"}, AGPL_DENIED, False),
    ("MIT OR LicenseRef-1", {"name": "AGPLv3+"}, AGPL_DENIED, True),
    ("LicenseRef-1 WITH Classpath-exception-2.0", {"name": "AGPLv3+"}, AGPL_DENIED, False),
    ("LicenseRef-1", {"extractedText": AGPL}, AGPL_DENIED, False),
    ("LicenseRef-1", {"extractedText": MENTION}, AGPL_DENIED, True),
    (
        "LicenseRef-1",
        {"seeAlsos": ["https://example.com", "https://www.gnu.org/licenses/agpl-3.0.html"]},
        AGPL_DENIED,
        False,
    ),
    ("LicenseRef-1", {"name": "Acme Source License"}, {"deny": ["Acme Source*"]}, False),
    ("LicenseRef-AGPL", {"licenseId": "LicenseRef-AGPL", "name": "ASL 2.0"}, AGPL_DENIED, True),
    ("LicenseRef-1", {"name": "Acme Source License"}, {"deny": ["LicenseRef-1"]}, False),
    ("DocumentRef-a:LicenseRef-1", {"name": "MIT"}, {"deny": ["LicenseRef-1"]}, False),
    ("LicenseRef-1", {"name": "ASL 2.0"}, {"allow": ["Apache-2.0"]}, True),
    ("LicenseRef-1", {"name": "Acme Source License"}, {"allow": ["LicenseRef-1"]}, True),
    ("LicenseRef-1", {"name": "Acme Source License"}, {"allow": ["MIT"]}, False),
    ("LicenseRef-1", {"name": "AGPLv3+"}, {"allow": ["*"], **AGPL_DENIED}, False),
    ("LicenseRef-1", {"name": "Acme", "extractedText": 'This component is licensed under "AGPLv3+"'}, AGPL_DENIED, False),
    ("DocumentRef-a:LicenseRef-1", {"name": "MIT"}, {"allow": ["MIT"]}, False),  # another document's reference
    ("LicenseRef-2", {"name": "MIT"}, {"allow": ["MIT"]}, False),
    ("LicenseRef-AGPL-3.0", {}, AGPL_DENIED, False),  # the document has no definition, and the name identifies the license
]


@pytest.mark.parametrize(("expression", "info", "licenses", "admitted"), REFERENCES)
def test_references_are_resolved_within_the_document(
    expression: str, info: dict[str, Any], licenses: dict[str, Any], *, admitted: bool
) -> None:
    expected = "Allow" if admitted else "Deny LicenseDenied"
    assert evaluated(referring(expression, **info), SPDX, licenses) == expected


@pytest.mark.parametrize(
    ("name", "denied"),
    [("LicenseRef-Acme", "LicenseRef-Acme"), ("LicenseRef-AGPL-3.0", "AGPL-*"), ("Custom", "Custom*"), ("Custom", "AGPL-*")],
)
def test_another_license_beside_an_identifier_counts(name: str, denied: str) -> None:
    """Only names that refer to a license, such as `LICENSE.txt`, can stand for the identifier beside them."""
    both = stated({"license": {"id": "MIT"}}, named(name, **text(AGPL)))
    assert evaluated(both, CYCLONEDX, {"deny": [denied]}) == "Deny LicenseDenied"
    assert evaluated(both, CYCLONEDX, {"deny": ["GPL-3.0-only"]}) == "Allow"
    assert evaluated(both, CYCLONEDX, {"allow": ["MIT"]}) == "Deny LicenseDenied"
    assert evaluated(both, CYCLONEDX, {"allow": ["MIT", name if "-" in name else "Custom*"]}) == "Allow"


def test_a_reference_with_two_definitions_means_both() -> None:
    document = referring("LicenseRef-1", name="AGPLv3+")
    document["hasExtractedLicensingInfos"].append({"licenseId": "LicenseRef-1", "name": "MIT", "extractedText": "x"})
    assert evaluated(document, SPDX, AGPL_DENIED) == "Deny LicenseDenied"
    assert evaluated(document, SPDX, {"allow": ["MIT"]}) == "Deny LicenseDenied"
    assert evaluated(document, SPDX, {"allow": ["MIT", "AGPL-3.0-or-later"]}) == "Allow"


def test_a_document_cannot_redefine_an_identifier_of_the_spdx_list() -> None:
    document = referring("AGPL-3.0-only AND LicenseRef-1", name="MIT")
    document["hasExtractedLicensingInfos"].append({"licenseId": "AGPL-3.0-only", "name": "MIT", "extractedText": "x"})
    assert evaluated(document, SPDX, {"allow": ["MIT"]}) == "Deny LicenseDenied"
    assert evaluated(document, SPDX, {"allow": ["MIT", "AGPL-3.0-only"]}) == "Allow"


def test_licenses_in_the_evidence_field_are_used_if_none_are_declared() -> None:
    found = {"licenses": [{"license": {"id": "AGPL-3.0-only"}}]}
    for name, expected in (("NOASSERTION", "Deny LicenseDenied"), ("MIT", "Allow")):
        document = bill(CYCLONEDX, licenses=[named(name)], evidence=found)
        assert evaluated(document, CYCLONEDX, AGPL_DENIED) == expected


def about(kind: str, license: str) -> dict[str, Any]:
    """A CycloneDX document about something that has a license."""
    root = {"type": kind, "name": "shop/web", "licenses": [named(license)]}
    return {**bill(CYCLONEDX, licenses=[named("MIT")]), "metadata": {"component": root}}


@pytest.mark.parametrize(
    ("kind", "license", "licenses", "expected"),
    [
        ("application", "AGPL-3.0-only", AGPL_DENIED, "Deny LicenseDenied"),
        ("application", "UNLICENSED", {**AGPL_DENIED, "onUnrecognized": "Deny"}, "Allow"),
        ("application", "UNLICENSED", {"allow": ["MIT"]}, "Allow"),
        ("container", "AGPL-3.0-only", AGPL_DENIED, "Allow"),  # the image itself
    ],
)
def test_the_license_of_the_documents_main_component(
    kind: str, license: str, licenses: dict[str, Any], expected: str
) -> None:
    """cyclonedx-npm and `npm sbom` describe a single program in the image, and its packages."""
    assert evaluated(about(kind, license), CYCLONEDX, licenses) == expected
    program = {"name": "web", "SPDXID": "SPDXRef-web", "versionInfo": "1", "licenseDeclared": license}
    document = bill(SPDX, licenseDeclared="MIT")
    document["packages"] += [{**program, "primaryPackagePurpose": "CONTAINER" if kind == "container" else "LIBRARY"}]
    assert evaluated({**document, "documentDescribes": ["SPDXRef-web"]}, SPDX, licenses) == expected


@pytest.mark.parametrize(
    ("license", "licenses", "expected"),
    [
        ("AGPL-3.0-only", AGPL_DENIED, "Deny LicenseDenied"),
        ("LicenseRef-Acme", {**AGPL_DENIED, "onUnrecognized": "Deny"}, "Allow"),
        ("LicenseRef-Acme", {"allow": ["MIT"]}, "Allow"),
        ("NOASSERTION", {"allow": ["MIT"]}, "Allow"),
    ],
)
def test_the_license_of_a_file(license: str, licenses: dict[str, Any], expected: str) -> None:
    cyclonedx, spdx = bill(CYCLONEDX, licenses=[named("MIT")]), bill(SPDX, licenseDeclared="MIT")
    file = {"name": "a.py", "SPDXID": "SPDXRef-a", "primaryPackagePurpose": "FILE", "licenseDeclared": license}
    listed = [{"type": "file", "name": "a.py", "licenses": [named(license)]}]
    found = [{"type": "file", "name": "a.py", "evidence": {"licenses": [named(license)]}}]
    for components in (listed, found):
        document = {**cyclonedx, "components": [*cyclonedx["components"], *components]}
        assert evaluated(document, CYCLONEDX, licenses) == expected
    assert evaluated({**spdx, "packages": [*spdx["packages"], file]}, SPDX, licenses) == expected
    assert evaluated({**spdx, "files": [{"fileName": "./a.py", "licenseConcluded": license}]}, SPDX, licenses) == expected


def test_a_files_section_that_is_not_a_list_is_malformed() -> None:
    document = {**bill(SPDX, licenseDeclared="MIT"), "files": {"fileName": "./a.py", "licenseConcluded": "AGPL-3.0-only"}}
    assert evaluated(document, SPDX, AGPL_DENIED) == "Deny Malformed"


def test_a_pattern_for_references_does_not_mean_several_licenses_of_a_java_archive() -> None:
    assert evaluated(stated(named("MIT;link='https://a.example',ISC")), CYCLONEDX, {"deny": ["LicenseRef-*"]}) == "Allow"


UNRECOGNIZED = [
    ("sha256:3291afa6", True),
    ("LicenseRef-acme", True),
    ("SEE LICENSE IN LICENSE.md", True),
    ("Proprietary", True),
    ("permissive", True),
    ("NOASSERTION", False),
    ("GPL-2+ with Autoconf exception", False),
    ("Apache License, Version 2.0", False),
    ("MIT/Apache-2.0", False),
    ("BSD", False),
    ("public-domain", False),
    ("MIT OR LicenseRef-acme", False),
    ("MIT AND LicenseRef-acme", True),
]


@pytest.mark.parametrize(("name", "unknown"), UNRECOGNIZED)
def test_unrecognized_licenses(name: str, *, unknown: bool) -> None:
    """The default passes them and says so, `Warn` warns, `Deny` refuses."""
    document = stated(named(name))
    document["components"] += stated(named("MIT"))["components"]  # an SBOM without any license has a warning of its own
    for wanted, expected in (
        (None, Verdict.ALLOW),
        ("Ignore", Verdict.ALLOW),
        ("Warn", Verdict.WARN),
        ("Deny", Verdict.DENY),
    ):
        licenses = {"deny": ["AGPL-*"], **({"onUnrecognized": wanted} if wanted else {})}
        checked = policy_document(spec(require=[{"name": "bill", "onMissing": "Deny", "sbom": {"licenses": licenses}}]))
        report = verdict(checked, attestation(statement(CYCLONEDX, document), signing_key()))
        assert report.verdict is (expected if unknown else Verdict.ALLOW)
        note = report.policies[0].requirements[0].note
        assert ("1 license is not recognized" in note) is (unknown and wanted is None)


def test_a_refusal_distinguishes_unrecognized_from_denied_licenses() -> None:
    licenses = {"deny": ["AGPL-*"], "onUnrecognized": "Deny"}
    checked = policy_document(spec(require=[{"name": "bill", "onMissing": "Deny", "sbom": {"licenses": licenses}}]))
    for name, message in (("permissive", "not recognized"), ("AGPL-3.0-only", "not accepted")):
        report = verdict(checked, attestation(statement(CYCLONEDX, stated(named(name))), signing_key()))
        reason = report.policies[0].requirements[0].reason
        assert reason
        assert reason.message == f"a license in the image is {message}"
        assert ("none of AGPL-*" in reason.expected) is (name != "permissive")


def test_a_name_without_version_may_be_a_denied_license() -> None:
    """`MPL` is denied where each version is, and not recognized where only some are."""
    document = stated(named("MPL"))
    assert evaluated(document, CYCLONEDX, {"deny": ["MPL-*"]}) == "Deny LicenseDenied"
    assert evaluated(document, CYCLONEDX, {"deny": ["MPL-1.1"]}) == "Allow"
    assert evaluated(document, CYCLONEDX, {"deny": ["MPL-1.1"], "onUnrecognized": "Deny"}) == "Deny LicenseDenied"


@pytest.mark.parametrize(
    ("name", "denied"), [("Affero GPL", "AGPL-*"), ("GNU Lesser GPL", "LGPL-*"), ("General Public License", "GPL-*")]
)
def test_names_of_gnu_licenses_without_a_version(name: str, denied: str) -> None:
    for license in (name, f"{name}, MIT"):
        assert evaluated(stated(named(license)), CYCLONEDX, {"deny": [denied]}) == "Deny LicenseDenied"
        assert evaluated(stated(named(license)), CYCLONEDX, {"deny": ["MPL-*"]}) == "Allow"


def test_a_text_in_place_of_an_object_states_a_license() -> None:
    document = bill(CYCLONEDX, licenses=["AGPL-3.0-only"])
    assert evaluated(document, CYCLONEDX, {"deny": ["AGPL-*"]}) == "Deny LicenseDenied"
    assert evaluated(document, CYCLONEDX, {"deny": ["MPL-*"]}) == "Allow"


def test_short_names_that_python_packages_and_debian_write() -> None:
    short = {name: identifier_of(name) for name in ("PSF", "PSFL", "PSF License", "BSD-3", "BSD-2")}
    assert list(short.values()) == ["PSF-2.0", "PSF-2.0", "PSF-2.0", "BSD-3-Clause", "BSD-2-Clause"]
    assert evaluated(stated(named("PSF")), CYCLONEDX, {"allow": ["PSF-2.0"]}) == "Allow"


def test_fedoras_former_short_names() -> None:
    assert {name: identifier_of(name) for name in ("MPLv2.0", "EPLv2", "ASL 1.1", "ZPLv2.1", "LGPLv2+", "GPL+", "CC0")} == {
        "MPLv2.0": "MPL-2.0",
        "EPLv2": "EPL-2.0",
        "ASL 1.1": "Apache-1.1",
        "ZPLv2.1": "ZPL-2.1",
        "LGPLv2+": "LGPL-2.0-or-later",
        "GPL+": "GPL-1.0-or-later",
        "CC0": "CC0-1.0",
    }
    assert {name.partition("-")[0] for name in possible_identifiers("GFDL")} == {"GFDL"}


def test_each_license_of_the_list_is_found_by_its_name_and_text() -> None:
    """Names and first words that several licenses share never lead to a license that does not share them."""
    for identifier, listed in LICENSES.items():
        assert identifier_of(identifier) == identifier
        found = identifier_of(listed.name)
        assert not found or LICENSES[found].name.startswith(listed.name[:3]) or found == identifier, listed
        if listed.opening:
            assert (identifier,) in licenses_in_text(listed.opening)


@pytest.mark.parametrize(
    "content",
    [
        {"components": [{"type": "cryptographic-asset", "name": "RSA-2048"}]},
        {"components": [{"type": "machine-learning-model", "name": "bert", "version": "1"}, {"type": "data", "name": "x"}]},
        {"components": [{"type": "device", "name": "board"}]},
        {"services": [{"name": "billing"}]},
        {"vulnerabilities": [{"id": "CVE-2026-1"}]},
        {"formulation": [{"components": [{"type": "library", "name": "gcc", "version": "14"}]}]},
        {"declarations": {"claims": []}},
    ],
    ids=lambda content: next(iter(content)),
)
def test_a_document_without_software_is_no_sbom(content: dict[str, Any]) -> None:
    document = {"bomFormat": "CycloneDX", "specVersion": "1.6", **content}
    assert evaluated(document, CYCLONEDX, {}) == "Deny WrongPredicateType"
    with_software = {**document, "components": [*document.get("components", []), *bill(CYCLONEDX)["components"]]}
    assert evaluated(with_software, CYCLONEDX, {}) == "Allow"


def test_cryptography_beside_software_needs_no_license() -> None:
    document = stated({"expression": "MIT"})
    document["components"].append({"type": "cryptographic-asset", "name": "RSA-2048"})
    assert evaluated(document, CYCLONEDX, {"allow": ["MIT"]}) == "Allow"
    document["components"].append({"type": "machine-learning-model", "name": "bert", "licenses": [named("AGPL-3.0-only")]})
    assert evaluated(document, CYCLONEDX, AGPL_DENIED) == "Deny LicenseDenied"


def test_a_refusal_shows_the_allow_list_as_the_policy_writes_it() -> None:
    checked = policy_document(spec(require=[{"name": "bill", "sbom": {"licenses": {"allow": ["MIT", "BSD-*"]}}}]))
    report = verdict(checked, attestation(statement(CYCLONEDX, stated(named("AGPL-3.0-only"))), signing_key()))
    reason = report.policies[0].requirements[0].reason
    assert reason
    assert reason.expected == "only MIT, BSD-*"
