"""Write a picture of the first screen of the demo's report: `python -m scripts.screenshot FILE.png`."""

import asyncio
import base64
import sys
import tempfile
from pathlib import Path

from tests.interop import browser
from tests.support.drivers.commandline import sigward
from tests.support.environment import isolate


async def first_screen() -> bytes:
    """Return the picture as PNG. It ends above the first section that is not part of the overview."""
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder) / "report.html"
        ran = await sigward("demo", "--report", report)
        assert ran.code == 0, ran.err
        async with browser.tab(browser.CLOSED_PROXY) as page:
            await page.open(report.as_uri())
            await page.resize(1280, 800)
            await page.resize(1280, await page.value("document.getElementById('evidence').offsetTop"), scale=1.5)
            return base64.b64decode((await page.call("Page.captureScreenshot"))["data"])


if __name__ == "__main__":
    isolate()
    Path(sys.argv[1]).write_bytes(asyncio.run(first_screen()))
