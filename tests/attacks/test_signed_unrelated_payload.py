"""Attack 6: a trusted signature over an unreadable or unrelated payload counts as verified (CVE-2026-39395).

`test_key_authority.py` tests the same for keys.
"""

from typing import Any

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Evidence
from controller.base.model.verified import EvidenceVerifier
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, DSSE, SIMPLE_SIGNING, SPDX
from tests.support.builders.evidence import IMAGE, attachment, single_evidence, statement
from tests.support.scenes import company_pki as company
from tests.support.signers import openpgp, sigstore
from tests.support.signers.notation import FORMATS, EnvelopeSpec
from tests.support.signers.notation import envelope_evidence as notarized
from tests.support.signers.pki import NOW, signer
from tests.support.signers.sigstore import PrivateSigstore

SIGSTORE = PrivateSigstore()
NONSENSE = [b"hello", b"[]", b"null", b'{"critical":null}', b"\xff\xfe", b"[" * 5000, b'"\\ud800"', b'{"a":1,"a":2}']
UNREADABLE = {Code.MALFORMED, Code.AMBIGUOUS, Code.LIMIT_EXCEEDED, Code.WRONG_PAYLOAD_TYPE}


def code(found: Evidence, verifier: EvidenceVerifier, now: float) -> Code:
    with pytest.raises(Refused) as caught:
        verifier.verify(found, IMAGE, now)
    return caught.value.reason.code


@pytest.mark.parametrize("content", NONSENSE)
@pytest.mark.parametrize("logs", [["dsse"], ["intoto"], ["dsse 2"], ["hashedrekord 2"]])
def test_an_unrelated_payload_in_a_keyless_signature_is_rejected(content: bytes, logs: list[str]) -> None:
    found = sigstore.bundle_evidence(SIGSTORE.sign_statement(logs, stamps=1, content=content))
    assert code(found, SIGSTORE.authority(), sigstore.NOW) in UNREADABLE


@pytest.mark.parametrize("content", NONSENSE)
def test_an_unrelated_payload_under_a_company_certificate_is_rejected(content: bytes) -> None:
    by = signer()
    beside = company.beside(by, *by.chain[1:])
    signed = {COSIGN_SIGNATURE: payloads.signature(content, company.signing_key_of(by)), **beside}
    enveloped = payloads.encode(payloads.envelope(content, company.signing_key_of(by)))
    for found in (
        single_evidence(attachment(SIMPLE_SIGNING, content, signed)),
        single_evidence(attachment(DSSE, enveloped, beside)),
    ):
        assert code(found, company.company_verifier(), NOW) in UNREADABLE


@pytest.mark.parametrize(
    "content", [*NONSENSE, b"{}", b'{"targetArtifact":[]}', b'{"targetArtifact":{"digest":"sha256:00"}}']
)
@pytest.mark.parametrize("form", FORMATS)
def test_an_unrelated_payload_in_a_notary_project_envelope_is_rejected(content: bytes, form: str) -> None:
    assert code(notarized(form, signer(), EnvelopeSpec(payload=content)), company.company_verifier(), NOW) in UNREADABLE


@pytest.mark.parametrize("content", [*NONSENSE, b"{}", b""])
def test_an_unrelated_payload_by_an_openpgp_key_is_rejected(content: bytes) -> None:
    key = openpgp.openpgp_key()
    now = 2_000_000_000.0
    assert (
        code(openpgp.message_evidence(openpgp.signed_message(content, key)), openpgp.keyring_verifier(key), now)
        in UNREADABLE
    )


def test_a_signed_document_in_the_format_of_another_is_rejected() -> None:
    """A claim in an envelope, a statement as a claim, a Notary Project payload as both. All signatures are valid."""
    by = signer()
    beside = company.beside(by, *by.chain[1:])
    documents: list[Any] = [
        payloads.claim(IMAGE, "registry.example.com/shop/web"),
        statement(SPDX),
        EnvelopeSpec().payload or b'{"targetArtifact":{"digest":"%s"}}' % str(IMAGE).encode(),
    ]
    for content in documents:
        hints = {COSIGN_SIGNATURE: payloads.signature(content, company.signing_key_of(by)), **beside}
        if content is not documents[0]:
            assert (
                code(single_evidence(attachment(SIMPLE_SIGNING, content, hints)), company.company_verifier(), NOW)
                in UNREADABLE
            )
        if content is not documents[1]:
            enveloped = payloads.encode(payloads.envelope(content, company.signing_key_of(by)))
            assert code(single_evidence(attachment(DSSE, enveloped, beside)), company.company_verifier(), NOW) in UNREADABLE
        for form in FORMATS:
            assert code(notarized(form, by, EnvelopeSpec(payload=content)), company.company_verifier(), NOW) in {
                *UNREADABLE,
                Code.WRONG_DIGEST,
            }
