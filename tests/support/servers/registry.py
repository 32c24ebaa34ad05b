"""The embedded registry with faults that a test switches on and off."""

import asyncio
import re
import ssl
from collections.abc import Collection
from dataclasses import dataclass
from functools import partial

from aiohttp import web

from controller.base.model.reference import Repository
from controller.base.structs import replace
from controller.tools.demo.authentication import Authentication
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry, Handler
from controller.tools.demo.request_log import Kind, kind_of
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import SigningKey
from tests.support.servers.faults import Behavior, Call


@dataclass(slots=True)
class Fault:
    """A faulty behavior and the requests that get it. `hits` counts these requests."""

    behavior: Behavior
    kinds: frozenset[Kind]
    methods: frozenset[str]
    path: re.Pattern[str]
    times: int | None
    skip: int
    before_authentication: bool
    hits: int = 0

    def concerns(self, request: web.Request) -> bool:
        """Whether the fault applies to the request."""
        lasts = self.times is None or self.hits < self.times
        fits = not self.kinds or kind_of(request.path) in self.kinds
        return lasts and fits and request.method in self.methods and self.path.search(request.path) is not None


class FaultyRegistry(EmbeddedRegistry):
    """`EmbeddedRegistry` with faults."""

    def __init__(
        self,
        *,
        referrers_api: bool = True,
        authentication: Authentication | None = None,
        page_size: int = 1_000,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        super().__init__(referrers_api=referrers_api, authentication=authentication, page_size=page_size, tls=tls)
        self._faults: list[Fault] = []
        self._stopping = asyncio.Event()

    def inject(
        self,
        behavior: Behavior,
        *kinds: Kind,
        methods: Collection[str] = ("GET", "HEAD"),
        path: str = "",
        times: int | None = None,
        skip: int = 0,
        before_authentication: bool = False,
    ) -> Fault:
        """Add a fault. If several faults match a request, the first fault applies.

        Args:
            behavior: The faulty behavior (see `faults`).
            kinds: The affected kinds of request, by default all.
            methods: The affected methods.
            path: A regular expression that affected paths contain.
            times: The number of affected requests; None for all.
            skip: The number of matching requests with a correct response before the fault.
            before_authentication: Whether the fault applies before the authentication.
        """
        fault = Fault(behavior, frozenset(kinds), frozenset(methods), re.compile(path), times, skip, before_authentication)
        self._faults.append(fault)
        return fault

    def heal(self) -> None:
        """Remove all faults."""
        self._faults.clear()

    async def start(self) -> None:
        """As the base class."""
        self._stopping.clear()
        await super().start()

    async def stop(self) -> None:
        """As the base class, without waiting for hanging requests."""
        self._stopping.set()
        await super().stop()

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """As the base class, unless a fault applies."""
        fault = next((fault for fault in self._faults if fault.concerns(request)), None)
        proceed = partial(super().serve, request, handler)
        if fault is None:
            return await proceed()
        if not fault.before_authentication:
            self.authenticate(request)
        if fault.skip:
            fault.skip -= 1
            return await proceed()
        fault.hits += 1
        return await fault.behavior(Call(request, proceed, self._stopping))


def sign_elsewhere(other: EmbeddedRegistry, image: Image, key: SigningKey, style: Style = Style.TAG) -> str:
    """Store a signature of `image`, which has the content `web`, in a second registry. Return the repository's name."""
    place, signer = Repository(other.host, "sigs/all"), Signer(other)
    twin = ImageBuilder(other).image("scratch/web", "1", content=b"web")
    assert twin.digest == image.digest
    signer.sign(twin, key, style=style)
    signer.copy(twin, replace(image, repository=place))
    return str(place)
