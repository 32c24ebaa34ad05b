"""Policies with `onUnavailable: Warn`, which admit an image if a shortage of the replica counts as an outage."""

from controller.policy.compile.compiled import Snapshot
from tests.support.drivers.gates import authority, policy, snapshot
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import root

LENIENT = policy(authorities=[authority("release", signing_key())], onUnavailable="Warn")


def lenient_pki(revocation: str) -> Snapshot:
    x509 = {
        "stores": {"ca": {"pem": root().pem.decode()}},
        "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"],
        "revocation": revocation,
    }
    return snapshot(policy(authorities=[{"name": "pki", "x509": x509}], onUnavailable="Warn"))
