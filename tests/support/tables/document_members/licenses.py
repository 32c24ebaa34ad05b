"""Rows of the table of meanings: licenses, and which documents count as an SBOM."""

from collections.abc import Mapping
from typing import Any, Final

from tests.support.builders.evidence import bill
from tests.support.tables.document_members.row import Row

_CYCLONEDX: Final = "https://cyclonedx.org/bom"
_SPDX: Final = "https://spdx.dev/Document"
_DENIED: Final = {"sbom": {"licenses": {"deny": ["AGPL-*"]}}}
_ONLY_APACHE: Final = {"sbom": {"licenses": {"allow": ["Apache-2.0"]}}}
_RECOGNIZED: Final = {"sbom": {"licenses": {"onUnrecognized": "Deny"}}}
_EXEMPTED: Final = {
    "sbom": {"licenses": {"allow": ["MIT"], "ignore": [{"package": "pkg:npm/express", "reason": "reviewed"}]}}
}
_REFUSED: Final = "LicenseDenied"
_DOCUMENTATION: Final = "https://cyclonedx.org/docs/1.7/json/#"
_SYFT: Final = "https://github.com/anchore/syft/blob/main/syft/format/internal/spdxutil/helpers/license.go"
_AGPL: Final = "GNU AFFERO GENERAL PUBLIC LICENSE\n Version 3, 19 November 2007\n\n Copyright (C) 2007"
_MPL: Final = "Mozilla Public License Version 2.0\n==================================\n\n1. Definitions\n\n1.1. Contributor"


def _cyclonedx(*licenses: Mapping[str, Any]) -> dict[str, Any]:
    return bill(_CYCLONEDX, licenses=list(licenses))


def _named(name: str, **more: Any) -> dict[str, Any]:
    return {"license": {"name": name, **more}}


def _spdx(concluded: str, declared: str, **info: str) -> dict[str, Any]:
    infos = [{"licenseId": "LicenseRef-1", "extractedText": "NOASSERTION", **info}]
    package = bill(_SPDX, licenseConcluded=concluded, licenseDeclared=declared)
    return {**package, "hasExtractedLicensingInfos": infos}


def _components(*kinds: str) -> dict[str, Any]:
    return {**bill(_CYCLONEDX), "components": [{"type": kind, "name": "x", "version": "1"} for kind in kinds]}


def _cyclonedx_file(*licenses: Mapping[str, Any]) -> dict[str, Any]:
    document = bill(_CYCLONEDX)
    return {
        **document,
        "components": [*document["components"], {"type": "file", "name": "a.py", "licenses": list(licenses)}],
    }


def _spdx_file(concluded: str, *mentioned: str) -> dict[str, Any]:
    return {**bill(_SPDX), "files": [{"fileName": "./a.py", "licenseConcluded": concluded, "licenseInfoInFiles": mentioned}]}


ROWS: Final[tuple[Row, ...]] = (
    Row(
        field="sbom",
        tool="CycloneDX",
        member="`components[].type`",
        meaning="the kind of component; cryptography, models, data and hardware are no software",
        link=f"{_DOCUMENTATION}components_items_type",
        absent="the component counts as software; a document without software is not an SBOM, and counts as missing",
        require={"sbom": {}},
        predicate_type=_CYCLONEDX,
        good=_components("library", "cryptographic-asset"),
        bad=_components("cryptographic-asset"),
        bad_code="WrongPredicateType",
        without=_components(""),
        without_code="",
    ),
    Row(
        field="sbom",
        tool="CycloneDX (VEX)",
        member="`vulnerabilities`",
        meaning="statements about vulnerabilities; a document with nothing else is not an SBOM, and counts as missing",
        link="https://cyclonedx.org/capabilities/vex/",
        absent="no effect; a document without components is an incomplete SBOM",
        require={"sbom": {}},
        predicate_type=_CYCLONEDX,
        good={**bill(_CYCLONEDX), "vulnerabilities": [{"id": "CVE-2026-1000"}]},
        bad={**bill(_CYCLONEDX), "components": [], "vulnerabilities": [{"id": "CVE-2026-1000"}]},
        bad_code="WrongPredicateType",
        without={**bill(_CYCLONEDX), "components": []},
        without_code="SbomIncomplete",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="SPDX: Syft, Trivy",
        member="`packages[].licenseConcluded`",
        meaning="the license that an analysis found; it counts instead of `licenseDeclared`",
        link="https://spdx.github.io/spdx-spec/v2.3/package-information/#713-concluded-license-field",
        absent="the declared license counts, also for `NOASSERTION` and `NONE`",
        require=_DENIED,
        predicate_type=_SPDX,
        good=_spdx("MIT", "AGPL-3.0-only"),
        bad=_spdx("AGPL-3.0-only", "AGPL-3.0-only"),
        bad_code=_REFUSED,
        without=_spdx("NOASSERTION", "AGPL-3.0-only"),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.deny",
        tool="SPDX: sbom4files",
        member="`files[].licenseConcluded`",
        meaning="the license of a file; `licenseInfoInFiles` lists licenses that the file only mentions, and does not count",
        link="https://spdx.github.io/spdx-spec/v2.3/file-information/#85-concluded-license-field",
        absent="no effect: files need no license",
        require=_DENIED,
        predicate_type=_SPDX,
        good=_spdx_file("MIT", "AGPL-3.0-only"),
        bad=_spdx_file("AGPL-3.0-only"),
        bad_code=_REFUSED,
        without=_spdx_file("NOASSERTION"),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="CycloneDX: sbom4files",
        member="`components[].licenses` of a component of type `file`",
        meaning="the license of a file",
        link=f"{_DOCUMENTATION}components_items_licenses",
        absent="no effect: files need no license",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx_file({"license": {"id": "MIT"}}),
        bad=_cyclonedx_file({"license": {"id": "AGPL-3.0-only", "acknowledgement": "concluded"}}),
        bad_code=_REFUSED,
        without=_cyclonedx_file(),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="SPDX: Syft, Trivy",
        member="`hasExtractedLicensingInfos[].name`",
        meaning="the license that a `LicenseRef-…` stands for, as the package names it: `AGPLv3+`",
        link="https://spdx.github.io/spdx-spec/v2.3/other-licensing-information-detected/",
        absent="the text or an address names the license; without them it is not recognized",
        require=_DENIED,
        predicate_type=_SPDX,
        good=_spdx("NOASSERTION", "LicenseRef-1", name="ASL 2.0"),
        bad=_spdx("NOASSERTION", "LicenseRef-1", name="AGPLv3+"),
        bad_code=_REFUSED,
        without=_spdx("NOASSERTION", "LicenseRef-1"),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="SPDX: Syft",
        member="`hasExtractedLicensingInfos[].extractedText`",
        meaning="the license's text, or its name if `name` is absent",
        link=_SYFT,
        absent="the license is not recognized",
        require=_DENIED,
        predicate_type=_SPDX,
        good=_spdx("NOASSERTION", "LicenseRef-1", extractedText="MIT"),
        bad=_spdx("NOASSERTION", "LicenseRef-1", extractedText="AGPLv3+"),
        bad_code=_REFUSED,
        without=_spdx("NOASSERTION", "LicenseRef-1"),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="Syft (Java)",
        member="`components[].licenses[].license.name`",
        meaning="the manifest header `Bundle-License`: names, each with attributes such as `link`",
        link="https://docs.osgi.org/specification/osgi.core/8.0.0/framework.module.html",
        absent="only the name states the license",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named('"Acme";link="https://www.apache.org/licenses/LICENSE-2.0.txt"')),
        bad=_cyclonedx(_named('"Acme";link="https://www.gnu.org/licenses/agpl-3.0.html"')),
        bad_code=_REFUSED,
        without=_cyclonedx(_named('"Acme"')),
        without_code="",
    ),
    Row(
        field="sbom.licenses.ignore",
        tool="CycloneDX",
        member="`components[].purl`",
        meaning="the package that the component is",
        link=f"{_DOCUMENTATION}components_items_purl",
        absent="the component is not exempt, whatever its name is",
        require=_EXEMPTED,
        predicate_type=_CYCLONEDX,
        good=bill(_CYCLONEDX),
        bad=bill(_CYCLONEDX, purl="pkg:npm/other@4.21.2"),
        bad_code=_REFUSED,
        without=bill(_CYCLONEDX, purl=""),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.ignore",
        tool="SPDX",
        member="`packages[].externalRefs[]` of the type `purl`",
        meaning="the package that the component is",
        link="https://spdx.github.io/spdx-spec/v2.3/external-repository-identifiers/",
        absent="the component is not exempt, whatever its name is",
        require=_EXEMPTED,
        predicate_type=_SPDX,
        good=bill(_SPDX),
        bad=bill(_SPDX, externalRefs=[{"referenceType": "purl", "referenceLocator": "pkg:npm/other@4.21.2"}]),
        bad_code=_REFUSED,
        without=bill(_SPDX, externalRefs=[]),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.deny",
        tool="CycloneDX for .NET",
        member="`components[].licenses[].license.url`",
        meaning="the license's address, if the name is only `Unknown - See URL`",
        link="https://github.com/CycloneDX/cyclonedx-dotnet/blob/HEAD/docs/license-resolution.md",
        absent="the license is not recognized",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named("Unknown - See URL", url="https://www.apache.org/licenses/LICENSE-2.0")),
        bad=_cyclonedx(_named("Unknown - See URL", url="https://www.gnu.org/licenses/agpl-3.0.html")),
        bad_code=_REFUSED,
        without=_cyclonedx(_named("Unknown - See URL")),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="CycloneDX: cdxgen, cyclonedx-py",
        member="`components[].licenses[].license.text`",
        meaning="the license's text, plain or in base64; read only if nothing else states the license",
        link=f"{_DOCUMENTATION}components_items_licenses",
        absent="the license is not recognized",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named("CUSTOM", text={"content": _MPL})),
        bad=_cyclonedx(_named("CUSTOM", text={"content": _AGPL})),
        bad_code=_REFUSED,
        without=_cyclonedx(_named("CUSTOM")),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="CycloneDX 1.7",
        member="`components[].licenses[].expressionDetails`",
        meaning="text and address of the licenses in `expression`",
        link=f"{_DOCUMENTATION}components_items_licenses",
        absent="a `LicenseRef-…` in the expression is not recognized",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(
            {
                "expression": "LicenseRef-1",
                "expressionDetails": [{"licenseIdentifier": "LicenseRef-1", "text": {"content": _MPL}}],
            }
        ),
        bad=_cyclonedx(
            {
                "expression": "LicenseRef-1",
                "expressionDetails": [{"licenseIdentifier": "LicenseRef-1", "text": {"content": _AGPL}}],
            }
        ),
        bad_code=_REFUSED,
        without=_cyclonedx({"expression": "LicenseRef-1"}),
        without_code="",
    ),
    Row(
        field="sbom.licenses.deny",
        tool="CycloneDX 1.6",
        member="`components[].licenses[].license.acknowledgement`",
        meaning="`concluded` marks a license that an analysis found; it counts instead of the declared licenses, as in SPDX",
        link=f"{_DOCUMENTATION}components_items_licenses",
        absent="all licenses apply",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named("MIT", acknowledgement="concluded"), _named("AGPL-3.0-only", acknowledgement="declared")),
        bad=_cyclonedx(_named("MIT", acknowledgement="declared"), _named("AGPL-3.0-only", acknowledgement="concluded")),
        bad_code=_REFUSED,
        without=_cyclonedx(_named("MIT"), _named("AGPL-3.0-only")),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.deny",
        tool="Syft, of RPM packages",
        member="`components[].licenses[].license.name`",
        meaning="Fedora's former short name of the license: `AGPLv3+`, `MPLv2.0`",
        link="https://docs.fedoraproject.org/en-US/legal/update-existing-packages/",
        absent="a component without a license passes `deny`, and passes `allow` only with the entry `NOASSERTION`",
        require=_DENIED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named("MPLv2.0")),
        bad=_cyclonedx(_named("AGPLv3+")),
        bad_code=_REFUSED,
        without=bill(_CYCLONEDX),
        without_code="",
    ),
    Row(
        field="sbom.licenses.allow",
        tool="cyclonedx-py",
        member="`components[].licenses[].license.name`",
        meaning="a classifier beside the identifier of the same license; it may lack the version",
        link="https://github.com/CycloneDX/cyclonedx-python/blob/main/cyclonedx_py/_internal/utils/packaging.py",
        absent="without the identifier, a classifier without a version is allowed if each version is",
        require=_ONLY_APACHE,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx({"license": {"id": "Apache-2.0"}}, _named("License :: OSI Approved :: Apache Software License")),
        bad=_cyclonedx({"license": {"id": "Apache-2.0"}}, _named("License :: OSI Approved :: MIT License")),
        bad_code=_REFUSED,
        without=_cyclonedx(_named("License :: OSI Approved :: Apache Software License")),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.allow",
        tool="Syft, of Alpine packages",
        member="`components[].licenses[].license.name`",
        meaning="a word of the package's expression; `AND`, `OR` and `WITH` are no licenses",
        link="https://github.com/anchore/syft/issues/1817",
        absent="a component without a license is not allowed",
        require=_ONLY_APACHE,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx({"license": {"id": "Apache-2.0"}}, _named("OR"), _named("MIT")),
        bad=_cyclonedx({"license": {"id": "Apache-2.0"}}, _named("AND"), _named("MIT")),
        bad_code=_REFUSED,
        without=bill(_CYCLONEDX),
        without_code=_REFUSED,
    ),
    Row(
        field="sbom.licenses.onUnrecognized",
        tool="Syft",
        member="`components[].licenses[].license.name`",
        meaning="the hash of a license text that Syft could not classify: `sha256:…`",
        link=_SYFT,
        absent="`NOASSERTION`, `NONE` and `UNKNOWN` state no license, so none is unrecognized",
        require=_RECOGNIZED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx(_named("GPL-2+")),
        bad=_cyclonedx(_named(f"sha256:{64 * 'a'}")),
        bad_code=_REFUSED,
        without=_cyclonedx(_named("NOASSERTION")),
        without_code="",
    ),
    Row(
        field="sbom.licenses.onUnrecognized",
        tool="npm sbom, cyclonedx-npm",
        member="`components[].licenses[].license.name`",
        meaning="`SEE LICENSE IN FILE` and `UNLICENSED`, which are no SPDX licenses",
        link="https://docs.npmjs.com/cli/v11/configuring-npm/package-json#license",
        absent="a component without a license has no unrecognized license",
        require=_RECOGNIZED,
        predicate_type=_CYCLONEDX,
        good=_cyclonedx({"license": {"id": "ISC"}}),
        bad=_cyclonedx(_named("SEE LICENSE IN LICENSE.md")),
        bad_code=_REFUSED,
        without=bill(_CYCLONEDX),
        without_code="",
    ),
)
