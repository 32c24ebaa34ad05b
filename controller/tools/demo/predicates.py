"""Small, valid documents for attestations: SBOMs (CycloneDX 1.6, SPDX 2.3), SLSA provenance v1, a scan and OpenVEX."""

import uuid
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

from msgspec import Struct

from controller.base.model.validity import format_time
from controller.tools.demo.images import Image

_BUILD_TYPE: Final = "https://sigward.dev/demo/build/v1"
_TOOL: Final = "sigward-demo"


class DemoComponent(Struct, frozen=True):
    """A package in the image: name, version, ecosystem (`npm`, `pypi`, `golang`), SPDX license and supplier."""

    name: str
    version: str
    ecosystem: str = "npm"
    license: str = "MIT"
    supplier: str = ""

    @property
    def purl(self) -> str:
        """The package URL."""
        return f"pkg:{self.ecosystem}/{self.name}@{self.version}"


class DemoFinding(Struct, frozen=True):
    """A vulnerability in a Debian package, with the severity as Trivy writes it.

    `fixed` is the version that corrects it; empty if there is none.
    """

    identifier: str
    severity: str
    package: str
    version: str
    fixed: str = ""

    @property
    def purl(self) -> str:
        """The package URL."""
        return f"pkg:deb/debian/{self.package}@{self.version}"


COMPONENTS: Final = (
    DemoComponent("express", "4.21.2", supplier="OpenJS Foundation"),
    DemoComponent("left-pad", "1.3.0", license="WTFPL"),
    DemoComponent("requests", "2.32.5", "pypi", "Apache-2.0", "Python Software Foundation"),
)


def cyclonedx(image: Image, created: datetime, components: Sequence[DemoComponent] = COMPONENTS) -> dict[str, Any]:
    """Return a CycloneDX 1.6 document for `image` (ECMA-424). The subject is `metadata.component`."""
    image_purl = _purl(image)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": f"urn:uuid:{_stable_uuid(image, 'cyclonedx')}",
        "version": 1,
        "metadata": {
            "timestamp": format_time(created.timestamp()),
            "tools": {"components": [{"type": "application", "name": _TOOL}]},
            "component": {
                "type": "container",
                "bom-ref": image_purl,
                "name": str(image.repository),
                "version": str(image.digest),
                "purl": image_purl,
                "hashes": [{"alg": "SHA-256", "content": image.digest.hex}],
            },
        },
        "components": [_cyclonedx_component(component) for component in components],
        "dependencies": [{"ref": image_purl, "dependsOn": [component.purl for component in components]}],
    }


def spdx(image: Image, created: datetime, components: Sequence[DemoComponent] = COMPONENTS) -> dict[str, Any]:
    """Return an SPDX 2.3 document for `image`. The subject is the package that the document describes."""
    image_id = "SPDXRef-Image"
    package_ids = [f"SPDXRef-Package-{number}" for number in range(len(components))]
    image_package = _spdx_package(
        image_id, str(image.repository), str(image.digest), _purl(image), license="NOASSERTION", supplier=""
    )
    image_package["checksums"] = [{"algorithm": "SHA256", "checksumValue": image.digest.hex}]
    image_package["primaryPackagePurpose"] = "CONTAINER"
    packages = [
        _spdx_package(package_id, component.name, component.version, component.purl, component.license, component.supplier)
        for package_id, component in zip(package_ids, components, strict=True)
    ]
    relations = [("SPDXRef-DOCUMENT", "DESCRIBES", image_id)]
    relations += [(image_id, "CONTAINS", package_id) for package_id in package_ids]
    return {
        "spdxVersion": "SPDX-2.3",
        "dataLicense": "CC0-1.0",
        "SPDXID": "SPDXRef-DOCUMENT",
        "name": str(image.repository),
        "documentNamespace": f"https://sigward.dev/demo/spdx/{_stable_uuid(image, 'spdx')}",
        "creationInfo": {"created": format_time(created.timestamp()), "creators": [f"Tool: {_TOOL}"]},
        "packages": [image_package, *packages],
        "relationships": [
            {"spdxElementId": source, "relationshipType": kind, "relatedSpdxElement": target}
            for source, kind, target in relations
        ],
    }


def provenance(
    image: Image,
    created: datetime,
    *,
    builder: str = "https://sigward.dev/demo/builder",
    repository: str = "https://git.example.com/shop/web",
    ref: str = "refs/heads/main",
    build_type: str = _BUILD_TYPE,
) -> dict[str, Any]:
    """Return SLSA provenance v1 for `image`, with the builder and the source (`repository` at `ref`)."""
    # An invented commit ID: 40 hexadecimal digits that differ between images.
    commit = image.digest.hex[:40]
    source = {"uri": f"git+{repository}@{ref}", "digest": {"gitCommit": commit}}
    return {
        "buildDefinition": {
            "buildType": build_type,
            "externalParameters": {"workflow": {"repository": repository, "ref": ref, "path": "build.yaml"}},
            "internalParameters": {},
            "resolvedDependencies": [source],
        },
        "runDetails": {
            "builder": {"id": builder},
            "metadata": {
                "invocationId": f"{repository}/runs/{_stable_uuid(image, 'run')}",
                "startedOn": format_time(created.timestamp()),
                "finishedOn": format_time(created.timestamp()),
            },
        },
    }


def scan(image: Image, created: datetime, findings: Sequence[DemoFinding]) -> dict[str, Any]:
    """Return a scan of `image` in Trivy's format, as cosign attests it (cosign, COSIGN_VULN_ATTESTATION_SPEC.md)."""
    vulnerabilities = [_trivy_vulnerability(finding) for finding in findings]
    result = {
        "SchemaVersion": 2,
        "CreatedAt": format_time(created.timestamp()),
        "ArtifactName": str(image.repository),
        "ArtifactType": "container_image",
        "Metadata": {"RepoDigests": [str(image.pinned)]},
        "Results": [{"Target": "debian", "Class": "os-pkgs", "Type": "debian", "Vulnerabilities": vulnerabilities}],
    }
    return {
        "invocation": {"parameters": None, "uri": "", "event_id": "", "builder.id": ""},
        "scanner": {"uri": f"pkg:generic/{_TOOL}", "version": "1.0", "db": {"uri": "", "version": ""}, "result": result},
        "metadata": {"scanStartedOn": format_time(created.timestamp()), "scanFinishedOn": format_time(created.timestamp())},
    }


def openvex(image: Image, created: datetime, finding: DemoFinding) -> dict[str, Any]:
    """Return an OpenVEX 0.2.0 document: `image` does not execute the vulnerable code of `finding`."""
    return {
        "@context": "https://openvex.dev/ns/v0.2.0",
        "@id": f"https://sigward.dev/demo/vex/{_stable_uuid(image, 'vex')}",
        "author": _TOOL,
        "timestamp": format_time(created.timestamp()),
        "version": 1,
        "statements": [
            {
                "vulnerability": {"name": finding.identifier},
                "products": [{"@id": _purl(image), "subcomponents": [{"@id": finding.purl}]}],
                "status": "not_affected",
                "justification": "vulnerable_code_not_in_execute_path",
            }
        ],
    }


def _trivy_vulnerability(finding: DemoFinding) -> dict[str, Any]:
    return {
        "VulnerabilityID": finding.identifier,
        "PkgName": finding.package,
        "PkgIdentifier": {"PURL": finding.purl},
        "InstalledVersion": finding.version,
        "FixedVersion": finding.fixed,
        "Status": "fixed" if finding.fixed else "affected",
        "Severity": finding.severity,
    }


def _cyclonedx_component(component: DemoComponent) -> dict[str, Any]:
    document: dict[str, Any] = {
        "type": "library",
        "bom-ref": component.purl,
        "name": component.name,
        "version": component.version,
        "purl": component.purl,
        "licenses": [{"license": {"id": component.license}}],
    }
    return {**document, "supplier": {"name": component.supplier}} if component.supplier else document


def _spdx_package(identifier: str, name: str, version: str, purl: str, license: str, supplier: str) -> dict[str, Any]:
    return {
        "SPDXID": identifier,
        "name": name,
        "versionInfo": version,
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "licenseConcluded": license,
        "licenseDeclared": license,
        "copyrightText": "NOASSERTION",
        "supplier": f"Organization: {supplier}" if supplier else "NOASSERTION",
        "externalRefs": [
            {"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl},
        ],
    }


def _purl(image: Image) -> str:
    """Return the package URL of an image (purl-spec, type `oci`)."""
    name = image.path.rpartition("/")[2]
    digest = str(image.digest).replace(":", "%3A")
    repository_url = str(image.repository).replace(":", "%3A").replace("/", "%2F")
    return f"pkg:oci/{name}@{digest}?repository_url={repository_url}"


def _stable_uuid(image: Image, kind: str) -> uuid.UUID:
    """Return a UUID that is always the same for an image and a kind of document."""
    return uuid.uuid5(uuid.NAMESPACE_URL, f"{kind}:{image.pinned}")
