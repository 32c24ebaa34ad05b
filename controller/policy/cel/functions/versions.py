"""Semantic versions (https://semver.org, https://pkg.go.dev/k8s.io/apiserver/pkg/cel/library#SemverLib).

They give expressions such as `semver('1.2.3').isLessThan(semver('1.10.0'))`. `OVERLOADS` at the end pairs a signature in
CEL with its implementation, which takes the step budget and then the arguments.
"""

import re
from dataclasses import dataclass, field
from typing import ClassVar, Final, NamedTuple

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.functions.overload import comparisons, function, method, succeeds
from controller.policy.cel.values import EvaluationError, Opaque, checked_int, checked_uint

_VERSION: Final = re.compile(
    r"(?P<major>[0-9]+)\.(?P<minor>[0-9]+)\.(?P<patch>[0-9]+)"
    r"(?:-(?P<prerelease>[\w-]+(?:\.[\w-]+)*))?"
    r"(?:\+[\w-]+(?:\.[\w-]+)*)?",
    re.ASCII,
)
"""`MAJOR.MINOR.PATCH-PRERELEASE+BUILD`. The build has no group, because it does not affect the order."""
_NUMBER: Final = re.compile(r"0|[1-9][0-9]{0,19}")
"""A number without leading zeros. 20 digits are enough for 64 bits."""
_PARSE_STEPS: Final = 12
_INVALID: Final = "text that is not a semantic version"


class _PrereleasePart(NamedTuple):
    """A string or a number in a pre-release such as `rc.2`. A number has an empty `text`, so it sorts before strings."""

    text: str = ""
    number: int = 0


@dataclass(frozen=True, slots=True, order=True)
class _Version(Opaque):
    """A version. Python compares the fields from first to last, which gives the order of semver.org, section 11.

    Attributes:
        is_release: False for a pre-release. False sorts before True, so `1.0.0-rc` comes before `1.0.0`.
        prerelease: The parts between the dots of the pre-release; empty for a release.
        length: The length of the version's text. A comparison spends this many steps.
    """

    TYPE_NAME: ClassVar[str] = "kubernetes.Semver"
    major: int
    minor: int
    patch: int
    is_release: bool
    prerelease: tuple[_PrereleasePart, ...]
    length: int = field(compare=False)

    @property
    def steps(self) -> int:
        return self.length


def _parse_version(budget: StepBudget, text: str, normalize: bool = False) -> _Version:  # noqa: FBT001, FBT002 - CEL has no keywords
    budget.spend(_PARSE_STEPS + len(text))
    match = _VERSION.fullmatch(_normalize(text) if normalize else text)
    if match is None or "_" in text:  # `\w` in the pattern includes the underscore, which semver forbids
        raise EvaluationError(_INVALID)
    prerelease_texts = match["prerelease"].split(".") if match["prerelease"] else []
    prerelease = tuple(map(_parse_prerelease_part, prerelease_texts))
    return _Version(
        major=_parse_number(match["major"]),
        minor=_parse_number(match["minor"]),
        patch=_parse_number(match["patch"]),
        is_release=not prerelease,
        prerelease=prerelease,
        length=len(text),
    )


def _normalize(text: str) -> str:
    """Remove a leading `v` and leading zeros, and add a missing minor or patch number: `v1.02` becomes `1.2.0`."""
    parts = text.removeprefix("v").split(".", 2)
    for position, part in enumerate(parts):
        if len(part) > 1:
            rest = part.lstrip("0")
            # If no digit is left, the number itself was zero, so put one back: `00` becomes `0`, and `0-rc` stays.
            parts[position] = rest if rest[:1].isdigit() else f"0{rest}"
    return ".".join([*parts, "0", "0"][:3])


def _parse_prerelease_part(text: str) -> _PrereleasePart:
    if text.isdigit():
        return _PrereleasePart(number=_parse_number(text))
    return _PrereleasePart(text=text)


def _parse_number(text: str) -> int:
    if not _NUMBER.fullmatch(text):
        raise EvaluationError(_INVALID)
    return checked_uint(int(text))


OVERLOADS: Final = (
    function("semver(string) -> kubernetes.Semver", _parse_version),
    function("semver(string,bool) -> kubernetes.Semver", _parse_version),
    function("isSemver(string) -> bool", succeeds(_parse_version)),
    function("isSemver(string,bool) -> bool", succeeds(_parse_version)),
    method("kubernetes.Semver.major() -> int", lambda _, version: checked_int(version.major)),
    method("kubernetes.Semver.minor() -> int", lambda _, version: checked_int(version.minor)),
    method("kubernetes.Semver.patch() -> int", lambda _, version: checked_int(version.patch)),
    *comparisons(_Version.TYPE_NAME),
)
