"""Stores the answers that registries give to the operator (ADR 0023).

While a registry is unavailable, the replicas of the webhook verify images with these answers.

An "answer" is a response of a registry, such as a manifest, a blob or a list of referrers. Its `needs` are the keys of
related answers, such as the manifest of a tag or a "not found" answer for a blob. The answers are spread over a fixed set of
Secrets by their key. Every change goes to a copy in memory, and `run` writes the changed Secrets.
"""

import asyncio
import contextlib
import logging
import zlib
from collections import Counter
from collections.abc import Callable
from typing import Final

from controller.base.errors import SigwardError
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.base.units import KIB
from controller.kube import resources
from controller.kube.shared_evidence import EVIDENCE_SECRETS, Answers, EvidenceSecrets, secret_of
from controller.kube.writer import Writer
from controller.registry.replay.answer_format import CLOCK_DIFFERENCE, AnswerContent, SharedAnswer, fingerprint
from controller.registry.replay.shared_answers import SeenAnswers

_RETRY: Final = 30.0
"""Seconds after which a failed request is repeated."""
_EXPIRY_CHECK: Final = 3600.0
"""Maximum seconds between two removals of expired answers."""
_RENEWALS: Final = 48
"""An unchanged answer gets a new timestamp at most 48 times per `cache.maxStale`: every 30 minutes if that is a day."""
_BYTES_PER_SECOND: Final = 256 * KIB
"""The average rate of writing. etcd keeps every version of a Secret until its next compaction."""
_MAX_ABSENCES: Final = 16
"""A stored blob is removed when more than this many registry logins have been told that it does not exist."""
_ANSWER_BYTES: Final = 96
"""The encoded size of an answer without its content, namespace and `needs`."""
_KEY_BYTES: Final = 34
"""The encoded size of one key in `needs`."""
_LOG: Final = logging.getLogger("sigward.evidence")


class EvidenceWriter:
    """Collects answers, and writes the Secrets that have changed in the background. It runs in the leader.

    `seen` has the latest answers that this process received. They overrule the answers that earlier leaders stored.
    """

    def __init__(
        self,
        secrets: EvidenceSecrets,
        writer: Writer,
        seen: SeenAnswers,
        settings: Settings,
        telemetry: Telemetry,
        clock: Callable[[], float],
    ) -> None:
        self._secrets = secrets
        self._writer = writer
        self._seen = seen
        self._settings = settings
        self._telemetry = telemetry
        self._clock = clock
        self._bytes_per_secret = settings.cache.shared_bytes // EVIDENCE_SECRETS
        self._answers: list[Answers] = [{} for _ in range(EVIDENCE_SECRETS)]
        self._unread = set(range(EVIDENCE_SECRETS))  # Secrets whose content from earlier leaders is not loaded yet
        self._early_absences: dict[bytes, set[bytes]] = {}  # arguments of `note_absence`, queued until the Secret is read
        self._changed: set[int] = set()  # Secrets to be written
        self._writing: set[int] = set()  # Secrets being written
        self._woken = asyncio.Event()
        telemetry.evidence_pending.set_function(lambda: len(self._unread | self._changed | self._writing))

    async def put(self, key: bytes, content: AnswerContent, time: float, namespace: str) -> None:
        """Store an answer that a registry gave at `time` (POSIX seconds). Its size is charged to `namespace`."""
        if len(content.raw) > self._settings.limits.large_payload_bytes:
            packed, content_fingerprint = await asyncio.to_thread(_pack, content.raw)
        else:
            packed, content_fingerprint = _pack(content.raw)
        secret_index = secret_of(key)
        self._early_absences.pop(key, None)  # the registry has the content, so queued "not found" answers are outdated
        if stored := self._answers[secret_index].get(key):
            if not self._should_replace(stored, packed, content, time):
                return
            # The answer stays charged to its first namespace. Eviction hits the namespace that uses most, so a namespace
            # that could take over an answer could also have it evicted, by filling the Secret.
            namespace = stored.namespace
        answer = SharedAnswer(time, packed, content_fingerprint, content.needs, namespace)
        if not stored and self._seen.contradict(key, answer):
            return  # a slow request must not bring back what a later one has removed
        self._answers[secret_index][key] = answer
        if _size(answer) > self._bytes_per_secret:
            self._drop(secret_index, key)  # it can never fit, so evict no other answer for it
        self._evict_until_fits(secret_index)
        self._schedule_write(secret_index)

    def _should_replace(self, stored: SharedAnswer, packed: bytes, content: AnswerContent, time: float) -> bool:
        """Return whether the new answer `content`, received at `time` and compressed as `packed`, is worth a write."""
        seconds_newer = time - stored.time
        if seconds_newer < 0:
            # A stored answer that is slightly newer came from a later request, and wins. If it is newer by more than clocks
            # can differ, its time is wrong, and it is replaced.
            return -seconds_newer >= CLOCK_DIFFERENCE
        if (stored.packed, stored.needs) != (packed, content.needs):
            return True
        return seconds_newer >= self._settings.cache.max_stale / _RENEWALS

    def has(self, key: bytes) -> bool:
        """Whether an answer is stored, whatever its age."""
        return key in self._answers[secret_of(key)]

    def forget(self, key: bytes) -> None:
        """Remove a stored answer, so that no replica uses it. For example, a later response has shown it to be outdated."""
        if self._answers[secret_of(key)].pop(key, None):
            self._schedule_write(secret_of(key))

    def forget_if_outdated(self, key: bytes) -> None:
        """Remove a stored answer if the registry has since given this process a different one."""
        stored = self._answers[secret_of(key)].get(key)
        if stored and self._seen.contradict(key, stored):
            self.forget(key)

    def note_absence(self, blob: bytes, absence: bytes) -> None:
        """Record that the registry rejected a login (a set of credentials) for a stored blob, or answered "not found".

        The blob stays stored, because this login may only lack a permission. The login's absence key is added to the
        blob's `needs`. A replica with the same login finds that key there, and does not use the blob.

        Args:
            blob: The key of the stored blob.
            absence: The key of the "not found" answer for this login.
        """
        secret_index = secret_of(blob)
        if secret_index in self._unread:
            self._early_absences.setdefault(blob, set()).add(absence)
            return
        stored = self._answers[secret_index].get(blob)
        if stored is None or absence in stored.needs:
            return
        self._answers[secret_index][blob] = replace(stored, needs=(*stored.needs, absence))
        if len(stored.needs) >= _MAX_ABSENCES:  # `stored` is the version without the new key, hence `>=`
            self.forget(blob)
        self._evict_until_fits(secret_index)
        self._schedule_write(secret_index)

    def _schedule_write(self, secret_index: int) -> None:
        self._changed.add(secret_index)
        self._woken.set()

    def _evict_until_fits(self, secret_index: int) -> None:
        """Drop the oldest answers of the namespace that uses most of a Secret, until the rest fits."""
        answers = self._answers[secret_index]
        used: Counter[str] = Counter()
        for answer in answers.values():
            used[answer.namespace] += _size(answer)
        while used.total() > self._bytes_per_secret:
            [(namespace, _)] = used.most_common(1)
            _, key = min((answer.time, key) for key, answer in answers.items() if answer.namespace == namespace)
            used[namespace] -= _size(answers[key])
            self._drop(secret_index, key)

    def _drop(self, secret_index: int, key: bytes) -> None:
        del self._answers[secret_index][key]
        self._telemetry.evidence_dropped.inc()

    async def run(self) -> None:
        """Write until cancelled."""
        while True:
            self._woken.clear()
            try:
                await self._read_existing()
                self._remove_expired()
                await self._write_changed()
            except SigwardError as error:
                _LOG.warning("the shared evidence could not be stored: %s", error.reason)
                await asyncio.sleep(_RETRY)
                continue
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_EXPIRY_CHECK):
                    await self._woken.wait()

    async def _read_existing(self) -> None:
        """Add the answers of earlier leaders. During an outage, they cannot be fetched again."""
        for secret_index in sorted(self._unread):
            stored = await self._secrets.read(secret_index)
            # Drop a stored answer if the registry has since given this process a different one.
            valid = {key: answer for key, answer in stored.items() if not self._seen.contradict(key, answer)}
            self._answers[secret_index] = valid | self._answers[secret_index]
            self._evict_until_fits(secret_index)
            if self._answers[secret_index] != stored:
                self._changed.add(secret_index)
            self._unread.remove(secret_index)
        while self._early_absences:
            blob, absences = self._early_absences.popitem()
            for absence in absences:
                self.note_absence(blob, absence)

    def _remove_expired(self) -> None:
        """Remove the answers older than `cache.max_stale`, unless a younger answer needs them, even indirectly.

        A needed answer, such as the blob of a signature, can be old and still in use. The operator caches it by its digest
        and does not fetch it again, so its time is not renewed.
        """
        cutoff = self._clock() - self._settings.cache.max_stale
        expired: Answers = {}
        to_visit: list[SharedAnswer] = []
        for answers in self._answers:
            for key, answer in answers.items():
                if answer.time <= cutoff:
                    expired[key] = answer
                else:
                    to_visit.append(answer)
        # Follow `needs` from the young answers. Every expired answer that is reached is rescued, and followed in turn.
        while to_visit and expired:
            needed_keys = to_visit.pop().needs
            to_visit += [expired.pop(key) for key in needed_keys if key in expired]
        for key in expired:
            self.forget(key)

    async def _write_changed(self) -> None:
        """Write every changed Secret. A failure is raised only after all writes were attempted."""
        failure: SigwardError | None = None
        written_bytes = 0
        self._writing = set(self._changed)
        for secret_index in sorted(self._writing):
            self._changed.remove(secret_index)
            document = self._secrets.document(secret_index, self._answers[secret_index])
            written_bytes += sum(map(_size, self._answers[secret_index].values()))
            try:
                await self._writer.apply(resources.SECRETS, document, self._secrets.namespace)
            except SigwardError as error:
                self._changed.add(secret_index)
                failure = error
        self._writing = set()
        await asyncio.sleep(written_bytes / _BYTES_PER_SECOND)  # limits the average rate of writing
        if failure:
            raise failure


def _pack(raw: bytes) -> tuple[bytes, bytes]:
    return zlib.compress(raw), fingerprint(raw)


def _size(answer: SharedAnswer) -> int:
    return _ANSWER_BYTES + len(answer.packed) + len(answer.namespace) + _KEY_BYTES * len(answer.needs)
