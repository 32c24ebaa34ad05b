"""A table with a title, as text or for `html.tables_page`. Cells are untrusted text."""

from collections.abc import Sequence

from msgspec import Struct

from controller.report.sanitize import clean


class Table(Struct, frozen=True):
    """Rows under headings. `remark` follows the title, and `tone` is a colour class of templates/base.css."""

    title: str
    headings: Sequence[str]
    rows: Sequence[Sequence[object]]
    remark: str = ""
    tone: str = "note"

    def text(self) -> str:
        """Return the table with aligned columns."""
        rows = [[heading.upper() for heading in self.headings]]
        for row in self.rows:
            cells = [clean(str(cell)) or "-" for cell in row]
            rows.append(cells)
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        lines = [self.remark]
        for cells in rows:
            padded = [cell.ljust(width) for cell, width in zip(cells, widths, strict=True)]
            lines.append("  ".join(padded).rstrip())
        indented_lines = [f"  {line}" for line in lines if line]
        return "\n".join([clean(self.title), *indented_lines])
