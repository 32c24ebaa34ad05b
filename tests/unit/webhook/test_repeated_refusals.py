"""Which `Refused` notifications a replica suppresses."""

import json
from typing import Any

import pytest

from controller.base.settings import Limits
from controller.gate.admission.review import read_header, read_review
from controller.webhook import repeated_refusals
from tests.support.builders.reviews import pod, review


class Replica:
    def __init__(self) -> None:
        self.now, self.accepts = 0.0, True
        self.refusals = repeated_refusals.RepeatedRefusals(lambda: self.now)

    def sends(
        self, owners: Any = ({"controller": True},), message: str = "unsigned", digest: str = "", **request: Any
    ) -> bool:
        document, sent = pod("web:1"), []
        document["metadata"]["ownerReferences"] = owners
        raw = json.dumps(review(document, **request)).encode()

        def notify(kind: str, _: object) -> bool:
            sent.append(kind)
            return self.accepts

        line = {"message": message, "images": [{"image": "web:1", "digest": digest}]}
        self.refusals.notify_once(read_review(raw, read_header(raw), Limits()), line, notify)
        return bool(sent)


def test_retries_are_sent_every_ten_minutes() -> None:
    replica = Replica()
    assert [replica.sends() for replica.now in (0, 1, 599, 601, 602)] == [True, False, False, True, False]


@pytest.mark.parametrize("other", [{"message": "revoked"}, {"digest": "sha256:1"}, {"userInfo": {"username": "other"}}])
def test_another_refusal_is_sent(other: dict[str, Any]) -> None:
    replica = Replica()
    assert [replica.sends(), replica.sends(**other), replica.sends()] == [True, True, False]


@pytest.mark.parametrize("asked", [{"owners": None}, {"owners": [1, {}]}, {"operation": "UPDATE", "old": pod("web:0")}])
def test_only_the_creations_of_a_controller_are_suppressed(asked: dict[str, Any]) -> None:
    replica = Replica()
    assert all(replica.sends(**asked) for _ in range(2))


def test_a_dropped_notification_suppresses_nothing() -> None:
    replica = Replica()
    assert [replica.sends() for replica.accepts in (False, True, True)] == [True, True, False]


def test_a_full_table_forgets_the_oldest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(repeated_refusals, "_REMEMBERED", 2)
    replica = Replica()
    assert [replica.sends(message=each) for each in "abcca"] == [True, True, True, False, True]
