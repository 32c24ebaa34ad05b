"""The result for many images in about a screen: the images with problems, each cause once, and a sum of the rest."""

import re
from collections.abc import Hashable, Iterable, Sequence
from typing import Final

from msgspec import Struct, field

from controller.base.wording import counted
from controller.gate.decision.report import Report, Verdict
from controller.messages import mirror_notes
from controller.messages.findings import Finding, findings, refusals, short_digests, warning_findings
from controller.output import text
from controller.output.tables import Table
from controller.output.tree import Branch, Field, Mark, TerminalStyle, draw
from controller.policy.compile.effect import Effect

MANY: Final = 10
"""With more images than this, their trees do not fit on a screen. So many images with the same problems are listed."""
_MAX_EXAMPLES: Final = 3
_WORST_FIRST: Final = ("refused", "undecided", "allowed with a warning", "allowed")
_DIGEST: Final = re.compile(r"sha(?:256|512):[0-9a-f]+")

_Users = dict[str, dict[str, None]]
"""The workloads of each image, in the order of the input. An image without a manifest has the workload ""."""


class _Problem(Struct):
    """Findings of one requirement with the same code and advice.

    Attributes:
        number: The number by which the table refers to the problem.
        mark: The effect of the findings.
        examples: The first finding with each distinct text, and its report.
        images: All images with the problem.
    """

    number: int
    mark: Mark
    examples: dict[str, tuple[Finding, Report]] = field(default_factory=dict)
    images: set[str] = field(default_factory=set)


def overview(reports: Iterable[tuple[str, Report]], style: TerminalStyle) -> list[str]:
    """Return the paragraphs. A report comes with the title of its workload, which may be empty.

    Problems are numbered, and the table refers to these numbers. Twenty unsigned images thus share an explanation.
    """
    problems: dict[Hashable, _Problem] = {}
    groups: dict[tuple[str, tuple[int, ...]], _Users] = {}
    ranked = sorted(reports, key=_rank)
    for workload, report in ranked:
        image, numbers = report.container_image.image, set()
        for mark, finding in _marked_findings(report):
            step = finding.command_line_step
            advice = _without_image(f"{step.text} {step.command} {step.more}", report)
            key = (mark, finding.policy_and_requirement, finding.reason.code, advice)
            problem = problems.setdefault(key, _Problem(len(problems) + 1, mark))
            problem.examples.setdefault(_without_image(finding.why, report), (finding, report))
            problem.images.add(image)
            numbers.add(problem.number)
        users = groups.setdefault((text.result_word(report), tuple(sorted(numbers))), {})
        users.setdefault(image, {})[workload] = None

    allowed = groups.pop(("allowed", ()), None)
    rows = [row for (result, numbers), users in groups.items() for row in _rows(result, numbers, users)]
    paragraphs = []
    if rows:
        title = "Images with problems (--show-all shows every workload)"
        paragraphs.append(Table(title, ("Result", "Problem", "Image", "Used by"), rows).text(style))
    paragraphs += [draw(_problem_branch(problem), style) for problem in problems.values()]
    if allowed:
        count = len(_workloads(allowed.values()))
        used_by = f", used by {counted(count, 'workload')}" if count else ""
        title = f"Allowed without a warning: {counted(len(allowed), 'distinct image')}{used_by}"
        paragraphs.append(draw(Branch(title, Mark.GOOD), style))
    return paragraphs + [draw(Branch(note, Mark.NOTE), style) for note in mirror_notes.of_images(each for _, each in ranked)]


def _rows(result: str, problems: Sequence[int], users: _Users) -> list[tuple[str, ...]]:
    """Return the rows for images with the same result and problems. One row counts the images that are not listed."""
    images = list(users)
    named = [(short_digests(image), [users[image]]) for image in images[:MANY]]
    if rest := images[MANY:]:
        named.append((f"and {counted(len(rest), 'more image')}", [users[image] for image in rest]))
    rows: list[tuple[str, ...]] = []
    for name, titles in named:
        first, *further = _workloads(titles) or [""]
        rows.append((result, ",".join(map(str, problems)), name, f"{first} and {len(further)} more" if further else first))
    return rows


def _workloads(titles_by_image: Iterable[Iterable[str]]) -> list[str]:
    return list(dict.fromkeys(title for titles in titles_by_image for title in titles if title))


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


def _problem_branch(problem: _Problem) -> Branch:
    """Return the first texts of a problem, the help of its policies, and the next step for the first example."""
    examples, count = list(problem.examples.values()), len(problem.images)
    fields = []
    for finding, report in examples[:_MAX_EXAMPLES]:
        fields += [Field("image" if count == 1 else "example", report.container_image.image), Field("why", finding.why)]
    if further := len(examples[_MAX_EXAMPLES:]):
        fields.append(Field("and", f"{counted(further, 'further text')}, which --show-all shows"))
    finding, report = examples[0]
    for result in report.policies:
        if str(result.policy) in finding.policies:
            fields += text.help_fields(result)
    cause = ": ".join(filter(None, (finding.policy_and_requirement, finding.reason.code)))
    title = f"Problem {problem.number}, in {counted(count, 'image')}: {cause}"
    return Branch(title, problem.mark, tuple(fields), (text.next_branch(report, finding),))
