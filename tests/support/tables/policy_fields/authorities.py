"""Cases for the fields of authorities."""

from tests.support.builders.policies import (
    IMAGE_NAME,
    at,
    authority_for,
    key,
    spec,
)
from tests.support.signers import openpgp
from tests.support.signers import pki as certificates
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.pki import NOW
from tests.support.signers.timestamps import TimestampAuthority
from tests.support.tables.policy_fields.case import FieldCase
from tests.support.tables.policy_fields.specs import (
    ACME,
    ANCHOR,
    ANY_OF,
    BY_AUTHORITY,
    BY_CI,
    CLOCK,
    FROM,
    OF_A_TAG,
    OUTSIDE,
    STAMPED,
    UNLOGGED,
    authority_of,
    identity,
    issuer,
    keyless_spec,
    logged_elsewhere,
    notary,
    pem,
    pki,
    signature_field,
    subject,
)


def claim_pattern_case(passing: dict[str, str], failing: dict[str, str]) -> FieldCase:
    before, after = (
        keyless_spec("private", identity(claimPatterns=[{"name": "sourceRepositoryRef", **fields}]))
        for fields in (passing, passing | failing)
    )
    return FieldCase(before, after, ("Allow", "Deny"), "WrongClaim", OF_A_TAG)


CASES: dict[str, FieldCase] = {
    "authorities.name": FieldCase(
        spec(authority_for("release"), authority_for("ci"), **signature_field(of=["ci"])),
        # the two swap their names and nothing else, so `of` means the other key
        spec(authority_for("ci", "release"), authority_for("release", "ci"), **signature_field(of=["ci"])),
        ("Deny", "Allow"),
        "WrongKey",
    ),
    "authorities.role": FieldCase(
        spec(
            authority_for("release", role="quality"),
            authority_for("ci", role="engineering"),
            **signature_field(threshold=1, perRole={"engineering": 1}, **ANY_OF),
        ),
        spec(
            authority_for("release", role="engineering"),
            authority_for("ci", role="engineering"),
            **signature_field(threshold=1, perRole={"engineering": 1}, **ANY_OF),
        ),
        ("Deny", "Allow"),
        "RoleNotMet",
    ),
    "authorities.keys": FieldCase(spec(), spec({"name": "release", "keys": [key("next")]}), ("Allow", "Deny"), "WrongKey"),
    "authorities.keys.pem": FieldCase(
        spec({"name": "release", "keys": [key("old", name="k")]}),
        spec({"name": "release", "keys": [key(name="k")]}),
        ("Deny", "Allow"),
        "WrongKey",
    ),
    "authorities.keys.notBefore": FieldCase(
        spec(authority_of(key(notBefore=at(-3600)))), spec(authority_of(key(notBefore=at(3600)))), ("Allow", "Deny"), OUTSIDE
    ),
    "authorities.keys.notAfter": FieldCase(
        spec(authority_of(key(notAfter=at(3600)))), spec(authority_of(key(notAfter=at(-3600)))), ("Allow", "Deny"), OUTSIDE
    ),
    "authorities.openpgp.keyring.armored": FieldCase(
        spec({"name": "vendor", "openpgp": {"keyring": {"armored": openpgp.armored(openpgp.openpgp_key("old"))}}}),
        spec({"name": "vendor", "openpgp": {"keyring": {"armored": openpgp.armored(openpgp.openpgp_key())}}}),
        ("Deny", "Allow"),
        "WrongKey",
        (openpgp.claim_signature(openpgp.openpgp_key(), name=f"{IMAGE_NAME}:latest"),),
    ),
    "authorities.x509.level": FieldCase(
        pki(level="Strict"), pki(level="Permissive"), ("Deny", "Warn"), "SignatureExpired", (notary(expiry=NOW - 60),)
    ),
    "authorities.x509.identities": FieldCase(
        pki(), pki(identities=[f"{ACME}, CN=other"]), ("Allow", "Deny"), "WrongSubject", (notary(),)
    ),
    "authorities.x509.revocation": FieldCase(
        pki(),
        pki(revocation="Skip"),
        ("Deny", "Allow"),
        "RevocationUnknown",
        (notary(certificates.signer(ocsp=("https://nobody.example/",))),),
    ),
    "authorities.x509.verifyTimestamp": FieldCase(
        pki(stores={"ca": ANCHOR, "tsa": pem(CLOCK.root)}),
        pki(stores={"ca": ANCHOR, "tsa": pem(CLOCK.root)}, verifyTimestamp="AfterCertExpiry"),
        ("Deny", "Allow"),
        "TimeNotProven",
        (notary(),),
    ),
    "authorities.x509.stores.ca": FieldCase(
        pki(stores={"signingAuthority": ANCHOR}),
        pki(stores={"signingAuthority": ANCHOR, "ca": ANCHOR}),
        ("Deny", "Allow"),
        "CertificateUntrusted",
        (notary(),),
    ),
    "authorities.x509.stores.ca.pem": FieldCase(
        pki(stores={"ca": pem(certificates.root("Evil"))}), pki(), ("Deny", "Allow"), "CertificateUntrusted", (notary(),)
    ),
    "authorities.x509.stores.signingAuthority": FieldCase(
        pki(),
        pki(stores={"ca": ANCHOR, "signingAuthority": ANCHOR}),
        ("Deny", "Allow"),
        "CertificateUntrusted",
        (BY_AUTHORITY,),
    ),
    "authorities.x509.stores.signingAuthority.pem": FieldCase(
        pki(stores={"signingAuthority": pem(certificates.root("Evil"))}),
        pki(stores={"signingAuthority": ANCHOR}),
        ("Deny", "Allow"),
        "CertificateUntrusted",
        (BY_AUTHORITY,),
    ),
    "authorities.x509.stores.tsa": FieldCase(
        pki(),
        pki(stores={"ca": ANCHOR, "tsa": pem(CLOCK.root)}),
        ("Deny", "Allow"),
        "OutsideValidity",
        (STAMPED,),
    ),
    "authorities.x509.stores.tsa.pem": FieldCase(
        pki(stores={"ca": ANCHOR, "tsa": pem(TimestampAuthority("other clock").root)}),
        pki(stores={"ca": ANCHOR, "tsa": pem(CLOCK.root)}),
        ("Deny", "Allow"),
        "TimestampUntrusted",
        (STAMPED,),
    ),
    "authorities.transparencyLog": FieldCase(
        keyless_spec(), keyless_spec(transparencyLog="Optional"), ("Deny", "Allow"), "LogRequired", UNLOGGED
    ),
    "authorities.trustRoot": FieldCase(
        spec(), spec(authority_for(trustRoot="private")), ("Allow", "Deny"), "LogEntryMismatch", (logged_elsewhere(),)
    ),
    "authorities.keyless.trustRoot": FieldCase(
        keyless_spec("spare"), keyless_spec("private"), ("Deny", "Allow"), "LogUntrusted", BY_CI
    ),
    "authorities.keyless.identities": FieldCase(
        keyless_spec("private", identity(subject={"exact": "jane@example.com"})),
        keyless_spec("private", identity(subject={"exact": "jane@example.com"}), identity()),
        ("Deny", "Allow"),
        "WrongSubject",
        BY_CI,
    ),
    "authorities.keyless.identities.issuer.exact": FieldCase(
        issuer("exact", f"{ISSUER}/"), issuer("exact", ISSUER), ("Deny", "Allow"), "WrongIssuer", BY_CI
    ),
    "authorities.keyless.identities.issuer.glob": FieldCase(
        issuer("glob", "https://*.actions.githubusercontent.com"),
        issuer("glob", "https://other.*"),
        ("Allow", "Deny"),
        "WrongIssuer",
        BY_CI,
    ),
    "authorities.keyless.identities.issuer.regex": FieldCase(
        issuer("regex", "https://token.*"), issuer("regex", "token.*"), ("Allow", "Deny"), "WrongIssuer", BY_CI
    ),
    "authorities.keyless.identities.subject.exact": FieldCase(
        subject("exact", SUBJECT), subject("exact", SUBJECT[:-1]), ("Allow", "Deny"), "WrongSubject", BY_CI
    ),
    "authorities.keyless.identities.subject.glob": FieldCase(
        subject("glob", "https://github.com/acme/shop/.github/workflows/*@refs/heads/main"),
        subject("glob", "https://github.com/acme/*@refs/heads/main"),
        ("Allow", "Deny"),
        "WrongSubject",
        BY_CI,
    ),
    "authorities.keyless.identities.subject.regex": FieldCase(
        subject("regex", "https://github[.]com/acme/.*"),
        subject("regex", "github[.]com/acme/.*"),
        ("Allow", "Deny"),
        "WrongSubject",
        BY_CI,
    ),
    "authorities.keyless.identities.claims": FieldCase(
        keyless_spec("private", identity(claims=FROM)),
        keyless_spec("private", identity(claims={**FROM, "sourceRepositoryRef": "refs/heads/main"})),
        ("Allow", "Deny"),
        "WrongClaim",
        BY_CI,
    ),
    "authorities.keyless.identities.claimPatterns.name": claim_pattern_case({"regex": ".*"}, {"name": "githubWorkflowRef"}),
    "authorities.keyless.identities.claimPatterns.glob": claim_pattern_case({"glob": "refs/tags/v*"}, {"glob": "refs/*"}),
    "authorities.keyless.identities.claimPatterns.regex": claim_pattern_case(
        {"regex": "refs/tags/v.*"}, {"regex": "tags/v.*"}
    ),
    "authorities.keyless.identities.insecureAnySubject": FieldCase(
        subject("regex", ".*"), subject("regex", ".*", insecureAnySubject=True), ("Deny", "Warn"), "InvalidPolicy", BY_CI
    ),
    "authorities": FieldCase(
        spec(authority_for("release"), **signature_field(of=["release"])),
        spec(authority_for("release", "next"), **signature_field(of=["release"])),
        ("Allow", "Deny"),
        "WrongKey",
    ),
}
