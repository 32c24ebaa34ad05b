"""Attack 23: a chain of a thousand certificates, pathological names (CVE-2026-32280, CVE-2023-25656)."""

import pytest
from cryptography import x509

from controller.base.errors import Code, Refused
from controller.base.model.validity import ALWAYS
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.tools.demo.media_types import COSIGN_SIGNATURE
from controller.verify import certificates
from controller.verify.certificates import Certificate
from controller.verify.pki import chain as certificate_chain
from controller.verify.roots import RootAuthority
from tests.support.builders.evidence import IMAGE
from tests.support.signers.authorities import CODE_SIGNING, CertifiedKey, Identity, SigstoreCertificateSpec, certify
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import CHAIN, NOW, PrivateSigstore, bundle_evidence, signature_layer

LIMIT = 16


def refusal_code(call: object) -> Code:
    with pytest.raises(Refused) as caught:
        call()  # type: ignore[operator] # each is a function
    return caught.value.reason.code


def test_a_thousand_certificates_are_rejected_before_any_is_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    bundle["verificationMaterial"] |= sigstore.material(sigstore.holder(), chain=[b"no certificate"] * 1000)
    del bundle["verificationMaterial"]["certificate"]
    assert refusal_code(lambda: bundle_evidence(bundle)) is Code.LIMIT_EXCEEDED
    claim, annotations = sigstore.sign_layer()
    pem = sigstore.ca.intermediate.pem.decode()
    assert refusal_code(lambda: signature_layer(claim, {**annotations, CHAIN: pem * 40})) is Code.LIMIT_EXCEEDED
    piece = signature_layer(claim, {**annotations, CHAIN: ""})
    many = replace(piece, material=replace(piece.material, chain=(b"x",) * 1000))
    verifier = sigstore.authority()
    monkeypatch.setattr(certificates, "parse", None)  # parsing a certificate would raise TypeError
    assert refusal_code(lambda: verifier.verify(many, IMAGE, NOW)) is Code.LIMIT_EXCEEDED


def test_the_path_search_ends_if_every_certificate_seems_to_have_issued_every_other(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sixteen authorities share a name and a key, so all seem to issue all certificates. The anchor issued none."""
    key = signing_key("maze")
    seed = certify(SigstoreCertificateSpec("maze"), key, None)
    maze = [certify(SigstoreCertificateSpec("maze", path_length=number), key, seed) for number in range(LIMIT)]
    parsed = [parse(one) for one in maze]
    leaf = parse(certify(SigstoreCertificateSpec("", authority=False, usages=(CODE_SIGNING,)), signing_key("leaf"), maze[0]))
    sigstore = PrivateSigstore()
    document = sigstore.document()
    document["certificateAuthorities"][0]["certChain"]["certificates"].pop(0)
    (authority,) = sigstore.root(document).authorities
    asked = 0
    plain = Certificate.issued

    def counted(self: Certificate, other: Certificate) -> bool:
        nonlocal asked
        asked += 1
        return plain(self, other)

    monkeypatch.setattr(Certificate, "issued", counted)
    assert not list(certificate_chain.find((leaf,), authority, parsed, limit=LIMIT))
    assert asked == LIMIT + 1, "untrusted certificates are compared with the anchor only"


def test_the_number_of_tried_paths_to_an_anchor_is_limited() -> None:
    """The same certificates under an anchor that issued them: there are 16! paths."""
    key = signing_key("maze")
    seed = certify(SigstoreCertificateSpec("maze"), key, None)
    parsed = [parse(certify(SigstoreCertificateSpec("maze", path_length=number), key, seed)) for number in range(LIMIT)]
    leaf = parse(certify(SigstoreCertificateSpec("", authority=False, usages=(CODE_SIGNING,)), signing_key("leaf"), seed))
    found = list(certificate_chain.find((leaf,), RootAuthority("", (parse(seed),), ALWAYS), parsed, limit=LIMIT))
    assert len(found) == LIMIT * LIMIT
    assert found[0] == (leaf, parse(seed))


def test_a_huge_certificate_is_rejected_before_it_is_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    sigstore = PrivateSigstore()
    names = tuple(x509.RFC822Name(f"name-{number}@example.com") for number in range(3000))
    bundle = sigstore.sign_statement(holder=sigstore.holder(Identity(names)))
    verifier = sigstore.authority()
    monkeypatch.setattr(x509, "load_der_x509_certificate", None)
    assert refusal_code(lambda: verifier.verify(bundle_evidence(bundle), IMAGE, NOW)) is Code.LIMIT_EXCEEDED


def test_a_smaller_certificate_with_many_names_has_no_identity() -> None:
    sigstore = PrivateSigstore()
    names = tuple(x509.RFC822Name(f"name-{number}@example.com") for number in range(1000))
    bundle = sigstore.sign_statement(holder=sigstore.holder(Identity(names)))
    assert refusal_code(lambda: sigstore.authority().verify(bundle_evidence(bundle), IMAGE, NOW)) is Code.WRONG_SUBJECT


def test_intermediates_in_the_evidence_lead_to_a_root_that_is_listed_alone() -> None:
    """The normal use of a chain, next to cosign signatures and in bundles."""
    sigstore = PrivateSigstore()
    document = sigstore.document()
    document["certificateAuthorities"][0]["certChain"]["certificates"].pop(0)
    verifier = sigstore.authority(document=document)
    assert verifier.verify(signature_layer(*sigstore.sign_layer()), IMAGE, NOW)
    holder = sigstore.holder()
    bundle = sigstore.sign_statement(holder=holder)
    assert refusal_code(lambda: verifier.verify(bundle_evidence(bundle), IMAGE, NOW)) is Code.CERTIFICATE_UNTRUSTED
    entries = bundle["verificationMaterial"]["tlogEntries"]
    bundle["verificationMaterial"] = sigstore.material(holder, entries, chain=[sigstore.ca.intermediate.der])
    assert verifier.verify(bundle_evidence(bundle), IMAGE, NOW)


def test_an_intermediate_that_the_root_does_not_list_is_not_trusted() -> None:
    """If the trusted root lists intermediates, only these count, even if the root certificate issued more."""
    sigstore = PrivateSigstore()
    retired = certify(SigstoreCertificateSpec("retired", usages=(CODE_SIGNING,)), signing_key("retired"), sigstore.ca.root)
    holder = sigstore.holder(issuer=retired)
    bundle = sigstore.sign_statement(holder=holder)
    entries = bundle["verificationMaterial"]["tlogEntries"]
    bundle["verificationMaterial"] = sigstore.material(holder, entries, chain=[retired.der])
    assert (
        refusal_code(lambda: sigstore.authority().verify(bundle_evidence(bundle), IMAGE, NOW)) is Code.CERTIFICATE_UNTRUSTED
    )


def test_a_root_certificate_in_the_evidence_is_not_trusted() -> None:
    sigstore, other = PrivateSigstore(), PrivateSigstore("other")
    claim, annotations = other.sign_layer()
    annotations["dev.sigstore.cosign/bundle"] = ""
    piece = signature_layer(
        claim, {name: annotations[name] for name in annotations if name != COSIGN_SIGNATURE} | annotations
    )
    verifier = sigstore.authority(log_required=False)
    assert refusal_code(lambda: verifier.verify(piece, IMAGE, NOW)) is Code.CERTIFICATE_UNTRUSTED
    holder = sigstore.holder()
    bundle = sigstore.sign_statement(holder=holder)
    entries = bundle["verificationMaterial"]["tlogEntries"]
    bundle["verificationMaterial"] = sigstore.material(holder, entries, chain=[sigstore.ca.root.der])
    assert refusal_code(lambda: sigstore.authority().verify(bundle_evidence(bundle), IMAGE, NOW)) is Code.ROOT_IN_CHAIN


def parse(holder: CertifiedKey) -> Certificate:
    return certificates.parse(holder.der, "certificate", limit=Limits().certificate_bytes)
