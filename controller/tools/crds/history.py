"""The definition of SignerHistory. Only Sigward's operator writes these objects."""

from typing import Final

from controller.policy.api.history import HistorySpec
from controller.tools.crds.definition import Definition, PrinterColumn

HISTORY: Final = Definition(
    kind="SignerHistory",
    plural="signerhistories",
    short_name="sgh",
    is_cluster_scoped=False,
    description="The signers of the images that ran in this namespace. No verdict depends on it.",
    spec=HistorySpec,
    status=None,
    columns=(PrinterColumn("Age", "date", ".metadata.creationTimestamp", "Time since the creation."),),
)
