"""A cluster whose policy requires a signature, and an SBOM without the packages of a feed."""

import json
from typing import Any

from controller.tools.demo.images import Image
from tests.e2e.runbook import Day
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.scenes.feeds import advisory_feed, naming, push_feed


def require_sboms(day: Day, **fields: Any) -> None:
    """Create the keys `release` and `security`, the feed `daily` and the policy `corp`."""
    registry = day.shop.registry
    release, security = ({"keys": [{"pem": day.key(name)}]} for name in ("release", "security"))
    feed = push_feed(registry, naming("unrelated", hours_old=5), key=None)
    day.must(f"cosign sign --key security.key {feed.pinned}")
    require = [
        {"name": "signed", "signature": {}},
        {"name": "no-malware", "onMissing": "Deny", "sbom": {"advisories": ["daily"]}},
    ]
    policy = day.shop.corp(authorities=[{"name": "release", **release}], require=require, **fields)
    day.shop.cluster.apply(advisory_feed(registry, authority=security, onStale="Deny"), policy)


def write_sbom(day: Day, *packages: str) -> None:
    (day.folder / "sbom.cdx.json").write_text(json.dumps(syft_cyclonedx(*packages)), encoding="utf-8")


def released(day: Day, path: str, *packages: str) -> Image:
    """Push an image, sign it, and attest an SBOM with these packages."""
    image = day.signed(path, "release")
    write_sbom(day, *packages)
    day.must(f"cosign attest --key release.key --type cyclonedx --predicate sbom.cdx.json {image.pinned}")
    return image
