"""The licenses of an SPDX package, with the document's descriptions of licenses that SPDX's list does not have.

The package's expression refers to such a license as `LicenseRef-…`. `hasExtractedLicensingInfos` has its name, text and
addresses (SPDX 2.3, chapter 10). Syft writes the licenses of RPM packages in this way: `AGPLv3+`.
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
LicensesByReference = Mapping[str, StatedLicense]
"""The licenses that a document describes, by their `LicenseRef-…` in lower case."""


def read_extracted_licenses(document: Mapping[str, Any], label: str) -> LicensesByReference:
    """Return the licenses that the document describes. `label` is the name of the document in error messages.

    Raises:
        Refused: `Malformed`.
    """
    references_and_licenses = []
    for entry in as_list(document.get("hasExtractedLicensingInfos"), f"{label}: hasExtractedLicensingInfos"):
        if not isinstance(entry, Mapping):
            continue
        license = _read_extracted_license(entry)
        if license:
            references_and_licenses.append((text(entry.get("licenseId")), license))
    return licenses_by_reference(references_and_licenses)


def _read_extracted_license(entry: Mapping[str, Any]) -> StatedLicense | None:
    """Return the license in an entry of `hasExtractedLicensingInfos`; None if it has no name, text or address."""
    name = text(entry.get("name"))
    license_text = text(entry.get("extractedText"))
    addresses = texts(entry.get("seeAlsos"))
    if name.lower() in NO_LICENSE_VALUES and license_text.lower() in NO_LICENSE_VALUES and not addresses:
        return None
    license = create_stated_license(name, _best_address(addresses), license_text)
    parsed_license = parse_bundle_header(license)  # parses the name if it is an OSGi header `Bundle-License`
    return StatedLicense(parsed_license) if isinstance(parsed_license, str) else parsed_license


def _best_address(addresses: Sequence[str]) -> str:
    """Return the first address of a known license, or else the first address; empty if there is none."""
    for address in addresses:
        if identifier_of(address):
            return address
    return addresses[0] if addresses else ""


def read_licenses(values: Sequence[Any], extracted_licenses: LicensesByReference) -> tuple[License, ...]:
    """Return the first value that states a license, with the descriptions of its `LicenseRef-…`; empty if none does.

    For a package, `values` are its `licenseConcluded` and then its `licenseDeclared`.
    """
    for value in values:
        expression = text(value)
        if expression.lower() not in NO_LICENSE_VALUES:
            return (_attach_descriptions(expression, extracted_licenses),)
    return ()


def _attach_descriptions(expression: str, extracted_licenses: LicensesByReference) -> License:
    if not extracted_licenses or _REFERENCE_PREFIX not in expression.lower():
        return expression
    words = expression.lower().replace("(", " ").replace(")", " ").split()
    referenced_licenses = {word: extracted_licenses[word] for word in words if word in extracted_licenses}
    if not referenced_licenses:
        return expression
    return StatedLicense(expression, references=tuple(referenced_licenses.items()))
