"""Every costly operation counts for `limits.verifications`."""

from collections.abc import Callable
from functools import partial

import pytest

from controller.base.errors import Code
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.tools.demo.signing_keys import KeyType
from controller.verify import certificates
from controller.verify.authorities import notation_certificates
from controller.verify.authorities.x509_options import Revocation
from controller.verify.formats import timestamp
from controller.verify.keys import Message
from controller.verify.keys.work import limit_work
from controller.verify.pki import chain, response_signature
from controller.verify.transparency import timestamp_authority
from tests.support.builders.evidence import LIMITS
from tests.support.scenes.one_fault import outcome
from tests.support.scenes.revocation import OCSP, by_ocsp, checking_verifier, resumed, status_request
from tests.support.signers import pki
from tests.support.signers.algorithms import ECDSA_SHA256, with_key
from tests.support.signers.notation import envelope_signature
from tests.support.signers.pki import StatusSpec
from tests.support.signers.sigstore import PrivateSigstore

LEAF, SIGSTORE = pki.signer(), PrivateSigstore()
_SIGNATURE = ECDSA_SHA256.sign(LEAF.key, b"text")
_STAMP = SIGSTORE.tsa.token(b"text")
_TOKEN, _SIGNERS = timestamp.read(_STAMP, LIMITS), timestamp_authority.find_signers(_STAMP, SIGSTORE.root(), LIMITS)
OPERATIONS: dict[str, Callable[[], object]] = {
    "parse a certificate": partial(certificates.parse, LEAF.der, "leaf", limit=4096),
    "verify a certificate": partial(pki.intermediate().read.issued, LEAF.read),
    "verify with a key": partial(LEAF.read.key.verify, _SIGNATURE, Message(b"text")),
    "verify for notation": partial(
        notation_certificates.verify, LEAF.read, envelope_signature(LEAF, b"text", "ES256"), b"text"
    ),
    "verify a status": partial(
        response_signature.verify, LEAF.read, der.read(ECDSA_SHA256.identifier, ""), _SIGNATURE, b"text"
    ),
    "verify a timestamp": partial(timestamp_authority.check, _TOKEN, Message(b"text"), _SIGNERS, LIMITS),
}


@pytest.mark.parametrize("operation", OPERATIONS)
def test_an_operation_is_refused_after_the_limit(operation: str) -> None:
    for limit, code in ((2, None), (0, Code.LIMIT_EXCEEDED)):
        with limit_work(limit):
            assert outcome(OPERATIONS[operation]) is code


def test_the_limit_does_not_turn_a_revocation_into_an_unknown_status() -> None:
    needs = status_request(by_ocsp(), checking_verifier(Revocation.SOFT))
    responses = {OCSP: pki.ocsp_response(by_ocsp(), StatusSpec("revoked"))}
    for limit, code in ((2, Code.CERTIFICATE_REVOKED), (0, Code.LIMIT_EXCEEDED)):
        with limit_work(limit):
            assert outcome(resumed, needs, responses) is code


def test_only_a_trusted_key_may_be_longer_than_the_limit() -> None:
    long, limits = with_key(LEAF, KeyType.RSA3072), Limits(evidence_rsa_bits=2048)
    found = [outcome(chain.read, long.der, "leaf", [trusted.read], limits) for trusted in (long, LEAF)]
    assert found == [None, Code.LIMIT_EXCEEDED]
