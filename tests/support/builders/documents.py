"""The result of a requirement for attested documents, and scans in forms that `scans` does not have."""

from typing import Any, Final

from controller.base.errors import Reason
from controller.policy.api.predicate_types import IN_TOTO_VULNS
from tests.support.builders.policies import policy_document, spec, verdict
from tests.support.builders.scans import SCANNED, signed_document, trivy, trivy_vulnerability

VULNS: Final = IN_TOTO_VULNS[0]
SHOP: Final = "pkg:golang/example.com/shop@v1.2.0"
NET: Final = "pkg:golang/example.com/net@v0.17.0"


def reason(rule: dict[str, Any], *documents: tuple[str, Any]) -> Reason | None:
    """Why an image with these documents (predicate type and predicate) is refused; None if it is admitted."""
    written = policy_document(spec(require=[{"name": "read", "onMissing": "Deny", **rule}]))
    report = verdict(written, *(signed_document(*one) for one in documents))
    found = report.policies[0].requirements[0].reason
    assert (found is not None) == (report.verdict.value == "Deny")
    return found


def code(rule: dict[str, Any], *documents: tuple[str, Any]) -> str:
    """The code of `reason`; empty if the image is admitted."""
    found = reason(rule, *documents)
    return found.code.value if found else ""


def vulns(*result: dict[str, Any], **changes: Any) -> dict[str, Any]:
    """in-toto's predicate for a scan."""
    scanner = {"uri": "pkg:github/acme/scanner@1.0.0", "db": {"lastUpdate": SCANNED}, "result": list(result)}
    return {"scanner": scanner, "metadata": {"scanStartedOn": SCANNED, "scanFinishedOn": SCANNED}, **changes}


def rated(*severities: tuple[str, Any]) -> dict[str, Any]:
    """A vulnerability in `vulns`, with methods and scores."""
    return {"id": "CVE-2026-1", "severity": [{"method": method, "score": score} for method, score in severities]}


def go_program(program: str = SHOP, relationship: str | None = "root") -> dict[str, Any]:
    """A result of Trivy: a Go program with the vulnerable library `NET`."""
    main = {"ID": "main", "Identifier": {"PURL": program}, "Relationship": relationship, "DependsOn": ["net"]}
    found = trivy_vulnerability(PkgID="net", PkgName="example.com/net", PkgIdentifier={"PURL": NET})
    packages = [main, {"ID": "net", "Identifier": {"PURL": NET}}]
    return {"Target": "usr/bin/shop", "Class": "lang-pkgs", "Packages": packages, "Vulnerabilities": [found]}


def listing(*other_classes: str, **changes: Any) -> dict[str, Any]:
    """A report of Trivy that lists packages and no vulnerability, with results of these classes."""
    packages = {"Target": "web", "Class": "os-pkgs", "Type": "alpine", "Packages": [{"Name": "musl"}]}
    return trivy(Results=[packages, *({"Target": "etc", "Class": kind} for kind in other_classes)], **changes)


def syft_components(count: int) -> list[dict[str, Any]]:
    """Packages as Syft writes them, about 470 bytes each."""
    return [
        {
            "bom-ref": f"pkg:deb/debian/part-{number}@1.0.{number}?arch=amd64&distro=debian-12&package-id={number:016x}",
            "type": "library",
            "name": f"part-{number}",
            "version": f"1.0.{number}",
            "purl": f"pkg:deb/debian/part-{number}@1.0.{number}?arch=amd64&distro=debian-12",
            "supplier": {"name": "Debian"},
            "licenses": [{"license": {"id": "GPL-2.0-only"}}],
            "properties": [
                {"name": "syft:package:foundBy", "value": "dpkg-db-cataloger"},
                {"name": "syft:location:0:path", "value": f"/var/lib/dpkg/info/part-{number}.md5sums"},
            ],
        }
        for number in range(count)
    ]
