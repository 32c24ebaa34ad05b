"""The signature algorithm of an OCSP response: its parameters have several spellings, and it must fit the key."""

from typing import Any

import pytest
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa

from controller.base.errors import Code
from controller.base.parsing import der
from controller.verify.pki import response_signature
from tests.support.scenes.revocation import (
    LIST,
    OCSP,
    STOLEN,
    by_both,
    by_list,
    by_ocsp,
    status_refusal,
    unknown,
    verified_with_status,
)
from tests.support.signers.pki import NOW, Issued, StatusSpec, ocsp_response, revocation_list, signer
from tests.support.signers.timestamps import oid

NULL = der.encode(der.NULL)
ECDSA_SHA256, RSA_SHA256, PSS, MD5 = (
    "1.2.840.10045.4.3.2",
    "1.2.840.113549.1.1.11",
    "1.2.840.113549.1.1.10",
    "1.2.840.113549.1.1.4",
)
BY_RSA = signer(key="rsa", kind="RSA 2048")


def algorithm(name: str, *parameters: bytes) -> der.Element:
    return der.read(der.encode(der.SEQUENCE, oid(name), *parameters), "algorithm")


def signature(by: Issued) -> bytes:
    match by.key:
        case ec.EllipticCurvePrivateKey() as key:
            return key.sign(b"answer", ec.ECDSA(hashes.SHA256()))
        case rsa.RSAPrivateKey() as key:
            return key.sign(b"answer", padding.PKCS1v15(), hashes.SHA256())
        case key:
            return key.sign(b"answer")


@pytest.mark.parametrize("parameters", [(), (NULL,)], ids=["absent", "NULL"])
@pytest.mark.parametrize(("by", "name"), [(signer(), ECDSA_SHA256), (BY_RSA, RSA_SHA256)], ids=["ECDSA", "RSA"])
def test_parameters_may_be_absent_or_null(by: Issued, name: str, parameters: tuple[bytes, ...]) -> None:
    found = response_signature.verify(by.read, algorithm(name, *parameters), signature(by), b"answer")
    assert isinstance(found, hashes.SHA256)
    with pytest.raises(InvalidSignature):
        response_signature.verify(by.read, algorithm(name, *parameters), signature(by), b"another response")


@pytest.mark.parametrize(
    ("by", "name", "parameters"),
    [(signer(), RSA_SHA256, ()), (BY_RSA, ECDSA_SHA256, ()), (BY_RSA, MD5, ()), (BY_RSA, PSS, (der.encode(der.SEQUENCE),))],
)
def test_an_algorithm_for_another_key_or_an_unaccepted_algorithm_is_refused(
    by: Issued, name: str, parameters: tuple[bytes, ...]
) -> None:
    with pytest.raises(InvalidSignature):
        response_signature.verify(by.read, algorithm(name, *parameters), signature(by), b"answer")


def renamed(answer: bytes, *identifier: bytes) -> bytes:
    """Replace the AlgorithmIdentifier of a response; the signature does not cover it (RFC 6960 section 4.2.1)."""
    status, holder = _inside(der.read(answer, "answer"))
    (response,) = _inside(holder)
    kind, content = _inside(response)
    signed, _, *rest = _inside(der.read(content.content, "answer"))
    basic = der.encode(der.SEQUENCE, signed.raw, der.encode(der.SEQUENCE, *identifier), *(one.raw for one in rest))
    inner = der.encode(der.SEQUENCE, kind.raw, der.encode(der.OCTET_STRING, basic))
    return der.encode(der.SEQUENCE, status.raw, der.encode(der.explicit(0), inner))


def _inside(holder: der.Element) -> list[der.Element]:
    reader, found = holder.inside(), []
    while reader.has_more:
        found.append(reader.next())
    return found


def test_algorithm_identifier_of_an_ocsp_response() -> None:
    response = ocsp_response(by_ocsp())
    assert verified_with_status(by_ocsp(), {OCSP: renamed(response, oid(ECDSA_SHA256), NULL)}).warnings == ()
    for wrong in ((oid(MD5), NULL), (NULL,), (oid(PSS),)):
        assert unknown(by_ocsp(), {OCSP: renamed(response, *wrong)}).reason.code is Code.REVOCATION_UNKNOWN


def test_a_revocation_with_an_unknown_reason_code_counts() -> None:
    """The revocation list does not name the certificate, and level soft admits an unknown status."""
    response = ocsp_response(by_both(), StatusSpec("revoked", STOLEN))
    reason = bytes.fromhex("a0030a0101")
    assert response.count(reason) == 1
    status, holder = _inside(der.read(response.replace(reason, bytes.fromhex("a0030a0107")), "answer"))
    kind, content = _inside(_inside(holder)[0])
    signed, identifier, *_ = _inside(der.read(content.content, "answer"))
    by = by_both().issuer
    assert by
    assert isinstance(by.key, ec.EllipticCurvePrivateKey)
    signature = der.encode(der.BIT_STRING, b"\0" + by.key.sign(signed.raw, ec.ECDSA(hashes.SHA256())))
    basic = der.encode(der.OCTET_STRING, der.encode(der.SEQUENCE, signed.raw, identifier.raw, signature))
    inner = der.encode(der.explicit(0), der.encode(der.SEQUENCE, kind.raw, basic))
    responses = {OCSP: der.encode(der.SEQUENCE, status.raw, inner), LIST: revocation_list(by_both())}
    assert status_refusal(by_both(), responses).reason.code is Code.CERTIFICATE_REVOKED


def rewritten(raw: bytes, algorithm: bytes, *, next_update: bool = True) -> bytes:
    """Replace the AlgorithmIdentifier of a revocation list, or remove its `nextUpdate`, and sign it again."""
    version, _, issuer, made, following, *rest = (one.raw for one in _inside(_inside(der.read(raw, "list"))[0]))
    parts = (version, algorithm, issuer, made, *([following] if next_update else []), *rest)
    signed, by = der.encode(der.SEQUENCE, *parts), by_list().issuer
    assert by
    assert isinstance(by.key, ec.EllipticCurvePrivateKey)
    signature = by.key.sign(signed, ec.ECDSA(hashes.SHA256()))
    return der.encode(der.SEQUENCE, signed, algorithm, der.encode(der.BIT_STRING, b"\0" + signature))


def test_a_list_without_next_update_is_valid_for_a_short_time() -> None:
    def listed(**status_spec: Any) -> dict[str, bytes]:
        return {
            LIST: rewritten(
                revocation_list(by_list(), StatusSpec(**status_spec)), algorithm(ECDSA_SHA256).raw, next_update=False
            )
        }

    assert verified_with_status(by_list(), listed(this=NOW - 60)).valid_until == NOW + 240
    assert unknown(by_list(), listed(this=NOW - 301)).reason.code is Code.REVOCATION_UNKNOWN
    assert status_refusal(by_list(), listed(status="revoked", this=NOW - 301)).reason.code is Code.CERTIFICATE_REVOKED


def test_algorithm_identifier_of_a_revocation_list() -> None:
    """The signature of a list covers its algorithm, too."""

    def with_null(raw: bytes) -> bytes:
        return rewritten(raw, algorithm(ECDSA_SHA256, NULL).raw)

    assert verified_with_status(by_list(), {LIST: with_null(revocation_list(by_list()))}).warnings == ()
    revoked = with_null(revocation_list(by_list(), StatusSpec("revoked")))
    assert status_refusal(by_list(), {LIST: revoked}).reason.code is Code.CERTIFICATE_REVOKED
    assert unknown(by_list(), {LIST: revoked[:-1] + bytes([revoked[-1] ^ 1])}).reason.code is Code.REVOCATION_UNKNOWN
