"""Measure the report of 10,000 workloads: its size, and the times to write, open, sort and filter it. Needs Chromium."""

import asyncio
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

from bench.table import Row, print_table
from controller.cli.commands.report import formats
from tests.interop import browser
from tests.support.builders.cluster_reports import large_cluster, report_of

_SECONDS_TO_OPEN = 5
_MEGABYTES = 17
ACTIONS = {
    "sort": "document.querySelector('.workloads th:nth-child(2) button').click()",
    "filter": "search.value = 'service-12'; filter()",
}


async def _in_browser(path: Path) -> AsyncIterator[Row]:
    async with browser.tab(browser.CLOSED_PROXY) as page:
        await page.resize(1280, 800)
        await page.call("Performance.enable", timeDomain="threadTicks")
        start = time.monotonic()
        await page.open(path.as_uri())
        await page.painted()
        seconds = time.monotonic() - start
        yield Row("open", f"{seconds:.2f} s", f"<= {_SECONDS_TO_OPEN} s", seconds <= _SECONDS_TO_OPEN)
        metrics = {each["name"]: each["value"] for each in (await page.call("Performance.getMetrics"))["metrics"]}
        yield Row("CPU time in the page's main thread", f"{metrics['TaskDuration']:.2f} s", "", None)
        for name, action in ACTIONS.items():
            start = time.monotonic()
            await page.value(action)
            await page.painted()
            yield Row(name, f"{time.monotonic() - start:.2f} s", "", None)


async def _rows() -> AsyncIterator[Row]:
    workloads = large_cluster(10_000, namespaces=1500)
    start = time.monotonic()
    text = formats.page(report_of(workloads))
    yield Row("write", f"{time.monotonic() - start:.2f} s", "", None)
    yield Row("size", f"{len(text) / 1e6:.2f} MB", f"<= {_MEGABYTES} MB", len(text) <= _MEGABYTES * 1e6)
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "report.html"
        path.write_text(text, encoding="ascii")
        async for row in _in_browser(path):
            yield row


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(_rows())))
