"""Rows about the time of a scan: `vulnerabilities.maxAge` compares the earliest time, and the proven time of signing."""

from collections.abc import Callable
from typing import Any, Final

from controller.policy.api.predicate_types import VULN
from tests.support.builders.policies import at
from tests.support.builders.scans import (
    SCANNED,
    cyclonedx_scan,
    grype,
    predicate,
    report_vulnerability,
    trivy,
    trivy_vulnerability,
)
from tests.support.tables.document_members.row import Row

OLD: Final = "2001-01-01T00:00:00Z"
ABSENT: Final = "0001-01-01T00:00:00Z"
"""The time that cosign writes for a missing one."""
COSIGN: Final = "https://github.com/sigstore/cosign/blob/main/specs/COSIGN_VULN_ATTESTATION_SPEC.md"
TRIVY: Final = "https://github.com/aquasecurity/trivy/blob/main/pkg/types/report.go"
GRYPE: Final = "https://github.com/anchore/grype/blob/main/grype/presenter/models/descriptor.go"
CYCLONEDX: Final = "https://cyclonedx.org/docs/1.6/json/#metadata_timestamp"


def _row(tool: str, member: str, meaning: str, link: str, *predicates: Any) -> Row:
    """A row with three `predicates`: with a recent time, an old time, and no time."""
    good, bad, without = predicates
    return Row(
        field="vulnerabilities.maxAge",
        tool=tool,
        member=member,
        meaning=meaning,
        link=link,
        absent="the other times count; without any the scan is too old",
        require={"vulnerabilities": {"maxAge": "80000h"}},
        predicate_type=VULN,
        good=good,
        bad=bad,
        bad_code="TooOld",
        without=without,
        without_code="TooOld",
    )


def _only(result: Any) -> Any:
    """A predicate in which only the report has a time."""
    return predicate(result, scanStartedOn=ABSENT, scanFinishedOn=ABSENT)


def _grype(**time: str) -> Any:
    return _only(grype(descriptor={"name": "grype", **time}))


def _cyclonedx(**time: str) -> Any:
    return _only(cyclonedx_scan(metadata={**time, "component": {"type": "container", "name": "web"}}))


def _grace_row(tool: str, member: str, link: str, report: Callable[[str | None], Any]) -> Row:
    """`report` returns a report with a vulnerability that was published at a time."""
    return Row(
        field="vulnerabilities.grace",
        tool=tool,
        member=member,
        meaning="when the vulnerability was published",
        link=link,
        absent="it counts at once",
        require={"vulnerabilities": {"grace": "14d"}},
        predicate_type=VULN,
        good=predicate(report(at(-86400))),
        bad=predicate(report(OLD)),
        bad_code="Vulnerable",
        without=predicate(report(None)),
        without_code="Vulnerable",
    )


ROWS: Final = (
    _row(
        "cosign, type `vuln`",
        "`metadata.scanStartedOn`, `.scanFinishedOn`",
        "when the scan began and ended",
        COSIGN,
        predicate(trivy(CreatedAt=None), scanStartedOn=SCANNED),
        predicate(trivy(CreatedAt=None), scanStartedOn=OLD, scanFinishedOn=SCANNED),
        _only(trivy(CreatedAt=None)),
    ),
    _row(
        "Trivy, JSON",
        "`CreatedAt`",
        "when the report was made",
        TRIVY,
        _only(trivy(CreatedAt=SCANNED)),
        _only(trivy(CreatedAt=OLD)),
        _only(trivy(CreatedAt=None)),
    ),
    _row(
        "Grype, JSON",
        "`descriptor.timestamp`",
        "when the report was made",
        GRYPE,
        _grype(timestamp=SCANNED),
        _grype(timestamp=OLD),
        _grype(),
    ),
    _row(
        "CycloneDX",
        "`metadata.timestamp`",
        "when the document was made",
        CYCLONEDX,
        _cyclonedx(timestamp=SCANNED),
        _cyclonedx(timestamp=OLD),
        _cyclonedx(),
    ),
    _grace_row(
        "Trivy, JSON",
        "`Results[].Vulnerabilities[].PublishedDate`",
        "https://github.com/aquasecurity/trivy-db/blob/main/pkg/types/types.go",
        lambda time: trivy(trivy_vulnerability(PublishedDate=time)),
    ),
    _grace_row(
        "CycloneDX",
        "`vulnerabilities[].published`",
        "https://cyclonedx.org/docs/1.6/json/#vulnerabilities_items_published",
        lambda time: cyclonedx_scan(report_vulnerability(published=time)),
    ),
)
