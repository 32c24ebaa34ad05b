"""Ask a registry together with mirrors that are not complete (ADR 0087).

Such a mirror may lack any content, and may be slow: a pull-through cache answers only after it has copied the image.

- A tag, manifest or blob comes from the first host that has it (`first_content`).
- The referrers are those of all hosts together (`list_at_all_hosts`). A cache lists only the referrers that somebody has
  pulled through it, so its listing could hide a newer scan.
- A referrer is read through a mirror only if this mirror has listed it (`read_listed_manifest`). Otherwise the read would
  leave a copy in the cache, which would outlive the referrer's deletion in the registry.

In this module, `hosts` are the mirrors in order, and then the registry itself.
"""

import asyncio
from collections.abc import Callable, Collection, Coroutine, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, Final, Generic, Self, TypeVar

from controller.base.concurrency.load import lag_error
from controller.base.concurrency.lookup import current_lookup, current_requesters
from controller.base.errors import UNAVAILABLE, Code, Refused, Trait, Undecided
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import THE_REGISTRY, Descriptor, Manifest, MirrorListing, PartialListing, Source
from controller.base.settings import Limits
from controller.base.structs import replace, shared
from controller.registry.blocks import is_block
from controller.registry.evidence_kinds import is_relabelled, without_type
from controller.registry.http.calls import unreachable
from controller.registry.http.endpoints import Endpoint, host_and_port
from controller.registry.manifests import over_limit
from controller.registry.tasks import retrieve_exception

T = TypeVar("T")

Referrers = tuple[Descriptor, ...]
ReadAt = Callable[[Endpoint], Coroutine[Any, Any, T | None]]
"""Reads from a single host. The result is None or empty if the host has no such content."""
ReadAhead = Callable[[Referrers], Coroutine[Any, Any, None]]
"""Reads the referrers that the mirrors have listed, while the registry's listing is awaited."""

_NEXT_HOST_SHARE: Final = 1 / 3
"""If a mirror has not answered after this share of `limits.connectTimeout`, the next host is asked as well."""
_READ_AHEAD_SHARE: Final = 1 / 10
"""If the registry's listing is this share of `limits.connectTimeout` behind that of the mirrors, their entries are read."""
_REGISTRY_FAILURES: Final = UNAVAILABLE | {Code.UNAUTHORIZED, Code.ADDRESS_NOT_ALLOWED}
"""The errors after which the mirrors' listing stands in for that of the registry.

`Busy` and a refused listing are not among them: a tenant or a user with push access can cause these, to hide a newer scan.
"""

_LISTED_BY: Final[ContextVar[frozenset[str]]] = ContextVar("listed by", default=frozenset())
_READ_AHEAD: Final[ContextVar[Sequence[ReadAhead]]] = ContextVar("read ahead", default=())  # at most one
# Both pass from a search to the client, through the sources that record or replay answers and know nothing of hosts.


async def first_content(
    hosts: Sequence[Endpoint], read_at: ReadAt[T], limits: Limits, *, is_image: bool, is_optional: bool
) -> T | None:
    """Ask the hosts in order, and return the first content that arrives. A slow mirror does not hold up the next host.

    Args:
        hosts: The mirrors and the registry.
        read_at: Sends the requests.
        limits: The timeouts.
        is_image: Whether an image is read. A host that blocks an image on purpose has the last word.
        is_optional: Whether most images lack this content. If the registry does, a slow mirror counts as failed.

    Raises:
        Refused: As the registry does, if no mirror has the content.
        Undecided: Likewise.
    """
    with current_lookup(limits.lookup_timeout) as lookup, _Requests(read_at, limits) as requests:
        registry = hosts[-1]
        for host in hosts:
            newest, next_host_at = requests.start(host), requests.now() + limits.connect_timeout * _NEXT_HOST_SHARE
            while requests.running() if host is registry else not newest.done() and requests.now() < next_host_at:
                is_absent = is_optional and requests.has_answered(registry)
                if is_absent and requests.is_out_of_patience():
                    return None
                await requests.wait(None if host is registry else next_host_at)
                for task in requests.finished():
                    error = task.exception()
                    if error is None and task.result():
                        return task.result()
                    is_final = lookup.remaining <= 0 or (is_image and isinstance(error, Refused) and is_block(error))
                    if error and (is_final or not isinstance(error, Refused | Undecided)):
                        raise error
        return requests.at(registry).result()


async def list_at_all_hosts(
    hosts: Sequence[Endpoint], list_at: ReadAt[Referrers], limits: Limits, what: str, is_silent: Callable[[str], bool]
) -> Referrers:
    """Return the referrers of all hosts, each with the hosts that list it. A mirror that fails is left out.

    Raises:
        MirrorListing: The registry has failed or is silent (`silence.py`), and the mirrors list referrers.
        Refused: As the registry does.
        Undecided: Likewise, if the mirrors list nothing.
    """
    *mirrors, registry = hosts
    with current_lookup(limits.lookup_timeout), _Requests(list_at, limits) as requests:
        for host in hosts:
            requests.start(host)

        def listed_by_mirrors() -> dict[str, Referrers]:
            listings = {str(each.mirror): requests.at(each).result() for each in mirrors if requests.has_answered(each)}
            return {name: listing for name, listing in listings.items() if listing}

        # 1. Wait for the mirrors, but only for a short time if another host has an answer.
        while any(not requests.at(each).done() for each in mirrors):
            if (requests.has_answered(registry) or listed_by_mirrors()) and requests.is_out_of_patience():
                break
            await requests.wait(None)
        listings, task = listed_by_mirrors(), requests.at(registry)
        if not listings:
            return _merge({THE_REGISTRY: await task or ()}, limits, what)

        # 2. Wait for the registry.
        try:
            await _wait_for_registry(task, registry, _merge(listings, limits, what), limits, what, is_silent)
            in_registry = task.result() or ()
            return _merge({**_without_passed_on(listings, in_registry), THE_REGISTRY: in_registry}, limits, what)
        except Undecided as error:
            if error.reason.code not in _REGISTRY_FAILURES:
                raise
            partial_listing = error.listed if isinstance(error, PartialListing) else ()
            raise MirrorListing(error, _merge({**listings, THE_REGISTRY: partial_listing}, limits, what)) from None
        except Refused as error:
            reason = error.reason
            if reason.trait is not Trait.NO_LISTING:
                raise
            # A registry behind a portal always answers with a web page, in place of the referrers API.
            failure = Undecided(Code.MALFORMED, reason.message, expected=reason.expected, found=reason.found)
            raise MirrorListing(failure, _merge(listings, limits, what)) from None


async def _wait_for_registry(
    task: asyncio.Task[Referrers | None],
    registry: Endpoint,
    in_mirrors: Referrers,
    limits: Limits,
    what: str,
    is_silent: Callable[[str], bool],
) -> None:
    """Wait for the registry's listing, and meanwhile let the search read `in_mirrors`. Raise if the registry is silent."""
    host, read_ahead, reading = host_and_port(registry.url), next(iter(_READ_AHEAD.get()), None), None
    try:
        while not task.done():
            if is_silent(host):
                raise unreachable(what, host, "no answer to Sigward's probes")
            await asyncio.wait([task], timeout=limits.connect_timeout * _READ_AHEAD_SHARE)
            if read_ahead and not reading and not task.done():
                reading = asyncio.create_task(read_ahead(in_mirrors))
                reading.add_done_callback(retrieve_exception)
    finally:
        if reading:
            reading.cancel()


def _without_passed_on(of_mirrors: Mapping[str, Referrers], in_registry: Referrers) -> dict[str, Referrers]:
    """Leave out the entries that a mirror has only in the fallback tag, if the registry lists them.

    A cache passes this tag on without having its entries, so reading one through the cache would leave a copy there.
    """
    digests = {entry.digest for entry in in_registry}
    return {
        host: tuple(
            each for each in listing if not each.in_fallback_tag or each.in_both_listings or each.digest not in digests
        )
        for host, listing in of_mirrors.items()
    }


def _merge(listings: Mapping[str, Referrers], limits: Limits, what: str) -> Referrers:
    """Join the listings of hosts. The last host that lists a referrer describes it, and determines its position.

    A push can write the fallback tag. So its type for a referrer is dropped if another host lists a different one.
    """
    merged: dict[Digest, Descriptor] = {}
    for host, listing in listings.items():
        for entry in listing:
            earlier = merged.pop(entry.digest, entry)
            described = without_type(entry) if is_relabelled(earlier, entry) else entry
            merged[entry.digest] = replace(described, listed_by=shared(earlier.listed_by | {host}))
    if len(merged) > limits.referrer_entries:
        raise over_limit(what, "limits.referrerEntries", limits.referrer_entries, len(merged))
    return tuple(merged.values())


class _Requests(Generic[T]):
    """The running requests for the same content at several hosts. Leaving the `with` block cancels them."""

    def __init__(self, read_at: ReadAt[T], limits: Limits) -> None:
        self._tasks: dict[Hashable, asyncio.Task[T | None]] = {}  # by `Endpoint.mirror`
        self.now = asyncio.get_running_loop().time
        self._read_at = read_at
        self._patience = limits.connect_timeout
        self._patience_ends = self.now() + self._patience

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for task in self._tasks.values():
            task.cancel()

    def start(self, host: Endpoint) -> asyncio.Task[T | None]:
        task = self._tasks[host.mirror] = asyncio.create_task(self._read_at(host))
        task.add_done_callback(retrieve_exception)
        return task

    def at(self, host: Endpoint) -> asyncio.Task[T | None]:
        return self._tasks[host.mirror]

    def running(self) -> Collection[asyncio.Task[T | None]]:
        return [task for task in self._tasks.values() if not task.done()]

    def finished(self) -> Collection[asyncio.Task[T | None]]:
        return [task for task in self._tasks.values() if task.done()]

    def has_answered(self, host: Endpoint) -> bool:
        task = self._tasks.get(host.mirror)
        return task is not None and task.done() and task.exception() is None

    async def wait(self, until: float | None) -> None:
        """Wait until a request ends, the patience ends, or the event loop's time is `until`."""
        times = [time for time in (until, self._patience_ends) if time is not None and time > self.now()]
        timeout = min(times) - self.now() if times else None
        await asyncio.wait(self.running(), timeout=timeout, return_when=asyncio.FIRST_COMPLETED)

    def is_out_of_patience(self) -> bool:
        """Whether the mirrors have had `limits.connectTimeout`. If Sigward itself has used it up, they get it again.

        Otherwise a tenant could fill Sigward's queues, so that the evidence in a mirror would seem absent.
        """
        if self.now() < self._patience_ends:
            return False
        if current_requesters().delay_within(self._patience) or lag_error("a mirror", self._patience):
            self._patience_ends = self.now() + self._patience
            return False
        return True


async def referrers_or_mirrored(source: Source, repository: Repository, digest: Digest) -> Referrers:
    """List the referrers for a caller that remembers no earlier listing. The mirrors stand in for the registry."""
    try:
        return await source.referrers(repository, digest)
    except MirrorListing as listing:
        return listing.listed


async def read_listed_manifest(source: Source, repository: Repository, entry: Descriptor) -> Manifest | None:
    """Return the manifest of a listed entry, or None. It and its layers come only from `hosts_for(entry)`."""
    if not entry.listed_by:
        return await source.manifest(repository, entry.digest)
    with _setting(_LISTED_BY, entry.listed_by):
        manifest = await source.manifest(repository, entry.digest)
    if manifest is None:
        return None
    return replace(manifest, layers=tuple(replace(layer, listed_by=entry.listed_by) for layer in manifest.layers))


async def digest_in_registry(source: Source, reference: Reference) -> Digest | None:
    """Return the digest that the registry itself has for the tag of an image, if it lacks the image's digest; else None."""
    with _setting(_LISTED_BY, frozenset({THE_REGISTRY})), suppress(Refused, Undecided):
        image = await source.resolve_tag(replace(reference, digest=None))
        digest = image if isinstance(image, Digest) else image.digest
        if reference.digest and digest != reference.digest:
            return None if await source.manifest(reference.repository, reference.digest) else digest
    return None


def hosts_for(hosts: Sequence[Endpoint], blob: Descriptor | None = None) -> Sequence[Endpoint]:
    """Leave out the mirrors that have not listed a blob's referrer, or else the referrer whose manifest is being read."""
    listed_by = blob.listed_by if blob else _LISTED_BY.get()
    return [host for host in hosts if host.is_authoritative or str(host.mirror) in listed_by] if listed_by else hosts


@contextmanager
def reading_ahead(read: ReadAhead) -> Iterator[None]:
    """Inside the block, a listing that waits for a slow registry runs `read`, and cancels it when the wait ends."""
    holder = [read]
    try:
        with _setting(_READ_AHEAD, holder):
            yield
    finally:
        # Tasks, timers and connections keep a copy of the context. Through `read`, they would keep all downloads alive.
        holder.clear()


@contextmanager
def _setting(variable: ContextVar[T], value: T) -> Iterator[None]:
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)
