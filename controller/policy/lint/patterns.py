"""Compares image patterns: whether a pattern covers another pattern, and whether two overlap.

In a pattern, `*` matches any text without `/`, and `**` any text. `ghcr.io/**` covers `ghcr.io/acme/*`. `ghcr.io/*/app` and
`ghcr.io/acme/*` overlap, because both match `ghcr.io/acme/app`.

The results are exact. A pattern is run as a finite automaton: it is split into *tokens* (a letter, `*` or `**`), and its
*position* is the number of tokens that are matched so far. A name matches if it can lead to the position after the last
token. Both functions feed every possible next letter to all patterns at once, until no new combination of positions appears.
`spend` counts this work against the limit of lint.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from controller.policy.api.field_types import PatternText
from controller.policy.lint.work import spend

_UNUSED_LETTER: Final = "\x00"
"""Stands for all letters that no pattern contains. They all behave alike, so trying one is enough."""
_MAX_STATES: Final = 50_000
"""Maximum number of states that `covers` searches. Beyond it, it gives up and returns False: the only inexact result."""

_Tokens = tuple[str, ...]
_Positions = frozenset[int]


class _CoverState(NamedTuple):
    """A state of the search in `covers`, after some letters were read.

    Attributes:
        narrow_position: A position that the letters reach in the narrower pattern.
        wide_positions: For every wider pattern, all positions that the same letters reach.
    """

    narrow_position: int
    wide_positions: tuple[_Positions, ...]


def covers(wider: Iterable[PatternText], narrower: PatternText) -> bool:
    """Whether every name that matches `narrower` also matches a pattern in `wider`.

    It searches for a counterexample: a name that reaches the end of `narrower`, and the end of no pattern in `wider`.
    """
    wide_patterns = [_tokenize(text) for text in wider if _have_compatible_prefixes(text, narrower)]
    if not wide_patterns:
        return False
    narrow = _tokenize(narrower)
    letters = _alphabet([narrow, *wide_patterns])
    start = _CoverState(0, tuple(_with_skipped_wildcards(tokens, {0}) for tokens in wide_patterns))
    seen = {start}
    waiting = [start]
    while waiting:
        state = waiting.pop()
        spend(2 * len(letters) + len(wide_patterns))
        is_narrow_matched = state.narrow_position == len(narrow)
        if is_narrow_matched and not _is_any_matched(wide_patterns, state.wide_positions):
            return False
        for next_state in _next_cover_states(state, narrow, wide_patterns, letters):
            if next_state not in seen:
                seen.add(next_state)
                waiting.append(next_state)
        if len(seen) > _MAX_STATES:
            return False
    return True


def _is_any_matched(patterns: list[_Tokens], positions_per_pattern: tuple[_Positions, ...]) -> bool:
    """Whether any pattern has reached the position after its last token."""
    return any(len(tokens) in positions for tokens, positions in zip(patterns, positions_per_pattern, strict=True))


def _next_cover_states(
    state: _CoverState, narrow: _Tokens, wide_patterns: list[_Tokens], letters: Iterable[str]
) -> Iterator[_CoverState]:
    """Yield the states that can follow: the narrower pattern leaves a wildcard, or all patterns read the same letter."""
    position, wide_positions = state
    if _is_at_wildcard(narrow, position):
        yield _CoverState(position + 1, wide_positions)
    for letter in letters:
        next_position = _advance(narrow, position, letter)
        if next_position is None:
            continue
        spend(len(wide_positions) + sum(map(len, wide_positions)))
        next_wide_positions = tuple(
            _advance_all(tokens, positions, letter) for tokens, positions in zip(wide_patterns, wide_positions, strict=True)
        )
        yield _CoverState(next_position, next_wide_positions)


def overlap(left_pattern: PatternText, right_pattern: PatternText) -> bool:
    """Whether a name exists that matches both patterns. A state of the search is a pair of positions: left and right."""
    if not _have_compatible_prefixes(left_pattern, right_pattern):
        return False
    left, right = _tokenize(left_pattern), _tokenize(right_pattern)
    letters = _alphabet([left, right])
    seen = {(0, 0)}
    waiting = [(0, 0)]
    while waiting:
        left_position, right_position = waiting.pop()
        spend(len(letters))
        if left_position == len(left) and right_position == len(right):
            return True
        for state in _next_position_pairs(left, left_position, right, right_position, letters):
            if state not in seen:
                seen.add(state)
                waiting.append(state)
    return False


def _next_position_pairs(
    left: _Tokens, left_position: int, right: _Tokens, right_position: int, letters: Iterable[str]
) -> Iterator[tuple[int, int]]:
    """Yield the pairs of positions that can follow: either pattern leaves a wildcard, or both read the same letter."""
    if _is_at_wildcard(left, left_position):
        yield left_position + 1, right_position
    if _is_at_wildcard(right, right_position):
        yield left_position, right_position + 1
    for letter in letters:
        next_left, next_right = _advance(left, left_position, letter), _advance(right, right_position, letter)
        if next_left is not None and next_right is not None:
            yield next_left, next_right


def _have_compatible_prefixes(left_pattern: str, right_pattern: str) -> bool:
    """Whether the strings before the first wildcards agree. Otherwise no name matches both patterns."""
    spend(1)
    left_prefix, right_prefix = left_pattern.partition("*")[0], right_pattern.partition("*")[0]
    return left_prefix.startswith(right_prefix) or right_prefix.startswith(left_prefix)


def _tokenize(text: str) -> _Tokens:
    """Split a pattern into letters, `*` and `**`."""
    spend(len(text))
    tokens: list[str] = []
    for letter in text:
        if letter == "*" and tokens and tokens[-1] == "*":
            tokens[-1] = "**"
        else:
            tokens.append(letter)
    return tuple(tokens)


def _alphabet(patterns: Iterable[_Tokens]) -> tuple[str, ...]:
    """Return the letters that the search must try: the letters in the patterns, `/`, and `_UNUSED_LETTER`."""
    literal_letters = {token for tokens in patterns for token in tokens if not token.startswith("*")}
    return (*sorted(literal_letters | {"/"}), _UNUSED_LETTER)


def _advance(tokens: _Tokens, position: int, letter: str) -> int | None:
    """Return the position after a letter, or None if it does not match. A wildcard keeps its position."""
    if position == len(tokens):
        return None
    expected = tokens[position]
    if expected == "**" or (expected == "*" and letter != "/"):
        return position
    return position + 1 if expected == letter else None


def _advance_all(tokens: _Tokens, positions: _Positions, letter: str) -> _Positions:
    """Return all positions that a pattern can reach from `positions` by reading a letter."""
    next_positions: set[int] = set()
    for position in positions:
        next_position = _advance(tokens, position, letter)
        if next_position is not None:
            next_positions.add(next_position)
    return _with_skipped_wildcards(tokens, next_positions)


def _with_skipped_wildcards(tokens: _Tokens, positions: set[int]) -> _Positions:
    """Return `positions` plus the positions after any wildcards that follow, because a wildcard may match nothing."""
    reachable = set(positions)
    for position in sorted(positions):
        next_position = position
        while _is_at_wildcard(tokens, next_position):
            next_position += 1
            reachable.add(next_position)
    return frozenset(reachable)


def _is_at_wildcard(tokens: _Tokens, position: int) -> bool:
    return position < len(tokens) and tokens[position].startswith("*")
