"""Grype's report as JSON (anchore/grype, grype/presenter/models)."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from controller.base.errors import Code, Refused
from controller.policy.predicates.digests import sha256_in_text
from controller.policy.predicates.fields import as_list, as_object, member, text, texts
from controller.policy.predicates.scans.model import (
    DOCUMENT_NAME,
    ScanFinding,
    classify_related,
    not_an_image,
    parse_severity,
    required_identifier,
    texts_under,
)

_IMAGE: Final = "image"
_NOT_FIXED: Final = frozenset({"not-fixed", "wont-fix"})
"""Grype's states for a vulnerability without a fix; `unknown` is not among them (grype/vulnerability/fix.go)."""


def subject_digests(report: Mapping[str, Any]) -> frozenset[str]:
    """The SHA-256 digests of the scanned image: its manifest or index, and its configuration."""
    target = member(member(report, "source"), "target")
    references = (*texts(target.get("repoDigests")), target.get("manifestDigest"), target.get("imageID"))
    return frozenset(map(sha256_in_text, references)) - {""}


def findings(report: Mapping[str, Any]) -> Iterator[ScanFinding]:
    """Return a finding for every match of the report.

    `ignoredMatches` are not read: Grype itself puts false matches there.

    `source.type` must be `image`. A scan of an SBOM has this type if the SBOM says that it describes an image. Otherwise
    Grype writes `sbom-file` or `unknown` (grype/presenter/models/source.go), and the scan is refused.

    Raises:
        Refused: `Malformed` if `matches` is not a list, or the scan is not of an image. An empty list is valid.
    """
    kind = text(member(report, "source").get("type"))
    if kind != _IMAGE:
        raise not_an_image(_IMAGE, kind)
    if report["matches"] is None:  # the key exists: `reports.py` recognizes a report of Grype by it
        raise Refused(Code.MALFORMED, f"{DOCUMENT_NAME}: matches must be a list", found="null")
    return (
        _finding(as_object(match, f"{DOCUMENT_NAME}: a match"))
        for match in as_list(report["matches"], f"{DOCUMENT_NAME}: matches")
    )


def _finding(match: Mapping[str, Any]) -> ScanFinding:
    vulnerability = as_object(match.get("vulnerability"), f"{DOCUMENT_NAME}: a match's vulnerability")
    artifact, fix = member(match, "artifact"), member(vulnerability, "fix")
    versions, state = texts(fix.get("versions")), text(fix.get("state"))
    main_id = required_identifier(vulnerability.get("id"))
    # Related IDs are aliases of this vulnerability, advisories about it, or the parts of an advisory about several CVEs.
    related = classify_related(main_id, texts_under(match.get("relatedVulnerabilities"), "id"))
    fixable = None  # the report does not say
    if versions or state == "fixed":
        fixable = True
    elif state in _NOT_FIXED:
        fixable = False
    return ScanFinding(
        id=main_id,
        severity=parse_severity(vulnerability.get("severity")),
        package=f"{text(artifact.get('name'))} {text(artifact.get('version'))}".strip(),
        purl=text(artifact.get("purl")),
        fixed=", ".join(versions),
        fixable=fixable,
        aliases=related.aliases,
        advisories=related.advisories,
        parts=related.parts,
    )
