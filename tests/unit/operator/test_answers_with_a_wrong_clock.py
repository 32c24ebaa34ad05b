"""The stored answers of an operator whose clock differs from the API server's."""

from typing import Final

import pytest

from controller.base.concurrency.clock_changes import TwoClocks
from controller.base.settings import Settings
from controller.base.telemetry import Telemetry
from controller.operator.outages.answers import HeldAnswers
from controller.registry.replay.answer_format import AnswerContent, SharedAnswer, fingerprint
from controller.registry.replay.shared_answers import SeenAnswers

NOW: Final = 1e9
ERROR: Final = -2 * 86400.0
KEY: Final = b"k" * 32
CONTENT: Final = AnswerContent(b"listing", ())
WRONG: Final = [pair for error in (ERROR, -ERROR, 45, -45) for pair in ((NOW + error, NOW), (NOW, NOW + error))]


def held(seen: SeenAnswers, own: float = NOW, server: float = NOW) -> HeldAnswers:
    clocks = TwoClocks(own, server)
    return HeldAnswers(seen, None, Settings(), Telemetry(), lambda: clocks, changed=lambda: None, renewed=lambda: None)


async def inheriting(seen: SeenAnswers, own: float, server: float) -> HeldAnswers:
    """Return the answers of a leader that follows one with the right time."""
    earlier, answers = held(SeenAnswers(10)), held(seen, own, server)
    await earlier.put(KEY, CONTENT, NOW - 10, "shop")
    answers.inherit(stored(earlier))
    return answers


def stored(answers: HeldAnswers) -> dict[bytes, SharedAnswer]:
    return {key: answer for secret in answers.by_secret() for key, answer in secret.items()}


async def test_a_request_from_before_the_correction_makes_no_answer_older() -> None:
    answers = held(SeenAnswers(10))
    await answers.put(KEY, CONTENT, NOW, "shop")
    await answers.put(KEY, CONTENT, NOW + ERROR, "shop")
    answers.confirm(KEY, NOW + ERROR)
    assert stored(answers)[KEY].time == NOW


@pytest.mark.parametrize(("own", "server"), WRONG)
class TestOneWrongClock:
    async def test_a_new_answer_has_the_earlier_time(self, own: float, server: float) -> None:
        answers = held(SeenAnswers(10), own, server)
        await answers.put(KEY, CONTENT, own, "shop")
        assert stored(answers)[KEY].time == min(own, server)

    @pytest.mark.parametrize("content", [CONTENT, AnswerContent(b"changed", ())])
    async def test_a_stored_answer_is_replaced_and_not_backdated(
        self, own: float, server: float, content: AnswerContent
    ) -> None:
        answers = await inheriting(SeenAnswers(10), own, server)
        await answers.put(KEY, content, own, "shop")
        answers.confirm(KEY, own)
        assert stored(answers)[KEY].fingerprint == fingerprint(content.raw)
        assert NOW - 10 <= stored(answers)[KEY].time <= NOW

    async def test_a_slow_answer_does_not_replace_a_later_one(self, own: float, server: float) -> None:
        answers = await inheriting(SeenAnswers(10), own, server)
        await answers.put(KEY, AnswerContent(b"changed", ()), own, "shop")
        await answers.put(KEY, CONTENT, own - 5, "shop")
        assert stored(answers)[KEY].fingerprint == fingerprint(b"changed")

    @pytest.mark.parametrize("is_renewed", [True, False])
    async def test_a_later_answer_removes_a_stored_one(self, own: float, server: float, *, is_renewed: bool) -> None:
        seen = SeenAnswers(10)
        answers = await inheriting(seen, own, server)
        if is_renewed:
            await answers.put(KEY, CONTENT, own - 5, "shop")
        seen.note(KEY, b"another", own, own)
        answers.forget_if_outdated(KEY)
        assert not stored(answers)

    async def test_an_answer_from_before_the_secrets_were_read_backdates_nothing(self, own: float, server: float) -> None:
        answers = held(SeenAnswers(10), own, server)
        await answers.put(KEY, CONTENT, own, "shop")
        answers.inherit(stored(await inheriting(SeenAnswers(10), NOW, NOW)))
        assert NOW - 10 <= stored(answers)[KEY].time <= NOW


@pytest.mark.parametrize("step", [45, 7200])
async def test_answers_keep_their_order_when_the_own_clock_is_set_back(step: float) -> None:
    seen = SeenAnswers(10)
    answers = held(seen)
    await answers.put(KEY, CONTENT, NOW, "shop")
    own = NOW + 5 - step
    answers._clocks = lambda: TwoClocks(own, NOW + 5)
    seen.note(KEY, b"another", own, own)
    answers.forget_if_outdated(KEY)
    assert not stored(answers)
