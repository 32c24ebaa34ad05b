"""The arguments that a printed command takes from the policy, quoted for a shell.

The advice for a refused image contains a command such as `cosign sign --key KEY IMAGE`. The functions here fill in the
policy's values.
"""

from collections.abc import Sequence
from shlex import quote
from typing import Final

from controller.gate.decision.report import Demand
from controller.policy.api.predicate_types import ALIASES
from controller.policy.compile.requirements import SignerKind

ANY_ANNOTATION: Final = "-a NAME=VALUE"
WITH_CERTIFICATE: Final = "--key KEY --certificate CERT --certificate-chain CHAIN"

_SHORT_TYPES: Final = {ALIASES[name]: name for name in ("custom", "spdxjson", "cyclonedx", "vuln", "openvex")}
"""cosign's short name for a predicate type, by its URI.

Provenance and links are left out on purpose. Given their short names, cosign drops the JSON members that it does not know;
given a URI, it keeps them (https://github.com/sigstore/cosign/issues/3433).
"""
_ANNOTATIONS_LENGTH: Final = 400
"""The maximum length of all annotations in a command. Longer annotations could be cut off, so a placeholder is shown."""


def cosign_type(predicate_type: str) -> str:
    """Return the value of `cosign attest --type`."""
    return _SHORT_TYPES.get(predicate_type) or quote(predicate_type)


def signing_profile(demand: Demand) -> str:
    """Return a profile of AWS Signer to sign with, or an empty text unless all authorities name such profiles."""
    if demand.signer_kinds != {SignerKind.AWS_PROFILE}:
        return ""
    # With several authorities, the missing signature may be that of any profile. So the command gets a placeholder.
    if len(demand.signers) > 1:
        return "PROFILE_ARN"
    arn = demand.signers[0].signing_profile
    # The ARN is `arn:…:/signing-profiles/NAME`, optionally followed by `/VERSION`, which is left out.
    return "/".join(arn.split("/")[:3])


def with_annotations(command: str, annotations: Sequence[tuple[str, str]]) -> str:
    """Add the annotations to a command that signs. A command that does not sign is returned unchanged."""
    pairs = [f"{name}={value}" for name, value in annotations]
    if not pairs or not command.startswith(("cosign sign ", "notation sign ")):
        return command
    if not all(map(str.isprintable, pairs)) or sum(map(len, pairs)) > _ANNOTATIONS_LENGTH:
        pairs = ["NAME=VALUE"]
    if command.startswith("cosign "):
        flags = [f"-a {quote(_csv_field(pair))}" for pair in pairs]
    else:
        flags = [f"--user-metadata {quote(pair)}" for pair in pairs]
    # The real flags replace the placeholder `-a NAME=VALUE`, and go before the last word, which is the image.
    head, _, image = command.replace(f" {ANY_ANNOTATION}", "").rpartition(" ")
    return " ".join((head, *flags, image))


def _csv_field(text: str) -> str:
    """Quote a value of `-a`, which cosign reads as a line of CSV."""
    if "," not in text and '"' not in text:
        return text
    return '"' + text.replace('"', '""') + '"'
