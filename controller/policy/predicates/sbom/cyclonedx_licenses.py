"""The licences of a CycloneDX component (cyclonedx.org/docs/1.7/json, `licenses`).

An *entry* is an item of that list. It has an SPDX expression, an identifier or a name. An entry with a name may also state
the licence by `url` or `text`. A `License` is a plain `str`, or a `StatedLicense` if it has such details.

`read_licences` also repairs two habits of generators: they split an expression into its words, and they list the same
licence under an exact and an inexact name. A name is *exact* if it is certain which licence it means: `Apache License 2.0`
is exact, `BSD License` is not.
"""

import base64
import binascii
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from controller.policy.predicates.fields import as_list, member, text
from controller.policy.predicates.licenses.identifiers import is_exception
from controller.policy.predicates.licenses.names import identifier_of
from controller.policy.predicates.licenses.osgi import parse_bundle_header
from controller.policy.predicates.licenses.stated import (
    NO_LICENSE_VALUES,
    License,
    StatedLicense,
    create_stated_license,
    is_exact,
    is_referring,
    licenses_by_reference,
)

_OPERATORS: Final = frozenset({"and", "or", "with"})
_MAX_COMPARED_LICENCES: Final = 64
"""Maximum number of licences of a component for which the two repairs are made."""


def read_licences(value: Any) -> tuple[License, ...]:
    """Return the licences in the value of a member `licenses`. All of them apply.

    Raises:
        Refused: `Malformed`, `Ambiguous`.
    """
    if not value:
        return ()
    entries: list[Mapping[str, Any]] = []
    for entry in as_list(value, "licenses"):
        if isinstance(entry, dict):
            entries.append(entry)
        elif isinstance(entry, str):  # a text in place of an object is invalid, but it still states a licence
            entries.append({"expression": entry})
    if len(entries) == 1 and entries[0].keys() <= {"expression"}:  # most components have only an expression
        expression = text(entries[0].get("expression"))
        return (expression,) if expression else ()
    licences = [licence for entry in _prefer_concluded(entries) for licence in _entry_licences(entry)]
    if 1 < len(licences) <= _MAX_COMPARED_LICENCES:
        licences = _join_split_expression(licences)
        return tuple(_link_inexact_names(licences))
    return tuple(licences)


def is_stated(licences: Iterable[License]) -> bool:
    """Whether there is a real licence, and not only `NOASSERTION` or a similar value."""
    return any(_name(licence).lower() not in NO_LICENSE_VALUES for licence in licences)


def _prefer_concluded(entries: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
    """Return the entries with `acknowledgement: concluded` (CycloneDX 1.6), or all entries if these state no licence.

    A concluded licence is the result of an analysis, and overrules the licence that the authors declared.
    """
    concluded_entries = []
    for entry in entries:
        acknowledgements = (entry.get("acknowledgement"), member(entry, "license").get("acknowledgement"))
        if "concluded" in acknowledgements:
            concluded_entries.append(entry)
    for entry in concluded_entries:
        if is_stated(_entry_licences(entry)):
            return concluded_entries
    return entries


def _entry_licences(entry: Mapping[str, Any]) -> Iterator[License]:
    """Yield the licences of an entry: its `expression`, and the `id` and `name` of its `license`."""
    if expression := text(entry.get("expression")):
        yield _expression_with_details(expression, entry.get("expressionDetails"))
    licence_object = member(entry, "license")
    identifier = text(licence_object.get("id"))
    name = text(licence_object.get("name"))
    if identifier:
        yield identifier
        if name:
            yield name
    elif licence_object:  # without an identifier, `url` and `text` help to identify the licence
        yield _licence_with_details(name, licence_object)


def _expression_with_details(expression: str, expression_details: Any) -> License:
    """Attach to an expression the address or text that `expressionDetails` gives for a `LicenseRef-…` in it."""
    references_and_licences = []
    for detail in as_list(expression_details, "expressionDetails"):
        if isinstance(detail, dict):
            reference = text(detail.get("licenseIdentifier"))
            licence = _licence_with_details(reference, detail)
            if isinstance(licence, StatedLicense):  # a plain `str` has neither address nor text
                references_and_licences.append((reference, licence))
    licences_by_reference = licenses_by_reference(references_and_licences)
    if not licences_by_reference:
        return expression
    return StatedLicense(expression, references=tuple(licences_by_reference.items()))


def _licence_with_details(name: str, details: Mapping[str, Any]) -> License:
    """Return the licence `name` with the `url` and `text` in `details`."""
    address = text(details.get("url"))
    licence_text = _attachment_text(member(details, "text"))
    licence = create_stated_license(name, address, licence_text) if address or licence_text else name
    return parse_bundle_header(licence)  # parses the name if it is an OSGi header `Bundle-License`


def _attachment_text(attachment: Mapping[str, Any]) -> str:
    """Return the text of an attachment. It is empty if the attachment is encoded and cannot be decoded."""
    content = text(attachment.get("content"))
    if attachment.get("encoding") != "base64":
        return content
    try:
        return base64.b64decode(content).decode(errors="replace")
    except (binascii.Error, ValueError):
        return ""


def _name(licence: License) -> str:
    return licence if isinstance(licence, str) else licence.name


def _join_split_expression(licences: list[License]) -> list[License]:
    """Join an expression that was split into its words: Syft splits the expressions of Alpine packages (anchore/syft#1817).

    The order of the words is lost. If `OR` is the only operator, any of the licences is enough; else all of them apply.
    """
    names = [_name(licence).lower() for licence in licences]
    operators = _OPERATORS.intersection(names)
    if not operators:
        return licences
    operands = [_strip_brackets(licence) for licence, name in zip(licences, names, strict=True) if name not in _OPERATORS]
    if "with" in operators:  # an exception is no licence, and it is unknown to which licence it belonged
        operands = [licence for licence in operands if not is_exception(_name(licence))]
    are_single_words = all(isinstance(licence, str) and len(licence.split()) == 1 for licence in operands)
    if operators == {"or"} and are_single_words:
        return [" OR ".join(map(_name, operands))]
    return operands


def _strip_brackets(licence: License) -> License:
    return licence.strip("()") if isinstance(licence, str) else licence


def _link_inexact_names(licences: Iterable[License]) -> Iterator[License]:
    """Yield the distinct licences of a component. An inexact name gets the exact names as `sibling_identifiers`.

    cyclonedx-py writes both the identifier `Apache-2.0` and the classifier `Apache Software License`, which has no version.
    With `sibling_identifiers=("Apache-2.0",)`, the evaluation can tell that the classifier means the same licence.
    """
    distinct_licences = tuple(dict.fromkeys(licences))
    exact_names = [name for name in map(_name, distinct_licences) if is_exact(name)]
    if not exact_names:
        yield from distinct_licences
        return
    identifiers = tuple(identifier_of(name) or name for name in exact_names)
    for licence in distinct_licences:
        name = _name(licence)
        if name in exact_names:
            yield licence
        elif isinstance(licence, str):
            yield StatedLicense(name, sibling_identifiers=identifiers)
        elif licence.references:  # an expression whose `LicenseRef-…` are already described
            yield licence
        elif is_referring(name):  # such as `See LICENSE`: the exact names state the licence, so the text is not needed
            yield licence._replace(text="", sibling_identifiers=identifiers)
        else:
            yield licence._replace(sibling_identifiers=identifiers)
