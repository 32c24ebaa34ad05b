"""The JSON parser detects excessive depth and duplicate names regardless of the strings around them."""

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.errors import Code, Refused
from controller.base.parsing.strict_json import read_json

TEXTS = st.text(st.sampled_from([*'[]{}":,\\', "\n", "u", "2", "x", "\u00e9"]), max_size=5)
LEAVES = st.one_of(st.none(), st.booleans(), st.integers(), st.floats(allow_nan=False, allow_infinity=False), TEXTS)
JSON = st.recursive(
    LEAVES, lambda inner: st.one_of(st.lists(inner, max_size=3), st.dictionaries(TEXTS, inner, max_size=3)), max_leaves=20
)


def depth(value: Any) -> int:
    inner = value.values() if isinstance(value, dict) else value if isinstance(value, list) else None
    return 0 if inner is None else 1 + max(map(depth, inner), default=0)


def refused(raw: bytes, max_depth: int = 64, *, fold_names: bool = False) -> Code | None:
    try:
        read_json(raw, "it", limit=1 << 20, max_depth=max_depth, fold_names=fold_names)
    except Refused as error:
        return error.reason.code
    return None


@pytest.mark.slow
@settings(max_examples=120)
@given(JSON, st.booleans(), st.sampled_from([None, 1]))
def test_a_document_is_read_up_to_exactly_its_depth(value: Any, ascii_only: bool, indent: int | None) -> None:  # noqa: FBT001
    raw = json.dumps(value, ensure_ascii=ascii_only, indent=indent).encode()
    assert read_json(raw, "it", limit=1 << 20, fold_names=False) == value
    found = depth(value)
    assert refused(raw, found) is None
    if found > 1:
        assert refused(raw, found - 1) is Code.LIMIT_EXCEEDED


@pytest.mark.slow
@settings(max_examples=120)
@given(st.dictionaries(TEXTS, JSON, min_size=1, max_size=3), st.data())
def test_a_duplicate_name_is_refused(document: dict[str, Any], data: st.DataObject) -> None:
    name = data.draw(st.sampled_from(sorted(document)))
    inner = json.dumps(document)
    for again in (json.dumps(name), "".join(f"\\u{ord(letter):04x}" for letter in name).join('""')):
        twice = f"{{{again}: {json.dumps(data.draw(JSON))}, {inner[1:]}"
        for raw in (twice, f'[{{"a": {twice}}}]', f'{{"x": "\\u0022\\u0022", "y": {twice}}}'):
            assert refused(raw.encode()) is Code.AMBIGUOUS, raw


@pytest.mark.parametrize(
    "raw",
    [
        b'{"a":1,"a":1,"b":"\\u0022\\u0022"}',
        b'{"a":1,"a":1,"b":"\\"\\""}',
        b'{"a":"","a":"","b":"\\u0022\\u0022\\u0022\\u0022"}',
        b'{"a":1,"\\u0061":2}',
    ],
)
def test_additional_quotation_marks_never_hide_a_duplicate_name(raw: bytes) -> None:
    assert refused(raw) is Code.AMBIGUOUS


@pytest.mark.parametrize("raw", [b"[" * 100, b'"' + b"[" * 100, b"]" * 100, b"[" * 100 + b"]" * 50, b'"\\"' + b"[" * 100])
def test_malformed_documents_are_refused(raw: bytes) -> None:
    assert refused(raw) in {Code.MALFORMED, Code.LIMIT_EXCEEDED}


@pytest.mark.parametrize("tail", ['"a":1,"a":2', '"deep":' + "[" * 70 + "]" * 70])
def test_a_fault_behind_a_long_text_is_found(tail: str) -> None:
    raw = f'{{"payload":"{"A" * 100_000}",{tail}}}'.encode()
    with pytest.raises(Refused):
        read_json(raw, "it", limit=len(raw))
