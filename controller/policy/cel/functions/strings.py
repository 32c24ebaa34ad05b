"""Functions for strings (https://pkg.go.dev/github.com/google/cel-go/ext#Strings). Positions count code points.

`OVERLOADS` at the end pairs a signature in CEL with its implementation, which takes the step budget and then the
arguments. A function whose result can be larger than its arguments spends the steps before it builds the result.
"""

from typing import Any, Final

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.functions.overload import function, method
from controller.policy.cel.values import EvaluationError, undefined

_SPACES: Final = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))
"""What `trim` removes: Unicode's White_Space. `str.strip()` without this argument would remove U+001C to U+001F, too."""
_ESCAPES: Final = {
    "\\": r"\\",
    '"': r"\"",
    "\a": r"\a",
    "\b": r"\b",
    "\f": r"\f",
    "\n": r"\n",
    "\r": r"\r",
    "\t": r"\t",
    "\v": r"\v",
}
"""The escape that `strings.quote` writes for each character. The backslash is first, so that it is not escaped twice."""


def _checked_position(text: str, position: int) -> int:
    """Return `position` if it lies within the text or at its end. Python would accept any number in a slice."""
    if not 0 <= position <= len(text):
        raise EvaluationError("an index outside the text")
    return position


def _substring(_: StepBudget, text: str, start: int, end: int | None = None) -> str:
    if end is None:
        end = len(text)
    if not 0 <= start <= end <= len(text):
        raise EvaluationError("an index outside the text")
    return text[start:end]


def _index_of(budget: StepBudget, text: str, part: str, start: int = 0) -> int:
    budget.spend_on_search(text, part)
    return text.find(part, _checked_position(text, start))


def _last_index_of(budget: StepBudget, text: str, part: str, last: int | None = None) -> int:
    """Return the position of the last `part` that starts at or before `last`, or -1.

    It searches forward in the reversed text, because Python's backward search takes quadratic time even for long parts.
    """
    budget.spend_on_search(text, part)
    # As in cel-go, a search from the position after the last character finds nothing.
    if part and last == len(text):
        return -1
    # A match that starts at `last` ends `len(part)` later, so only the text up to there is searched.
    head = text if last is None else text[: _checked_position(text, last) + len(part)]
    distance_from_end = head[::-1].find(part[::-1])
    if distance_from_end < 0:
        return -1
    return len(head) - len(part) - distance_from_end


def _at_most(count: int, limit: int) -> int:
    """Return `count`, but no more than `limit`. A negative limit means no limit."""
    return count if limit < 0 else min(count, limit)


def _replace(budget: StepBudget, text: str, old: str, new: str, limit: int = -1) -> str:
    budget.spend_on_search(text, old)
    count = _at_most(text.count(old), limit)
    budget.spend_on_text(len(text) + count * (len(new) - len(old)))
    return text.replace(old, new, count)


def _split(budget: StepBudget, text: str, separator: str, limit: int = -1) -> list[str]:
    """Return at most `limit` parts. The last part is the rest of the text. An empty separator splits into characters."""
    budget.spend_on_search(text, separator)
    unlimited_count = text.count(separator) + 1 if separator else len(text)
    count = _at_most(unlimited_count, limit)
    budget.spend_on_items(count)
    if not count:
        return []
    if separator:
        return text.split(separator, count - 1)
    single_characters, rest = text[: count - 1], text[count - 1 :]
    return [*single_characters, rest]


def _join(budget: StepBudget, parts: list[Any], separator: str = "") -> str:
    for part in parts:
        if not isinstance(part, str):
            raise undefined("join", part)
    budget.spend_on_text(sum(map(len, parts)) + len(separator) * max(0, len(parts) - 1))
    return separator.join(parts)


def _quote(budget: StepBudget, text: str) -> str:
    added_backslashes = sum(map(text.count, _ESCAPES))
    budget.spend_on_text(len(text) + added_backslashes + len('""'))
    for character, escape in _ESCAPES.items():
        text = text.replace(character, escape)
    return f'"{text}"'


OVERLOADS: Final = (
    method("string.charAt(int) -> string", lambda _, text, at: text[_checked_position(text, at) : at + 1]),
    method("string.indexOf(string) -> int", _index_of),
    method("string.indexOf(string,int) -> int", _index_of),
    method("string.lastIndexOf(string) -> int", _last_index_of),
    method("string.lastIndexOf(string,int) -> int", _last_index_of),
    # The methods of `bytes` change only ASCII letters, unlike those of `str`.
    method("string.lowerAscii() -> string", lambda _, text: text.encode().lower().decode()),
    method("string.upperAscii() -> string", lambda _, text: text.encode().upper().decode()),
    method("string.replace(string,string) -> string", _replace),
    method("string.replace(string,string,int) -> string", _replace),
    method("string.split(string) -> list<string>", _split),
    method("string.split(string,int) -> list<string>", _split),
    method("string.substring(int) -> string", _substring),
    method("string.substring(int,int) -> string", _substring),
    method("string.trim() -> string", lambda _, text: text.strip(_SPACES)),
    method("list<string>.join() -> string", _join),
    method("list<string>.join(string) -> string", _join),
    function("strings.quote(string) -> string", _quote),
)
