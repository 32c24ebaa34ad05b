"""Findings in in-toto's predicate `vulns` (https://github.com/in-toto/attestation/blob/main/spec/predicates/vulns_02.md).

It has an identifier and severities for each vulnerability. It names neither the image, nor packages, nor fixes.
`annotations` have no agreed meaning, and are not read.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from controller.policy.predicates.fields import as_object, text
from controller.policy.predicates.scans.model import (
    DOCUMENT_NAME,
    ScanFinding,
    ScanSeverity,
    parse_severity,
    required_identifier,
    severity_of_cvss,
)

_SCORE: Final = re.compile(r"(?:10|\d)(?:\.\d{1,4})?", re.ASCII)
_VECTOR: Final = re.compile(r"CVSS:\d|AV:", re.ASCII)


class _InTotoRating(NamedTuple):
    """An entry of `severity`: the method in lower case, and the score, which is a number, a word or a CVSS vector."""

    method: str
    score: str

    @property
    def is_cvss_score(self) -> bool:
        is_cvss_method = "cvss" in self.method or self.method == "nvd"
        return is_cvss_method and _SCORE.fullmatch(self.score) is not None

    @property
    def severity(self) -> ScanSeverity:
        return severity_of_cvss(float(self.score)) if self.is_cvss_score else parse_severity(self.score)


def findings(result: Sequence[Any]) -> Iterator[ScanFinding]:
    """Return a finding for every entry of `scanner.result`.

    Raises:
        Refused: `Malformed`, `Ambiguous`.
    """
    for entry in result:
        vulnerability = as_object(entry, f"{DOCUMENT_NAME}: a vulnerability")
        # The specification of version 0.1 shows two forms: with the fields in the entry, and in its object `vulnerability`.
        if "id" not in vulnerability and "vulnerability" in vulnerability:
            vulnerability = as_object(vulnerability["vulnerability"], f"{DOCUMENT_NAME}: a vulnerability")
        yield ScanFinding(
            id=required_identifier(vulnerability.get("id")),
            severity=_highest_severity(vulnerability.get("severity")),
            package="",
            fixable=None,
        )


def _highest_severity(value: Any) -> ScanSeverity:
    """Return the highest severity of a rating or a list of ratings; unknown if there is none, or any is unreadable."""
    entries = value if isinstance(value, list) else [value]
    ratings = [_read_rating(entry) for entry in entries if entry is not None]
    ratings = [rating for rating in ratings if "epss" not in rating.method]  # EPSS is a probability, and no severity
    # A CVSS vector (`CVSS:3.1/AV:N/…`) cannot be read as a severity, and would make the result unknown. If there is also a
    # numeric score, the vector only explains that score, and is left out.
    if any(rating.is_cvss_score for rating in ratings):
        ratings = [rating for rating in ratings if not _VECTOR.match(rating.score)]
    # `UNKNOWN` sorts above all other severities, so a single unreadable rating makes the result unknown.
    return max((rating.severity for rating in ratings), default=ScanSeverity.UNKNOWN)


def _read_rating(value: Any) -> _InTotoRating:
    entry = as_object(value, f"{DOCUMENT_NAME}: a severity")
    method = text(entry.get("method") or entry.get("type"))  # version 0.1 has `type`
    score = entry.get("score")
    is_number = type(score) in {int, float}
    return _InTotoRating(method.lower(), str(score) if is_number else text(score))
