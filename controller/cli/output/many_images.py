"""The result for many images on a terminal: a table of the images, and then the distinct problems."""

import re
from collections.abc import Hashable, Iterable
from typing import Final

from msgspec import Struct

from controller.cli.output import text
from controller.cli.output.tables import Table
from controller.cli.output.tree import Branch, Field, Mark, TerminalStyle, draw
from controller.gate.decision.report import Report, Verdict
from controller.policy.compile.effect import Effect
from controller.report.findings import Finding, findings, refusals, short_digests, warning_findings

MANY: Final = 10
"""With more images than this, their trees do not fit on a screen."""
_WORST_FIRST: Final = ("refused", "undecided", "allowed with a warning", "allowed")
_DIGEST: Final = re.compile(r"sha(?:256|512):[0-9a-f]+")


class _ImageRow(Struct, frozen=True):
    """An image with its result, and the numbers of its problems."""

    result: str
    problems: tuple[int, ...]
    image: str


class _SharedProblem(Struct):
    """A finding of several images. `finding` and `report` belong to the first image."""

    number: int
    mark: Mark
    finding: Finding
    report: Report
    images: set[str]


def overview(reports: Iterable[tuple[str, Report]], style: TerminalStyle) -> list[str]:
    """Return the table and the problems. A report comes with the name of its workload, which may be empty.

    Problems are numbered, and the table refers to these numbers. Twenty unsigned images thus share an explanation.
    """
    problems: dict[Hashable, _SharedProblem] = {}
    workloads_by_row: dict[_ImageRow, list[str]] = {}
    for workload, report in sorted(reports, key=_rank):
        numbers = set()
        for mark, finding in _marked_findings(report):
            # Two findings are the same problem if they differ only in the image. A new problem gets the next number.
            key = (mark, finding.policy_and_requirement, _without_image(finding.why, report))
            if key not in problems:
                problems[key] = _SharedProblem(len(problems) + 1, mark, finding, report, images=set())
            problem = problems[key]
            problem.images.add(report.container_image.image)
            numbers.add(problem.number)
        row = _ImageRow(text.result_word(report), tuple(sorted(numbers)), report.container_image.image)
        workloads_by_row.setdefault(row, []).append(workload)

    rows = []
    for row, workloads in workloads_by_row.items():
        used_by = workloads[0]
        further_workloads = len(set(workloads)) - 1
        if further_workloads:
            used_by += f" and {further_workloads} more"
        rows.append((row.result, ",".join(map(str, row.problems)), short_digests(row.image), used_by))
    table = Table("Images (`sigward explain` shows every check)", ("Result", "Problem", "Image", "Used by"), rows)
    return [table.text(), *(draw(_problem_branch(problem), style) for problem in problems.values())]


def _rank(workload_and_report: tuple[str, Report]) -> int:
    """Return the sort key that puts the worst results first, so that their problems get the lowest numbers."""
    _, report = workload_and_report
    return _WORST_FIRST.index(text.result_word(report))


def _marked_findings(report: Report) -> list[tuple[Mark, Finding]]:
    """Return the findings that deny, warn or are only audited, with their marks."""
    denying = refusals(report) if report.verdict is Verdict.DENY else ()
    marked = [(Mark.BAD if finding.is_definite else Mark.OPEN, finding) for finding in denying]
    marked += [(Mark.WARN, finding) for finding in warning_findings(report)]
    marked += [(Mark.NOTE, finding) for finding in findings(report, Effect.AUDIT)]
    return marked


def _without_image(why: str, report: Report) -> str:
    """Remove the name, the tag and the digest of the image, so that the same problem of two images has the same text."""
    if reference := report.reference:
        why = why.replace(str(reference), "").replace(str(reference.repository), "")
        why = why.replace(f"manifest {reference.wanted_tag} ", "manifest ")
    return _DIGEST.sub("", why)


def _problem_branch(problem: _SharedProblem) -> Branch:
    finding, count = problem.finding, len(problem.images)
    cause = ": ".join(filter(None, (finding.policy_and_requirement, finding.reason.code)))
    title = f"Problem {problem.number}, in {count} image{'' if count == 1 else 's'}: {cause}"
    fields = (Field("image" if count == 1 else "example", problem.report.container_image.image), Field("why", finding.why))
    return Branch(title, problem.mark, fields, (text.next_branch(problem.report, finding),))
