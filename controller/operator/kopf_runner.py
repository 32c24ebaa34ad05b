"""The policies, trust roots and exceptions in the cluster with their `status`, watched by kopf (ADR 0011).

The operator's leader watches these objects twice. `PolicyWatch` supplies the specs from which statuses are calculated.
`Observer`, in this file, keeps a copy with the current statuses, so that `StatusWriter` writes only changed statuses.

A kopf that has stopped receiving events looks like a quiet cluster. So the two watches are compared:

1. `StatusWriter` passes the generations that `PolicyWatch` has seen to `expect`. If a policy has generation 4 there and 3 in
   the copy, it is "missing" from this moment until kopf delivers generation 4.
2. `age` is the longest time for which an object has been missing. It is exported as a metric.
3. `run` restarts kopf if an object is missing and kopf delivers no event of its kind for `limits.watch_silence` seconds.

kopf runs only in the leader, which is elected by a Lease and not by kopf's peering. It has a thread and an event loop of its
own: in the main thread it would take over the signals, and it can only be stopped by canceling all tasks of its loop.

The handlers are `on.event`, which write nothing into the objects. kopf's other handlers would store annotations or
finalizers there, and a finalizer keeps a policy from being deleted while no operator runs.
"""

import asyncio
import contextlib
import logging
import random
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ssl import SSLContext
from types import MappingProxyType
from typing import Any, Final

import kopf
from kopf._cogs.structs.credentials import Vault  # an argument of `kopf.spawn_tasks`, but not exported

from controller.base.concurrency.rate_limit import Backoff
from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.kube.policies import SIGWARD_RESOURCES
from controller.kube.resources import ApiResource

_LOGIN_EXPIRES: Final = timedelta(minutes=10)
"""Time after which kopf reads the identity again: the token of a ServiceAccount rotates every hour."""
_RETRY: Final = 0.2
"""Seconds before kopf repeats a failed request or login; doubled each time, up to `watch_retry_longest`."""
_STOP_TIMEOUT: Final = 0.5
"""Seconds in which kopf may finish its handlers, before all its tasks are canceled."""
_CANCEL_INTERVAL: Final = 0.05
"""Seconds after which a task that is still running is canceled again."""
_CANCEL_TIMEOUT: Final = 5.0
"""Seconds to wait for a canceled kopf to close its connections. After that, its daemon thread is left behind."""
_CHECK_INTERVAL: Final = 1.0
"""Seconds between two checks that kopf runs and receives data."""
_RESTART: Final = 0.5
"""Seconds before kopf is started again; doubled each time, up to `_RESTART_LONGEST`."""
_RESTART_LONGEST: Final = 30.0
_LOG: Final = logging.getLogger("sigward.status")

Key = tuple[str, str, str]
"""Plural, namespace (empty for cluster-scoped objects) and name."""


@dataclass(frozen=True, kw_only=True)
class _Login(kopf.ConnectionInfo):
    """How kopf connects: with the TLS context of our own connections.

    kopf would use Python's default context. From Python 3.13, that enforces details of RFC 5280, such as a key usage in the
    CA, which the CAs of some clusters do not have.
    """

    tls: SSLContext

    def as_ssl_context(self) -> SSLContext:
        return self.tls


class Observer:
    """Keeps a copy of every policy, trust root and exception with its status.

    Args:
        client: Provides the connections to the API server.
        changed: Called on the event loop of the caller after an object changed.
        limits: Bounds of requests and watches.
        register: Registers other handlers with kopf, instead of those that keep the copy. The signing service uses this to
            watch its own resources.
    """

    def __init__(
        self,
        client: ClusterClient,
        changed: Callable[[], None],
        limits: Limits,
        register: Callable[[kopf.OperatorRegistry, kopf.OperatorSettings], None] | None = None,
    ) -> None:
        self._register = register or self._register_copy_handlers
        self._client = client
        self._changed = changed
        self._limits = limits
        self._loop = asyncio.get_running_loop()
        self._objects: dict[Key, Mapping[str, Any]] = {}
        self._missing_since: dict[tuple[Key, int | None], float] = {}  # monotonic seconds, by object and generation
        self._last_event_at: dict[str, float] = {}  # monotonic seconds, by plural

    @property
    def objects(self) -> Mapping[Key, Mapping[str, Any]]:
        """The objects with their status. An object that was deleted while the watch was interrupted may still be here."""
        return MappingProxyType(self._objects)

    def store_status(self, key: Key, status: Mapping[str, Any]) -> None:
        """Store the status that was just written, until kopf sees it."""
        if key in self._objects:
            self._objects[key] = {**self._objects[key], "status": status}

    def expect(self, generations: Mapping[Key, int | None]) -> None:
        """Record which objects are missing from the copy, and since when.

        `generations` has the `metadata.generation` of every object in the cluster.
        """
        now = time.monotonic()
        missing_since = {}
        for key, generation in generations.items():
            if not self._has_generation(key, generation):
                missing_since[key, generation] = self._missing_since.get((key, generation), now)
        self._missing_since = missing_since

    def age(self) -> float:
        """Return for how many seconds an object in the cluster, or its latest change, has been missing from the copy."""
        now = time.monotonic()
        return now - min((since for _, since in self._still_missing()), default=now)

    def _seconds_stalled(self) -> float:
        """Return for how many seconds an object has been missing while kopf delivered no event of its kind.

        `age` would be the wrong measure for a restart. After a start, kopf may need minutes to deliver thousands of objects,
        and a restart would begin with the first object again.
        """
        now = time.monotonic()
        stalled_since = []
        for (plural, _namespace, _name), missing_since in self._still_missing():
            last_event_at = self._last_event_at.get(plural, missing_since)
            stalled_since.append(max(missing_since, last_event_at))
        return now - min(stalled_since, default=now)

    def _still_missing(self) -> Iterator[tuple[Key, float]]:
        """Yield the objects that `expect` recorded and kopf has not delivered since, with the time of the record."""
        for (key, generation), since in self._missing_since.items():
            if not self._has_generation(key, generation):
                yield key, since

    def _has_generation(self, key: Key, generation: int | None) -> bool:
        """Return whether the copy has the object in this or a later generation."""
        value = self._objects.get(key)
        return value is not None and (value["metadata"]["generation"] or 0) >= (generation or 0)

    async def run(self) -> None:
        """Run kopf until canceled. Start it again when it ends, or has stalled for `watch_silence` seconds.

        The restart also makes kopf find a kind whose CustomResourceDefinition was installed after its start. kopf cannot
        notice this by itself, because it has no permission to watch CustomResourceDefinitions.
        """
        backoff = Backoff(_RESTART, _RESTART_LONGEST)
        while True:
            reason = await self._run_once()
            _LOG.error("kopf %s; it is started again", reason)
            await asyncio.sleep(backoff.next())

    async def _run_once(self) -> str:
        """Run kopf in a thread, and return why it ended."""
        stop, started = threading.Event(), self._loop.time()
        thread = threading.Thread(target=self._run_thread, args=(stop,), name="kopf", daemon=True)
        thread.start()
        try:
            while thread.is_alive():
                await asyncio.sleep(_CHECK_INTERVAL)
                stalled = self._seconds_stalled()
                # Count only the part of the stall since this start of kopf. Otherwise a restarted kopf would be stopped
                # again before it had time to deliver anything.
                if min(stalled, self._loop.time() - started) > self._limits.watch_silence:
                    return f"has not shown an object for {stalled:.0f} s"
            return "ended"
        finally:
            stop.set()
            await asyncio.to_thread(thread.join, _STOP_TIMEOUT + _CANCEL_TIMEOUT)

    def _run_thread(self, stop: threading.Event) -> None:
        try:
            asyncio.run(self._run_kopf(stop))
        except Exception:  # noqa: BLE001 - an error in the library must not end the process
            _LOG.exception("kopf failed")

    async def _run_kopf(self, stop: threading.Event) -> None:
        """Configure kopf and run it until it fails or `stop` is set. This runs on the event loop of kopf's thread."""
        asyncio.get_running_loop().set_exception_handler(_log_loop_error)
        registry = kopf.OperatorRegistry()
        backoff = Backoff(_RETRY, self._limits.watch_retry_longest)

        async def login(**_: Any) -> kopf.ConnectionInfo:
            # kopf calls this right after every 401. Without a backoff, a rejected identity would flood the API server.
            await asyncio.sleep(backoff.next())
            return await self._read_login()

        kopf.on.login(registry=registry, backoff=self._limits.watch_retry_longest)(login)
        settings = _configure_kopf(self._limits)
        self._register(registry, settings)
        vault = Vault()
        root_tasks: Collection[asyncio.Task[Any]] = ()
        try:
            # kopf's name for this process in its peering, which is off. Without one, kopf would do a DNS lookup.
            peer_name: Any = "sigward"
            root_tasks = await kopf.spawn_tasks(
                registry=registry,
                settings=settings,
                standalone=True,
                clusterwide=True,
                stop_flag=stop,
                identity=peer_name,
                vault=vault,
            )
            # One of these tasks ends when `stop` is set. The others end only with an error, which kopf logs.
            await asyncio.wait(root_tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            # kopf has a helper thread that waits for `stop`, and `asyncio.run` does not return until that thread ends.
            stop.set()
            await _end_tasks(root_tasks)
            await vault.close()  # kopf leaves its connections open if it is canceled

    async def _read_login(self) -> _Login:
        """Return the address and the current credentials of our cluster client, for kopf."""
        identity = await self._client.identity()
        headers = await identity.authorization()
        scheme, _space, token = headers.get("Authorization", "").partition(" ")
        return _Login(
            server=identity.host,
            tls=identity.tls_context(),
            scheme=scheme or None,
            token=token or None,
            proxy_url=identity.proxy,
            expiration=datetime.now(UTC) + _LOGIN_EXPIRES,
        )

    def _register_copy_handlers(self, registry: kopf.OperatorRegistry, _: kopf.OperatorSettings) -> None:
        for resource in SIGWARD_RESOURCES:
            on_event = kopf.on.event(
                resource.group, resource.version, resource.plural, registry=registry, id=resource.plural
            )
            on_event(self._create_handler(resource))

    def _create_handler(self, resource: ApiResource) -> Callable[..., None]:
        """Return the kopf handler for a kind. It runs in kopf's thread, and hands the objects to the main event loop."""

        async def copy(*, event: Mapping[str, Any], **_: Any) -> None:
            value = event["object"]
            metadata = value["metadata"]
            key = (resource.plural, str(metadata.get("namespace") or ""), str(metadata["name"]))
            trimmed = {
                "metadata": {name: metadata.get(name) for name in ("name", "namespace", "uid", "generation")},
                "status": value.get("status") or {},
            }
            is_deleted = event["type"] == "DELETED"
            with contextlib.suppress(RuntimeError):  # the main loop is closed already
                self._loop.call_soon_threadsafe(self._store, key, None if is_deleted else trimmed)

        return copy  # type: ignore[return-value] # kopf awaits coroutine functions

    def _store(self, key: Key, value: Mapping[str, Any] | None) -> None:
        """Put an object into the copy; None removes it."""
        plural, _namespace, _name = key
        self._last_event_at[plural] = time.monotonic()
        if value is None:
            self._objects.pop(key, None)
        else:
            self._objects[key] = value
        self._changed()


def _log_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Log an error of kopf's event loop, except one that kopf causes itself whenever it stops during a request.

    Its callback for canceling the request expects to run in a task, and fails. `_end_tasks` cancels the request instead.
    """
    if "request_cancel_callback" not in context["message"]:
        loop.default_exception_handler(context)


async def _end_tasks(root_tasks: Collection[asyncio.Task[Any]]) -> None:
    """Let kopf's root tasks stop, and then cancel all other tasks of this event loop until they have ended.

    `kopf.operator` cancels each task once, and then waits without a limit. But a watcher that is waiting for a response can
    mistake its cancellation for a pause, and continue. kopf would then neither work nor end.
    """
    for task in root_tasks:
        task.cancel()
    # Errors are expected here: kopf closes connections that its own tasks still use.
    await asyncio.wait([asyncio.gather(*root_tasks, return_exceptions=True)], timeout=_STOP_TIMEOUT)
    while remaining := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in remaining:
            task.cancel()
        await asyncio.wait([asyncio.gather(*remaining, return_exceptions=True)], timeout=_CANCEL_INTERVAL)


class _Backoffs:
    """Delays between the attempts of a request, without end: after the last delay kopf would give up, and stop."""

    def __init__(self, longest: float) -> None:
        self._longest = longest

    def __iter__(self) -> Iterator[float]:
        backoff = Backoff(_RETRY, self._longest)
        while True:
            yield backoff.next() * random.uniform(0.5, 1.0)


def _configure_kopf(limits: Limits) -> kopf.OperatorSettings:
    """Return the settings of kopf, and turn down its loggers."""
    for logger, level in {
        "kopf._core.reactor.running": logging.ERROR,  # warns that it ignores signals outside the main thread
        "kopf._core.engines.activities": logging.WARNING,  # reports each login
        "kopf.activities": logging.WARNING,
        "kopf.objects": logging.WARNING,  # reports each event
        "kopf._cogs.clients": logging.CRITICAL,  # reports each attempt in an outage, which `PolicyWatch` logs anyway
    }.items():
        logging.getLogger(logger).setLevel(level)
    settings = kopf.OperatorSettings()
    settings.process.ultimate_exiting_timeout = None  # kopf would kill this process if it needs 10 minutes to stop
    settings.posting.enabled = False  # the operator writes its own Events
    settings.scanning.disabled = True  # needs no permission to watch CustomResourceDefinitions; see `Observer.run`
    settings.networking.error_backoffs = _Backoffs(limits.watch_retry_longest)
    settings.networking.request_timeout = limits.cluster_timeout
    settings.networking.connect_timeout = limits.connect_timeout
    settings.watching.server_timeout = int(limits.watch_time)
    settings.watching.inactivity_timeout = limits.watch_silence
    return settings
