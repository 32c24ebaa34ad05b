"""Rows of the table of meanings: SPDX 3.0, and spellings of single tools."""

from typing import Any, Final

from controller.policy.api.predicate_types import CYCLONEDX
from tests.support.builders import spdx3
from tests.support.builders.evidence import OTHER, bill
from tests.support.builders.spdx3 import document, expression, node, package
from tests.support.tables.document_members.row import Row

MODEL: Final = "https://github.com/spdx/spdx-3-model/blob/main/model"
PACKAGE: Final = f"{MODEL}/Software/Classes/Package.md"
STREAM: Final = "pkg:npm/event-stream@3.3.6"


def _spdx3(field: str, member: str, meaning: str, link: str, absent: str, rule: Any, *results: Any) -> Row:
    return Row(field, "SPDX 3.0", member, meaning, link, absent, {"sbom": rule}, spdx3.TYPE, *results)


def _purl(tool: str, meaning: str, link: str, denied: str, form: str) -> Row:
    """A row about a package URL of this form. The component's name says nothing."""
    good, bad = (bill(CYCLONEDX, name="package", purl=form.format(name)) for name in ("gadget", "widget"))
    rule, absent = {"sbom": {"packages": {"deny": [denied]}}}, "`name` and `version` identify the package"
    without = bill(CYCLONEDX, name="widget", purl=None)
    member, code = "`components[].purl`", "PackageDenied"
    return Row("sbom.packages", tool, member, meaning, link, absent, rule, CYCLONEDX, good, bad, code, without, code)


ROWS: Final[tuple[Row, ...]] = (
    _purl(
        "JFrog Xray",
        "the name may begin with vendor and release, as in Xray's identifiers of components: `debian:buster:widget`",
        "https://jfrog.com/help/r/xray-rest-apis/component-identifiers",
        "pkg:deb/debian/widget",
        "pkg:deb/debian:buster:{}@1.8.2",
    ),
    _purl(
        "Syft until 2023",
        "the type `alpine` is `apk`",
        "https://github.com/anchore/syft/pull/1431",
        "pkg:apk/alpine/widget",
        "pkg:alpine/{}@1.8.2-r0",
    ),
    _purl(
        "apko, melange",
        "the vendor is a setting of the build; `unknown` may be any vendor",
        "https://github.com/chainguard-dev/melange/pull/235",
        "pkg:apk/wolfi/widget",
        "pkg:apk/unknown/{}@1.8.2-r0",
    ),
    _spdx3(
        "sbom.packages",
        "`software_packageUrl`",
        "the package, with its version",
        PACKAGE,
        "`externalIdentifier`, or else `name` and `software_packageVersion` identify the package",
        {"packages": {"deny": [STREAM]}},
        document(package()),
        *(document(package(software_packageUrl=STREAM)), "PackageDenied"),
        *(
            document(package(software_packageUrl=None, name="event-stream", software_packageVersion="3.3.6")),
            "PackageDenied",
        ),
    ),
    _spdx3(
        "sbom.licenses",
        "relationships `hasConcludedLicense`, `hasDeclaredLicense`",
        "the concluded license, or else the declared license",
        f"{MODEL}/Licensing/Licensing.md",
        "no license: refused by `allow`",
        {"licenses": {"allow": ["MIT"]}},
        document(package(), *expression("MIT")),
        *(document(package(), *expression("AGPL-3.0-only")), "LicenseDenied"),
        *(document(package()), "LicenseDenied"),
    ),
    _spdx3(
        "sbom.requireSupplier",
        "`suppliedBy`",
        "the person or organization that distributes the package",
        f"{MODEL}/Core/Properties/suppliedBy.md",
        "refused",
        {"requireSupplier": True},
        document(package(suppliedBy="SPDXRef:Acme"), node("Organization", "Acme", name="Acme")),
        *(document(package(suppliedBy="SPDXRef:Acme"), node("Organization", "Acme", name="NOASSERTION")), "SupplierMissing"),
        *(document(package()), "SupplierMissing"),
    ),
    _spdx3(
        "sbom",
        "`verifiedUsing` of the `rootElement`",
        "the digest of the described image",
        "https://github.com/anchore/syft/tree/main/syft/format/spdxjson",
        "the subject of the attestation decides",
        {},
        document(package()),
        *(document(package(), image=OTHER), "ContentContradicts"),
        *(document(package(), image=None), ""),
    ),
)
