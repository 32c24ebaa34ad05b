"""Documents and registry responses of real tools, with the expected results from `sigward verify`."""

from pathlib import Path

import pytest

from tests.support.builders.cases import COUNTER, Case, cases, verify
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

CASES = cases()


@pytest.mark.parametrize("case", CASES, ids=[case.name for case in CASES])
async def test_case(case: Case, faulty_registry: FaultyRegistry, tmp_path: Path) -> None:
    ran = await verify(case, faulty_registry, tmp_path)
    document, expected = ran.document, case.expected
    (image,) = document["images"]
    assert image["verdict"] == expected["verdict"], image["policies"]
    assert image["result"] == expected.get("result", image["result"])
    requirements = [one for policy in image["policies"] for one in policy["requirements"]]
    found = {one["reason"]["code"] for one in [*image["policies"], *requirements] if one.get("reason")}
    assert set(expected.get("codes", ())) <= found, ran.out
    assert all(text in ran.out for text in expected.get("says", ())), ran.out
    assert not any(text in ran.out for text in expected.get("saysNot", ())), ran.out


def test_each_case_has_its_counter_case() -> None:
    """A refusal is correct only if the similar honest image is admitted, and the reverse."""
    verdicts = {case.name: case.expected["verdict"] for case in CASES}
    for name, verdict in verdicts.items():
        if not name.endswith(COUNTER):
            other = verdicts.get(f"{name}{COUNTER}")
            assert other is not None, f"{name}{COUNTER}.json is missing"
            assert (other == "Deny") != (verdict == "Deny"), name
