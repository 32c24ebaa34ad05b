"""The formats of `sigward report`: names stay text, and shares are not rounded away."""

import csv
import io
from html.parser import HTMLParser
from typing import Any

import msgspec
import pytest
from markdown_it import MarkdownIt

from controller.cli.commands.report import formats
from controller.json_models.cluster_report_models import ClusterReport, ReportedExpiry, ReportedPolicy
from tests.support.builders.cluster_reports import large_cluster, report_of

NAMES = (
    "<b>bold</b> & <!-- more",
    '"quoted" class="good"',
    "a | b \\| c \\",
    "[link](https://example.com) ![picture](x) www.example.com",
    "*a* _b_ `c` ~~d~~ &amp;",
    "first\n\n# second\u202e",
    "{{ 7 * 7 }}",
    "=1+1",
)
_FIXED_MEMBERS = {"state", "result", "created", "expires"}


def with_name(name: str) -> ClusterReport:
    """A report with every section, in which every text that Sigward does not choose is `name`."""

    def renamed(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: each if key in _FIXED_MEMBERS else renamed(each) for key, each in value.items()}
        if isinstance(value, list):
            return [renamed(each) for each in value]
        return name if isinstance(value, str) else value

    members = msgspec.to_builtins(report_of(large_cluster(3)))
    members |= {
        "gaps": [""],
        "notes": [""],
        "policies": [
            msgspec.to_builtins(ReportedPolicy("", "", "", "", [""], 1, 1, "", 0, 0, "", [""], only_revokes=False))
        ],
    }
    expiry = ReportedExpiry("Exception", name, name, "2027-01-01T00:00:00Z", 3)
    members = renamed(members) | {"kind": "ClusterReport", "expiries": [msgspec.to_builtins(expiry)]}
    return msgspec.convert(members, ClusterReport)


class Structure(HTMLParser):
    """The elements of a page with their attributes, and its text."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.elements: list[object] = []
        self.text = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, attrs))

    def handle_data(self, data: str) -> None:
        self.text += data


def as_html(form: str, name: str) -> Structure:
    text = formats.WRITERS[form](with_name(name))
    return Structure(text if form == "html" else MarkdownIt().enable(["table", "strikethrough"]).render(text))


@pytest.mark.parametrize("form", ["html", "markdown"])
@pytest.mark.parametrize("name", NAMES)
def test_a_name_changes_only_the_text(form: str, name: str) -> None:
    found = as_html(form, name)
    assert found.elements == as_html(form, "plain").elements
    assert name in found.text or not name.isprintable()
    assert "\u202e" not in found.text


def test_an_address_in_markdown_is_not_linked() -> None:
    text = formats.markdown(with_name("https://example.com www.example.com"))
    assert ("https://" in text, "www.example" in text) == (False, False)


@pytest.mark.parametrize("name", NAMES)
def test_a_name_is_one_cell_and_no_formula(name: str) -> None:
    lines = formats.csv(with_name(name)).splitlines()
    rows = list(csv.reader(io.StringIO("\n".join(lines))))
    assert (len(lines), {len(row) for row in rows}) == (7, {17})
    assert not any(cell.startswith("=") for row in rows for cell in row)


def test_a_report_without_workloads_claims_nothing() -> None:
    for write in (formats.page, formats.markdown):
        assert "0 of 0 workloads are verified" in write(report_of([]))


def test_one_workload_among_thousands_stays_visible() -> None:
    assert [formats.percent(count, 3000) for count in (0, 1, 1000, 2999, 3000)] == ["0%", "<1%", "33%", ">99%", "100%"]
    verified, refused = formats.segments([("Verified", 2999), ("Warned", 0), ("Refused", 1)])
    assert (refused.width > 0.9, refused.start, round(refused.start + refused.width)) == (True, verified.width, 100)
