"""Public keys from key management services, as inputs of a compilation.

A compilation does no I/O. Its caller finds the names with `kms_key_names`, fetches the keys, and adds them to the documents
with `kms_documents`. The compilation then takes them from its documents with `kms_answers`.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from msgspec import Struct

from controller.base.errors import Invalid
from controller.base.model.kms import KmsAnswer, KmsKeyName
from controller.policy.api.files import ADVISORY_FEED, Document

KMS_KEY: Final = "KmsKey"
"""The `kind` of a document with the response of a KMS. It exists only in memory, and is not a Kubernetes resource."""


class _Fetched(Struct, frozen=True):
    """Wraps the response of a KMS. YAML and JSON cannot produce this type, so no user's resource can pose as a response."""

    answer: KmsAnswer


def kms_key_names(documents: Iterable[Document]) -> frozenset[KmsKeyName]:
    """Return the valid names of KMS keys in ClusterTrustPolicies and AdvisoryFeeds.

    TrustPolicies are skipped: keys are fetched with Sigward's own cloud identity, which a tenant must not be able to use.
    """
    names: set[KmsKeyName] = set()
    for document in documents:
        for authority in _cluster_authorities(document):
            for key in _mappings_in_list(authority, "keys"):
                if isinstance(key.get("kms"), str):
                    with suppress(Invalid):  # the compilation reports it
                        names.add(KmsKeyName.parse(key["kms"]))
    return frozenset(names)


def _cluster_authorities(document: Document) -> Iterator[Any]:
    spec = document.value.get("spec")
    if document.kind == "ClusterTrustPolicy":
        yield from _mappings_in_list(spec, "authorities")
    elif document.kind == ADVISORY_FEED and isinstance(spec, Mapping):
        yield spec.get("authority")


def _mappings_in_list(parent: Any, name: str) -> Iterator[Mapping[str, Any]]:
    """Yield the mappings in the list `parent[name]`. The policy is not validated yet, so other shapes are skipped."""
    entries = parent.get(name) if isinstance(parent, Mapping) else None
    if isinstance(entries, list):
        yield from (entry for entry in entries if isinstance(entry, Mapping))


def kms_documents(answers: Mapping[str, KmsAnswer]) -> list[Document]:
    """Return a document for every response. The keys of `answers` are the URIs of KMS keys."""
    return [
        Document({"kind": KMS_KEY, "metadata": {"name": uri}, "fetched": _Fetched(answer)})
        for uri, answer in answers.items()
    ]


def kms_answers(documents: Iterable[Document]) -> dict[str, KmsAnswer]:
    """Return the responses among `documents`, by URI."""
    answers: dict[str, KmsAnswer] = {}
    for document in documents:
        fetched = document.value.get("fetched")
        if isinstance(fetched, _Fetched):
            answers[document.name] = fetched.answer
    return answers
