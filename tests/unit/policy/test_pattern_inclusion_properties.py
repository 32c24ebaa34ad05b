"""The comparison of two image patterns agrees with the names that they match."""

from hypothesis import assume, given
from hypothesis import strategies as st

from controller.base.errors import Invalid
from controller.base.model.image_pattern import ImagePattern
from controller.base.model.reference import Repository
from controller.policy.lint.patterns import covers, overlap

HOSTS = ["a.io", "*.io", "*", "b.io", "a.*"]
SEGMENTS = st.sampled_from(["x", "y", "*", "**", "x*", "*y", "x**", "xy"])
PATTERNS = st.builds(
    lambda host, path: f"{host}/{'/'.join(path)}", st.sampled_from(HOSTS), st.lists(SEGMENTS, min_size=1, max_size=3)
)
NAMES = st.builds(
    lambda host, path: Repository(host, "/".join(path)),
    st.sampled_from(["a.io", "b.io", "ab.io", "a.de"]),
    st.lists(st.sampled_from(["x", "y", "xy", "xzy", "z"]), min_size=1, max_size=4),
)


def valid(text: str) -> ImagePattern:
    try:
        return ImagePattern(text)
    except Invalid:
        assume(condition=False)
        raise


@given(st.lists(PATTERNS, max_size=2), PATTERNS, st.lists(NAMES, min_size=1, max_size=8))
def test_a_covering_pattern_matches_every_name_of_the_covered_one(
    wider: list[str], narrower: str, names: list[Repository]
) -> None:
    patterns, one = [valid(text) for text in wider], valid(narrower)
    if covers(wider, narrower):
        assert all(any(pattern.matches(name) for pattern in patterns) for name in names if one.matches(name))
    assert covers([*wider, narrower], narrower)
    assert covers(["*/**"], narrower)


@given(PATTERNS, PATTERNS, st.lists(NAMES, min_size=1, max_size=8))
def test_patterns_that_match_the_same_name_overlap(one: str, other: str, names: list[Repository]) -> None:
    first, second = valid(one), valid(other)
    if any(first.matches(name) and second.matches(name) for name in names):
        assert overlap(one, other)
    assert overlap(one, one)
    assert overlap(one, other) is overlap(other, one)


def test_known_cases() -> None:
    assert covers(["r.io/a/**"], "r.io/a/b/*")
    assert not covers(["r.io/*"], "r.io/**")
    assert covers(["r.io/*", "r.io/*/**"], "r.io/**")
    assert not covers([], "r.io/a")
    assert not covers(["*.example.com/**"], "*/**")
    assert not overlap("r.io/a/**", "r.io/b/**")
    assert overlap("r.io/*/web", "r.io/shop/*")
