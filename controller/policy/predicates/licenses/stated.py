"""A licence as a document states it, with address and text if the document has more than an expression or a name.

The readers of SBOMs create a `License` for each licence of a component, and `check.py` evaluates it. A plain text such as
`MIT` stays a `str`. An entry such as `{"name": "BSD License", "url": …}` becomes a `StatedLicense`.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from controller.policy.predicates.licenses.expression import NoExpressionError, licences_in_expression
from controller.policy.predicates.licenses.identifiers import is_known
from controller.policy.predicates.licenses.names import identifier_of, possible_identifiers
from controller.policy.predicates.licenses.texts import LicenseGroup, licences_in_text

NO_LICENSE_VALUES: Final = frozenset({"", "none", "noassertion", "unknown"})
"""Values (in lower case) that documents write if they state no licence."""
_MAX_NAME_LENGTH: Final = 200
_DIGIT: Final = re.compile(r"\d")
_REFERS_TO_TEXT: Final = (
    r"unknown - see url|"
    r"licence text|see (?:license|url)\b(?! in ).*|(?:view )?licen[cs]e(?:\.(?:txt|md|html?))?|sha256:[0-9a-f]+|<<external>>"
    r"|(?:declared|concluded) license (?:of|file:) .*|license ::(?: osi approved| dfsg approved)?"
)
_REFERRING: Final = re.compile(_REFERS_TO_TEXT, re.IGNORECASE | re.DOTALL)
"""Names that only refer to a licence or its text, as cyclonedx-py, CycloneDX for .NET, NuGet, OSGi and Syft write them."""
_PLACEHOLDER: Final = re.compile(
    rf"{_REFERS_TO_TEXT}|see license in .*|unknown\b.*|custom|other|licenseref-.*", re.IGNORECASE | re.DOTALL
)
"""The same names, and names for a licence that SPDX does not have, as cdxgen, CycloneDX for .NET, npm and SPDX documents
write them."""


class StatedLicense(NamedTuple):
    """A licence with all details in the document.

    Args:
        name: The expression, identifier or name.
        address: The address of the licence's text.
        text: The licence's text.
        sibling_identifiers: Identifiers of the same component's other licences. A component may state the same licence
            twice, once without its version.
        references: Pairs of a reference in `name`, in lower case, and the licence that it stands for. A reference is a
            `LicenseRef-…` that the document explains, or a `licence#N` from `combine_licences`.
    """

    name: str
    address: str = ""
    text: str = ""
    sibling_identifiers: tuple[str, ...] = ()
    references: "tuple[tuple[str, StatedLicense], ...]" = ()

    @property
    def short_text(self) -> str:
        """The text, if it is only a name: cyclonedx-py writes `Apache 2.0` there, and Syft `GPLv3+`."""
        return self.text if len(self.text) <= _MAX_NAME_LENGTH and "\n" not in self.text else ""

    @property
    def text_licences(self) -> tuple[LicenseGroup, ...]:
        """The licences that are recognised in the text."""
        return licences_in_text(self.text) if self.text else ()

    def name_fits(self, identifiers: Collection[str]) -> bool:
        """Whether the name can mean a licence in `identifiers`.

        `BSD License` can mean `BSD-3-Clause`. A name that only refers to a text (`See LICENSE`) can mean any licence.
        """
        return is_referring(self.name) or any(candidate in identifiers for candidate in possible_identifiers(self.name))


def create_stated_license(name: str, address: str, text: str) -> StatedLicense:
    """Create a licence with an address or a text.

    An absent name (`NOASSERTION`) is replaced with the short text, or else the address. A placeholder (`Custom`) is replaced
    only with the short text.
    """
    text = "" if text.lower() in NO_LICENSE_VALUES else text
    licence = StatedLicense(name, address, text)
    if name.lower() in NO_LICENSE_VALUES:
        return licence._replace(name=licence.short_text or address or "licence text")
    if licence.short_text and is_placeholder(name):
        return licence._replace(name=licence.short_text)
    return licence


License = str | StatedLicense
"""An expression, identifier or name, or a licence with more details."""


def is_exact(name: str) -> bool:
    """Whether it is certain which licences a name or expression means.

    `MIT OR Apache-2.0` and `Apache License 2.0` are exact. `BSD License`, `GPL` and `LicenseRef-Acme` are not.
    """
    if _is_expression_of_listed_licences(name):
        return True
    # The name may be in words. `GPL` is not exact although `identifier_of` returns `GPL-1.0-or-later`: the name lacks the
    # version.
    identifier = identifier_of(name)
    lacks_version = _DIGIT.search(identifier) and not _DIGIT.search(name)
    return bool(identifier) and not lacks_version


def _is_expression_of_listed_licences(text: str) -> bool:
    """Whether a text is an expression, and all its licences are on SPDX's list."""
    try:
        licences = licences_in_expression(text)
    except NoExpressionError:
        return False
    return all(is_known(licence) and "licenseref-" not in licence.lower() for licence in licences)


def is_placeholder(name: str) -> bool:
    """Whether a name says nothing about the licence."""
    return bool(_PLACEHOLDER.fullmatch(name))


def is_referring(name: str) -> bool:
    """Whether a name only points to a licence that is stated elsewhere, as `See LICENSE` does.

    `Custom` and `LicenseRef-Acme` do not: they claim to be separate licences.
    """
    return bool(_REFERRING.fullmatch(name))


def combine_licences(licences: Iterable[StatedLicense]) -> StatedLicense:
    """Combine several licences that all apply into one expression, such as `licence#1 AND licence#2`.

    `licence#N` is a generated name. The `references` of the result map it to the original licence.
    """
    references = {f"licence#{number}": licence for number, licence in enumerate(licences, 1)}
    return StatedLicense(" AND ".join(references), references=tuple(references.items()))


def licenses_by_reference(references: Iterable[tuple[str, StatedLicense]]) -> Mapping[str, StatedLicense]:
    """Return the licences that the document gives for its `LicenseRef-…`, by the reference in lower case.

    If the document explains a reference twice, both licences apply. Identifiers on SPDX's list need no explanation, and an
    explanation cannot change their meaning.
    """
    by_reference = defaultdict[str, dict[StatedLicense, None]](dict)
    for name, licence in references:
        if name.lower().startswith("licenseref-"):
            by_reference[name.lower()][licence] = None
    return {
        name: next(iter(licences)) if len(licences) == 1 else combine_licences(licences)
        for name, licences in by_reference.items()
    }
