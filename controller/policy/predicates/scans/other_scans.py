"""Recognize reports of scans for licenses, secrets or misconfigurations. They look like a scan without vulnerabilities."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from controller.policy.predicates.fields import member, text, texts
from controller.policy.predicates.scans.model import NoScanError

_OTHER_CLASSES: Final[Mapping[str, str]] = {
    "license": "licenses",
    "license-file": "licenses",
    "config": "misconfigurations",
}
"""Classes of Trivy's results that other scanners write (aquasecurity/trivy, pkg/types/report.go).

`secret` is not among them: Trivy looks for secrets by default, so its usual report may have this class.
"""
_PACKAGE_CLASSES: Final = frozenset({"os-pkgs", "lang-pkgs"})
_SCANNERS_FLAG: Final = re.compile(r"--(?:scanners|security-checks)[= ]+(\S+)")
"""Trivy's flag, and its former name."""
_OTHER_TOOLS: Final = re.compile(r"\b(?:detect-secrets|ggshield|gitleaks|licensee|scancode-toolkit|trufflehog)\b")
_MAX_VALUE_LENGTH: Final = 80


def check_invocation(predicate: Mapping[str, Any]) -> None:
    """Check the scanner and its parameters in cosign's or in-toto's predicate. Call it for a report with no findings.

    Raises:
        NoScanError: The scanner did not look for vulnerabilities.
    """
    if tool := _OTHER_TOOLS.search(text(member(predicate, "scanner").get("uri")).lower()):
        raise NoScanError(f"a report by {tool[0]}", message="its scanner does not look for vulnerabilities")
    scanners = _requested_scanners(predicate)
    if scanners and "vuln" not in scanners:
        raise NoScanError(f"--scanners {scanners[:_MAX_VALUE_LENGTH]}", message="it was made without --scanners vuln")


def check_trivy(report: Mapping[str, Any], predicate: Mapping[str, Any]) -> None:
    """Check that Trivy looked for vulnerabilities. Call it for a report with no findings.

    Trivy does not write which scanners ran: `--scanners license` and `--scanners vuln,license` can give the same report for
    a clean image. So a report with results of another scanner is accepted only if it has a trace of the scanner for
    vulnerabilities, or if the predicate's parameters name that scanner.

    Raises:
        NoScanError: Only another scanner left a trace.
    """
    results = [result for result in report.get("Results") or () if isinstance(result, dict)]
    classes = {text(result.get("Class")) for result in results}
    other_kinds = sorted({_OTHER_CLASSES[name] for name in classes if name in _OTHER_CLASSES})
    if not other_kinds:
        return
    if _looked_for_vulnerabilities(report, results) or "vuln" in _requested_scanners(predicate):
        return
    description = f"a scan for {' and '.join(other_kinds)}"
    raise NoScanError(description, message=f"it is {description}; scan with --scanners vuln alone")


def _looked_for_vulnerabilities(report: Mapping[str, Any], results: Sequence[Mapping[str, Any]]) -> bool:
    """Whether the report has a trace that only Trivy's scanner for vulnerabilities leaves.

    - A result of the class `os-pkgs` or `lang-pkgs` without `Packages`. Without that scanner, Trivy writes such a result
      only to list packages.
    - `EOSL`, that scanner's note that the operating system's support has ended.
    """
    has_result_without_packages = any(
        text(result.get("Class")) in _PACKAGE_CLASSES and not result.get("Packages") for result in results
    )
    return has_result_without_packages or member(member(report, "Metadata"), "OS").get("EOSL") is True


def _requested_scanners(predicate: Mapping[str, Any]) -> str:
    """Return the scanners in the parameters of the invocation, with commas between them."""
    parameters = member(predicate, "invocation").get("parameters")
    return ",".join(_SCANNERS_FLAG.findall(text(parameters) or " ".join(texts(parameters))))
