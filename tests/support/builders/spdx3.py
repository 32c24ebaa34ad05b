"""SPDX 3.0 documents in the form that Syft writes."""

from typing import Any, Final

from controller.base.model.reference import Digest
from tests.support.builders.evidence import IMAGE

TYPE: Final = "https://spdx.dev/Document/v3"
CONTEXT: Final = "https://spdx.org/rdf/3.0.1/spdx-context.jsonld"
PACKAGE: Final = "SPDXRef:Package-1"
LISTED: Final = "https://spdx.org/licenses/"


def node(kind: str, name: str, /, **members: Any) -> dict[str, Any]:
    """An element of the graph. Fields that are None are left out."""
    whole = {"type": kind, "spdxId": f"SPDXRef:{name}", "creationInfo": "_:CreationInfo-1", **members}
    return {key: value for key, value in whole.items() if value is not None}


def package(**members: Any) -> dict[str, Any]:
    """The package `PACKAGE`."""
    usual = {"name": "express", "software_packageVersion": "4.21.2", "software_packageUrl": "pkg:npm/express@4.21.2"}
    return node("software_Package", "Package-1", **{**usual, **members})


def related(kind: str, *targets: Any, origin: str = PACKAGE) -> dict[str, Any]:
    """A relationship."""
    return node("Relationship", f"Relationship-{kind}-{origin}", relationshipType=kind, to=list(targets), **{"from": origin})


def expression(text: str, kind: str = "hasDeclaredLicense") -> tuple[dict[str, Any], ...]:
    """A license expression, and its relationship with `PACKAGE`."""
    license = node("simplelicensing_LicenseExpression", f"License-{kind}", simplelicensing_licenseExpression=text)
    return license, related(kind, license["spdxId"])


def only_declared(identifier: str, **members: Any) -> tuple[dict[str, Any], ...]:
    """A declared license of `PACKAGE`, and the object that stands for no concluded one. `members` change this object."""
    members = {"spdxId": "https://spdx.org/rdf/3.0.1/terms/ExpandedLicensing/NoAssertionLicense", **members}
    nothing = node("expandedlicensing_IndividualLicensingInfo", "", **members)
    license = node("expandedlicensing_ListedLicense", "Listed-1", name=identifier, simplelicensing_licenseText="NOASSERTION")
    return (
        nothing,
        related("hasConcludedLicense", nothing["spdxId"]),
        license,
        related("hasDeclaredLicense", license["spdxId"]),
    )


def document(*nodes: dict[str, Any], image: Digest | None = IMAGE) -> dict[str, Any]:
    """An SBOM of an image with these elements."""
    hashes = [{"type": "Hash", "algorithm": "sha256", "hashValue": image.hex}] if image else None
    created = {"created": "2026-11-20T10:00:00Z", "createdUsing": ["SPDXRef:Tool-1"], "specVersion": "3.0.1"}
    return {
        "@context": CONTEXT,
        "@graph": [
            {"type": "CreationInfo", "@id": "_:CreationInfo-1", **created},
            node("Tool", "Tool-1", name="syft-1.46.0"),
            node("software_Package", "Image", name="shop/web", software_primaryPurpose="container", verifiedUsing=hashes),
            *nodes,
            node("software_Sbom", "SBOM-1", rootElement=["SPDXRef:Image"]),
            node("SpdxDocument", "DOCUMENT", name="shop/web", rootElement=["SPDXRef:SBOM-1"]),
        ],
    }
