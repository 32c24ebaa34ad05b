"""The HTML explanation in a real browser: content, colors, and no requests."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.interop import browser, tools
from tests.interop.browser import Page
from tests.interop.conftest import missing
from tests.support.builders.recorded import Suite
from tests.support.builders.reviews import pod
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.servers.servers import Recorder
from tests.support.signers.keys import signing_key

RELEASE, INTERN = signing_key("release"), signing_key("intern")


@pytest.fixture(autouse=True)
def _browser() -> None:
    try:
        tools.find("chromium")
    except tools.ToolMissingError:
        missing("chromium, a Debian package, is not on PATH")


@pytest.fixture
async def proxy() -> AsyncIterator[Recorder]:
    """A proxy that records every request of the browser."""
    async with Recorder() as running:
        yield running


@pytest.fixture
async def page(registry: EmbeddedRegistry, tmp_path: Path, proxy: Recorder) -> AsyncIterator[Page]:
    """The output of `sigward explain --output html` for two images: signed by a trusted and by an untrusted key."""
    images, signer = ImageBuilder(registry), Signer(registry)
    good, bad = images.image("shop/web", "1"), images.image("shop/web", "2", content=b"2")
    signer.sign(good, RELEASE)
    signer.sign(bad, INTERN)
    suite = Suite(tmp_path)
    rule = suite.write("policy.yaml", policy(authorities=[authority("release", RELEASE)]))
    manifest = pod(str(good.reference), str(bad.reference))
    manifest["spec"]["containers"][1]["name"] = "<img src=http://evil.example.com/x onerror=alert(1)>"
    written = suite.write("pod.yaml", manifest)
    reach = ("--insecure-registry", registry.host, "--private-registry", registry.host)
    ran = await sigward("explain", "-f", written, "--policy", rule, *reach, "-o", "html")
    assert ran.code == 1, ran.err
    path = suite.write("page.html", ran.out)
    async with browser.tab(proxy.url) as opened:
        await opened.open(path.as_uri())
        yield opened


async def test_the_page_shows_verdict_reason_and_next_step(page: Page) -> None:
    shown = await page.value("document.body.innerText")
    for words in (
        "2 images: 1 allowed, 1 refused",
        "Why it is refused",
        "What to do next",
        'policy corp, requirement "signed"',
        "WrongKey",
    ):
        assert words in shown
    assert "cosign sign --key KEY" in shown
    assert "<img src=http://evil.example.com/x onerror=alert(1)>" in shown  # as text
    boxes = "[...document.querySelectorAll('.box.bad .pair > div')].map(e => [e.innerText, e.getBoundingClientRect()])"
    (expected, left), (found, right) = await page.value(f"{boxes}.map(([t, r]) => [t, [r.left, r.top, r.width]])")
    assert expected.upper().startswith("EXPECTED\nA SIGNATURE BY RELEASE")
    assert found.upper().startswith("FOUND\n1 SIGNATURE BY AN UNTRUSTED KEY")
    assert (left[1] == right[1], left[0] + left[2] <= right[0], right[2] > 200) == (True, True, True), "side by side"


async def test_a_phone_shows_each_image_name_on_one_line(page: Page) -> None:
    await page.call("Emulation.setDeviceMetricsOverride", width=390, height=800, deviceScaleFactor=1, mobile=True)
    lines = await page.value("[...document.querySelectorAll('.list a code')].map(e => e.getClientRects().length)")
    assert lines == [1, 1]
    assert await page.value("document.documentElement.scrollWidth <= 390") is True


async def test_the_page_makes_no_requests(page: Page, proxy: Recorder) -> None:
    assert [url.partition(":")[0] for url in page.requested] == ["file"]
    assert list(proxy.requests) == []
    assert page.events_of("Log.entryAdded") == []  # the browser would report a style that the page's own policy blocks
    assert page.events_of("Audits.issueAdded") == []
    elements = await page.value("[...new Set([...document.querySelectorAll('*')].map(e => e.localName))]")
    assert {"script", "img", "iframe", "link", "object", "form", "base"}.isdisjoint(elements)
    addresses = await page.value("[...document.querySelectorAll('[href],[src]')].map(e => e.getAttribute('href'))")
    assert addresses == ["#image-1", "#image-2"]


async def test_the_content_security_policy_blocks_scripts_and_images(page: Page, proxy: Recorder) -> None:
    added = "const s = document.createElement('script'); s.textContent = 'window.ran = 1'; document.body.append(s)"
    await page.value(added)
    await page.value(f"document.body.append(Object.assign(new Image(), {{src: '{proxy.url}/x'}})); 0")
    assert await page.value("window.ran === undefined") is True
    assert list(proxy.requests) == []


async def test_the_colors_follow_light_dark_and_print_mode(page: Page) -> None:
    paper = "getComputedStyle(document.body).backgroundColor"
    colors = []
    for scheme in ("light", "dark"):
        await page.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        colors.append(await page.value(paper))
    assert colors == ["rgb(246, 247, 249)", "rgb(18, 22, 28)"]
    closed = "getComputedStyle(document.querySelector('details:not([open])'), '::details-content').contentVisibility"
    assert await page.value(closed) == "hidden"
    await page.call(
        "Emulation.setEmulatedMedia", media="print", features=[{"name": "prefers-color-scheme", "value": "dark"}]
    )
    assert await page.value(closed) == "visible"
    assert await page.value(paper) == "rgb(255, 255, 255)"
