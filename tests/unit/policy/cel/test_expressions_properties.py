"""Our evaluation against the library's own, over generated expressions and values."""

import datetime as dt
import string
from typing import Any, Final

import pytest
from cel_expr_python import cel
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.errors import Code, Invalid, Refused
from controller.base.settings import Limits
from controller.policy.cel import StepBudget, Timestamp, compile_expression

LIMITS: Final = Limits()
NAMES: Final = {"predicate": "dyn", "namespace.labels": "map", "now": "timestamp"}
NOW: Final = 1_700_000_000.5
THEIRS: Final = cel.NewEnv(
    variables={
        "predicate": cel.Type.DYN,
        "spot.labels": cel.Type.Map(cel.Type.STRING, cel.Type.STRING),
        "now": cel.Type.TIMESTAMP,
    }
)

SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-5, 5),
    st.sampled_from([0.0, 1.0, -2.5, 1e300]),
    st.sampled_from(["", "a", "é", "3"]),
)
JSON = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["a", "b", "c"]), inner, max_size=3),
    max_leaves=8,
)
PREDICATES = st.one_of(
    JSON,
    st.fixed_dictionaries(
        {
            "n": st.integers(-4, 4),
            "s": st.sampled_from(["", "a", "ab", "3", "é"]),
            "d": st.sampled_from([0.0, 1.0, -2.5]),
            "l": st.lists(st.integers(-2, 4), max_size=4),
            "t": st.lists(st.sampled_from(["a", "ab", "b"]), max_size=3),
            "m": st.dictionaries(st.sampled_from(["a", "b"]), st.integers(0, 2)),
            "any": JSON,
        }
    ),
)
LABELS = st.dictionaries(st.just("tier"), st.sampled_from(["", "prod"]))


def shapes(*texts: str, **parts: st.SearchStrategy[str]) -> st.SearchStrategy[str]:
    """A random text with its placeholders filled in."""

    def filled(text: str) -> st.SearchStrategy[str]:
        names = [name for _, name, _, _ in string.Formatter().parse(text) if name]
        return st.tuples(*(parts[name.rstrip("123")] for name in names)).map(
            lambda found: text.format(**dict(zip(names, found, strict=True)))
        )

    return st.sampled_from(texts).flatmap(filled)


ANY = st.sampled_from(
    ["dyn(predicate.any)", "dyn(predicate)", "dyn(predicate.any.a)", "dyn(predicate.l[1])", "dyn(null)", "dyn(1.0)"]
)
NUMBER = st.recursive(
    st.sampled_from(["0", "1", "-2", "7", "int(predicate.n)", "size(predicate.l)", "predicate.s.size()"]),
    lambda n: shapes("({n1} + {n2})", "({n1} - {n2})", "({n1} * {n2})", "({n1} / {n2})", "({n1} % {n2})", "(-{n})", n=n),
    max_leaves=3,
)
DOUBLE = shapes(
    "double({n})", "(double({n1}) / double(predicate.d))", "double(predicate.d)", "(double({n1}) * 1.5)", n=NUMBER
)
TEXT = st.sampled_from(
    ["'a'", "'ab'", "''", "'3'", "string(predicate.s)", "string(predicate.n)", "('a' + string(predicate.s))"]
)
LIST = st.sampled_from(
    ["[1, 2, 3]", "[]", "predicate.l", "predicate.t", "(predicate.l + [9])", "predicate.m", "namespace.labels"]
)
TIME = st.sampled_from(
    ["now", "timestamp('2024-02-29T23:59:59.5Z')", "timestamp('1969-12-31T23:59:58+02:00')", "(now + duration('90m'))"]
)
SPAN = st.sampled_from(["duration('90m')", "duration('-1500ms')", "(now - timestamp('2024-02-29T23:59:59Z'))"])
PARTS = ("getFullYear", "getMonth", "getDate", "getDayOfMonth", "getDayOfWeek", "getDayOfYear", "getHours", "getMinutes")
BASE = st.one_of(
    shapes(
        "{n1} == {n2}",
        "{n1} < {n2}",
        "{n1} >= {n2}",
        "{n1} != {n2}",
        "int({d}) == {n}",
        "dyn({n}) == dyn({d})",
        n=NUMBER,
        d=DOUBLE,
    ),
    shapes(
        "9223372036854775807 + {n1} > {n2}",
        "-9223372036854775807 - {n1} < {n2}",
        "9223372036854775807 * {n1} == {n2}",
        n=NUMBER,
    ),
    shapes("{d1} <= {d2}", "{d1} > {d2}", "int({t}) == int({d1})", d=DOUBLE, t=TEXT),
    shapes("{t1} == {t2}", "{t1} < {t2}", "{t1}.contains({t2})", "{t1}.startsWith({t2})", "{t1}.endsWith({t2})", t=TEXT),
    shapes(
        "{t}.matches('^a.?$')",
        "{t}.matches('b')",
        "{t} in {l}",
        "{t} in predicate.any",
        "size({t}) == size({l})",
        t=TEXT,
        l=LIST,
    ),
    shapes("{a1} == {a2}", "{a} in {l}", "{a1} < {a2}", "{a1} == {l}", "{l1} == {l2}", "size({a}) > 1", a=ANY, l=LIST),
    shapes("{i1} < {i2}", "{i1} - {i2} < {s}", "{s1} <= {s2}", "{s1} + {s2} == {s3}", i=TIME, s=SPAN),
    shapes(*(f"{{i}}.{part}() > 1" for part in (*PARTS, "getSeconds", "getMilliseconds")), i=TIME),
    shapes(*(f"{{s}}.{part}() > 1" for part in ("getHours", "getMinutes", "getSeconds", "getMilliseconds")), s=SPAN),
    st.sampled_from(
        ["has(predicate.n)", "has(predicate.any.a)", "has(namespace.labels.tier)", "predicate.any", "true", "1 / 0 > 1"]
    ),
    st.sampled_from(["namespace.labels.tier == 'prod'", "{'a': 1}['a'] == predicate.n", "'tier' in namespace.labels"]),
)
WITH_ITEM = st.one_of(
    BASE, st.sampled_from(["x == 1", "x == 'a'", "x > 0", "x.a == 1", "4 / x == 2", "size(x) > 0", "x in predicate.l"])
)
GROWN = shapes(
    "{l}.all(x, {w})",
    "{l}.exists(x, {w})",
    "{l}.exists_one(x, {w})",
    "{l}.filter(x, {w}).size() > 1",
    "{l}.map(x, {w}).exists(y, y)",
    "{l}.map(x, {w}, x) == {l}",
    "{l}.all(x, {l}.exists(y, x == y || {w}))",
    l=LIST,
    w=WITH_ITEM,
)
CONDITIONS = st.recursive(
    st.one_of(BASE, GROWN),
    lambda b: shapes(
        "({b1}) && ({b2})", "({b1}) || ({b2})", "!({b})", "({b1}) ? ({b2}) : ({b3})", "dyn({b1}) == dyn({b2})", b=b
    ),
    max_leaves=4,
)


def evaluate(text: str, values: dict[str, Any]) -> bool | Code | None:
    """True, false or the code of an error; None where the text is not accepted."""
    try:
        expression = compile_expression(text, "field", NAMES, LIMITS)
    except Invalid:
        return None
    try:
        return expression.evaluate(values, StepBudget(LIMITS.expression_steps, LIMITS))
    except Refused as error:
        return error.reason.code


def evaluate_with_library(text: str, values: dict[str, Any]) -> bool | Code:
    data = {name.replace("namespace", "spot"): value for name, value in values.items()}
    data["now"] = dt.datetime.fromtimestamp(NOW, dt.UTC)
    value = THEIRS.compile(text.replace("namespace", "spot")).eval(data=data)
    found = value.value() if value.type() == cel.Type.BOOL else None
    return found if isinstance(found, bool) else Code.EXPRESSION_FAILED


@pytest.mark.slow
@settings(max_examples=200)
@given(CONDITIONS, PREDICATES, LABELS)
def test_our_evaluation_equals_the_librarys(text: str, predicate: Any, labels: dict[str, str]) -> None:
    values = {"predicate": predicate, "namespace.labels": labels, "now": Timestamp.of(NOW)}
    found = evaluate(text, values)
    if found is not None:
        assert found == evaluate_with_library(text, values)
