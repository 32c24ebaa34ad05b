"""Read CISA's catalog of known exploited vulnerabilities (https://github.com/cisagov/kev-data)."""

import re
from typing import Any, Final

from controller.base.errors import Code, Invalid
from controller.base.parsing import text_files
from controller.base.parsing.strict_json import json_type

MAX_CATALOG_BYTES: Final = 64 << 20
_CVE: Final = re.compile(r"CVE-\d{4}-\d{4,19}", re.ASCII | re.IGNORECASE)


def read_catalog(raw: bytes) -> tuple[list[str], list[Invalid]]:
    """Return the names of the vulnerabilities, and an error for each damaged entry.

    Raises:
        Invalid: `InvalidFile` if the text is not a catalog, or `LimitExceeded`.
    """
    document = text_files.read_json(raw, "the catalog", MAX_CATALOG_BYTES)
    entries = document.get("vulnerabilities") if isinstance(document, dict) else None
    if not isinstance(entries, list):
        expected = "a JSON object with the list `vulnerabilities`"
        raise Invalid(Code.INVALID_FILE, "not a catalog of known exploited vulnerabilities", expected=expected)
    names, errors = [], []
    for position, entry in enumerate(entries):
        name: Any = entry.get("cveID") if isinstance(entry, dict) else None
        if isinstance(name, str) and _CVE.fullmatch(name.strip()):
            names.append(name.strip().upper())
        else:
            field = f"vulnerabilities[{position}].cveID"
            found = repr(name[:80]) if isinstance(name, str) else json_type(name)
            errors.append(Invalid(Code.INVALID_FILE, "wrong value", field=field, expected="CVE-YEAR-NUMBER", found=found))
    return names, errors
