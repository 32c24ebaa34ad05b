"""An authority that trusts a company's CA."""

from collections.abc import Sequence
from typing import Any, Final

from tests.support.signers.authorities import CertifiedKey
from tests.support.signers.pki import Issued

IDENTITY: Final = "C=DE, ST=Berlin, O=Acme, CN=release"


def trust(anchor: Issued, *, tsa: Sequence[CertifiedKey] = (), identity: str = IDENTITY) -> list[dict[str, Any]]:
    stores = {"ca": {"pem": anchor.pem.decode()}}
    if tsa:
        stores["tsa"] = {"pem": "".join(each.pem.decode() for each in tsa)}
    return [{"name": "pki", "x509": {"stores": stores, "identities": [identity]}}]
