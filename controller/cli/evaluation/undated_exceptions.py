"""Let commands try a TrustException before it is applied, when it has no `creationTimestamp` yet.

A replica never assumes this time: the limit of an exception's lifetime would start again with every restart.
"""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

from controller.base.structs import replace
from controller.cli.output.messages import note
from controller.policy.api.files import TRUST_EXCEPTION, Document


def with_creation_time(documents: Iterable[Document], time: datetime) -> Iterator[Document]:
    """Yield the documents. Exceptions without a time of creation get `time`, and a note says so."""
    timestamp = time.astimezone(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
    for document in documents:
        if document.kind != TRUST_EXCEPTION or document.value["metadata"].get("creationTimestamp") is not None:
            yield document
            continue
        note(
            f"exception {document.name} ({document.origin}) has no metadata.creationTimestamp: assuming {timestamp}. "
            "A cluster sets it; with `serve --policies` the exception has no effect"
        )
        metadata = {**document.value["metadata"], "creationTimestamp": timestamp}
        yield replace(document, value={**document.value, "metadata": metadata})
