"""Write OSV records and catalogs of exploited vulnerabilities, and build feeds from them."""

import hashlib
import json
import re
import time
from collections.abc import Sequence
from typing import Any

from controller.policy.advisories import osv
from controller.policy.advisories.builder import FeedBuilder
from controller.policy.advisories.feed import Feed
from controller.policy.advisories.file_format import CHECKSUM_BYTES


def osv_record(
    identifier: str,
    ecosystem: str,
    name: str,
    *,
    versions: Sequence[str] = (),
    events: Sequence[dict[str, str]] = (),
    range_type: str = "ECOSYSTEM",
    **members: Any,
) -> dict[str, Any]:
    """Return a record about one package. Without `versions` and `events`, it affects all versions."""
    affected: dict[str, Any] = {"package": {"ecosystem": ecosystem, "name": name}}
    if versions:
        affected["versions"] = list(versions)
    if events or not versions:
        affected["ranges"] = [{"type": range_type, "events": list(events) or [{"introduced": "0"}]}]
    return {
        "schema_version": "1.7.0",
        "id": identifier,
        "modified": "2026-01-01T00:00:00Z",
        "affected": [affected],
        **members,
    }


INEFFECTIVE_RECORDS = (
    osv_record("ACME-1", "npm", "widget", versions=["4.1.1, 4.1.2"]),
    osv_record("ACME-1", "npm", "widget", versions=["4.0.0", "4.1.x"]),
    osv_record("ACME-1", "npm", "@acme/*"),
    osv_record("ACME-1", "npm", "acme/widget"),
    osv_record("ACME-1", "npm", "widget@4.1.1"),
    osv_record("ACME-1", "Maven", "com.acme:widget:4.1"),
    osv_record("ACME-1", "Maven", "com.acme:widget", versions=["[4.1,4.2)"]),
    osv_record("ACME-1", "npm", "widget", events=[{"introduced": "4.1.1"}, {"fixed": "4.1.1"}]),
    osv_record("ACME-1", "pip", "widget"),
    osv_record(
        "ACME-1", "npm", "widget", affected=[{"package": {"ecosystem": "npm", "name": "widget"}, "version": "4.1.1"}]
    ),
    osv_record("ACME-1", "npm", "widget", affected=[]),
)
"""Records that are not damaged, but miss the package that their author means."""


def kev_catalog(*names: str) -> dict[str, Any]:
    return {
        "catalogVersion": "2026.01.01",
        "dateReleased": "2026-01-01T12:00:00.0000Z",
        "count": len(names),
        "vulnerabilities": [{"cveID": name, "dateAdded": "2026-01-01", "dueDate": "2026-01-22"} for name in names],
    }


def feed_bytes(*records: dict[str, Any], exploited: Sequence[str] = (), built_at: float | None = None) -> bytes:
    builder = FeedBuilder(time.time() if built_at is None else built_at)
    for record in records:
        builder.add_record(osv.read_record(json.dumps(record).encode()))
    builder.add_exploited(exploited)
    return builder.build()


def with_build_time(data: bytes, built_at: float) -> bytes:
    """Return a feed with another build time, without building it again."""
    content = re.sub(rb'"builtAt":\d{10}', b'"builtAt":%d' % built_at, data[:-CHECKSUM_BYTES], count=1)
    return content + hashlib.sha256(content).digest()


def feed_of(*records: dict[str, Any], exploited: Sequence[str] = (), built_at: float | None = None) -> Feed:
    return Feed(feed_bytes(*records, exploited=exploited, built_at=built_at))
