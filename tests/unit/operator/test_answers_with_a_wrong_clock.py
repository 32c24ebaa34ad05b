"""The stored answers of an operator whose clock is two days behind."""

from typing import Final

from controller.base.settings import Settings
from controller.base.telemetry import Telemetry
from controller.operator.outages.answers import HeldAnswers
from controller.registry.replay.answer_format import AnswerContent
from controller.registry.replay.shared_answers import SeenAnswers

NOW: Final = 1e9
ERROR: Final = -2 * 86400.0
KEY: Final = b"k" * 32
CONTENT: Final = AnswerContent(b"listing", ())


def held(seen: SeenAnswers, error: float) -> HeldAnswers:
    return HeldAnswers(
        seen,
        None,
        Settings(),
        Telemetry(),
        lambda: NOW,
        changed=lambda: None,
        renewed=lambda: None,
        clock_error=lambda: error,
    )


async def test_a_request_from_before_the_correction_makes_no_answer_older() -> None:
    answers = held(SeenAnswers(10), 0.0)
    await answers.put(KEY, CONTENT, NOW, "shop")
    await answers.put(KEY, CONTENT, NOW + ERROR, "shop")
    answers.confirm(KEY, NOW + ERROR)
    stored = answers.find(KEY)
    assert stored is not None
    assert stored.time == NOW


async def test_a_later_answer_still_removes_a_stored_one() -> None:
    seen = SeenAnswers(10)
    answers = held(seen, ERROR)
    await answers.put(KEY, CONTENT, NOW + ERROR - 10, "shop")
    seen.note(KEY, b"another", NOW + ERROR, NOW + ERROR)
    answers.forget_if_outdated(KEY)
    assert answers.find(KEY) is None
