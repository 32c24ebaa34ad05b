"""The text output of `sigward demo`."""

import textwrap
from collections.abc import Sequence
from typing import Final

from controller.cli.commands.demo import release as demo_release
from controller.cli.commands.demo.environment import ScenarioOutcome
from controller.messages.sanitize import clean
from controller.output.text import branch
from controller.output.tree import WIDTH, Mark, TerminalStyle, draw
from controller.tools.demo import release
from controller.tools.demo.scenarios import STORY

_INTRODUCTION: Final = (
    "A registry and the admission webhook run in this process. Each scenario sends a real AdmissionReview over TLS. "
    "The policies are: corp (signed by the key release), payments (signed by two of three people), catalog (also an SBOM), "
    "platform (signed by its release workflow, without a key), and others."
)
_INDENT: Final = "  "


def as_text(
    outcomes: Sequence[ScenarioOutcome],
    release_outcome: demo_release.ReleaseOutcome | None,
    style: TerminalStyle,
    *,
    brief: bool,
) -> str:
    """Return the scenarios and a table of their verdicts.

    `release_outcome` is the result of a last scenario, which verifies a demo release with `sigward batch`; None if it did
    not run. With `brief`, only the introductory scenarios (`STORY`) and those with an unexpected result are described.
    """
    parts = ["\n".join(textwrap.wrap(_INTRODUCTION, WIDTH))]
    for number, outcome in enumerate(outcomes, 1):
        if not brief or not outcome.as_expected:
            parts.append(_scenario_text(number, outcome, style, with_checks=True))
        elif outcome.scenario.name in STORY:
            parts.append(_scenario_text(number, outcome, style, with_checks=False))
    if release_outcome and (not brief or not release_outcome.as_expected):
        parts.append(release_outcome.text(style))
    if len(outcomes) > 1:
        parts.append(_verdict_table(outcomes, release_outcome, style, brief=brief))
    parts.append(_closing_line(outcomes, release_outcome))
    return "\n\n".join(parts)


def _scenario_text(number: int, outcome: ScenarioOutcome, style: TerminalStyle, *, with_checks: bool) -> str:
    """Return the story and the lesson of a scenario, the answer of the webhook, and the checks behind it."""
    scenario = outcome.scenario
    lines = [style.bold(f"{number}. {scenario.name}"), *_wrap(scenario.story), *_wrap(scenario.lesson), ""]
    mark = Mark.BAD
    if outcome.allowed:
        mark = Mark.WARN if outcome.warnings else Mark.GOOD
    answer = _wrap("webhook: allowed" if outcome.allowed else "webhook: denied")
    for line in outcome.message.splitlines():
        answer += _wrap(clean(line), _INDENT * 2)
    for warning in outcome.warnings:
        answer += _wrap(f"warning: {clean(warning)}")
    lines += [style.paint(line, mark) for line in answer]
    if not with_checks:
        return "\n".join(lines)

    lines.append("")
    narrow = TerminalStyle(style.colour, style.ascii, WIDTH - len(_INDENT))
    for report in outcome.reports:
        lines += textwrap.indent(draw(branch(report), narrow), _INDENT).splitlines()
    if not outcome.as_expected:
        lines += _wrap(f"NOT AS EXPECTED: expected {scenario.expected}, found {outcome.actual}")
    return "\n".join(lines)


def _wrap(text: str, indent: str = _INDENT) -> list[str]:
    return textwrap.wrap(
        text, WIDTH, initial_indent=indent, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )


def _verdict_table(
    outcomes: Sequence[ScenarioOutcome],
    release_outcome: demo_release.ReleaseOutcome | None,
    style: TerminalStyle,
    *,
    brief: bool,
) -> str:
    lines = [style.bold("All verdicts") + (" (`sigward demo --all` tells each scenario)" if brief else "")]
    number_width = len(str(len(outcomes)))
    for number, outcome in enumerate(outcomes, 1):
        word, mark = ("allowed", Mark.GOOD) if outcome.allowed else ("denied", Mark.BAD)
        verdict = style.paint(f"{word:<8}", mark)
        lines.append(f"{number:>{number_width}}. {verdict} {outcome.scenario.name}")
    if release_outcome:
        lines.append(f"{len(outcomes) + 1}. {release_outcome.verdict_line(style)}")
    return "\n".join(lines)


def _closing_line(outcomes: Sequence[ScenarioOutcome], release_outcome: demo_release.ReleaseOutcome | None) -> str:
    unexpected = [outcome.scenario.name for outcome in outcomes if not outcome.as_expected]
    if release_outcome and not release_outcome.as_expected:
        unexpected.append(release.NAME)
    count = len(outcomes) if release_outcome is None else len(outcomes) + 1
    if unexpected:
        return f"{count} scenarios; not as expected: {', '.join(unexpected)}"
    return f"{count} scenarios, all as expected." if count > 1 else "1 scenario, as expected."
