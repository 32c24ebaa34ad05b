"""Meanings of fields of tools' documents: the rows of the table in docs/reference/formats.md."""
