"""Whether the entries of a policy's `allow` or `deny` list match a license, which documents spell in many ways.

Entries are in lower case, and `*` stands for any part of a name. `covers` is the comparison for both lists. The `denies…`
functions add looser comparisons, because a hint at a denied license is enough to deny.
"""

import re
from collections.abc import Iterator
from typing import Final

from controller.policy.predicates.licenses.enumerations import identifiers_in_parts
from controller.policy.predicates.licenses.expression import WITH
from controller.policy.predicates.licenses.identifiers import current_form, expand_short_name, expand_short_names_in
from controller.policy.predicates.licenses.names import identifier_of, mentioned_identifiers, possible_identifiers
from controller.policy.predicates.licenses.texts import LicenseGroup
from controller.policy.predicates.patterns import matches_wildcard

_WORD: Final = re.compile(r"[A-Za-z0-9.-]+\+?")
_OR_LATER: Final = re.compile(r"-or-later$", re.IGNORECASE)
_REFERENCE: Final = re.compile(r"licenseref-(?P<fedora>callaway-)?(?P<name>.+?)-*", re.IGNORECASE)
"""A `LicenseRef-NAME`. Fedora writes its former short names as `LicenseRef-Callaway-NAME`."""


def covers(entries: tuple[str, ...], license: str) -> bool:
    """Whether an entry matches the license: as written, in its current form, or by the identifier for its name."""
    identifier = (identifier_of(license) or identifier_of(fedora_name(license))).lower()
    spellings = {license.lower(), current_form(license.lower())}
    if identifier:
        # The identifier may end in `with` and an exception on SPDX's list. Such an exception only permits more, so an entry
        # for the license alone covers it.
        without_exception = identifier.partition(" with ")[0]
        spellings |= {identifier, without_exception}
    if any(matches_wildcard(entry, spelling) for entry in entries for spelling in spellings):
        return True
    return covers_family(entries, possible_identifiers(license))


def covers_family(entries: tuple[str, ...], identifiers: tuple[str, ...]) -> bool:
    """Whether the entries match all `identifiers`, the licenses that an ambiguous name such as `BSD License` could mean.

    False if there are fewer than two: such a name is not a family.
    """
    if len(identifiers) <= 1:
        return False
    return all(any(matches_wildcard(entry, identifier.lower()) for entry in entries) for identifier in identifiers)


def denies_by_name(entries: tuple[str, ...], license: str) -> bool:
    """Whether the entries cover the license in any of three spellings.

    The spellings are the license itself, the license without a prefix `DocumentRef-…:`, and the license without "or later".
    So the entry `GPL-2.0-only` also denies `GPL-2.0+` and `GPL-2.0-or-later`. Every spelling keeps a `WITH exception`.
    """
    name, separator, exception = license.partition(f" {WITH} ")
    without_document = name.rpartition(":")[2]
    without_or_later = _OR_LATER.sub("-only", without_document).rstrip("+")
    spellings = {name, without_document, without_or_later}
    return any(covers(entries, f"{spelling}{separator}{exception}") for spelling in spellings)


def denies(entries: tuple[str, ...], license: str) -> bool:
    """Whether the entries deny the license by its name, or deny the license that the name most likely means."""
    if denies_by_name(entries, license):
        return True
    without_exception = license.partition(f" {WITH} ")[0]
    bare_name = without_exception.rpartition(":")[2]
    # If a name without a version fits exactly one SPDX identifier, compare that identifier.
    candidates = possible_identifiers(bare_name)
    if len(candidates) == 1 and covers(entries, candidates[0]):
        return True
    # `LicenseRef-GPL-3.0` is taken for `GPL-3.0`.
    reference = _REFERENCE.fullmatch(bare_name)
    return reference is not None and denies(entries, reference["name"])


def denies_group(entries: tuple[str, ...], group: LicenseGroup) -> bool:
    """Whether the entries deny a string that may be any license in `group`: they must deny all of these licenses."""
    return all(denies(entries, license) for license in group)


def denies_any_part(entries: tuple[str, ...], text: str) -> bool:
    """Whether the entries deny a license that a free text names anywhere."""
    return any(denies(entries, name) for name in _candidate_names(text))


def _candidate_names(text: str) -> Iterator[str]:
    """Return the text itself, its words, its licenses with an exception, and the licenses that it names in words."""
    yield text
    written_words = _WORD.findall(expand_short_names_in(text))
    words = " ".join(map(expand_short_name, written_words)).split()  # a word may expand to the three words `A WITH B`
    yield from words
    for license, middle_word, exception in zip(words, words[1:], words[2:], strict=False):
        if middle_word.upper() == WITH:
            yield f"{license} {WITH} {exception}"
    yield from mentioned_identifiers(text)
    yield from identifiers_in_parts(text)


def fedora_name(license: str) -> str:
    """Return the `NAME` in Fedora's `LicenseRef-Callaway-NAME`; empty for any other license."""
    reference = _REFERENCE.fullmatch(license)
    return reference["name"] if reference and reference["fedora"] else ""
