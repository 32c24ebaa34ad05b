"""Writes a vulnerability database for real Grype, so that it scans without a network.

The file is an SQLite database in the schema 6 of anchore/grype (grype/db/v6). `grype db import` adds the missing tables.
"""

import json
import sqlite3
from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple


class DebianAdvisory(NamedTuple):
    """A vulnerability in a source package. `fixed` is empty if there is no fix, and None if that is unknown."""

    id: str
    source: str
    severity: str
    fixed: str | None


def write_database(path: Path, releases: Mapping[str, str | None], advisories: Sequence[DebianAdvisory]) -> None:
    """Write advisories that apply to all `releases` of Debian, which are given with the date on which their support ends."""
    tables = {
        "db_metadata": "build_timestamp datetime NOT NULL, model integer, revision integer, addition integer",
        "blobs": "id integer PRIMARY KEY, value text",
        "providers": "id text PRIMARY KEY",
        "vulnerability_handles": "id integer PRIMARY KEY, name text, status text, provider_id text, blob_id integer",
        "operating_systems": (
            "id integer PRIMARY KEY, name text, release_id text, major_version text, minor_version text, "
            "label_version text, channel text, eol_date datetime"
        ),
        "packages": "id integer PRIMARY KEY, ecosystem text, name text",
        "affected_package_handles": (
            "id integer PRIMARY KEY, vulnerability_id integer, operating_system_id integer, package_id integer, "
            "blob_id integer"
        ),
    }
    with closing(sqlite3.connect(path)) as database, database:

        def insert(table: str, *values: object) -> int | None:
            return database.execute(f"INSERT INTO {table} VALUES ({', '.join('?' * len(values))})", values).lastrowid  # noqa: S608

        for table, columns in tables.items():
            database.execute(f"CREATE TABLE `{table}` ({columns})")
        insert("db_metadata", datetime.now(UTC).isoformat(" ", "seconds"), 6, 1, 4)
        insert("providers", "debian")
        systems = [
            insert("operating_systems", None, "debian", "debian", release, "", "", "", end and f"{end} 00:00:00+00:00")
            for release, end in releases.items()
        ]
        packages = {name: insert("packages", None, "deb", name) for name in {each.source for each in advisories}}
        for advisory in advisories:
            severities = [{"scheme": "CHMLN", "value": advisory.severity.lower(), "rank": 1}] if advisory.severity else []
            details = insert("blobs", None, json.dumps({"id": advisory.id, "severities": severities}))
            vulnerability = insert("vulnerability_handles", None, advisory.id, "active", "debian", details)
            ranges = insert("blobs", None, json.dumps({"ranges": [_range(advisory.fixed)]}))
            for system in systems:
                insert("affected_package_handles", None, vulnerability, system, packages[advisory.source], ranges)


def _range(fixed: str | None) -> dict[str, Any]:
    version = {"type": "dpkg", "constraint": f"< {fixed}" if fixed else ""}
    if fixed is None:
        return {"version": version}
    return {"version": version, "fix": {"version": fixed, "state": "fixed" if fixed else "not-fixed"}}
