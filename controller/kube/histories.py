"""Read the SignerHistory objects of a cluster, which record the past signers of the images in a namespace.

A namespace has at most one, with the fixed name `NAME`.
"""

from typing import Final

from pydantic import ValidationError

from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.kube.paging import read_items
from controller.kube.resources import ApiResource
from controller.policy.api.field_types import GROUP, VERSION
from controller.policy.api.history import NAME, HistorySpec

SIGNER_HISTORIES: Final = ApiResource(GROUP, VERSION, "signerhistories", "SignerHistory", namespaced=True)


async def read_histories(client: ClusterClient, limits: Limits, namespace: str = "") -> dict[str, HistorySpec | None]:
    """Return the histories by namespace. An invalid history is None. An empty `namespace` selects all namespaces.

    Raises:
        Undecided: The list could not be read.
    """
    histories: dict[str, HistorySpec | None] = {}
    path = SIGNER_HISTORIES.path(namespace)
    query = {"fieldSelector": f"metadata.name={NAME}"}
    async for item in read_items(client, path, query, limits, longest=limits.cluster_object_bytes):
        try:
            spec = HistorySpec.model_validate(item.get("spec"))
        except ValidationError:
            spec = None
        histories[item["metadata"]["namespace"]] = spec
    return histories
