"""Any policy document gives a valid policy or an invalid policy with a reason, never an exception."""

import copy
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.errors import Code, Invalid
from controller.base.model.reference import Repository
from controller.policy.api.files import read_text
from controller.policy.compile import compile_policies
from controller.policy.compile.cache import CompilationCache
from controller.policy.compile.compiled import CompiledPolicy
from tests.support.builders.policies import LIMITS, authority_for, policy_document, secret, spec
from tests.support.signers.keys import signing_key

SHOP = Repository("registry.example.com", "shop/web")
SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-3, 70),
    st.floats(allow_nan=False, allow_infinity=False),
    st.sampled_from(["", "Enforce", "Audit", "*/**", "release", "sha256:" + "a" * 64, "720h", "2026-01-01T00:00:00Z"]),
    st.text(max_size=8),
)
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(st.sampled_from(["name", "of", "mode", "pem", "images", "signature", "x"]), inner, max_size=3),
    ),
    max_leaves=6,
)
FULL = spec(
    authority_for("release", role="dev"),
    authority_for("ci"),
    mode="Enforce",
    onUnavailable="Deny",
    platforms="Index",
    require=[
        {"name": "signed", "signature": {"of": ["release", "ci"], "threshold": 2, "perRole": {"dev": 1}, "annotations": {}}},
        {"name": "bill", "mode": "Warn", "onMissing": "Warn", "sbom": {"of": ["ci"], "formats": ["SPDX"], "packages": {}}},
        {"name": "built", "attestation": {"predicateType": "slsaprovenance1", "of": ["ci"], "validations": []}},
        {"name": "base", "digests": ["sha256:" + "a" * 64]},
    ],
    revoked={"digests": [], "keys": ["b" * 64], "certificates": []},
)


def places(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [path, *(place for key, item in items for place in places(item, (*path, key)))]


PLACES = places(FULL)


def replaced(place: tuple[Any, ...], value: Any) -> Any:
    if not place:
        return value
    whole = copy.deepcopy(FULL)
    inner: Any = whole
    for key in place[:-1]:
        inner = inner[key]
    inner[place[-1]] = value
    return whole


def compiled(written: Any) -> CompiledPolicy:
    (one,) = compile_policies([policy_document(written)], 1, LIMITS).policies
    return one


def test_the_unchanged_policy_compiles() -> None:
    assert compiled(FULL).invalid_reason is None


@pytest.mark.slow
@settings(max_examples=250)
@given(st.sampled_from(PLACES), VALUES)
def test_a_policy_with_any_value_in_any_field_compiles_or_is_invalid(place: tuple[Any, ...], value: Any) -> None:
    result = compiled(replaced(place, value))
    if result.invalid_reason:
        assert result.invalid_reason.code is not Code.INTERNAL, result.invalid_reason
        assert str(result.invalid_reason)
        if place[:1] != ("match",):
            assert result.scope.matches(SHOP) or place == ()
    else:
        assert len(result.authorities) == len((value if place == ("authorities",) else FULL["authorities"]) or ())
        assert result.requirements or result.revoked


@settings(max_examples=100)
@given(st.sampled_from(PLACES[1:]))
def test_a_field_misspelled_anywhere_is_refused(place: tuple[Any, ...]) -> None:
    if not isinstance(place[-1], str) or place[-2:-1] in {("perRole",), ("annotations",)}:
        return
    whole = copy.deepcopy(FULL)
    inner: Any = whole
    for key in place[:-1]:
        inner = inner[key]
    inner[place[-1] + "s"] = inner.pop(place[-1])
    broken = compiled(whole).invalid_reason
    assert broken is not None
    assert f"{place[-1]}s: unknown field" in broken.message
    assert "(did you mean it?)" in str(broken)


@settings(max_examples=200)
@given(st.text(alphabet="{}[]:,-&*!|>'\"#%@`? \n\tab01.~<x", max_size=60))
def test_any_text_is_documents_or_invalid(text: str) -> None:
    for name in ("a.yaml", "a.json"):
        found: set[object] = set()
        try:
            found.update(document.name for document in read_text(text.encode(), name, LIMITS))
        except Invalid as error:
            found.add(error.reason.code)
        assert found <= {Code.INVALID_FILE, Code.INVALID_POLICY, Code.LIMIT_EXCEEDED}


KEYS = st.sampled_from(["release", "dev", None])
"""The key in a Secret; None for no Secret."""
SETS = st.tuples(
    st.dictionaries(st.sampled_from(["a", "b", "c"]), st.sampled_from(["inline", "first", "second", "broken"]), max_size=3),
    KEYS,
    KEYS,
)


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(st.lists(SETS, min_size=2, max_size=5))
def test_a_cached_policy_equals_a_freshly_compiled_one(
    steps: list[tuple[dict[str, str], str | None, str | None]],
) -> None:
    """This holds after any sequence of changes to policies and their Secrets."""
    memory = CompilationCache()
    for policies, first, second in steps:
        documents = [policy_document(_written(how), name, namespace="shop") for name, how in policies.items()]
        found = {"first": first, "second": second}
        documents += [secret(name, "shop", pem=signing_key(pair).public_pem) for name, pair in found.items() if pair]
        kept, fresh = (compile_policies(documents, 1, LIMITS, cache=each) for each in (memory, None))
        assert kept.fingerprint == fresh.fingerprint
        assert list(map(_properties, kept.policies)) == list(map(_properties, fresh.policies))


def _written(how: str) -> dict[str, Any]:
    if how == "inline":
        return spec(authority_for())
    if how == "broken":
        return spec(authority_for(), mode="Never")
    return spec({"name": "release", "keys": [{"secretKeyRef": {"name": how, "key": "pem"}}]})


def _properties(policy: CompiledPolicy) -> tuple[object, ...]:
    return policy.id, policy.invalid_reason, policy.usage, [each.verifier.fingerprint for each in policy.authorities]
