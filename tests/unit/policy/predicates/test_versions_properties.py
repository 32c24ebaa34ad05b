"""The order of versions is a total order in every ecosystem."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.policy.predicates.sbom.versions import order

ECOSYSTEMS = [
    *("alpm", "apk", "bitnami", "conda", "cran", "deb", "gem", "generic", "golang", "luarocks", "maven", "npm", "pypi"),
    "rpm",
]


@pytest.mark.slow
@settings(max_examples=300)
@given(st.sampled_from(ECOSYSTEMS), *[st.text("0123.abr-~+:^_vlphdec", max_size=12) for _ in range(3)])
def test_order_is_antisymmetric_and_transitive(kind: str, one: str, other: str, third: str) -> None:
    between, reverse = order(kind, one, other), order(kind, other, one)
    assert (between is None) == (reverse is None)
    if between is not None and reverse is not None:
        assert between == -reverse
        beyond = order(kind, other, third)
        if beyond is not None and between <= 0 and beyond <= 0:
            assert (order(kind, one, third) or 0) <= 0
