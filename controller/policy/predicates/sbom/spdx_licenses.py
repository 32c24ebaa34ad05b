"""The licences of an SPDX package, with the document's descriptions of licences that SPDX's list does not have.

The package's expression refers to such a licence as `LicenseRef-…`. `hasExtractedLicensingInfos` has its name, text and
addresses (SPDX 2.3, chapter 10). Syft writes the licences of RPM packages in this way: `AGPLv3+`.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from controller.policy.predicates.fields import as_list, text, texts
from controller.policy.predicates.licenses.names import identifier_of
from controller.policy.predicates.licenses.osgi import parse_bundle_header
from controller.policy.predicates.licenses.stated import (
    NO_LICENSE_VALUES,
    License,
    StatedLicense,
    create_stated_license,
    licenses_by_reference,
)

_REFERENCE_PREFIX: Final = "licenseref-"
LicencesByReference = Mapping[str, StatedLicense]
"""The licences that a document describes, by their `LicenseRef-…` in lower case."""


def read_extracted_licences(document: Mapping[str, Any], label: str) -> LicencesByReference:
    """Return the licences that the document describes. `label` is the name of the document in error messages.

    Raises:
        Refused: `Malformed`.
    """
    references_and_licences = []
    for entry in as_list(document.get("hasExtractedLicensingInfos"), f"{label}: hasExtractedLicensingInfos"):
        if not isinstance(entry, Mapping):
            continue
        licence = _read_extracted_licence(entry)
        if licence:
            references_and_licences.append((text(entry.get("licenseId")), licence))
    return licenses_by_reference(references_and_licences)


def _read_extracted_licence(entry: Mapping[str, Any]) -> StatedLicense | None:
    """Return the licence in an entry of `hasExtractedLicensingInfos`; None if it has no name, text or address."""
    name = text(entry.get("name"))
    licence_text = text(entry.get("extractedText"))
    addresses = texts(entry.get("seeAlsos"))
    if name.lower() in NO_LICENSE_VALUES and licence_text.lower() in NO_LICENSE_VALUES and not addresses:
        return None
    licence = create_stated_license(name, _best_address(addresses), licence_text)
    parsed_licence = parse_bundle_header(licence)  # parses the name if it is an OSGi header `Bundle-License`
    return StatedLicense(parsed_licence) if isinstance(parsed_licence, str) else parsed_licence


def _best_address(addresses: Sequence[str]) -> str:
    """Return the first address of a known licence, or else the first address; empty if there is none."""
    for address in addresses:
        if identifier_of(address):
            return address
    return addresses[0] if addresses else ""


def read_licences(values: Sequence[Any], extracted_licences: LicencesByReference) -> tuple[License, ...]:
    """Return the first value that states a licence, with the descriptions of its `LicenseRef-…`; empty if none does.

    For a package, `values` are its `licenseConcluded` and then its `licenseDeclared`.
    """
    for value in values:
        expression = text(value)
        if expression.lower() not in NO_LICENSE_VALUES:
            return (_attach_descriptions(expression, extracted_licences),)
    return ()


def _attach_descriptions(expression: str, extracted_licences: LicencesByReference) -> License:
    if not extracted_licences or _REFERENCE_PREFIX not in expression.lower():
        return expression
    words = expression.lower().replace("(", " ").replace(")", " ").split()
    referenced_licences = {word: extracted_licences[word] for word in words if word in extracted_licences}
    if not referenced_licences:
        return expression
    return StatedLicense(expression, references=tuple(referenced_licences.items()))
