"""policies/: every example admits and denies images offline, for the reasons that its tests name.

`refusals.md` has the reviewed texts of the refusals. `SIGWARD_SNAPSHOTS=write` writes the file
again: review the difference before you commit it.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from controller.base.structs import replace
from controller.gate.admission.review import ReviewAnswer
from controller.gate.decision.report import ContainerImage
from controller.inspection.test import file as policy_test_file
from controller.inspection.test import run as policy_test_run
from controller.inspection.test.results import Run
from controller.policy.api.files import read_directory
from controller.policy.lint import LintSeverity, lint
from controller.registry.replay.record_file import read_record
from controller.webhook import answer as refusal
from scripts.examples import EXAMPLES
from tests.support.builders.policies import LIMITS

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3] / "policies"
FOLDERS = sorted(path.parent for path in ROOT.glob("*/policy.yaml"))
ENDS_BY_NATURE = {"exception-expired", "missing-warns"}
"""An exception in a repository has expired when it is read; the runtime flow warns on purpose."""

SNAPSHOT = Path(__file__).parent / "refusals.md"
WRITE = os.environ.get("SIGWARD_SNAPSHOTS") == "write"
SHAPE = re.compile(
    r"Sigward refused \S+@sha256:[0-9a-f]{64} \(container web\):\n"
    r"(- .+\n)+"
    r"((Next|Then|Or)\b.+\n(  .+\n)*)+"
    r"(New signatures .+\n)?(Help: .+\n)?(For the platform team.+\n)?"
)
"""The lines of a refusal: the image with its digest, the causes, the steps, and where to get help."""
HEAD = """\
# What people read

The message and the warnings that the API server shows for each test of `policies/` that is refused or warned about.
"""


@pytest.fixture(scope="module")
def ran() -> Run:
    """Run all tests of all examples. There is no network, so an incomplete record makes a test undecided."""
    return policy_test_run.run([policy_test_file.read(path, LIMITS) for path in policy_test_file.find([ROOT])])


def test_every_test_passes_and_every_requirement_refuses_an_image(ran: Run) -> None:
    assert [(str(one.file), one.case.name, one.problems) for one in ran.results if one.status != "Passed"] == []
    assert ran.uncovered == ()


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: path.name)
def test_each_example_has_a_test_that_admits_and_a_test_that_denies(folder: Path, ran: Run) -> None:
    own = [one for one in ran.results if one.file.is_relative_to(folder)]
    verdicts = {one.case.expect.verdict for one in own}
    assert {"Allow", "Deny"} <= verdicts
    assert all(one.case.expect.because for one in own if one.case.expect.verdict == "Deny")


def test_each_example_can_be_generated_again() -> None:
    assert {folder.name for folder in FOLDERS} == set(EXAMPLES)


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: path.name)
def test_examples_have_no_lint_findings(folder: Path) -> None:
    made = read_record(folder / "tests" / "record", LIMITS).time.timestamp()
    found = lint(read_directory(folder, LIMITS).documents, LIMITS, made)
    assert [one for one in found if one.rule not in ENDS_BY_NATURE and one.severity is not LintSeverity.INFO] == []


def test_a_replaced_trust_root_is_reported(ran: Run) -> None:
    named = {Path(text.partition(":")[0]).parts[-3] for text in ran.replaced_roots}
    assert named == {
        "github-private",
        "github-workflow",
        "minimum-age",
        "own-repository",
        "provenance-level-3",
        "signed-by-own-repository",
        "signed-for-tag",
        "sigward-itself",
    }


def answered(ran: Run) -> Iterator[tuple[str, ReviewAnswer]]:
    """Yield the refusals and warnings, with the image in a Pod's container."""
    for one in ran.results:
        if one.case.expect.verdict != "Allow":
            reports = [
                replace(
                    report, container_image=ContainerImage(report.container_image.image, "/spec/containers/0/image", "web")
                )
                for report in one.reports
            ]
            yield f"## {one.file.parent.parent.name}: {one.case.name}", refusal.answer(reports, refusal_ttl=20)


def test_every_refusal_equals_its_reviewed_text(ran: Run) -> None:
    parts = [HEAD]
    for title, answer in answered(ran):
        lines = answer.message.splitlines() + [f"Warning: {text}" for text in answer.warnings]
        parts.append("\n".join([title, "", *(f"    {line}" for line in lines), ""]))
    if WRITE:
        SNAPSHOT.write_text("\n".join(parts), encoding="utf-8")
    assert "\n".join(parts) == SNAPSHOT.read_text(encoding="utf-8"), __doc__


def test_every_refusal_has_the_usual_form_and_length(ran: Run) -> None:
    messages = [answer.message for _, answer in answered(ran) if answer.message]
    assert len(messages) > 30
    for message in messages:
        assert SHAPE.fullmatch(f"{message}\n"), message
        if message.count("\n- ") == 1:
            assert len(message) <= 1000  # the note of an Event has 1024 bytes
