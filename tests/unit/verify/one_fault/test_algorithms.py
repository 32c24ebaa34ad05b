"""Every signed object with every algorithm: the valid signature is accepted, and one with a changed bit is refused."""

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.base.parsing import der
from controller.base.structs import replace
from controller.tools.demo.signing_keys import Hash, KeyType, Padding, SigningKey
from controller.verify import keys
from controller.verify.authorities import notation_certificates
from controller.verify.certificates.x509 import _SIGNATURE_HASHES
from controller.verify.formats import cose
from controller.verify.keys import spki
from controller.verify.pki import response_signature
from controller.verify.transparency import timestamp_authority
from tests.support.scenes.one_fault import (
    AUTHORITIES,
    WITH_CHAIN,
    WITH_TIMESTAMP,
    Signing,
    by_certificate,
    by_identity,
    by_key,
    by_notation,
    chain_of,
    in_envelope,
    in_layer,
    outcome,
    over_manifest,
)
from tests.support.scenes.revocation import LIST, OCSP
from tests.support.signers import notation, pki
from tests.support.signers.algorithms import ALGORITHMS, PSS, Algorithm, Spoil, flipped, pss, signed_with, with_key
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import StatusSpec

_RSA = (KeyType.RSA2048, KeyType.RSA3072, KeyType.RSA4096)
SCHEMES: list[tuple[KeyType, dict[str, Any]]] = [
    *((kind, {}) for kind in KeyType if kind is not KeyType.RSA2048),
    (KeyType.P384, {"hash": Hash.SHA384}),
    (KeyType.P521, {"hash": Hash.SHA512}),
    (KeyType.ED25519, {"prehash": True}),
    *((KeyType.RSA2048, {"hash": each, "padding": padding}) for each in Hash for padding in Padding),
]
FOR_NOTATION = (KeyType.P256, KeyType.P384, KeyType.P521, *_RSA)
FOR_CERTIFICATES = [each for each in ALGORITHMS if each.hash.name in {"sha256", "sha384", "sha512"}]
FOR_TIMESTAMPS = [
    *(each for each in FOR_CERTIFICATES if each.oid != PSS and not each.key_type.startswith("ml-dsa")),
    Algorithm("1.2.840.113549.1.1.1", KeyType.RSA2048),
]


def test_every_type_of_key_and_each_of_its_schemes_has_a_row() -> None:
    signers = [SigningKey(signing_key(kind=kind).private, **variant) for kind, variant in SCHEMES]
    infos = [spki.read(signer.public_der, "") for signer in signers]
    # A key of type RSASSA-PSS has some of the schemes of RSA.
    assert {info.algorithm for info in infos} | {"RSASSA-PSS"} == set(spki._ALGORITHMS.values())
    assert {info.curve for info in infos if info.curve} == set(spki._CURVES.values())
    used = {keys.parse(signer.public_der).verify(signer.sign(b"text"), keys.Message(b"text")).name for signer in signers}
    assert used == {name for signer in signers for name in keys.parse(signer.public_der).scheme_names}


def test_every_algorithm_of_notation_has_a_row() -> None:
    names = {notation.algorithm(with_key(chain_of("signer"), kind)) for kind in FOR_NOTATION}
    assert names == {*notation_certificates._RSA_ALGORITHMS.values(), *notation_certificates._EC_ALGORITHMS.values()}
    assert names == set(cose._ALGORITHMS.values())


def test_every_algorithm_of_certificates_timestamps_and_status_responses_has_a_row() -> None:
    assert {each.key_type for each in FOR_CERTIFICATES} == set(KeyType)
    assert {type(each.hash) for each in FOR_CERTIFICATES} | {type(None)} == set(_SIGNATURE_HASHES)
    tsa = timestamp_authority
    assert {each.oid for each in FOR_TIMESTAMPS} == {*tsa._ECDSA, *tsa._RSA_WITH_HASH, tsa._RSA_WITHOUT_HASH, tsa._ED25519}
    assert {each.oid for each in ALGORITHMS} >= {*response_signature._ECDSA, *response_signature._RSA}
    with_pss = {each.hash.name for each in ALGORITHMS if each.oid == PSS}
    assert with_pss == {each.name for each in response_signature._HASHES.values()}


@pytest.mark.parametrize("form", [in_layer, in_envelope, over_manifest])
@pytest.mark.parametrize(("kind", "variant"), SCHEMES)
def test_a_cosign_signature(kind: KeyType, variant: dict[str, Any], form: Callable[[Signing], Evidence]) -> None:
    valid = Signing(with_key(chain_of("signer"), kind), variant=variant)
    codes = {by_key: Code.WRONG_KEY, by_identity: Code.SIGNATURE_INVALID, by_certificate: Code.SIGNATURE_INVALID}
    for verify, code in codes.items():
        verify(valid, form)
        assert outcome(verify, replace(valid, spoil=flipped), form) is code


def with_zero_between_the_halves(signature: bytes) -> bytes:
    middle = len(signature) // 2
    return signature[:middle] + b"\0" + signature[middle:]


@pytest.mark.parametrize("form", notation.FORMATS)
@pytest.mark.parametrize("kind", FOR_NOTATION)
def test_a_notation_signature(kind: KeyType, form: str) -> None:
    valid = Signing(with_key(chain_of("signer"), kind))
    by_notation(valid, form)
    for spoil in (flipped, with_zero_between_the_halves):
        assert outcome(by_notation, replace(valid, spoil=spoil), form) is Code.SIGNATURE_INVALID


@pytest.mark.parametrize("kind", [kind for kind in KeyType if kind not in FOR_NOTATION])
def test_notation_has_no_algorithm_for_other_keys(kind: KeyType) -> None:
    leaf = with_key(chain_of("signer"), kind)
    assert outcome(by_notation, Signing(leaf)) is Code.WRONG_ALGORITHM
    assert outcome(notation_certificates.algorithm, leaf.read) is Code.WRONG_ALGORITHM


@pytest.mark.parametrize(
    ("authority", "role", "code"),
    [
        ("keyless", "signer", Code.CERTIFICATE_UNTRUSTED),
        ("x509", "signer", Code.CERTIFICATE_UNTRUSTED),
        ("notation", "signer", Code.CERTIFICATE_INVALID),
        ("notation", "tsa", Code.TIMESTAMP_UNTRUSTED),
    ],
)
@pytest.mark.parametrize("algorithm", FOR_CERTIFICATES, ids=str)
def test_a_certificate(algorithm: Algorithm, authority: str, role: str, code: Code) -> None:
    for spoil, expected in ((bytes, None), (flipped, code)):
        leaf = signed_with(chain_of(role), algorithm, spoil)
        signing = Signing(tsa=leaf) if role == "tsa" else Signing(leaf)
        assert outcome(AUTHORITIES[authority], signing) is expected


@pytest.mark.parametrize("algorithm", [each for each in ALGORITHMS if each not in FOR_CERTIFICATES], ids=str)
def test_a_certificate_with_another_hash_is_refused(algorithm: Algorithm) -> None:
    signing = Signing(signed_with(chain_of("signer"), algorithm))
    assert {outcome(AUTHORITIES[authority], signing) for authority in WITH_CHAIN} == {Code.CERTIFICATE_INVALID}


def stamped_with(algorithm: Algorithm, spoil: Spoil = bytes) -> Signing:
    tsa = with_key(chain_of("tsa"), algorithm.key_type)
    return Signing(tsa=tsa, change_token=partial(algorithm.sign_timestamp, key=tsa.key, spoil=spoil))


@pytest.mark.parametrize("authority", WITH_TIMESTAMP)
@pytest.mark.parametrize("algorithm", FOR_TIMESTAMPS, ids=str)
def test_a_timestamp(algorithm: Algorithm, authority: str) -> None:
    AUTHORITIES[authority](stamped_with(algorithm))
    assert outcome(AUTHORITIES[authority], stamped_with(algorithm, flipped)) is Code.TIMESTAMP_INVALID


@pytest.mark.parametrize("algorithm", [each for each in ALGORITHMS if each not in FOR_TIMESTAMPS], ids=str)
def test_a_timestamp_with_another_algorithm_is_refused(algorithm: Algorithm) -> None:
    assert outcome(by_key, stamped_with(algorithm)) is Code.TIMESTAMP_INVALID


def with_status(source: str, algorithm: Algorithm, status: str, spoil: Spoil = bytes) -> Signing:
    usual = chain_of("signer", leaf={"lists": (LIST,)} if source == "list" else {"ocsp": (OCSP,)})
    if source == "responder":
        purposes, no_check = (ExtendedKeyUsageOID.OCSP_SIGNING,), ((x509.OCSPNoCheck(), False),)
        plain = pki.signer("responder", issuer=usual.issuer, purposes=purposes, extensions=no_check)
        responder = with_key(plain, algorithm.key_type)
        response = pki.ocsp_response(usual, StatusSpec(status, by=plain, by_name=True, embedded=[responder]))
        return Signing(usual, responses={OCSP: algorithm.sign_response(response, responder.key, spoil)})
    leaf = signed_with(usual, next(each for each in FOR_CERTIFICATES if each.key_type is algorithm.key_type))
    spec, key = StatusSpec(status, by=usual.issuer, by_name=True), leaf.chain[1].key
    if source == "list":
        return Signing(leaf, responses={LIST: algorithm.sign_list(pki.revocation_list(leaf, spec), key, spoil)})
    return Signing(leaf, responses={OCSP: algorithm.sign_response(pki.ocsp_response(leaf, spec), key, spoil)})


@pytest.mark.parametrize("source", ["list", "issuer", "responder"])
@pytest.mark.parametrize("algorithm", ALGORITHMS, ids=str)
def test_a_revocation_list_or_ocsp_response(algorithm: Algorithm, source: str) -> None:
    if_good = Code.REVOCATION_UNKNOWN if algorithm.hash.name == "sha1" else None
    for status, expected in (("good", if_good), ("revoked", Code.CERTIFICATE_REVOKED)):
        assert outcome(by_certificate, with_status(source, algorithm, status)) is expected
        assert outcome(by_certificate, with_status(source, algorithm, status, flipped)) is Code.REVOCATION_UNKNOWN


def test_a_response_with_an_unknown_hash_for_pss_is_not_signed() -> None:
    algorithm, signer = pss("1.2.3", hashes.SHA256()), with_key(chain_of("signer"), KeyType.RSA2048)
    with pytest.raises(InvalidSignature):
        response_signature.verify(signer.read, der.read(algorithm.identifier, ""), algorithm.sign(signer.key, b""), b"")
