"""Constants that the sender and the receiver of the installation check share (ADR 0016).

To see that the API server reaches the webhook, the operator submits a deliberately invalid TrustPolicy named `PROBE_NAME`,
and expects a refusal. The webhook recognizes this name, and adds `PROBE_NOTE` to the audit line, so that administrators
do not take the refusal for an incident.
"""

from typing import Final

PROBE_NAME: Final = "sigward-installation-check"
PROBE_NOTE: Final = "Expected: the installation check sends an invalid policy to see that the webhook responds."
"""The start of `message` in the audit line of this refusal."""
NOT_EVALUATED: Final = "not evaluated:"
"""The start of a denial for an error. The sender gets only this text, and must not take it for the expected refusal."""
