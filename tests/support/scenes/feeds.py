"""Advisory feeds in a registry, and the AdvisoryFeeds that name them."""

import json
import time
from typing import Any, Final

from controller.policy.advisories.file_format import ARTIFACT_TYPE
from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.advisories import feed_bytes, osv_record
from tests.support.signers.keys import signing_key

SECURITY: Final = signing_key("security")
"""The key that signs feeds."""
FEED_PATH: Final = "security/advisories"
FEEDS: Final = "advisoryfeeds"


def naming(package: str, hours_old: float = 0) -> bytes:
    """A feed in which all versions of an npm package are malicious."""
    return feed_bytes(osv_record("MAL-2026-1", "npm", package), built_at=time.time() - hours_old * 3600)


def push_feed(
    registry: EmbeddedRegistry, content: bytes, key: SigningKey | None = SECURITY, path: str = FEED_PATH, **members: Any
) -> Image:
    """Push a file as `oras push` does, with the tag `latest`, and sign it. `members` change the manifest."""

    def blob(media_type: str, data: bytes) -> dict[str, Any]:
        return {"mediaType": media_type, "digest": str(registry.put_blob(path, data)), "size": len(data)}

    manifest = {
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "artifactType": ARTIFACT_TYPE,
        "config": blob("application/vnd.oci.empty.v1+json", b"{}"),
        "layers": [blob("application/vnd.oci.image.layer.v1.tar", content)],
        **members,
    }
    stored = registry.put_manifest(path, json.dumps(manifest).encode(), tag="latest")
    image = Image(registry.repository(path), stored.digest, stored.media_type, len(stored.content), "latest")
    if key:
        Signer(registry).sign(image, key)
    return image


def advisory_feed(registry: EmbeddedRegistry, *keys: SigningKey, name: str = "daily", **spec: Any) -> dict[str, Any]:
    """An AdvisoryFeed for the file of `push_feed`."""
    authority = {"keys": [{"pem": key.public_pem} for key in keys or (SECURITY,)]}
    spec = {"image": f"{registry.host}/{FEED_PATH}:latest", "authority": authority, "maxAge": "72h", **spec}
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": "AdvisoryFeed", "metadata": {"name": name}, "spec": spec}
