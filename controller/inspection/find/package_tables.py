"""Select the name and the affected versions from a table with a header, as advisories publish it. No I/O.

Such a table often has a column of fixed versions. If they were read as affected, `--print-policy` would deny them.
"""

import csv
import re
from typing import Final, Self

from msgspec import Struct

from controller.base.errors import Code, Invalid

_SEPARATORS: Final = (r"\t", r"(?<![|\\])\|(?!\|)", ";", ",", r" {2,}")
"""In the order in which they are tried on the header. `||` belongs to a range of versions."""
_AFFECTED: Final = re.compile(r"\b(affected|vulnerable|malicious|compromised|impacted)", re.IGNORECASE)
_NOT_AFFECTED: Final = re.compile(
    r"(?<![a-z])(fix|patch|safe|good|clean|remediat|recommend|upgrade|resolved|latest|unaffected|(not|non)\W?(affected|vulnerable))",
    re.IGNORECASE,
)


class PackageTable(Struct, frozen=True):
    """The columns of a table. The first has the name.

    Attributes:
        separator: A regular expression.
        columns: The number of columns.
        versions: The index of the column with the affected versions.
    """

    separator: str
    columns: int
    versions: int

    @classmethod
    def of_header(cls, header: str) -> Self | None:
        """Return None if a row has nothing but a name and its versions, so that no column has to be selected.

        Raises:
            Invalid: It is unclear which column has the affected versions.
        """
        separator = next((each for each in _SEPARATORS if re.search(each, header)), _SEPARATORS[0])
        headings = list(enumerate(_cells(header, separator)))
        if not headings[2:] and not _NOT_AFFECTED.search(header):
            return None
        candidates = [(index, text) for index, text in headings[1:] if not _NOT_AFFECTED.search(text)]
        affected = [index for index, text in candidates if _AFFECTED.search(text) and "version" in text.lower()]
        affected = affected or [index for index, text in candidates if _AFFECTED.search(text) or "version" in text.lower()]
        if len(affected) != 1:
            expected = "one column `Affected versions` after the name, separated by a tab, comma, semicolon or |"
            raise _invalid("the header does not show which versions are affected", expected, header)
        return cls(separator, len(headings), affected[0])

    def name_and_versions(self, row: str) -> str:
        """Return the row without its other columns.

        Raises:
            Invalid: The cells do not fit the header.
        """
        cells = _cells(row, self.separator)
        # Only the last column may contain the separator without quotes. A row may be missing cells at its end.
        if self.versions == self.columns - 1 and cells[self.columns :]:
            cells[self.versions :] = [", ".join(cells[self.versions :])]
        if not self.versions < len(cells) <= self.columns or not cells[self.versions]:
            expected = f"{self.columns} columns, with the affected versions in column {self.versions + 1}"
            raise _invalid("the row does not fit the header", expected, row)
        return f"{cells[0]}\t{cells[self.versions]}"


def _cells(line: str, separator: str) -> list[str]:
    line = line.strip("|")  # the frame of a table in Markdown
    try:
        is_csv = separator in {",", ";"}
        cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True)) if is_csv else re.split(separator, line)
    except csv.Error as error:
        raise _invalid("the line cannot be read", "a row of a table", str(error)) from None
    return [cell.strip().replace("\\|", "|") for cell in cells]


def _invalid(problem: str, expected: str, line: str) -> Invalid:
    return Invalid(Code.INVALID_USAGE, problem, field="--package-file", expected=expected, found=line[:200])
