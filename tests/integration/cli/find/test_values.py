"""A value as people paste it is understood or is an error, and never gives a bare "Nothing found"."""

import asyncio
import os
import sys

import pytest

from controller.tools.demo.predicates import DemoComponent
from tests.support.drivers.commandline import sigward
from tests.support.scenes.find import LOG4J, SearchScene

WIDGET = DemoComponent("@acme/widget", "4.1.1")


@pytest.mark.slow
@pytest.mark.parametrize(
    "row", ["{},{}", "{} {}", "{}\t{}\r", '"{}";"{}"', "| `{}` | {} |\n|---|---|", "{} == {}", "{},= {}"]
)
async def test_a_list_may_have_two_columns(scene: SearchScene, row: str) -> None:
    scene.image("web", WIDGET)
    path = scene.folder / "list.csv"
    for versions, status in (("4.1.1", 1), ("4.1.0, 4.1.1", 1), ("4.1.2", 0)):
        rows = [("Package", "Affected versions"), ("other", "1.0.0"), ("@acme/widget", versions)]
        path.write_text("\n".join(row.format(*cells) for cells in rows), encoding="utf-8")
        ran = await scene.find("--package-file", path)
        assert ran.code == status, ran.err


@pytest.mark.parametrize(
    "row",
    [
        "widget,4.1.1,2026-01-05",
        "widget,4.1.1,critical",
        "npm,widget,4.1.1",
        "widget,4.1.0\n,4.1.1",
        "widget,2026-01-05",
        "widget 4.1.0 4.1.1",
        "component-emitter,all versions\nother,1.0.0",
        "widget (v4.1.0, v4.1.1)",
        "widget,= 4.1.0 || = 4.1.1",
        "widget==4.1.1",
        "widget>=4.1.0",
        "widget,4.1.0 - 4.1.2",
        "widget\t4.1.1\t12",
    ],
)
async def test_an_unusual_row_hides_nothing(scene: SearchScene, row: str) -> None:
    scene.image("web", WIDGET)
    (scene.folder / "list.csv").write_text(row, encoding="utf-8")
    assert (await scene.find("--package-file", scene.folder / "list.csv")).code in {1, 2}


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [
        "@acme/widget@4.1.0+",
        "pkg:npm/%40acme/widget@4.1.0+",
        "widget 4.1.1",
        "widget==4.1.1",
        "widget-4.1.1",
        "widget-4.1.1.tgz",
        "log4j-core-2.14.1.jar",
        "log4j-core@2.0-2.17.0",
        "npm:@acme/widget",
        "cpe:2.3:a:apache:log4j:2.14.1:*:*:*:*:*:*:*",
        "cpe:/a:apache:log4j",
    ],
)
async def test_the_corrected_query_finds_the_package(scene: SearchScene, value: str) -> None:
    scene.image("web", WIDGET, LOG4J)
    ran = await scene.find("--package", value)
    assert ran.code == 2
    assert await scene.answer("--package", ran.err.partition("; found")[0].split()[-1]) == (1, ["web"], [])


async def test_a_value_of_another_kind_is_an_error(scene: SearchScene) -> None:
    scene.image("web", WIDGET)
    flag_by_value = {
        "CVE-2024-3094": "--vulnerability",
        "pkg:npm/widget@4.1.1": "--package",
        f"registry.example.com/shop/web@sha256:{'a' * 64}": "--image",
        "cpe:2.3:a:acme:widget:4.1.1:*:*:*:*:*:*:*": "",
        "awskms:///alias/release": "",
        "arn:aws:kms:eu-west-1:123456789012:key/1234": "",
        "hashivault://release": "",
        "azurekms://acme.vault.azure.net/release": "",
    }
    flags = ("--package", "--image", "--license", "--vulnerability", "--signer", "--source")
    questions = [(flag, value) for value, right in flag_by_value.items() for flag in flags if flag != right]
    questions += [("--package", "debug@4.4.2, chalk@5.6.1"), ("--vulnerability", "xz-utils"), ("--vulnerability", "CWE-79")]
    assert [question for question in questions if (await scene.find(*question)).code != 2] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flag", "value", "name"),
    [
        ("--package", "acme", "widget"),
        ("--package", "org.apache", "log4j-core"),
        ("--image", "{}/shop", "shop/web"),
        ("--image", "{}", "shop/web"),
    ],
)
async def test_a_group_lists_its_names(scene: SearchScene, flag: str, value: str, name: str) -> None:
    scene.image("web", WIDGET, LOG4J)
    (similar,) = (await scene.find(flag, value.format(scene.registry.host), "-o", "json")).document["similar"]
    assert name in similar


async def test_a_scope_stands_for_its_packages(scene: SearchScene) -> None:
    scene.image("web", WIDGET)
    assert await scene.answer("--package", "@acme") == (1, ["web"], [])


async def test_a_second_image_needs_its_own_flag(scene: SearchScene) -> None:
    question = ("--image", f"{scene.registry.host}/shop/api:1")
    ran = await sigward("find", *question, scene.image("web").reference)
    assert ran.code == 2
    assert await scene.answer(*question, *ran.err.split()[-2:]) == (1, ["web"], [])


@pytest.mark.slow
async def test_a_terminal_shows_a_match_before_the_search_ends(scene: SearchScene) -> None:
    scene.image("api", WIDGET)
    scene.image("web", LOG4J)
    screen, terminal = os.openpty()
    words = ("-m", "controller", "find", "--package", "widget", "--parallel", "1", *map(str, scene.flags()))
    try:
        process = await asyncio.create_subprocess_exec(
            sys.executable, *words, stderr=terminal, stdout=asyncio.subprocess.DEVNULL
        )
        assert await process.wait() == 1
        shown = os.read(screen, 4096).decode()
    finally:
        os.close(screen)
        os.close(terminal)
    assert shown.index("Deployment shop/api") < shown.index("1/2 images")


@pytest.mark.slow
@pytest.mark.parametrize(
    "row", ["{}\t{}\t{}", '{},"{}","{}"', "{};{};{}", "| {} | {} | {} |\n|---|---|---|", "{}   {}   {}"]
)
@pytest.mark.parametrize("headings", [("Affected versions", "Patched versions"), ("Version", "Fixed in")])
async def test_fixed_versions_are_not_affected(scene: SearchScene, row: str, headings: tuple[str, str]) -> None:
    scene.image("web", WIDGET)
    path = scene.folder / "list.csv"
    for versions, status in ((("4.1.0", "4.1.1"), 0), (("< 4.1.1", "4.1.1"), 0), (("4.0.0 || 4.1.1", "4.1.2"), 1)):
        for step in (1, -1):  # the order of the columns
            rows = [("Package", *headings[::step]), ("@acme/widget", *versions[::step])]
            path.write_text("\n".join(row.format(*cells) for cells in rows), encoding="utf-8")
            ran = await scene.find("--package-file", path)
            assert ran.code == status, ran.err


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Package,Patched versions\nwidget,4.1.1", ":1: --package-file: the header does not show"),
        ("Package Affected versions Patched versions\nwidget 4.1.0 4.1.1", ":1: --package-file: the header does not show"),
        ("Package,Old version,New version\nwidget,4.1.0,4.1.1", ":1: --package-file: the header does not show"),
        ("Package,Affected versions,Fixed\nwidget,4.1.0,4.1.1,4.1.2", ":2: --package-file: the row does not fit"),
        ("Package,Affected versions,Fixed\nwidget,,4.1.2", ":2: --package-file: the row does not fit"),
        ("widget@4.1.0\nCVE-2026-1", ":2: --package-file: names a vulnerability"),
        ("Package,Version\nwidget,1.0-2.0.0", ":2: --package-file: has unclear versions"),
    ],
)
async def test_an_unclear_table_is_an_error(scene: SearchScene, text: str, message: str) -> None:
    (scene.folder / "list.csv").write_text(text, encoding="utf-8")
    ran = await scene.find("--package-file", scene.folder / "list.csv")
    assert (ran.code, message in ran.err) == (2, True), ran.err
