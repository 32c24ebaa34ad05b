"""The notations for versions in `packages.deny`: their meanings, their mistakes, and laws for generated entries."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from packaging.specifiers import SpecifierSet

from controller.base.errors import Invalid
from controller.policy.predicates.sbom import entry_mistakes, versions
from controller.policy.predicates.sbom.packaged_versions import within
from controller.policy.predicates.sbom.packages import DenialMatch, DeniedPackage
from controller.policy.predicates.sbom.version_ranges import RangeMistake, VersionRange

KINDS = ("npm", "cargo", "composer", "pub", "pypi", "maven", "gem", "golang", "deb", "rpm", "apk", "cran", "generic")


def entry(kind: str, text: str) -> DeniedPackage:
    return DeniedPackage.parse(f"pkg:{kind}/acme/widget@{text}", "deny[0]")


@pytest.mark.parametrize(
    ("kind", "text", "inside", "outside"),
    [
        ("npm", "^1.2.3", "1.2.3 1.9.0 1.5.0-rc1", "1.2.2 2.0.0 2.0.0-rc1 3.3.6"),
        ("npm", "^0.2.3", "0.2.3 0.2.9", "0.3.0"),
        ("npm", "^0.0.3", "0.0.3", "0.0.4"),
        ("pub", "^0.0.3", "0.0.3 0.0.4", "0.1.0"),
        ("npm", "^1.2.x", "1.2.0 1.9.0", "1.1.0 2.0.0"),
        ("npm", "~1.2", "1.2.0 1.2.9", "1.3.0"),
        ("npm", "~>1.2", "1.2.9", "1.3.0"),
        ("composer", "~1.2", "1.2.0 1.9.0", "2.0.0"),
        ("composer", "~1.2.3", "1.2.9", "1.3.0"),
        ("composer", "<2.4.3-p10", "2.4.3-beta1 2.4.3 2.4.3-p2", "2.4.3-p10 2.4.3-patch11 2.4.4"),
        ("composer", "1.0 - 2.0", "2.0.9", "2.1.0"),
        ("composer", ">=1.0,<1.1|>=2.0,<2.1", "1.0.5 2.0.5", "1.5.0"),
        ("gem", "~> 1.2", "1.9.1", "2.0.0 2.0.0.beta1"),
        ("gem", "~> 5.2.4, >= 5.2.4.3", "5.2.4.3 5.2.9", "5.2.4.2 5.3.0"),
        ("pypi", "~=6.0", "6.0 6.9", "5.9 7.0 7.0a1 7.0.dev1"),
        ("pypi", "==1.2.*", "1.2 1.2a1 1.2.9.post1", "1.3.dev0 1.20"),
        ("pypi", ">=1,!=1.2.*,<2", "1.1 1.3", "1.2.5 2.0"),
        ("npm", "3.3.x", "3.3.0 3.3.6", "3.4.0 3.2.9"),
        ("npm", "4.17", "4.17.0 4.17.20", "4.18.0"),
        ("npm", "<=4.17", "4.17.20", "4.18.0"),
        ("pypi", "4.17", "4.17.0", "4.17.20"),
        ("maven", "2.x", "2.0-beta9 2.14.1 2.0.0.RC1", "1.2.17 3.0.0 3.0.0-alpha1 3.0.0.M1"),
        ("maven", "1.+", "1.2.17", "2.0"),
        ("maven", "<=2.x", "2.14.1", "3.0"),
        ("maven", "<5.3.0", "5.3.0.RC1 5.3.0.M1", "5.3.0.RELEASE 5.3.0.SP1"),
        ("maven", "[2.0-beta9,2.15.0)", "2.0-beta9 2.14.1", "2.0-beta8 2.15.0"),
        ("maven", "(,1.0],[1.2,)", "0.9 1.0 1.2 9", "1.1"),
        ("maven", "[1.0, 1.1) [2.0]", "1.0.5 2.0", "1.1 2.0.1"),
        ("maven", "]1.0,2.0[", "1.5", "1.0 2.0"),
        ("deb", "5.6.*", "1:5.6.1-2 5.6~rc1-1", "5.7~rc1-1 5.60-1"),
        ("deb", "1.2-1.3", "1.2-1.3", "1.2.5-1"),
        ("deb", ">=1:1.0,<2.0", "1:1.5-1", "1:2.0-1"),
        ("apk", "3.1.*", "3.1.4-r5", "3.2_rc1-r0"),
        ("npm", "4.1.1,4.1.2", "4.1.1 4.1.2", "3.6.1 4.1.3"),
        ("npm", "= 4.1.1 || = 4.1.3", "4.1.1 4.1.3", "4.1.2"),
        ("npm", "1.x, 3.x", "1.1.0 3.1.0", "2.0.0"),
        ("npm", "4.1.0 - 4.1.2", "4.1.0 4.1.2", "4.1.3"),
        ("npm", "4.1.0\u20134.1.2", "4.1.1", "4.1.3"),
        ("npm", "=4.1.0-4.1.2", "4.1.0-4.1.2", "4.1.1"),
        ("npm", ">=1.0.0 <1.2.0 || \u2265 2.0.0, < 2.3.0", "1.1.0 2.2.0", "1.2.0 2.3.0"),
        ("golang", ">=1.0.0 <1.2.0", "v1.1.0", "v1.2.0"),
        ("npm", "*", "0.1.0 9.0.0", ""),
    ],
)
def test_a_notation_has_the_meaning_of_its_ecosystem(kind: str, text: str, inside: str, outside: str) -> None:
    denied = entry(kind, text)
    assert denied.versions.mistake is None
    assert [version for version in inside.split() if denied.match_version(version) != DenialMatch()] == []
    assert [version for version in outside.split() if denied.match_version(version)] == []


@pytest.mark.parametrize(
    ("kind", "text", "mistake", "correction"),
    [
        ("npm", "4.1.0-4.1.2", RangeMistake.AMBIGUOUS, ">=4.1.0,<=4.1.2"),
        ("deb", "5.6.0-5.6.1", RangeMistake.AMBIGUOUS, ">=5.6.0,<=5.6.1"),
        ("npm", "<1.2.5,<2.3.1", RangeMistake.AMBIGUOUS, "<1.2.5 || >=2,<2.3.1"),
        ("npm", "1.2.3+", RangeMistake.AMBIGUOUS, ">=1.2.3"),
        ("maven", "1.0..2.0", RangeMistake.AMBIGUOUS, ">=1.0,<=2.0"),
        ("maven", "all", RangeMistake.AMBIGUOUS, "*"),
        ("golang", "1.21.9 and earlier", RangeMistake.AMBIGUOUS, "<=1.21.9"),
        ("npm", ">=2.0.0,<1.0.0", RangeMistake.EMPTY, ">=1.0.0,<2.0.0"),
        ("npm", ">=1.0.0,<1.0.0", RangeMistake.EMPTY, "1.0.0"),
        ("npm", "<1.0.0,>=2.0.0", RangeMistake.EMPTY, "<1.0.0 || >=2.0.0"),
        ("pypi", ">=1.0,<1.2,>=2.0,<2.3", RangeMistake.EMPTY, ">=1.0,<1.2 || >=2.0,<2.3"),
        ("npm", "^1.0.0, ^2.0.0", RangeMistake.UNREADABLE, "^1.0.0 || ^2.0.0"),
        ("npm", "1.0.0, >=2.0.0", RangeMistake.UNREADABLE, "1.0.0 || >=2.0.0"),
        ("npm", "1.0.0-1.0.2, 2.0.0", RangeMistake.UNREADABLE, "1.0.0 - 1.0.2 || 2.0.0"),
        ("npm", "1.0.0 to 2.0.0", RangeMistake.UNREADABLE, ">=1.0.0,<=2.0.0"),
        ("maven", "before 2.17.1", RangeMistake.UNREADABLE, "<2.17.1"),
        ("maven", "~1.2", RangeMistake.UNREADABLE, ">=1.2,<1.3"),
        ("maven", "[1.0,2.0", RangeMistake.UNREADABLE, ">=1.0,<=2.0"),
        ("npm", "latest", RangeMistake.UNORDERED, "*"),
    ],
)
def test_a_mistake_has_a_correction_without_a_mistake(kind: str, text: str, mistake: RangeMistake, correction: str) -> None:
    found = entry(kind, text).versions
    assert (found.mistake, found.correction) == (mistake, correction)
    assert entry(kind, correction).versions.mistake is None


@pytest.mark.parametrize("kind", ["npm", "generic"])
def test_a_hyphen_without_spaces_denies_both_meanings(kind: str) -> None:
    denied = entry(kind, "4.1.0-4.1.2")
    assert [bool(denied.match_version(one)) for one in ("4.1.0-4.1.2", "4.1.1", "4.1.3")] == [True, True, False]


def test_unreadable_versions_deny_every_version_and_blame_the_entry() -> None:
    match = entry("npm", "1.0.0 to 2.0.0").match_version("3.6.1")
    assert match is not None
    assert "in the entry" in match.doubt


@pytest.mark.parametrize(
    ("text", "corrected"),
    [
        ("pkg:npm/event-stream 3.3.6", "pkg:npm/event-stream@3.3.6"),
        ("pkg:npm/event-stream:3.3.6", "pkg:npm/event-stream@3.3.6"),
        ("pkg:npm/event-stream-3.3.6", "pkg:npm/event-stream@3.3.6"),
        ("pkg:npm/event-stream^3.3.0", "pkg:npm/event-stream@^3.3.0"),
        ("pkg:npm/lodash >= 1.0, < 2.0", "pkg:npm/lodash@>= 1.0, < 2.0"),
        ("pkg:python/django~=4.2", "pkg:pypi/django@~=4.2"),
        ("pkg:pypi/django 4.2.1", "pkg:pypi/django@4.2.1"),
        ("pkg:maven/log4j-core-2.14.1.jar", "pkg:maven/*/log4j-core@2.14.1"),
        ("pkg:npm/left,right", "pkg:npm/left and pkg:npm/right"),
        ("pkg:deb/debian/linux-headers-6.1.0", ""),
        ("pkg:maven/org.acme/widget_2.13", ""),
        ("pkg:nuget/Widget Runtime 2015", ""),
    ],
)
def test_a_mistake_in_a_name_has_a_correction(text: str, corrected: str) -> None:
    assert entry_mistakes.corrected_name(DeniedPackage.parse(text, "deny[0]")) == corrected


def releases(min_size: int = 1) -> st.SearchStrategy[str]:
    numbers = st.lists(st.integers(0, 3), min_size=min_size, max_size=3).filter(any)
    return numbers.map(lambda chosen: ".".join(map(str, chosen)))


SPECIFIERS = st.one_of(
    st.builds("{}{}".format, st.sampled_from(["<", "<=", ">", ">=", "!=", "=="]), releases()),
    st.builds("~={}".format, releases(2)),
    st.builds("{}{}.*".format, st.sampled_from(["==", "!="]), releases()),
)
QUICK = settings(max_examples=300, derandomize=True, deadline=None)


@pytest.mark.slow
@QUICK
@given(st.lists(SPECIFIERS, min_size=1, max_size=3).map(",".join), releases())
def test_a_specifier_without_a_mistake_means_the_same_as_for_pip(text: str, version: str) -> None:
    if VersionRange.parse("pypi", text).mistake is None and text.count("==") <= 1:  # several `==` are a list here
        assert bool(entry("pypi", text).match_version(version)) == SpecifierSet(text).contains(version)


@pytest.mark.slow
@QUICK
@given(
    st.sampled_from(KINDS),
    st.lists(st.tuples(st.sampled_from(["<", "<=", ">", ">=", "!="]), releases(3)), min_size=1, max_size=4),
    releases(3),
)
def test_bounds_between_commas_are_valid_and_must_all_hold(kind: str, bounds: list[tuple[str, str]], version: str) -> None:
    denied = entry(kind, ",".join(map("".join, bounds)))
    is_denied = bool(denied.match_version(version))
    assert is_denied == within(kind, "widget", version, bounds)
    assert not (is_denied and denied.versions.mistake is RangeMistake.EMPTY)


PIECES = st.one_of(releases(), st.sampled_from([*"<>=!^~*x.,|- [](+:v", "||", " - ", "rc1", "9" * 30, "\u0663", "\n"]))


@pytest.mark.slow
@QUICK
@given(st.sampled_from(KINDS), st.lists(PIECES, min_size=1, max_size=7).map("".join))
def test_any_text_has_readable_bounds_or_a_mistake_and_only_a_comparison_is_invalid(kind: str, text: str) -> None:
    parsed = VersionRange.parse(kind, text.strip())
    assert all(versions.is_version(kind, limit) for bounds in parsed.alternatives for _, limit in bounds)
    assert parsed.alternatives or (parsed.mistake and parsed.correction)
    if parsed.alternatives or not text.strip().startswith(("<", ">", "!")):
        entry(kind, text)
    else:
        with pytest.raises(Invalid):
            entry(kind, text)


@pytest.mark.parametrize(("kind", "text"), [("pypi", ">=1:2.*"), ("npm", "1:2.*")])
def test_a_series_with_the_epoch_of_another_ecosystem_is_a_mistake(kind: str, text: str) -> None:
    assert VersionRange.parse(kind, text).mistake is RangeMistake.UNREADABLE
