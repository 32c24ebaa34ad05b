"""Headless Chromium, controlled over the Chrome DevTools Protocol, to inspect a page and its requests."""

import asyncio
import contextlib
import re
import shutil
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, Literal

from aiohttp import ClientSession, ClientWebSocketResponse

from tests.interop.tools import find

CLOSED_PROXY: Final = "http://127.0.0.1:9"
"""A proxy that accepts no connection, so that a request goes nowhere."""
_SECONDS: Final = 60.0
_QUIET: Final = (
    "--headless",
    "--no-sandbox",  # Chromium has no sandbox as root; it opens only pages of these tests
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-default-apps",
    "--disable-features=NetworkTimeServiceQuerying,OptimizationHints,MediaRouter,Translate,AutofillServerCommunication",
    "--remote-debugging-port=0",
)


@dataclass
class Page:
    """A browser tab. `events` has all events of the protocol so far."""

    socket: ClientWebSocketResponse
    session: str = ""
    events: list[dict[str, Any]] = field(default_factory=list)
    _number: int = 0

    async def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Call a method of the protocol and return its result."""
        self._number += 1
        message = {"id": self._number, "method": method, "params": parameters}
        await self.socket.send_json({**message, "sessionId": self.session} if self.session else message)
        while True:
            answer = await self.socket.receive_json(timeout=_SECONDS)
            if answer.get("id") == self._number:
                assert "error" not in answer, answer
                result: dict[str, Any] = answer["result"]
                return result
            self.events.append(answer)

    async def value(self, expression: str) -> Any:
        """Evaluate an expression in the page. The page's content security policy does not apply to it."""
        found = await self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        assert "exceptionDetails" not in found, found
        return found["result"].get("value")

    async def open(self, url: str) -> None:
        """Open a URL and wait until the page is loaded."""
        for room in ("Page", "Network", "Log", "Runtime", "Audits"):
            await self.call(f"{room}.enable")
        await self.call("Page.navigate", url=url)
        while not any(event.get("method") == "Page.loadEventFired" for event in self.events):
            self.events.append(await self.socket.receive_json(timeout=_SECONDS))

    async def resize(self, width: int, height: int, scale: float = 1) -> None:
        """Set the size of the window in CSS pixels, and hide its scroll bars."""
        await self.call("Emulation.setScrollbarsHidden", hidden=True)
        await self.call(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False
        )

    async def click(self, selector: str) -> None:
        """Scroll to the first element that matches, and click its middle with the mouse."""
        element = f"document.querySelector({selector!r})"
        await self.value(f"{element}.scrollIntoView({{block: 'center'}})")
        await self.painted()
        box = await self.value(f"{element}.getBoundingClientRect().toJSON()")
        middle = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2}
        for event in ("mousePressed", "mouseReleased"):
            await self.call("Input.dispatchMouseEvent", type=event, button="left", clickCount=1, **middle)

    async def press(self, key: Literal["Tab", "Enter"]) -> None:
        """Press and release a key."""
        code, text = {"Tab": (9, ""), "Enter": (13, "\r")}[key]
        await self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=code, text=text)
        await self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    async def painted(self) -> None:
        """Wait until the browser has drawn the page."""
        await self.call("Page.captureScreenshot", format="jpeg", quality=1)

    def events_of(self, method: str) -> list[dict[str, Any]]:
        """The parameters of every event with this name."""
        return [event["params"] for event in self.events if event.get("method") == method]

    @property
    def requested(self) -> list[str]:
        """Every URL that the browser requested for the page, including the page itself."""
        return [one["request"]["url"] for one in self.events_of("Network.requestWillBeSent")]


@asynccontextmanager
async def tab(proxy: str) -> AsyncIterator[Page]:
    """Start a browser with an empty tab. All requests of the page go through `proxy`.

    The browser's own background requests are blocked.
    """
    folder = Path(tempfile.mkdtemp(prefix="sigward-browser-"))
    nowhere = (f"--user-data-dir={folder}", f"--proxy-server={CLOSED_PROXY}")
    process = await asyncio.create_subprocess_exec(
        find("chromium"), *_QUIET, *nowhere, "about:blank", stderr=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.DEVNULL
    )
    try:
        async with asyncio.timeout(_SECONDS):
            address = await _address(process)
        async with ClientSession() as client, client.ws_connect(address, max_msg_size=0) as socket:
            page = Page(socket)
            own = {"proxyServer": proxy, "proxyBypassList": "<-loopback>"}
            context = (await page.call("Target.createBrowserContext", **own))["browserContextId"]
            target = (await page.call("Target.createTarget", url="about:blank", browserContextId=context))["targetId"]
            page.session = (await page.call("Target.attachToTarget", targetId=target, flatten=True))["sessionId"]
            yield page
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        async with asyncio.timeout(_SECONDS):
            await process.communicate()  # its child processes end later, and hold the pipe until then
        shutil.rmtree(folder, ignore_errors=True)


async def _address(process: asyncio.subprocess.Process) -> str:
    """The browser's address, read from its standard error."""
    assert process.stderr is not None
    while line := (await process.stderr.readline()).decode(errors="replace"):
        match = re.search(r"ws://127\.0\.0\.1:\d+/\S+", line)
        if match:
            return match[0]
    raise AssertionError("the browser ended before it listened")
