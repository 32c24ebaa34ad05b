"""Normalizes the RFC 3161 timestamp in a CMS signature, so that Sigward's strict reader of timestamps accepts it.

A timestamp token is itself a CMS SignedData. Timestamp authorities fill its unsigned fields (version, list of hashes, name
of the signature algorithm) in several ways. `cms` calls `usable_token`, which rewrites them in a standard form.
"""

from typing import Final

from controller.base.errors import Code, Refused
from controller.base.parsing import der
from controller.base.parsing.der import Element
from controller.base.settings import Limits
from controller.verify.formats import timestamp

_VERSION_3: Final = der.encode(der.INTEGER, b"\3")
_RSA_PSS: Final = "1.2.840.113549.1.1.10"
_EC_PUBLIC_KEY: Final = "1.2.840.10045.2.1"
_ECDSA_OID_BY_HASH: Final = {
    "sha256": bytes.fromhex("2a8648ce3d040302"),
    "sha384": bytes.fromhex("2a8648ce3d040303"),
    "sha512": bytes.fromhex("2a8648ce3d040304"),
}
"""The encoded object identifiers 1.2.840.10045.4.3.2 to 4."""


def usable_token(token: Element, limits: Limits) -> bytes:
    """Return the token with its unsigned fields as RFC 5652 section 5 prescribes them. Nothing that is signed changes.

    Raises:
        Refused: The token cannot prove a time, whichever authority is trusted: it is malformed, or uses a weak hash.
    """
    outer = token.inside()
    content_type = outer.take(der.OBJECT_IDENTIFIER)
    fields = outer.take(der.explicit(0)).inside().take(der.SEQUENCE).inside()
    fields.take(der.INTEGER)  # the version, which varies; it is replaced by 3
    fields.take(der.SET)  # the list of hash algorithms, which may be wrong; it is replaced by the signer's
    content = fields.take(der.SEQUENCE)
    certificates = fields.take_optional(der.explicit(0))
    fields.take_optional(der.explicit(1))  # CRLs
    signer_infos = fields.take(der.SET)
    only_signer_info = der.read(signer_infos.content, token.what)  # raises unless the set has exactly one signer
    signer, digest_algorithm = _normalize_signer_info(only_signer_info)

    signed_data = der.encode(
        der.SEQUENCE,
        _VERSION_3,
        der.encode(der.SET, digest_algorithm),
        content.raw,
        certificates.raw if certificates else b"",
        der.encode(der.SET, signer),
    )
    rewritten = der.encode(der.SEQUENCE, content_type.raw, der.encode(der.explicit(0), signed_data))
    timestamp.read(rewritten, limits, allow_ber=True)  # raises if it is still malformed
    return rewritten


def _normalize_signer_info(info: Element) -> tuple[bytes, bytes]:
    """Return the SignerInfo and its digest algorithm, both in DER.

    Some authorities write the type of the key (`ecPublicKey`) where the signature algorithm belongs. It is replaced by ECDSA
    with the signer's hash.
    """
    fields = info.inside()
    version = fields.take(der.INTEGER)
    signer_id = fields.next()
    digest_algorithm = fields.take(der.SEQUENCE)
    attributes = fields.take(der.explicit(0))
    algorithm = fields.take(der.SEQUENCE)
    signature = fields.next()

    hash_name = timestamp.HASHES.get(_algorithm_oid(digest_algorithm))
    if hash_name is None:
        raise Refused(Code.TIMESTAMP_INVALID, "timestamp uses a weak or unknown hash, such as SHA-1")
    if _algorithm_oid(algorithm) == _RSA_PSS:
        raise Refused(Code.TIMESTAMP_INVALID, "timestamp is signed with RSASSA-PSS, which is not supported")
    signature_algorithm = algorithm.raw
    if _algorithm_oid(algorithm) == _EC_PUBLIC_KEY:
        signature_algorithm = der.encode(der.SEQUENCE, der.encode(der.OBJECT_IDENTIFIER, _ECDSA_OID_BY_HASH[hash_name]))
    parts = (version.raw, signer_id.raw, digest_algorithm.raw, attributes.raw, signature_algorithm, signature.raw)
    return der.encode(der.SEQUENCE, *parts), digest_algorithm.raw


def _algorithm_oid(algorithm: Element) -> str:
    return algorithm.inside().take(der.OBJECT_IDENTIFIER).oid()
