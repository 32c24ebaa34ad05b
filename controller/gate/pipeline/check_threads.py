"""Run the checks of `verification.py` in threads, so that namespaces take turns and no exception escapes.

A *check* verifies a piece of evidence under an authority, or continues such a verification.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from controller.base.concurrency.budgets import Budget, Share
from controller.base.concurrency.cache import SharedLookups, current_requesters
from controller.base.errors import STOP_EXCEPTIONS, Code, Refused, Undecided
from controller.base.model.reference import Digest
from controller.base.model.verified import (
    EvidenceVerifier,
    NeedsStatus,
    UnreadableStatement,
    Verified,
)
from controller.base.settings import Limits
from controller.gate.decision.findings import (
    VerificationResult,
)
from controller.verify.keys.public import limit_work

Key = tuple[str, str, Digest]
"""Evidence ID, authority fingerprint and image digest."""

Check = Callable[[], tuple[Verified, ...]]

_LOG: Final = logging.getLogger("controller.pipeline.verification")


class CheckThreads:
    """Threads for a kind of check.

    Attributes:
        checks: Limits how many checks are in progress, whether they run or wait. Requests that need the same check share it.
        queue: Decides the order. The executor serves first come, first served, so a namespace may hand it only as many
            checks at a time as there are threads. Thus the namespaces take turns.
        threads: The threads.
    """

    def __init__(self, threads: int, name: str, limit: int, what: str, limits: Limits, huge: asyncio.Semaphore) -> None:
        share = Share.of(limit, limits.namespace_share, "limits.namespaceShare")
        self.checks: SharedLookups[Key, VerificationResult] = SharedLookups(
            limit, limits.lookup_timeout, namespace=share, what="verifications", waiting=limits.lookups_waiting
        )
        self.queue = Budget(limit, what, namespace=Share(threads, ""))  # "": no setting defines this share
        self.threads = ThreadPoolExecutor(threads, thread_name_prefix=name)
        self._verifications = limits.verifications
        self._huge = huge

    async def run(
        self, check: Check, authority: EvidenceVerifier, key: Key, *, is_huge: bool = False
    ) -> VerificationResult | NeedsStatus:
        """Run a check in a thread. Checks of huge payloads run one at a time, because they need much memory."""

        def run() -> VerificationResult | NeedsStatus:
            with limit_work(self._verifications):
                return run_check(check, authority.name, key)

        with await self.queue.reserve(1, requesters=current_requesters()):
            async with self._huge if is_huge else contextlib.nullcontext():
                return await asyncio.get_running_loop().run_in_executor(self.threads, run)


def run_check(check: Check, authority: str, key: Key) -> VerificationResult | NeedsStatus:
    """Run a check. If it fails in any way, nothing is verified: the error is returned as its result."""
    evidence, _, digest = key
    try:
        facts = check()
    except NeedsStatus as needs:
        return needs
    except UnreadableStatement as error:
        facts = (error.fact,)
    except (Refused, Undecided) as error:
        # The error is cached for minutes, and its frames and those of its causes would stay in memory.
        error.__traceback__ = error.__context__ = error.__cause__ = None
        return error
    except STOP_EXCEPTIONS:
        raise
    except BaseException:  # noqa: BLE001 - includes panics of native code
        _LOG.exception("authority %s failed to verify evidence %s", authority, evidence)
        return Refused(Code.INTERNAL, "the verification failed with an internal error; see the controller's log")
    if not facts or any(fact.digest != digest for fact in facts):
        return Refused(Code.INTERNAL, "the verification returned facts about another image")
    return facts
