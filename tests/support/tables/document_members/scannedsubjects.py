"""Rows of the table of meanings: whether a document reports a scan, and the subject of the scan."""

from typing import Any, Final

from controller.base.model.reference import Digest
from controller.policy.api.predicate_types import CYCLONEDX, VULN
from tests.support.builders.evidence import IMAGE, OTHER
from tests.support.builders.scans import cyclonedx_scan, grype, grype_match, predicate, report_vulnerability, trivy
from tests.support.tables.document_members.row import Row

TRIVY: Final = "https://github.com/aquasecurity/trivy/blob/main"
GRYPE: Final = "https://github.com/anchore/grype/blob/main/grype/presenter/models"
SYFT: Final = "https://github.com/anchore/syft/blob/main/syft/format/common/cyclonedxhelpers/to_format_model.go"
VEX: Final = "https://github.com/CycloneDX/specification/discussions/286"
LOW: Final = report_vulnerability(severity="low")
ASSESSED: Final = report_vulnerability(severity="low", analysis={"state": "not_affected"})
HIGH: Final = report_vulnerability()
CLEAN: Final = (VULN, predicate(trivy()))
PACKAGES: Final = {"Target": "Node.js", "Class": "lang-pkgs", "Type": "node-pkg"}
IN_LAYER: Final = {"Name": "express", "Version": "4.21.2", "Layer": {"DiffID": f"sha256:{'89' * 32}"}}
IN_SOURCES: Final = {"Name": "express", "Version": "4.21.2"}
SCHEMA: Final = {"name": "aquasecurity:trivy:SchemaVersion", "value": "2"}


def _row(tool: str, member: str, meaning: str, link: str, absent: str, *documents: Any, **codes: str) -> Row:
    """A row with three `documents`: good, bad, and without the field."""
    good, bad, without = (one if "bomFormat" in one else predicate(one) for one in documents)
    return Row(
        field="vulnerabilities",
        tool=tool,
        member=member,
        meaning=meaning,
        link=link,
        absent=absent,
        require={"vulnerabilities": {}},
        predicate_type=CYCLONEDX if "bomFormat" in good else VULN,
        good=good,
        bad=bad,
        bad_code=codes.get("bad", "Malformed"),
        without=without,
        without_code=codes.get("without", "Malformed"),
    )


def _bom(tool: str, *vulnerabilities: Any, **component: Any) -> dict[str, Any]:
    """A CycloneDX document by a tool; `component` is its subject."""
    metadata = {"tools": {"components": [{"type": "application", "name": tool, "version": "0.100.0"}]}}
    return cyclonedx_scan(*vulnerabilities, metadata={**metadata, **({"component": component} if component else {})})


def _image(digest: Digest) -> dict[str, str]:
    return {"name": "aquasecurity:trivy:ImageID", "value": str(digest)}


def _of_sbom(**packages: Any) -> dict[str, Any]:
    return trivy(ArtifactType="cyclonedx", Results=[{**PACKAGES, **packages}])


ROWS: Final[tuple[Row, ...]] = (
    _row(
        "Trivy, JSON",
        "`ArtifactType`",
        "what was scanned: `container_image`, `repository`, `filesystem`, `vm`, or the format of an SBOM",
        f"{TRIVY}/pkg/fanal/types/artifact.go",
        "refused",
        trivy(),
        trivy(ArtifactType="repository"),
        trivy(ArtifactType=None),
    ),
    _row(
        "Trivy, JSON, of an SBOM",
        "`Results[].Packages[].Layer`, `Results[].Vulnerabilities[].Layer`",
        "the image layer of the package; packages of a source repository have none",
        f"{TRIVY}/pkg/sbom/io/decode.go",
        "refused",
        _of_sbom(Packages=[IN_LAYER]),
        _of_sbom(Packages=[IN_SOURCES]),
        _of_sbom(),
    ),
    _row(
        "Trivy, JSON",
        "`Results[].Class`",
        "`os-pkgs` and `lang-pkgs` list packages; other classes are secrets, licenses and misconfigurations",
        f"{TRIVY}/pkg/types/report.go",
        "refused",
        trivy(),
        trivy(Results=[{"Target": "/app/key.pem", "Class": "secret"}]),
        trivy(Results=None),
    ),
    _row(
        "Trivy, CycloneDX",
        "`metadata.component.type`",
        "`container` for an image, `application` for a repository or file system, `platform` for a cluster",
        f"{TRIVY}/pkg/sbom/cyclonedx/marshal.go",
        "the attestation's subject counts",
        _bom("trivy", LOW, type="container", name="shop/web:1"),
        _bom("trivy", LOW, type="application", name="https://git.example.com/acme/shop"),
        _bom("trivy", LOW, name="shop/web:1"),
        without="",
    ),
    _row(
        "Trivy, CycloneDX",
        "`metadata.component.properties`, `aquasecurity:trivy:ImageID`",
        "the digest of the image's configuration; a virtual machine is a `container`, too, and has no such property",
        f"{TRIVY}/pkg/sbom/io/encode.go",
        "refused; without any of Trivy's properties the attestation's subject counts",
        _bom("trivy", LOW, type="container", name="web", properties=[SCHEMA, _image(IMAGE)]),
        _bom("trivy", LOW, type="container", name="web", properties=[SCHEMA, _image(OTHER)]),
        _bom("trivy", LOW, type="container", name="disk.img", properties=[SCHEMA]),
        bad="ContentContradicts",
    ),
    _row(
        "Grype, JSON",
        "`source.type`",
        "what was scanned, or what the scanned SBOM is about; `sbom-file` and `unknown` if the SBOM does not say",
        f"{GRYPE}/source.go",
        "refused",
        grype(),
        grype(source={"type": "directory", "target": "/src"}),
        grype(source=None),
    ),
    _row(
        "Grype, JSON",
        "`ignoredMatches`",
        "matches that the rules of Grype or of its user left out",
        f"{GRYPE}/ignore.go",
        "never read: the signer of a scan is trusted with its settings",
        grype(),
        grype(ignoredMatches=[grype_match()]),
        grype(),
        bad="",
        without="",
    ),
    _row(
        "Grype, CycloneDX",
        "`metadata.component`",
        "`container` for an image, `file` for a file or directory, absent for a list of packages",
        SYFT,
        "refused",
        _bom("grype", LOW, type="container", name="shop/web"),
        _bom("grype", LOW, type="file", name="/src"),
        _bom("grype", LOW),
    ),
    _row(
        "CycloneDX",
        "`components`",
        "the inventory that was scanned; VEX documents and lists of vulnerabilities have none",
        VEX,
        "no scan, except by Trivy and Grype",
        _bom("other", LOW, type="container", name="shop/web"),
        {**_bom("other", LOW, type="container", name="shop/web"), "components": []},
        {**_bom("other", LOW, type="container", name="shop/web"), "components": None},
        bad="WrongPredicateType",
        without="WrongPredicateType",
    ),
    _row(
        "CycloneDX",
        "`vulnerabilities[].analysis.state`",
        "an assessment (VEX); a document with nothing else reports no scan, except by dep-scan and Dependency-Track",
        VEX,
        "a finding of a scan",
        _bom("other", ASSESSED, LOW, type="container", name="shop/web"),
        _bom("other", ASSESSED, type="container", name="shop/web"),
        _bom("other", LOW, type="container", name="shop/web"),
        bad="WrongPredicateType",
        without="",
    ),
    Row(
        field="vulnerabilities.select",
        tool="CycloneDX",
        member="`vulnerabilities`",
        meaning="the findings; Trivy writes an empty list into every bill of materials",
        link="https://github.com/aquasecurity/trivy/blob/main/pkg/sbom/cyclonedx/marshal.go",
        absent="no scan: `All` and `Newest` ignore the document",
        require={"vulnerabilities": {"select": "All"}},
        predicate_type=CYCLONEDX,
        good=cyclonedx_scan(),
        bad=cyclonedx_scan(HIGH),
        bad_code="Vulnerable",
        without=cyclonedx_scan(vulnerabilities=None),
        without_code="",
        beside=(CLEAN,),
    ),
)
