"""The definitions of Signer and SigningRequest. They are installed only with the signing service."""

from typing import Final

from controller.policy.api.signing import SignerSpec, SigningRequestSpec, SigningRequestStatus
from controller.policy.api.status import READY, Status
from controller.tools.crds.definition import Definition, PrinterColumn
from controller.tools.crds.validations import ValidationRule

_READY_CONDITION: Final = f'.status.conditions[?(@.type=="{READY}")]'
SIGNING_DEFINITIONS: Final = (
    Definition(
        kind="Signer",
        plural="signers",
        short_name="sgn",
        is_cluster_scoped=True,
        description="A key that signs an image after approvals and additional requirements have passed.",
        spec=SignerSpec,
        status=Status,
        columns=(
            PrinterColumn("Images", "string", ".spec.match.images", "Images for which the Signer signs."),
            PrinterColumn("Ready", "string", f"{_READY_CONDITION}.status", "Whether the Signer can sign."),
            PrinterColumn("Reason", "string", f"{_READY_CONDITION}.reason", "Why it can or cannot sign."),
        ),
    ),
    Definition(
        kind="SigningRequest",
        plural="signingrequests",
        short_name="sreq",
        is_cluster_scoped=False,
        description="Asks a Signer for the signature of an image, and shows the approvals.",
        spec=SigningRequestSpec,
        status=SigningRequestStatus,
        columns=(
            PrinterColumn("Image", "string", ".spec.image", "The image."),
            PrinterColumn("Phase", "string", ".status.phase", "State of the request."),
            PrinterColumn("Missing", "string", ".status.missing[0]", "The first requirement that does not pass yet."),
            PrinterColumn("Expires", "string", ".status.expiresAt", "Time at which the request expires."),
        ),
        rules=(ValidationRule("self.spec == oldSelf.spec", "cannot be changed; create a new request", field=".spec"),),
    ),
)
