"""Measure the report of 10,000 workloads: its size, and the times to write, open, sort and filter it. Needs Chromium."""

import asyncio
import tempfile
import time
from pathlib import Path

from controller.cli.commands.report import formats
from tests.interop import browser
from tests.support.builders.cluster_reports import large_cluster, report_of

ACTIONS = {
    "sort": "document.querySelector('.workloads th:nth-child(2) button').click()",
    "filter": "search.value = 'service-12'; filter()",
}


async def measure(path: Path) -> None:
    async with browser.tab(browser.CLOSED_PROXY) as page:
        await page.resize(1280, 800)
        await page.call("Performance.enable", timeDomain="threadTicks")
        start = time.monotonic()
        await page.open(path.as_uri())
        await page.painted()
        print(f"open    {time.monotonic() - start:.2f} s (budget: 5 s)")
        metrics = {each["name"]: each["value"] for each in (await page.call("Performance.getMetrics"))["metrics"]}
        print(f"        {metrics['TaskDuration']:.2f} s of CPU time in the page's main thread")
        for name, action in ACTIONS.items():
            start = time.monotonic()
            await page.value(action)
            await page.painted()
            print(f"{name:<8}{time.monotonic() - start:.2f} s")


def main() -> None:
    workloads = large_cluster(10_000, namespaces=1500)
    start = time.monotonic()
    text = formats.page(report_of(workloads))
    print(f"write   {time.monotonic() - start:.2f} s\nsize    {len(text) / 1e6:.2f} MB (budget: 17 MB)")
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "report.html"
        path.write_text(text, encoding="ascii")
        asyncio.run(measure(path))


if __name__ == "__main__":
    main()
