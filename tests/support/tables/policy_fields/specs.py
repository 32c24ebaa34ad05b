"""Policies, signers and evidence that the cases share."""

from typing import Any

from controller.base.errors import Code, Reason
from controller.base.model.attachments import Gap
from controller.base.model.evidence import Evidence
from controller.gate.admission.subject import Workload
from controller.tools.demo import payloads
from controller.verify.formats.notation import JWS, SIGNING_AUTHORITY
from tests.support.builders.evidence import IMAGE, attestation, image_bundle, signature, statement
from tests.support.builders.policies import (
    authority_for,
    spec,
    trust_root,
)
from tests.support.signers import notation, rekor, sigstore
from tests.support.signers import pki as certificates
from tests.support.signers.authorities import ISSUER, SUBJECT, CertifiedKey, Identity
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import DAY, NOW
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

ACME = "C=DE, ST=Berlin, O=Acme"
SLSA = "https://slsa.dev/provenance/v1"
AWAY = Gap("registry.example.com", Reason(Code.UNREACHABLE, "no response"), is_final=False)
SIGNED = (signature(signing_key()),)
BILL = {"name": "bill", "sbom": {"of": ["ci"]}}
BUILT = {"name": "built", "attestation": {"predicateType": "slsaprovenance1", "of": ["ci"]}}
CI = (authority_for("release"), authority_for("ci"))


def attested(kind: str, by: str = "ci", about: Any = IMAGE) -> Evidence:
    return attestation(statement(kind, None, about), signing_key(by))


def selecting(selector: dict[str, Any]) -> dict[str, Any]:
    return {"match": {"images": ["registry.example.com/shop/**"], **selector}}


def pem(holder: certificates.Issued | CertifiedKey) -> dict[str, str]:
    return {"pem": holder.pem.decode()}


def pki(**fields: Any) -> dict[str, Any]:
    """A policy with an authority for Acme's certificates."""
    usual = {"stores": {"ca": ANCHOR}, "identities": [ACME]}
    return spec({"name": "pki", "x509": {**usual, **fields}})


def notary(signer: certificates.Issued | None = None, **wanted: Any) -> Evidence:
    return notation.envelope_evidence(JWS, signer or certificates.signer(), notation.EnvelopeSpec(**wanted))


ANCHOR = pem(certificates.root())
CLOCK = TimestampAuthority("clock")
BY_AUTHORITY = notary(scheme=SIGNING_AUTHORITY)
STAMPED = notary(
    certificates.signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY),
    time=NOW - 45 * DAY,
    stamp=lambda signature: CLOCK.token(signature, NOW - 45 * DAY, TimestampSpec(embedded=(CLOCK.signer.der,))),
)

PRIVATE = PrivateSigstore("private")
SPARE = PrivateSigstore("spare")
ROOTS = (trust_root("private", PRIVATE.document()), trust_root("spare", SPARE.document()))
FROM = {"sourceRepositoryURI": "https://github.com/acme/shop"}
OF_A_TAG = (
    sigstore.bundle_evidence(
        PRIVATE.sign_statement(holder=PRIVATE.holder(Identity(claims={**FROM, "sourceRepositoryRef": "refs/tags/v1.2"})))
    ),
)
BY_CI = (sigstore.bundle_evidence(PRIVATE.sign_statement(holder=PRIVATE.holder(Identity(claims=FROM)))),)
UNLOGGED = (sigstore.bundle_evidence(PRIVATE.sign_statement((), stamps=1)),)


def keyless_spec(root: str = "private", *identities: dict[str, Any], **fields: Any) -> dict[str, Any]:
    """A policy with a keyless authority, which trusts the identity that the private Sigstore certifies."""
    return spec({"name": "ci", "keyless": {"trustRoot": root, "identities": list(identities or (identity(),))}, **fields})


def identity(**fields: Any) -> dict[str, Any]:
    return {"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}, **fields}


def knowing(**fields: Any) -> dict[str, Any]:
    return {**keyless_spec(), "newSigners": "Deny", "knownSigners": [{"signer": SUBJECT, "issuer": ISSUER, **fields}]}


def subject(kind: str, text: str, **fields: Any) -> dict[str, Any]:
    return keyless_spec("private", identity(subject={kind: text}, **fields))


def issuer(kind: str, text: str) -> dict[str, Any]:
    return keyless_spec("private", identity(issuer={kind: text}))


def logged_elsewhere() -> Evidence:
    """An image signature by key beside an entry, in the private log, of another signature."""
    key = signing_key()
    other = payloads.envelope(statement(SLSA), key)
    entry = PRIVATE.rekor1.entry(rekor.dsse(payloads.encode(other), other, key.public_pem.encode()))
    return image_bundle(key, tlogEntries=[entry])


def require_field(*items: Any) -> dict[str, Any]:
    return {"require": list(items)}


def signature_field(**rule: Any) -> dict[str, Any]:
    return require_field({"name": "signed", "signature": rule})


def sbom_spec(**fields: Any) -> dict[str, Any]:
    return spec(*CI, **require_field({**BILL, **fields}))


def authority_of(*keys: dict[str, Any]) -> dict[str, Any]:
    return {"name": "release", "keys": list(keys)}


OUTSIDE = "OutsideValidity"
TWO = (authority_for("release", role="engineering"), authority_for("ci", role="quality"))
ANY_OF = {"of": ["release", "ci"]}
LABELED = {"workload": Workload("shop", {"app": "web"}, "Pod")}
