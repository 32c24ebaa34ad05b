"""The manifest header `Bundle-License` of Java archives (OSGi Core, "Bundle-License"), which Syft copies into the document.

Two examples:

    "The Apache Software License, Version 2.0";link="https://www.apache.org/licenses/LICENSE-2.0.txt"
    Apache-2.0;description="Apache License 2.0",EPL-2.0;link="https://www.eclipse.org/legal/epl-2.0/"
"""

import re
from collections.abc import Mapping
from typing import Final

from controller.policy.predicates.licenses.stated import License, combine_licences, create_stated_license

_VALUE: Final = r"""(?:"[^"]*+"|'[^']*+'|[^;,"']*+)"""
_ATTRIBUTE: Final = re.compile(rf"\s*+;\s*+(\w++)\s*+=\s*+({_VALUE})", re.ASCII)
_CLAUSE: Final = re.compile(rf"""\s*+("[^"]++"|[^;"]++)((?:\s*+;\s*+\w++\s*+=\s*+{_VALUE})*+)\s*+(?:,|$)""", re.ASCII)
"""One licence of the header. The groups are its name and all its attributes (`;link="…"`)."""
_KNOWN_ATTRIBUTES: Final = frozenset({"link", "description"})
_QUOTES: Final = "\"' "
_MAX_LENGTH: Final = 4096
"""Maximum length of a header, in characters."""


def parse_bundle_header(licence: License) -> License:
    """Read the licences of a header, if the name of `licence` is a header with attributes or quotes; else return `licence`.

    If the header has several licences, all of them apply.
    """
    text = licence if isinstance(licence, str) else licence.name
    looks_like_header = text.startswith('"') or ";" in text
    if not looks_like_header or len(text) > _MAX_LENGTH:
        return licence
    # Read one licence after the other. Anything unexpected shows that the text is no such header: it is returned unchanged.
    clauses, position = [], 0
    while position < len(text):
        clause = _CLAUSE.match(text, position)
        if clause is None or clause.end() == position:
            return licence
        name, attributes_text = clause.groups()
        attributes = _attributes(attributes_text)
        if not attributes.keys() <= _KNOWN_ATTRIBUTES:
            return licence
        clauses.append(
            create_stated_license(name.strip(_QUOTES), attributes.get("link", ""), attributes.get("description", ""))
        )
        position = clause.end()
    if len(clauses) != 1:
        return combine_licences(clauses)
    (only_licence,) = clauses
    if isinstance(licence, str):
        return only_licence
    # The SBOM's entry has fields for an address and a text, too. They fill in attributes that the header lacks.
    return only_licence._replace(address=only_licence.address or licence.address, text=only_licence.text or licence.text)


def _attributes(text: str) -> Mapping[str, str]:
    return {key.lower(): value.strip(_QUOTES) for key, value in _ATTRIBUTE.findall(text)}
