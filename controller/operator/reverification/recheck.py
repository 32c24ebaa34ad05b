"""Requests of `sigward recheck`: verify the running images now, with evidence that is fetched anew.

A request is an annotation of the operator's Lease. The leader reads the annotations at every renewal of the Lease, and
starts a *round* for a new request: a re-verification of all running Pods. It removes the annotation only after the round.
So a request outlasts a change of the leader, and the command can wait until its annotation disappears.
"""

import asyncio
import hashlib
import logging
import uuid
from collections.abc import Callable, Mapping
from typing import Final

from controller.base.errors import Invalid
from controller.base.model.reference import Repository

_PREFIX: Final = "recheck.sigward.dev/"
_EVERYTHING: Final = "*"
_LOG: Final = logging.getLogger("sigward.reverification")


def annotation(repository: Repository | None) -> tuple[str, str]:
    """Return the name and value of the annotation that requests a recheck; None stands for all images.

    The name depends only on the repository, so a later request replaces an earlier one. The UUID in the value tells them
    apart.
    """
    subject = str(repository or _EVERYTHING)
    return _PREFIX + hashlib.sha256(subject.encode()).hexdigest()[:16], f"{subject} {uuid.uuid4()}"


class Rechecks:
    """Starts a round for new requests, and knows which requests are done.

    Args:
        expire: Lets the cached evidence of a repository expire; None stands for all.
        next_round: Starts a round, and returns an event that is set at its end.
    """

    def __init__(self, expire: Callable[[Repository | None], None], next_round: Callable[[], asyncio.Event]) -> None:
        self._expire = expire
        self._next_round = next_round
        self._rounds: dict[tuple[str, str], asyncio.Event] = {}  # the end of each request's round, by name and value

    def process_annotations(self, annotations: Mapping[str, str]) -> dict[str, str]:
        """Start the new requests in the Lease's annotations, and return the annotations without finished requests."""
        requests = [(name, value) for name, value in annotations.items() if name.startswith(_PREFIX)]
        rounds = {}  # built anew, so that a request that has left the Lease is forgotten
        for name, value in requests:
            if (name, value) in self._rounds:
                rounds[name, value] = self._rounds[name, value]
            else:
                rounds[name, value] = self._start(value)
        self._rounds = rounds
        finished = {name for (name, _), round_ended in self._rounds.items() if round_ended.is_set()}
        return {name: value for name, value in annotations.items() if name not in finished}

    def _start(self, value: str) -> asyncio.Event:
        """Expire the evidence that a request names, start a round, and return the event of its end."""
        subject = value.partition(" ")[0]
        try:
            repository = None if subject == _EVERYTHING else Repository.parse(subject)
        except Invalid:  # a malformed annotation, probably written by hand: recheck all images
            repository = None
        _LOG.info("a user has asked to verify %s again", repository or "all images")
        self._expire(repository)
        return self._next_round()
