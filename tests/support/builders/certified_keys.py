"""Signatures by a key that also has a certificate, and authorities for such certificates."""

from typing import Any

from controller.base.model.evidence import Evidence
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, SIMPLE_SIGNING
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders.evidence import IMAGE, attachment, single_evidence
from tests.support.signers.pki import Issued


def signature(of: Issued) -> Evidence:
    """A signature of cosign with `--certificate`: a bare key sees a signature by its key, a PKI sees the certificate."""
    content = payloads.claim(IMAGE, "registry.example.com/shop/web")
    hints = {
        COSIGN_SIGNATURE: payloads.signature(content, SigningKey(of.key)),
        "dev.sigstore.cosign/certificate": of.pem.decode(),
        "dev.sigstore.cosign/chain": "".join(each.pem.decode() for each in of.chain[1:]),
    }
    return single_evidence(attachment(SIMPLE_SIGNING, content, hints))


def pki(name: str, anchor: Issued, **fields: Any) -> dict[str, Any]:
    stores = {"ca": {"pem": anchor.pem.decode()}}
    return {
        "name": name,
        "x509": {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme"], "revocation": "Skip"},
        **fields,
    }
