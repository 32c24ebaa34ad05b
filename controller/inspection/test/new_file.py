"""Write a test file that expects the current verdicts of recorded images, for `sigward record --test`."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from controller.base.errors import Code, Invalid
from controller.gate.decision.report import Report
from controller.inspection.inputs.files import STANDARD_INPUT, file_errors
from controller.inspection.test.comparison import verdict_with_reasons
from controller.inspection.test.file import NAMES, SUFFIXES
from controller.output.yaml import as_yaml

_HEADER: Final = "# These are the verdicts at the time of the recording. Check that they are the ones that you want.\n"
_MAX_NAME_LENGTH: Final = 190
"""A test is named after its image, up to this length. The format of test files allows 200 characters."""


def check(path: Path, policies: Sequence[Path]) -> None:
    """Check that a test file can be written, before anything is recorded.

    Raises:
        Invalid: The file exists or has a name that `sigward test` skips, or there are no policies that it could name.
    """
    if not policies or STANDARD_INPUT in map(str, policies):
        raise Invalid(Code.INVALID_USAGE, "needs the files of the policies", field="--test", expected="--policy FILE|DIR")
    if path.name.lower() not in NAMES and not path.name.lower().endswith(SUFFIXES):
        expected = f"{NAMES[0]} or NAME{SUFFIXES[0]}"
        raise Invalid(Code.INVALID_USAGE, "is not a name of a test file", field="--test", expected=expected, found=path.name)
    if path.exists():
        raise Invalid(Code.INVALID_USAGE, f"{path} exists", field="--test", expected="a new file")
    if any(path.parent.resolve() == folder.resolve() for folder in policies):
        expected = f"a directory below it, such as {path.parent / 'tests'}"
        raise Invalid(Code.INVALID_USAGE, "would be read as a policy in this directory", field="--test", expected=expected)


def write(path: Path, reports: Sequence[Report], record: Path, policies: Sequence[Path], settings: Path | None) -> None:
    """Write a test per report.

    Raises:
        Invalid: The file cannot be written.
    """

    def relative(target: Path) -> str:
        return Path(os.path.relpath(target, path.parent)).as_posix()

    content: dict[str, Any] = {"policies": [relative(policy) for policy in policies]}
    if settings:
        content["settings"] = relative(settings)
    content["record"] = relative(record)
    content["tests"] = [_case(number, report) for number, report in enumerate(reports, start=1)]
    with file_errors(path, "cannot be written", field="--test"):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(_HEADER + as_yaml(content), encoding="utf-8")


def _case(number: int, report: Report) -> dict[str, Any]:
    """Return a test that expects the verdict of the report, and its reasons."""
    image = report.container_image.image
    case: dict[str, Any] = {"name": image if len(image) <= _MAX_NAME_LENGTH else f"image {number}", "image": image}
    if report.container_image.namespace:
        case["namespace"] = report.container_image.namespace

    verdict, reasons = verdict_with_reasons([report])
    because = []
    for finding in reasons:
        # Several policies may give the same reason. The test names the first, or none if no policy gave it.
        policy = next(map(str, finding.policies), "")
        reason = {"policy": policy, "requirement": finding.result.name, "code": finding.reason.code.value}
        because.append({key: value for key, value in reason.items() if value})
    case["expect"] = {"verdict": verdict, "because": because} if because else {"verdict": verdict}
    return case
