"""The versions in an entry of `packages.deny`, in the notations of advisories and package managers.

For example, `VersionRange.parse("npm", "^1.2.0 || 3.0.1")` has two *alternatives*: from 1.2.0 to the end of the series 1,
and exactly 3.0.1. A *series* is all versions that begin with the same numbers, with their pre-releases: `1.*`.

The notations are those of npm (https://github.com/npm/node-semver#ranges), Cargo
(https://doc.rust-lang.org/cargo/reference/specifying-dependencies.html), PEP 440 ("Version specifiers"), Composer
(https://getcomposer.org/doc/articles/versions.md), RubyGems (https://guides.rubygems.org/patterns/), pub
(https://dart.dev/tools/pub/dependencies#caret-syntax) and Maven (https://maven.apache.org/pom.html). Unlike for a package
manager, a range also contains the pre-releases between its ends: they have the same faults as the releases around them.
"""

import re
from collections.abc import Sequence
from enum import StrEnum
from itertools import chain, product
from typing import Final, NamedTuple, Self

from msgspec import Struct

from controller.policy.predicates.sbom import versions
from controller.policy.predicates.sbom.packaged_versions import compare_versions

Bound = tuple[str, str]
"""An operator (`<`, `<=`, `>`, `>=`, `!=` or `=`) and a version."""
Alternative = tuple[Bound, ...]
"""Bounds that a version must all meet."""

_LOWER: Final = frozenset({">", ">="})
_UPPER: Final = frozenset({"<", "<="})
_EXACT: Final = frozenset({"", "=", "==", "==="})
_TYPOGRAPHIC_SIGNS: Final = str.maketrans({"\u2264": "<=", "\u2265": ">=", "\u2013": " - ", "\u2014": " - ", "\u00a0": " "})
_OR: Final = re.compile(r"\|\|?| or ")
_AND: Final = re.compile(r"[,;]| and |&&")
_TERM: Final = re.compile(r"(?P<operator>===?|~=|~>|<=|>=|!=|[<>=^~]|) ?(?P<version>[\w*][\w.*+:!~^-]*)(?: |$)", re.ASCII)
_COMPARISON: Final = re.compile(r"(<=|>=|<|>|!=)(.*)", re.DOTALL)
_HYPHEN_RANGE: Final = re.compile(r"(\S+) - (\S+)")
_HYPHEN_WITHOUT_SPACES: Final = re.compile(r"(v?\d+(?:\.\d+)+)-(v?\d+(?:\.\d+)+)", re.ASCII)
_INTERVAL: Final = re.compile(r"([\[(\]])([^\[\](),]*)(?:,([^\[\](),]*))?([\])\[])(?:,|$|(?=[\[(]))")
_NUMBERS: Final = re.compile(
    r"(?P<epoch>\d{1,9}[:!])?(?:go|[vV])?(?P<numbers>\d{1,18}(?:\.\d{1,18})*)(?P<rest>.*)", re.ASCII
)
_WILDCARD: Final = re.compile(r"(?:\.[*xX])+|\.\+")
"""The end of a series: `1.*`, `1.x.x`, and Gradle's `1.+`."""
_ANY_VERSION: Final = frozenset({"*", "x", "X"})
_SINGLE_WORD: Final = re.compile(r"\w[\w.:+-]*")
_VERSION_IN_TEXT: Final = re.compile(r"\d[\w.]*\w|\d", re.ASCII)
_MAX_EXCLUDED_SERIES: Final = 4
"""Every `!=1.*` doubles the alternatives."""

_FULL_LENGTH: Final = 3
_ALWAYS_FULL_LENGTH: Final = frozenset({"cargo", "npm"})
"""Types whose versions have three numbers, so that `1.2` is the series `1.2.*`."""
_TILDE_KEEPS_MINOR: Final = frozenset({"cargo", "conan", "npm", "pypi"})
"""Types for which `~1.2` ends with the series 1.2 (for `pypi`, as in Poetry). For Composer, it ends with the series 1."""
_HYPHEN_BEFORE_REVISION: Final = frozenset({"alpm", "bitnami", "cran", "deb", "luarocks", "rpm"})


class RangeMistake(StrEnum):
    """Why a range probably does not mean what its author meant."""

    AMBIGUOUS = "ambiguous"
    """It has a second, likely meaning."""
    EMPTY = "empty"
    """No version meets its bounds."""
    UNREADABLE = "unreadable"
    """It is in no known notation, so every version is denied."""
    UNORDERED = "unordered"
    """It is one word without an order, such as a commit or `latest`, so every version is denied."""


class VersionRange(Struct, frozen=True):
    """The versions that an entry denies.

    Attributes:
        text: The range as written; empty if the entry has none.
        alternatives: A version is in the range if it meets one of them. There are none if the text cannot be read.
        mistake: The likely mistake, if any.
        correction: With a mistake, a spelling of what the author probably meant.
    """

    text: str
    alternatives: tuple[Alternative, ...]
    mistake: RangeMistake | None = None
    correction: str = ""

    @classmethod
    def parse(cls, kind: str, text: str) -> Self:
        """Read the part of an entry behind `@`. `kind` is the type of the package URL. It never raises."""
        if not text:
            return cls(text, ((),))
        literal = _literal_bounds(kind, text)
        if ends := _ends_of_hyphen_without_spaces(kind, text):
            # It is a range, and may also be a single version with a hyphen. In doubt a package is denied, so both count.
            bounds = ((">=", ends[0]), ("<=", ends[1]))
            return cls(text, (literal, bounds) if literal else (bounds,), RangeMistake.AMBIGUOUS, _spelling([bounds]))
        try:
            return cls(text, _read(kind, " ".join(text.translate(_TYPOGRAPHIC_SIGNS).split())))
        except _NotationError as error:
            correction = error.correction or _guess(kind, text)
            if literal is None:
                is_word = _SINGLE_WORD.fullmatch(text) is not None
                return cls(text, (), RangeMistake.UNORDERED if is_word else RangeMistake.UNREADABLE, correction)
            mistake = RangeMistake.EMPTY if is_empty(kind, literal) else RangeMistake.AMBIGUOUS
            return cls(text, (literal,), mistake, correction)

    @property
    def has_all_versions(self) -> bool:
        """Whether the range has no bounds."""
        return () in self.alternatives

    @property
    def is_unordered_version(self) -> bool:
        """Whether the text is a single version that has no place in the order of its type: `21.0.3+9-LTS`."""
        is_loose = not any(map(str.isdigit, self.text)) or self.text.endswith("+") or ".." in self.text
        return self.mistake is RangeMistake.UNORDERED and not is_loose

    def names_exactly(self, version: str) -> bool:
        """Whether the range is this single version, letter by letter, or a list with it."""
        return (("=", version),) in self.alternatives or (version == self.text and self.is_unordered_version)


def is_empty(kind: str, bounds: Sequence[Bound]) -> bool:
    """Whether it is certain that no version meets all bounds."""
    lower = _tightest(kind, [bound for bound in bounds if bound[0] in {*_LOWER, "="}], direction=1)
    upper = _tightest(kind, [bound for bound in bounds if bound[0] in {*_UPPER, "="}], direction=-1)
    if lower is None or upper is None:
        return False
    # As for a package, an epoch or a revision counts only against a limit that has one: `>=1:1.0,<2.0` is not empty.
    if compare_versions(kind, lower[1], upper[1]) == 1:
        return True
    return versions.order(kind, lower[1], upper[1]) == 0 and (lower[0] == ">" or upper[0] == "<")


def series(kind: str, numbers: Sequence[int], epoch: str = "") -> Alternative:
    """Return the bounds of all versions that begin with these numbers."""
    following = (*numbers[:-1], numbers[-1] + 1)
    start, end = (epoch + versions.first_pre_release(kind, release) for release in (numbers, following))
    return (">=", start), ("<", end)


class _NotationError(Exception):
    """The text is not a range with a certain meaning. `correction` is empty unless the likely meaning is known."""

    def __init__(self, correction: str = "") -> None:
        super().__init__(correction)
        self.correction = correction


class _Release(NamedTuple):
    """The parts of a version: `1:`, `(2, 0)` and `-rc1` in `1:2.0-rc1`."""

    epoch: str
    numbers: tuple[int, ...]
    rest: str

    @classmethod
    def parse(cls, version: str) -> Self | None:
        match = _NUMBERS.fullmatch(version)
        return cls(match["epoch"] or "", tuple(map(int, match["numbers"].split("."))), match["rest"]) if match else None

    @property
    def has_wildcard(self) -> bool:
        return _WILDCARD.fullmatch(self.rest) is not None

    @property
    def is_partial(self) -> bool:
        return not self.rest and len(self.numbers) < _FULL_LENGTH


def _read(kind: str, text: str) -> tuple[Alternative, ...]:
    alternatives: list[Alternative] = []
    for part in map(str.strip, _OR.split(text)):
        if part.startswith(("[", "(", "]")):
            alternatives += _read_intervals(kind, part.replace(" ", ""))
        elif hyphen_range := _HYPHEN_RANGE.fullmatch(part):
            alternatives += _read_hyphen_range(kind, *hyphen_range.groups())
        else:
            alternatives += _read_terms(kind, _split_terms(part))
    # The ends of a series are computed, and may be no versions: PyPI writes the epoch of `1:2.*` as `1!`.
    if not all(versions.is_version(kind, limit) for bounds in alternatives for _, limit in bounds):
        raise _NotationError
    return tuple(alternatives)


def _read_intervals(kind: str, text: str) -> list[Alternative]:
    """Read `[1.0,2.0),[3.0]`. A square bracket includes its end. Gradle and Ivy also write `]1.0,2.0[`."""
    alternatives: list[Alternative] = []
    position = 0
    while position < len(text):
        match = _INTERVAL.match(text, position)
        if match is None:
            raise _NotationError
        position = match.end()
        opening, lower, upper, closing = match.groups()
        if upper is None:
            if opening + closing != "[]":
                raise _NotationError
            alternatives += _read_term(kind, "=", lower)
            continue
        ends = [(">=" if opening == "[" else ">", lower), ("<=" if closing == "]" else "<", upper)]
        alternatives += _intersection(kind, [(operator, version) for operator, version in ends if version])
    return alternatives


def _read_hyphen_range(kind: str, lower: str, upper: str) -> list[Alternative]:
    """Read `1.2 - 2.3`, which includes both ends."""
    release = _Release.parse(upper)
    if kind == "composer" and release and release.is_partial:
        upper += ".*"
    return _intersection(kind, [(">=", lower), ("<=", upper)])


def _split_terms(text: str) -> list[Bound]:
    """Return the operators and versions in `>= 1.0, < 2.0` or `>=1.0 <2.0`. A missing operator is empty."""
    terms = []
    for piece in map(str.strip, _AND.split(text)):
        position = 0
        while position < len(piece):
            match = _TERM.match(piece, position)
            if match is None:
                raise _NotationError
            terms.append((match["operator"], match["version"]))
            position = match.end()
    if not terms:
        raise _NotationError
    return terms


def _read_terms(kind: str, terms: Sequence[Bound]) -> list[Alternative]:
    """Read a list of versions, any of which matches, or conditions, all of which must hold."""
    if all(operator in _EXACT for operator, _ in terms):
        if len(terms) > 1 and any(_ends_of_hyphen_without_spaces(kind, version) for _, version in terms):
            raise _NotationError(" || ".join(_with_spaces_at_hyphen(kind, version) for _, version in terms))
        return [alternative for term in terms for alternative in _read_term(kind, *term)]
    # `1.0, >=2.0` and `<1.2.5, <2.3.1` are lists in an advisory, and conditions for a package manager.
    operators = [operator for operator, _ in terms]
    has_single_version = any(operator in _EXACT and "*" not in version for operator, version in terms)
    repeats_an_end = any(sum(operator in side for operator in operators) > 1 for side in (_LOWER, _UPPER))
    if has_single_version or repeats_an_end:
        raise _NotationError(_as_alternatives(kind, terms))
    return _intersection(kind, terms)


def _intersection(kind: str, terms: Sequence[Bound]) -> list[Alternative]:
    readings = [_read_term(kind, *term) for term in terms]
    if sum(len(reading) > 1 for reading in readings) > _MAX_EXCLUDED_SERIES:
        raise _NotationError
    combinations = (tuple(chain.from_iterable(choice)) for choice in product(*readings))
    alternatives = [bounds for bounds in combinations if not is_empty(kind, bounds)]
    if not alternatives:
        raise _NotationError(_as_alternatives(kind, terms))
    return alternatives


def _read_term(kind: str, operator: str, version: str) -> list[Alternative]:
    """Read one operator with its version."""
    if version in _ANY_VERSION and operator in _EXACT:
        return [()]
    release = _Release.parse(version)
    if release and release.has_wildcard:
        if operator.startswith(("^", "~")):  # npm: `^1.2.x` is `^1.2`
            return _read_term(kind, operator, version.removesuffix(release.rest))
        return _compare_with_series(kind, operator, release)
    # The orders of Maven and RPM have a place for any word, and SemVer reads `1.2.3+` as `1.2.3`.
    is_loose = not any(map(str.isdigit, version)) or version.endswith("+") or ".." in version
    if is_loose or not versions.is_version(kind, version):
        raise _NotationError
    if operator.startswith(("^", "~")):
        if release is None:
            raise _NotationError
        _, end = series(kind, release.numbers[: _kept_numbers(kind, operator, release.numbers)], release.epoch)
        return [((">=", version), end)]
    # npm also reads `>1.2` as `>=1.3.0`. Advisories often mean `>1.2.0`, which denies more, and is used here.
    if release and release.is_partial and kind in _ALWAYS_FULL_LENGTH and operator in {*_EXACT, "<="}:
        return _compare_with_series(kind, operator, release)
    return [(("=" if operator in _EXACT else operator, version),)]


def _compare_with_series(kind: str, operator: str, release: _Release) -> list[Alternative]:
    (_, start), (_, end) = whole_series = series(kind, release.numbers, release.epoch)
    before, after = (("<", start),), ((">=", end),)
    by_operator: dict[str, list[Alternative]] = {
        "<": [before],
        "<=": [(("<", end),)],
        ">=": [((">=", start),)],
        ">": [after],
        "!=": [before, after],
    }
    return by_operator.get(operator, [whole_series])


def _kept_numbers(kind: str, operator: str, numbers: Sequence[int]) -> int:
    """Return how many leading numbers all versions of `^VERSION`, `~VERSION`, `~=VERSION` or `~>VERSION` share."""
    if operator == "^":  # up to the first number that is not zero; pub keeps at most two
        count = next((position for position, number in enumerate(numbers, start=1) if number), len(numbers))
        return min(count, 2) if kind == "pub" else count
    if (operator == "~" and kind in _TILDE_KEEPS_MINOR) or (operator == "~>" and kind == "npm"):
        return min(len(numbers), 2)
    if operator == "~" and kind != "composer":  # the ecosystem has no `~`, and others disagree about it
        *kept, last = numbers[:2]
        raise _NotationError(f">={_dotted(numbers)},<{_dotted([*kept, last + 1])}")
    return max(len(numbers) - 1, 1)


def _literal_bounds(kind: str, text: str) -> Alternative | None:
    """Read a single version, or comparisons between commas, without asking whether they make sense."""
    if not text.startswith(("<", ">", "!")):
        return (("=", text),) if versions.is_version(kind, text) else None
    bounds = []
    for part in text.split(","):
        match = _COMPARISON.fullmatch(part.strip())
        if match is None or not versions.is_version(kind, match[2]):
            return None
        bounds.append((match[1], match[2].strip()))
    return tuple(bounds)


def _ends_of_hyphen_without_spaces(kind: str, text: str) -> tuple[str, str] | None:
    """Return the ends of `4.1.0-4.1.2`, if the text looks more like a range than like a pre-release or a revision."""
    match = _HYPHEN_WITHOUT_SPACES.fullmatch(text)
    if match is None or versions.order(kind, match[1], match[2]) != -1:
        return None
    lower, upper = match[1].split("."), match[2].split(".")
    if len(lower) != len(upper):
        return None
    if kind in _HYPHEN_BEFORE_REVISION and (len(lower) < _FULL_LENGTH or lower[0] != upper[0]):  # Debian's `1.2-1.3`
        return None
    return match[1], match[2]


def _with_spaces_at_hyphen(kind: str, version: str) -> str:
    return " - ".join(_ends_of_hyphen_without_spaces(kind, version) or (version,))


def _tightest(kind: str, bounds: Sequence[Bound], direction: int) -> Bound | None:
    """Return the bound with the newest (`direction` 1) or oldest (-1) limit."""
    tightest = None
    for bound in bounds:
        order = direction if tightest is None else versions.order(kind, bound[1], tightest[1])
        if order == direction or (order == 0 and bound[0] in {"<", ">"}):
            tightest = bound
    return tightest


def _as_alternatives(kind: str, terms: Sequence[Bound]) -> str:
    """Spell conditions as the list that their author probably meant: `>=1,<2,>=3` becomes `>=1,<2 || >=3`."""
    if [operator[:1] for operator, _ in terms] == [">", "<"]:  # the ends are swapped, or equal
        (lower_operator, lower), (upper_operator, upper) = terms
        if versions.order(kind, lower, upper) == 0:
            return lower
        return f"{lower_operator}{upper},{upper_operator}{lower}"
    groups: list[list[Bound]] = []
    for operator, version in terms:
        previous = groups[-1][-1][0] if groups else ""
        release = _Release.parse(version)
        if operator in _UPPER and previous in _LOWER:
            groups[-1].append((operator, version))
        elif operator in _UPPER and previous in _UPPER and release:  # the fix of an additional branch
            starts = (_dotted(release.numbers[:count]) for count in (1, 2))
            start = next((start for start in starts if versions.order(kind, start, groups[-1][-1][1]) == 1), None)
            groups.append([(">=", start), (operator, version)] if start else [(operator, version)])
        else:
            groups.append([(operator, version)])
    return _spelling(groups)


def _guess(kind: str, text: str) -> str:
    """Return a range of the versions in a string that cannot be read, as an example for its author."""
    found = _VERSION_IN_TEXT.findall(text.replace("..", " "))
    if len(found) > 1 and "+" not in text.rstrip("+"):  # behind `+` is the number of a build
        lower, upper = found[0], found[-1]
        return f">={upper},<={lower}" if versions.order(kind, lower, upper) == 1 else f">={lower},<={upper}"
    if not found:
        return "*"
    if re.search(r"\+$|later|newer|above|since", text):
        return f">={found[0]}"
    if re.search(r"earlier|older|up to|through", text):
        return f"<={found[0]}"
    return f"<{found[0]}" if re.search(r"before|prior|below", text) else found[0] + ".*" * ("*" in text)


def _spelling(alternatives: Sequence[Sequence[Bound]]) -> str:
    return " || ".join(",".join(operator + version for operator, version in bounds) for bounds in alternatives)


def _dotted(numbers: Sequence[int]) -> str:
    return ".".join(map(str, numbers))
