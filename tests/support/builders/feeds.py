"""AdvisoryFeeds, and their files as a compilation gets them."""

from collections.abc import Sequence
from typing import Any

from controller.policy.api.files import Document
from controller.policy.compile.compiled_feed import LoadedFeed
from controller.policy.compile.feeds import feed_documents
from tests.support.advisories import feed_of
from tests.support.signers.keys import signing_key


def feed_resource(name: str = "daily", **fields: Any) -> Document:
    """An AdvisoryFeed. `fields` replace those of its spec."""
    authority = {"keys": [{"pem": signing_key("security").public_pem}]}
    spec = {"image": "registry.example.com/advisories:latest", "authority": authority, "maxAge": "72h", **fields}
    return Document({"apiVersion": "sigward.dev/v1alpha1", "kind": "AdvisoryFeed", "metadata": {"name": name}, "spec": spec})


def loaded_feed(
    *records: dict[str, Any],
    name: str = "daily",
    exploited: Sequence[str] = (),
    built_at: float | None = None,
    **fields: Any,
) -> list[Document]:
    """An AdvisoryFeed, and a fetched file with these records."""
    file = feed_of(*records, exploited=exploited, built_at=built_at)
    return [feed_resource(name, **fields), *feed_documents({name: LoadedFeed(file.digest, file)})]
