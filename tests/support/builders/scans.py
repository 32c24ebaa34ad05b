"""Scans as Trivy and Grype write them, CycloneDX reports and OpenVEX documents: small, in the tools' own shapes."""

from collections.abc import Sequence
from typing import Any, Final

from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.policy.api.predicate_types import CYCLONEDX, OPENVEX, VULN
from tests.support.builders.evidence import IMAGE, attestation, statement
from tests.support.builders.policies import authority_for, policy_document, spec
from tests.support.signers.keys import signing_key

OPENSSL: Final = "pkg:deb/debian/openssl@1.1.1n-0%2Bdeb11u3?arch=amd64&distro=debian-11.5"
SCANNED: Final = "2026-11-20T10:00:00Z"


def trivy_vulnerability(identifier: str = "CVE-2026-1", severity: str = "HIGH", **changes: Any) -> dict[str, Any]:
    """An entry of `Results[].Vulnerabilities[]` (aquasecurity/trivy, pkg/types/vulnerability.go)."""
    return {
        "VulnerabilityID": identifier,
        "PkgID": "openssl@1.1.1n-0+deb11u3",
        "PkgName": "openssl",
        "PkgIdentifier": {"PURL": OPENSSL, "UID": "a1b2"},
        "InstalledVersion": "1.1.1n-0+deb11u3",
        "FixedVersion": "1.1.1n-0+deb11u4",
        "Status": "fixed",
        "SeveritySource": "nvd",
        "PrimaryURL": f"https://avd.aquasec.com/nvd/{identifier.lower()}",
        "Title": "openssl: something",
        "Severity": severity,
        **changes,
    }


def trivy(*vulnerabilities: dict[str, Any], **changes: Any) -> dict[str, Any]:
    """`trivy image --format json`. With other `Results`, the image has no operating system unless `Metadata` says so."""
    packages: dict[str, Any] = {"Target": "web (debian 11.5)", "Class": "os-pkgs", "Type": "debian"}
    if vulnerabilities:
        packages["Vulnerabilities"] = list(vulnerabilities)
    return {
        "SchemaVersion": 2,
        "CreatedAt": SCANNED,
        "ArtifactName": "registry.example.com/shop/web:1.4",
        "ArtifactType": "container_image",
        "Metadata": {} if "Results" in changes else {"OS": {"Family": "debian", "Name": "11.5"}},
        "Results": [packages, {"Target": "Node.js", "Class": "lang-pkgs", "Type": "node-pkg"}],
        **changes,
    }


def grype_match(identifier: str = "CVE-2026-1", severity: str = "High", **changes: Any) -> dict[str, Any]:
    """An entry of `matches[]` (anchore/grype, grype/presenter/models/match.go); `changes` are of the vulnerability."""
    related = changes.pop("related", ())
    return {
        "vulnerability": {
            "id": identifier,
            "dataSource": "https://security-tracker.debian.org/tracker/CVE-2026-1",
            "namespace": "debian:distro:debian:11",
            "severity": severity,
            "fix": {"versions": ["1.1.1n-0+deb11u4"], "state": "fixed"},
            **changes,
        },
        "relatedVulnerabilities": [{"id": one, "namespace": "nvd:cpe", "severity": severity} for one in related],
        "matchDetails": [{"type": "exact-indirect-match", "matcher": "dpkg-matcher"}],
        "artifact": {"id": "b1", "name": "openssl", "version": "1.1.1n-0+deb11u3", "type": "deb", "purl": OPENSSL},
    }


def grype(*matches: dict[str, Any], **changes: Any) -> dict[str, Any]:
    """`grype --output json`."""
    return {
        "matches": list(matches),
        "source": {"type": "image", "target": {"userInput": "registry.example.com/shop/web:1.4"}},
        "distro": {"name": "debian", "version": "11", "idLike": []},
        "descriptor": {"name": "grype", "version": "0.90.0", "timestamp": SCANNED},
        **changes,
    }


def _score(severity: str) -> dict[str, float]:
    scores = {"info": 0.0, "low": 3.1, "medium": 5.0, "high": 7.5, "critical": 9.8}
    return {"score": scores[severity]} if severity in scores else {}


def report_vulnerability(identifier: str = "CVE-2026-1", severity: str = "high", **changes: Any) -> dict[str, Any]:
    """An entry of `vulnerabilities[]` (ECMA-424), as Trivy writes it."""
    return {
        "id": identifier,
        "source": {"name": "debian", "url": "https://salsa.debian.org"},
        "ratings": [{"source": {"name": "nvd"}, "severity": severity, "method": "CVSSv31", **_score(severity)}],
        "recommendation": "Upgrade openssl to version 1.1.1n-0+deb11u4",
        "affects": [{"ref": OPENSSL, "versions": [{"version": "1.1.1n-0+deb11u3", "status": "affected"}]}],
        **changes,
    }


def cyclonedx_scan(*vulnerabilities: dict[str, Any], **changes: Any) -> dict[str, Any]:
    """`trivy image --scanners vuln --format cyclonedx`."""
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {
            "timestamp": SCANNED,
            "tools": {
                "components": [{"type": "application", "group": "aquasecurity", "name": "trivy", "version": "0.68.1"}]
            },
            "component": {"type": "container", "name": "registry.example.com/shop/web:1.4"},
        },
        "components": [
            {"bom-ref": OPENSSL, "type": "library", "name": "openssl", "version": "1.1.1n-0+deb11u3", "purl": OPENSSL}
        ],
        "vulnerabilities": list(vulnerabilities),
        **changes,
    }


UNSUPPORTED: Final = {"OS": {"Family": "centos-stream", "Name": "9"}}
END_OF_LIFE: Final = {"OS": {"Family": "debian", "Name": "10.13", "EOSL": True}}
"""Values of Trivy's `Metadata`."""
_DEBIAN: Final = {"type": "operating-system", "name": "debian", "version": "12"}
INCOMPLETE: Final = {
    "Trivy did not check the packages of the operating system, centos-stream 9": trivy(
        Metadata=UNSUPPORTED, Results=[{"Class": "lang-pkgs"}]
    ),
    "Trivy could not identify the operating system": trivy(
        Metadata={"OS": {"Family": "none", "Name": ""}}, Results=[{"Class": "lang-pkgs"}]
    ),
    "the support of debian 10.13 has ended": trivy(Metadata=END_OF_LIFE),
    "the support of debian 11 has ended": grype(alertsByPackage=[{"alerts": [{"type": "distro-eol"}]}]),
    "Grype scanned an SBOM by Trivy": grype(source={"type": "image", "target": {"imageID": "ContainerImage-4de2"}}),
    "Trivy scanned an SBOM by Syft, and so misses most vulnerabilities of debian 12": cyclonedx_scan(
        components=[{**_DEBIAN, "properties": [{"name": "syft:distro:id", "value": "debian"}]}]
    ),
    "Grype scanned an SBOM by a tool other than Syft": cyclonedx_scan(
        metadata={"tools": [{"name": "grype"}], "component": {"type": "container", "name": "web"}},
        components=[_DEBIAN, {"bom-ref": "pkg:deb/debian/a@1?package-id=pkg%3Adeb", "type": "library", "name": "a"}],
    ),
}
"""Reports without findings that do not cover the operating system, by the words of their warning."""


def predicate(result: Any, **metadata: Any) -> dict[str, Any]:
    """Cosign's predicate for a scan (cosign, COSIGN_VULN_ATTESTATION_SPEC.md)."""
    return {
        "invocation": {"parameters": None, "uri": "https://ci.example.com/run/7", "event_id": "", "builder.id": ""},
        "scanner": {
            "uri": "pkg:github/aquasecurity/trivy@0.60.0",
            "version": "0.60.0",
            "db": {"uri": "", "version": ""},
            "result": result,
        },
        "metadata": metadata or {"scanStartedOn": SCANNED, "scanFinishedOn": "2026-11-20T10:00:09Z"},
    }


def product(digest: Digest = IMAGE) -> str:
    """The image as a package URL (purl-spec, type oci)."""
    return f"pkg:oci/web@{digest.algorithm}%3A{digest.hex}?repository_url=registry.example.com%2Fshop%2Fweb"


def vex_statement(status: str = "not_affected", identifier: str = "CVE-2026-1", **changes: Any) -> dict[str, Any]:
    """A statement of an OpenVEX document."""
    reason = {"justification": "vulnerable_code_not_in_execute_path"} if status == "not_affected" else {}
    return {
        "vulnerability": {"name": identifier},
        "products": [{"@id": product()}],
        "status": status,
        **reason,
        **changes,
    }


def openvex(*statements: dict[str, Any], **changes: Any) -> dict[str, Any]:
    """An OpenVEX document, as vexctl writes it."""
    return {
        "@context": "https://openvex.dev/ns/v0.2.0",
        "@id": "https://openvex.dev/docs/public/vex-1",
        "author": "security@example.com",
        "timestamp": SCANNED,
        "version": 1,
        "statements": list(statements),
        **changes,
    }


def signed_document(kind: str, document: Any, by: str = "release", about: Sequence[Digest] = (IMAGE,)) -> Evidence:
    """An attestation in an `.att` layer."""
    return attestation(statement(kind, document, *about), signing_key(by))


def scan(*vulnerabilities: dict[str, Any], by: str = "release", **metadata: Any) -> Evidence:
    """A scan by Trivy."""
    return signed_document(VULN, predicate(trivy(*vulnerabilities), **metadata), by)


def bill_of_vulnerabilities(*vulnerabilities: dict[str, Any], by: str = "release") -> Evidence:
    """An attested scan as a CycloneDX document."""
    return signed_document(CYCLONEDX, cyclonedx_scan(*vulnerabilities), by)


def vex(*statements: dict[str, Any], by: str = "release", **changes: Any) -> Evidence:
    """An attested OpenVEX document."""
    return signed_document(OPENVEX, openvex(*statements, **changes), by)


VEX_AUTHORITIES = (authority_for("scanner"), authority_for("security"), authority_for("vendor"))
SCAN = scan(trivy_vulnerability(), by="scanner")


def vex_policy(*of: str, **fields: Any) -> Any:
    rule = {"of": ["scanner"], "vex": {"of": list(of or ("security",))}, **fields}
    return policy_document(spec(*VEX_AUTHORITIES, require=[{"name": "cves", "vulnerabilities": rule}]))
