"""Constants in CEL that can never be converted: the expression stays valid, and knows a spelling that works."""

import pytest

from controller.base.settings import Limits
from controller.policy.cel import compile_expression, variables


def failing(expression: str) -> list[tuple[str, str]]:
    compiled = compile_expression(expression, "expression", variables.CONDITION, Limits())
    return [(constant.call, constant.correction) for constant in compiled.failing_constants]


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("duration('180d')", "duration('4320h')"),
        ("duration('1d12h30m')", "duration('36h30m')"),
        ("duration('2 weeks')", "duration('336h')"),
        ("duration('P1D')", "duration('1h30m')"),
        ("timestamp('2026-03-01')", "timestamp('2026-03-01T00:00:00Z')"),
        ("timestamp('2026-03-01 12:00:00')", "timestamp('2026-03-01T12:00:00Z')"),
        ("semver('v1.2')", "semver('1.2.0')"),
        ("quantity('2GiB')", "quantity('2Gi')"),
        ("url('example.com/a')", "url('https://example.com/a')"),
        ("ip('10.0.0')", "ip('10.0.0.1')"),
        ("cidr('10.0.0.0')", "cidr('10.0.0.0/8')"),
        ("int('1.5')", "int('42')"),
        ("uint('-1')", "uint('42')"),
        ("double('1,5')", "double('1.5')"),
        ("bool('yes')", "bool('true')"),
    ],
)
def test_a_constant_that_cannot_be_converted_has_a_spelling_that_can(written: str, meant: str) -> None:
    assert failing(f"[1].all(n, {written} == {meant})") == [(written, meant)]


def test_a_method_that_converts_its_argument_is_checked() -> None:
    assert failing("cidr('10.0.0.0/8').containsIP('10.0.0')") == [("containsIP('10.0.0')", "containsIP('10.0.0.1')")]


def test_variables_and_tests_of_a_text_are_not_reported() -> None:
    assert failing("int(image.tag) > 1 && !isSemver('v1') && semver('v1.2', true) == semver('v1', image.tag == '')") == []
