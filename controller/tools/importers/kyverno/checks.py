"""Splits a validation of Kyverno's ImageValidatingPolicy, which is CEL about lists of images, into checks of one image.

Sigward evaluates an image alone. So `images.containers.filter(x, A).map(x, B).all(k, k > 0 && C)` becomes two checks,
`B > 0` and `C`, both with the *guard* `A`. A guard selects the images that a check applies to, and later becomes a match
condition. So it must not need *evidence*: signatures, attestations or the image's configuration.

Expressions are trees of `syntax.Term(kind, value, parts)`. Operators have CEL's internal names, such as `_&&_`,
`!_` and `_?_:_`. The comment above a `case` shows the CEL that it matches. Every step keeps the meaning, or raises
`CelError`.
"""

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from controller.tools.importers.kyverno.syntax import CelError, Term, call, operands, substitute, walk
from controller.tools.importers.kyverno.values import IMAGE, LABELS

SIGNATURES: Final = "verifyImageSignatures"
ATTESTATIONS: Final = "verifyAttestationSignatures"
PAYLOADS: Final = ("extractPayload", "payload")
METADATA: Final = ("GetMetadata", "getMetadata")
NEVER: Final = Term("literal", value=False)
"""The condition of a check that refuses every image for which its guards hold."""
_ALWAYS: Final = Term("literal", value=True)
_IMAGES: Final = Term("name", "images")
_OPPOSITES: Final = {"_==_": "_!=_", "_!=_": "_==_"}
_COUNT_OPPOSITES: Final = {"_<_": "_>=_", "_>=_": "_<_", "_>_": "_<=_", "_<=_": "_>_"}
"""Used only for whole numbers. With NaN, `!(a < b)` is not `a >= b`."""
_MIRRORED: Final = {"_<_": "_>_", "_<=_": "_>=_", "_>_": "_<_", "_>=_": "_<=_", "_==_": "_==_", "_!=_": "_!=_"}
"""The operator that means the same after the operands are swapped."""


class ImageCheck(Struct, frozen=True):
    """Every image of the list `category`, such as `containers`, for which all `guards` hold must meet the `condition`."""

    category: str
    guards: tuple[Term, ...]
    condition: Term


class _ImageList(Struct, frozen=True):
    """Describes a CEL list that is derived from `images.CATEGORY` by `filter` and `map`.

    `images.containers.filter(x, A).map(x, B)` has the category `containers`, the guard `A` and the item `B`. Without a
    `map`, the item is the image itself.
    """

    category: str
    guards: tuple[Term, ...] = ()
    item: Term = IMAGE


def image_checks(validation: Term, guards: tuple[Term, ...] = ()) -> Iterator[ImageCheck]:
    """Return the checks that together mean the same as a validation."""
    for term in operands(_simplified(validation), "_&&_"):
        match term:
            case Term("literal", True):
                pass
            # `over.all(variable, body)`
            case Term("macro", "all", (over, variable, body)):
                for items in _read_list(over):
                    yield from _split(items.category, (*guards, *items.guards), substitute(body, variable, items.item))
            # `size(over) == 0`
            case Term("call", "_==_", (Term("call", "size", (over,)), Term("literal", 0))):
                for items in _read_list(over):
                    yield from _checks_for_empty_list(items, guards)
            # `size(LIST.filter(x, A)) == size(LIST)`, which means `LIST.all(x, A)`
            case Term("call", "_==_", (Term("call", "size", (filtered,)), total)) if _is_unfiltered_size(total, filtered):
                yield from image_checks(Term("macro", "all", filtered.parts), guards)
            case Term("call", "_||_"):
                yield from _alternatives(operands(term, "_||_"), guards)
            case _:
                raise CelError("this expression does not check every image of a list")


def _is_unfiltered_size(total: Term, filtered: Term) -> bool:
    """Whether `filtered` is `LIST.filter(...)`, and `total` is `size(LIST)` for the same list."""
    match filtered:
        case Term("macro", "filter", (over, _, _)):
            return total == call("size", over)
        case _:
            return False


def demands_an_image(term: Term) -> bool:
    """Whether a term is `size(LIST) > 0` for an unfiltered list of images.

    Such a term is not a check of one image. The caller leaves it out, and reports that to the user.
    """
    match _simplified(term):
        case Term("call", operator, (Term("call", "size", (over,)), Term("literal", number))):
            # The list is made from `images`, without `filter` or another macro.
            is_unfiltered = not any(part.kind == "macro" for part in walk(over)) and _IMAGES in walk(over)
            return is_unfiltered and (operator, number) in {("_>_", 0), ("_!=_", 0), ("_>=_", 1)}
        case _:
            return False


def reads_only_labels(term: Term) -> bool:
    """Whether a term is a rule about the workload's labels and nothing else, and so checks no image.

    The caller leaves such a rule out. Other rules about the workload must not be left out, because they can restrict images:
    a rule about the namespace limits where they run, and annotations hold the results of Kyverno's verifications.
    """
    remainder = term
    for access in LABELS:
        remainder = substitute(remainder, access, _ALWAYS)  # any constant would do
    reads_labels = remainder != term
    reads_other_variables = any(part.kind == "name" for part in walk(remainder))
    return reads_labels and not reads_other_variables and not _reads_evidence(term)


def calls(term: Term, *functions: str) -> list[Term]:
    """Return the calls of these functions in a term."""
    return [part for part in walk(term) if part.kind == "call" and part.value in functions]


def _reads_evidence(term: Term) -> bool:
    return bool(calls(term, SIGNATURES, ATTESTATIONS, *PAYLOADS, *METADATA))


def _negated(term: Term) -> Term:
    """Return the simplified negation of any term."""
    return _simplified(call("!_", term))


def _simplified(term: Term) -> Term:  # noqa: PLR0911 - one case for each law of logic
    """Move a negation inwards, write `?:` with `&&` and `||`, and put the constant of a comparison on the right."""
    match term:
        case Term("call", "!_", (inner,)):
            return _opposite(_simplified(inner))
        case Term("call", "_&&_" | "_||_" as operator, parts):
            return call(operator, *map(_simplified, parts))
        # A test such as `payload.a == 1` fails with an error if `a` is absent. `test ? x : true` then refuses the image. But
        # CEL's `||` ignores an error if its other side is true, so `!test || x` could admit it. So this `?:` is kept.
        case Term("call", "_?_:_", (test, _, _)) if calls(test, *PAYLOADS, *METADATA):
            return term
        # `test ? then : false`
        case Term("call", "_?_:_", (test, then, Term("literal", False))):
            return _simplified(call("_&&_", test, then))
        # `test ? then : true`
        case Term("call", "_?_:_", (test, then, Term("literal", True))):
            return _simplified(call("_||_", call("!_", test), then))
        # `test ? true : otherwise`
        case Term("call", "_?_:_", (test, Term("literal", True), otherwise)):
            return _simplified(call("_||_", test, otherwise))
        # `0 < other`
        case Term("call", operator, (Term("literal") as constant, other)) if operator in _MIRRORED:
            return call(_MIRRORED[operator], other, constant)
        # `LIST.all(x, A) == true` or `(A > B) == true`
        case Term("call", "_==_", (Term("macro", "all") | Term("call", "_>_" | "_>=_") as inner, Term("literal", True))):
            return _simplified(inner)
        case _:
            return term


def _opposite(term: Term) -> Term:  # noqa: PLR0911 - one case for each law of logic
    """Return the negation of a simplified term, with `!` as far inside as possible: `A && B` -> `!A || !B`."""
    match term:
        case Term("literal", bool(value)):
            return Term("literal", not value)
        case Term("call", "!_", (inner,)):
            return inner
        case Term("call", "_&&_" | "_||_" as operator, parts):
            return call("_||_" if operator == "_&&_" else "_&&_", *map(_opposite, parts))
        case Term("call", operator, parts) if operator in _OPPOSITES:
            return call(_OPPOSITES[operator], *parts)
        case Term("call", operator, parts) if operator in _COUNT_OPPOSITES and _is_count(parts[0]):
            return call(_COUNT_OPPOSITES[operator], *parts)
        case Term("macro", "exists", (over, variable, body)):
            return Term("macro", "all", (over, variable, call("!_", body)))
        case _:
            return call("!_", term)


def _is_count(term: Term) -> bool:
    return term.kind == "call" and term.value in {SIGNATURES, ATTESTATIONS, "size"}


def _read_list(term: Term) -> list[_ImageList]:  # noqa: PLR0911 - one case for each form of a list
    """Read an expression for a list that is made from lists of images. A sum of lists gives several `_ImageList`."""
    match term:
        # `images.containers`
        case Term("field", category, (Term("name", "images"),)):
            return [_ImageList(category)]
        # `images.?containers.orValue([])`
        case Term("call", "orValue", (Term("optional", category, (Term("name", "images"),)), Term("list", _, ()))):
            return [_ImageList(category)]
        # `has(images.containers) ? then : []` equals `then`, on two conditions: `[]` is chosen only if the tested list is
        # absent or empty, and `then` is made from that same list.
        case Term("call", "_?_:_", (test, then, Term("list", _, ()))) if _empty_category(_negated(test)):
            tested_category = _empty_category(_negated(test))
            items = _read_list(then)
            if {source.category for source in items} == {tested_category}:
                return items
        case Term("call", "_+_", parts):
            return [items for part in parts for items in _read_list(part)]
        # `[A, B].flatten()`
        case Term("call", "flatten", (Term("list", _, parts),)):
            return [items for part in parts for items in _read_list(part)]
        case Term("call", "distinct" | "dyn", (inner,)):
            return _read_list(inner)
        case Term("macro", "map", (over, variable, body)):
            return [
                _ImageList(source.category, source.guards, substitute(body, variable, source.item))
                for source in _read_list(over)
            ]
        case Term("macro", "filter", (over, variable, body)):
            return [
                _ImageList(source.category, (*source.guards, substitute(body, variable, source.item)), source.item)
                for source in _read_list(over)
            ]
        case _:
            pass
    raise CelError("this list is not made from `images` with +, filter and map")


def _empty_category(term: Term) -> str:
    """Return `containers` for a term that says that `images.containers` is absent or empty; empty otherwise."""
    match term:
        # `!has(images.containers)`
        case Term("call", "!_", (Term("has", category, (Term("name", "images"),)),)):
            return str(category)
        # `!('containers' in images)`
        case Term("call", "!_", (Term("call", "@in", (Term("literal", category), Term("name", "images"))),)):
            return str(category)
        # `size(images.containers) == 0`
        case Term("call", "_==_", (Term("call", "size", (over,)), Term("literal", 0))) if _IMAGES in walk(over):
            items, *others = _read_list(over)
            is_single_whole_list = not others and not items.guards
            return items.category if is_single_whole_list else ""
        case _:
            return ""


def _checks_for_empty_list(items: _ImageList, guards: tuple[Term, ...]) -> Iterator[ImageCheck]:
    """Translate "the list is empty": no image may pass its last filter.

    `filter(A).filter(B)` is empty if every image with `A` meets `!B`. Without a filter, no image may exist at all.
    """
    *earlier_filters, last_filter = items.guards or (_ALWAYS,)
    return _split(items.category, (*guards, *earlier_filters), call("!_", last_filter))


def _alternatives(choices: list[Term], guards: tuple[Term, ...]) -> Iterator[ImageCheck]:
    """Translate `A || B`, in which `A` is about the workload, or says that the list of `B` is empty.

    An `A` about the workload becomes the guard `!A`. An `A` about the empty list is dropped: such a list has no image to
    check.
    """
    workload_guards = [_negated(choice) for choice in choices if _IMAGES not in walk(choice)]
    empty_categories = {_empty_category(choice) for choice in choices} - {""}
    list_checks = [choice for choice in choices if _IMAGES in walk(choice) and not _empty_category(choice)]
    if len(list_checks) != 1:
        raise CelError("Sigward checks each image alone, so it has no alternatives between whole lists")
    for check in image_checks(list_checks[0], (*guards, *workload_guards)):
        # "initContainers is empty, or all containers pass" would make one image depend on the presence of others.
        if empty_categories - {check.category}:
            raise CelError("Sigward checks each image alone, whatever other images the workload has")
        yield check


def _split(category: str, guards: tuple[Term, ...], condition: Term) -> Iterator[ImageCheck]:
    """Split a condition for one image at `&&`. In `A || B`, an `A` that needs no evidence becomes the guard `!A`."""
    if any(map(_reads_evidence, guards)):
        raise CelError("Sigward cannot choose images by their signatures, attestations or configuration")
    for term in operands(_simplified(condition), "_&&_"):
        # `false` adds nothing to a choice, and `true` makes the whole term hold.
        choices = [choice for choice in operands(term, "_||_") if choice != NEVER]
        if _ALWAYS in choices:
            continue
        with_evidence = [choice for choice in choices if _reads_evidence(choice)]
        # The choices with evidence matter only for images for which all other choices are false.
        negated_choices = [_negated(choice) for choice in choices if choice not in with_evidence]
        narrower_guards = (*guards, *negated_choices)
        match with_evidence:
            case []:  # an image for which no choice holds is refused
                yield ImageCheck(category, narrower_guards, NEVER)
            # `test ? then : otherwise` becomes one check with the guard `test`, and one with `!test`.
            case [Term("call", "_?_:_", (test, then, otherwise))] if not _reads_evidence(test):
                yield from _split(category, (*narrower_guards, test), then)
                yield from _split(category, (*narrower_guards, _negated(test)), otherwise)
            # `A || (B && C)`, where `A` became a guard: `B && C` can be split again. If the choice is the whole term,
            # nothing was removed, and the recursion would never end.
            case [remaining_choice] if remaining_choice != term:
                yield from _split(category, narrower_guards, remaining_choice)
            case _:  # nothing more to split: the choices with evidence are the condition
                yield ImageCheck(category, narrower_guards, _joined_by_or(with_evidence))


def _joined_by_or(choices: list[Term]) -> Term:
    result = choices[0]
    for choice in choices[1:]:
        result = call("_||_", result, choice)
    return result
