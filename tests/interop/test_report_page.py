"""The page of `sigward report` in a real browser. Every test fails on a console error or a request."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from controller.cli.commands.report import formats
from tests.interop import browser, tools
from tests.interop.browser import Page
from tests.interop.conftest import missing
from tests.support.builders.cluster_reports import large_cluster, report_of
from tests.support.drivers.commandline import run
from tests.support.servers.servers import Recorder

ROWS = "[...document.querySelectorAll('.workloads tbody tr')].filter(row => row.checkVisibility())"
FIRST_ROW = ".workloads tbody tr:not([hidden])"


@pytest.fixture(scope="module")
def demo_report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("report") / "report.html"
    assert run("demo", "--report", path).code == 0
    return path


@asynccontextmanager
async def opened(path: Path, *, scripts: bool = True) -> AsyncIterator[Page]:
    try:
        tools.find("chromium")
    except tools.ToolMissingError:
        missing("chromium, a Debian package, is not on PATH")
    async with Recorder() as proxy, browser.tab(proxy.url) as page:
        await page.call("Emulation.setScriptExecutionDisabled", value=not scripts)
        await page.resize(1280, 800)
        await page.open(path.as_uri())
        yield page
        await page.painted()
        assert (page.requested, list(proxy.requests)) == ([path.as_uri()], [])
        for problem in ("Log.entryAdded", "Runtime.exceptionThrown", "Runtime.consoleAPICalled", "Audits.issueAdded"):
            assert page.events_of(problem) == []


async def names(page: Page) -> list[str]:
    """The names of the workloads that the table shows, from the top."""
    return list(await page.value(f"{ROWS}.map(row => row.querySelector('summary').firstChild.data.trim())"))


async def explanation(page: Page) -> str:
    """The explanation of the first row; empty if it is closed."""
    cell = f"document.querySelector('{FIRST_ROW} td:last-child')"
    return str(await page.value(f"{cell}.checkVisibility() ? {cell}.textContent : ''"))


async def test_the_mouse_filters_sorts_and_opens_rows(demo_report: Path) -> None:
    async with opened(demo_report) as page:
        await page.click(".tile[data-state=NotCovered]")
        assert await names(page) == ["dashboards", "log-shipper", "metrics"]
        assert (await page.value("document.getElementById('shown').innerText")).startswith("Showing 3 of ")
        for _ in ("ascending", "descending"):
            await page.click(".workloads th:nth-child(2) button")
        assert await names(page) == ["metrics", "log-shipper", "dashboards"]
        assert await explanation(page) == ""
        await page.click(f"{FIRST_ROW} td:nth-child(3)")
        assert "no cluster policy covers this image" in await explanation(page)
        await page.click(f"{FIRST_ROW} summary")
        assert await explanation(page) == ""


async def test_every_link_shows_as_many_workloads_as_it_counts(demo_report: Path) -> None:
    """Each click replaces the filter of the click before it."""
    counts = {
        ".namespaces a": "[...row.querySelectorAll('.count')].reduce((sum, cell) => sum + Number(cell.textContent), 0)",
        ".steps a": "parseInt(row.querySelector('.badge').textContent)",
        "#policies th a": "Number(/ of (\\d+) pass/.exec(row.textContent)?.[1] ?? 0)",
        "#policies .passing a": "parseInt(link.textContent)",
        "#reasons a": "Number(row.querySelector('.count').textContent)",
    }
    async with opened(demo_report) as page:
        await page.value("addEventListener('click', event => event.preventDefault())")  # clicks by a script do not scroll
        for selector, count in counts.items():
            links = f"[...document.querySelectorAll({selector!r})]"
            follow = f"const row = link.closest('tr, li'); link.click(); return [{ROWS}.length, {count}]"
            shown_and_counted = await page.value(f"{links}.map(link => {{ {follow} }})")
            assert len(shown_and_counted) > 1, selector
            assert [shown for shown, _ in shown_and_counted] == [counted for _, counted in shown_and_counted], selector


async def test_a_link_leads_to_its_workloads_and_the_filter_can_be_reset(demo_report: Path) -> None:
    async with opened(demo_report) as page:
        everything = await names(page)
        code = await page.value("document.querySelector('#reasons a').textContent")
        await page.click("#reasons a")
        reasons = await page.value(f"{ROWS}.map(row => row.cells[4].textContent)")
        assert 0 < len(reasons) < len(everything)
        assert all(code in each for each in reasons)
        assert 0 <= await page.value("document.getElementById('filter-topic').getBoundingClientRect().top") < 800
        assert code in await page.value("document.getElementById('filter-topic').selectedOptions[0].text")

        await page.click(".namespaces a")
        namespace = await page.value("document.querySelector('.namespaces a').textContent")
        assert set(await page.value(f"{ROWS}.map(row => row.cells[2].textContent)")) == {namespace}

        await page.click("#policies .passing a")
        assert "Verified" not in await page.value(f"{ROWS}.map(row => row.dataset.state)")
        await page.value("document.getElementById('filter-topic').focus()")
        await page.call("Input.dispatchKeyEvent", type="keyDown", key="Home", windowsVirtualKeyCode=36)
        assert await names(page) == everything


async def test_failing_is_red_everywhere(demo_report: Path) -> None:
    async def colors(selector: str, part: str) -> set[str]:
        return set(
            await page.value(f"[...document.querySelectorAll({selector!r})].map(one => getComputedStyle(one).{part})")
        )

    async with opened(demo_report) as page:
        red_text = await colors(".tile[data-state=Refused] .sign", "color")
        for selector in ("#policies .passing a", ".evidence .sign", ".namespaces td:last-child:not(.zero)"):
            assert await colors(selector, "color") == red_text, selector
        assert red_text <= await colors("#reasons a", "color")
        red_bar = await colors(".overview > .bar > :last-child rect", "fill")
        for selector in (".passing:has(a)", ".evidence:has(.sign)"):
            assert await colors(f"{selector} .bar > :last-child rect", "fill") == red_bar, selector
        assert await page.value("document.querySelector('#evidence th:last-child').textContent") == "Scans"
        assert "failing" in await page.value("document.querySelector('#evidence tbody td:last-child').textContent")


async def test_the_keyboard_filters_sorts_and_opens_rows(demo_report: Path) -> None:
    async with opened(demo_report) as page:
        await page.value("document.getElementById('filter-text').focus()")
        await page.call("Input.insertText", text="EDGE/proxy")  # only the closed explanations name images
        await page.press("Tab")
        await page.press("Tab")
        await page.call("Input.dispatchKeyEvent", type="keyDown", key="s", text="s")  # the namespace shop
        assert await names(page) == []
        await page.call("Input.dispatchKeyEvent", type="keyDown", key="Home", windowsVirtualKeyCode=36)
        refused_first = await names(page)
        assert len(refused_first) == 3
        await page.press("Tab")  # past the topic
        await page.press("Tab")
        await page.press("Enter")
        assert await names(page) == refused_first[::-1]
        await page.painted()
        for _ in range(5):  # past the other headings
            await page.press("Tab")
        await page.press("Enter")
        assert "no-severe-vulnerability" in await explanation(page)


async def test_everything_is_readable_without_scripts(demo_report: Path) -> None:
    async with opened(demo_report, scripts=False) as page:
        assert {"unsigned", "keyless", "metrics"} <= set(await names(page))
        assert await page.value("document.querySelector('.filters').checkVisibility()") is False
        await page.click(f"{FIRST_ROW} summary")
        assert "Next: " in await explanation(page)


async def test_the_page_fits_a_laptop_a_phone_and_paper(demo_report: Path) -> None:
    async with opened(demo_report) as page:
        assert await page.value("document.querySelector('.steps li:nth-child(3)').getBoundingClientRect().bottom") < 800
        await page.resize(360, 800)
        too_wide = "[...document.querySelectorAll('html, .grid')].filter(each => each.scrollWidth > each.clientWidth).length"
        assert await page.value(too_wide) == 0

        ink = "getComputedStyle(document.body).color"
        light, dark = await page.value(ink), [{"name": "prefers-color-scheme", "value": "dark"}]
        await page.call("Emulation.setEmulatedMedia", features=dark)
        assert await page.value(ink) != light
        await page.call("Emulation.setEmulatedMedia", media="print", features=dark)
        assert await page.value(ink) == light
        assert "Next: " in await explanation(page)


async def test_three_thousand_workloads_stay_below_five_megabytes(tmp_path: Path) -> None:
    text = formats.page(report_of(large_cluster(3000)))
    assert len(text.encode()) < 5_000_000
    (tmp_path / "report.html").write_text(text, encoding="ascii")
    async with opened(tmp_path / "report.html") as page:
        assert len(await names(page)) == 500
        await page.value("document.getElementById('more-rows').click()")
        assert len(await names(page)) == 1000
        await page.click("#filter-text")
        await page.call("Input.insertText", text="service-2999")
        assert await names(page) == ["service-2999"]
