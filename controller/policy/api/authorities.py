"""The `authorities` of a policy: the signers that it trusts.

`Authority`, at the end, is an entry of that list; the pydantic models before it are its parts. They validate only single
fields. `rules.py` checks combinations of fields, such as alternatives that are mutually exclusive.
"""

from pydantic import Field

from controller.policy.api.base import Part
from controller.policy.api.field_types import (
    DataKey,
    Flag,
    Name,
    ObjectName,
    PatternText,
    Pem,
    PemBundle,
    Short,
    SigningProfile,
    Text,
    Time,
    TransparencyLog,
    Url,
)
from controller.verify.authorities.x509_options import Level, Revocation, VerifyTimestamp
from controller.verify.roots.builtin import GITHUB


class DataRef(Part):
    """A reference to text in a Secret or ConfigMap."""

    namespace: Name | None = Field(
        default=None,
        description=(
            "Namespace of the object. Required in cluster-scoped resources. A TrustPolicy can only refer to its own "
            "namespace, which is the default there."
        ),
    )
    name: ObjectName = Field(description="Name of the object.")
    key: DataKey = Field(description="Key in the object's `data` that contains the text.")


class PemSource(Part):
    """Certificates in PEM: exactly one of `pem`, `secretKeyRef` and `configMapKeyRef`."""

    pem: PemBundle | None = Field(default=None, description="The certificates as PEM text.")
    secret_key_ref: DataRef | None = Field(default=None, description="A Secret that contains the certificates.")
    config_map_key_ref: DataRef | None = Field(default=None, description="A ConfigMap that contains the certificates.")


class Key(Part):
    """A public key: exactly one of `pem`, `secretKeyRef`, `configMapKeyRef` and `kms`."""

    name: Name | None = Field(default=None, description="Name of the key in messages. Must be unique within the authority.")
    pem: Pem | None = Field(
        default=None,
        description=(
            "The public key as PEM text (SubjectPublicKeyInfo): ECDSA on P-256, P-384 or P-521, Ed25519, RSA with at least "
            "2048 bits, or ML-DSA."
        ),
    )
    secret_key_ref: DataRef | None = Field(default=None, description="A Secret that contains the public key.")
    config_map_key_ref: DataRef | None = Field(default=None, description="A ConfigMap that contains the public key.")
    kms: Url | None = Field(
        default=None,
        description=(
            "A key in a key management service, named as for cosign: `awskms://`, `gcpkms://`, `azurekms://`, "
            "`hashivault://` or `openbao://`. Its public key is refreshed in the background, and is not trusted while it "
            "is disabled. `hashivault://KEY/*` and `openbao://KEY/*` trust all versions. Not in a TrustPolicy."
        ),
    )
    not_before: Time | None = Field(
        default=None,
        description=(
            "Start of the key's use. Signatures with an earlier proven time are not accepted. Without a proven time, the "
            "current time is compared. By default there is no start."
        ),
    )
    not_after: Time | None = Field(
        default=None,
        description=(
            "End of the key's use. Signatures with a later proven time are not accepted. Without a proven time, the current "
            "time is compared. By default there is no end."
        ),
    )


class ValuePattern(Part):
    """A value to compare with: exactly one of `exact`, `glob` and `regex`. The whole value must match."""

    exact: Url | None = Field(default=None, description="The exact value.")
    glob: PatternText | None = Field(
        default=None, description="A pattern, in which `*` matches any text without `/` and `@`."
    )
    regex: PatternText | None = Field(default=None, description="An RE2 expression, which must match the whole value.")


class ClaimPattern(Part):
    """A pattern for a claim of the certificate: exactly one of `glob` and `regex`. The whole value must match."""

    name: Short = Field(description="The claim, by Fulcio's documented name.")
    glob: PatternText | None = Field(
        default=None, description="A pattern, in which `*` matches any text without `/` and `@`."
    )
    regex: PatternText | None = Field(default=None, description="An RE2 expression, which must match the whole value.")


class Identity(Part):
    """A keyless identity: the issuer and subject in the signer's certificate."""

    issuer: ValuePattern = Field(description="The OIDC issuer that authenticated the signer.")
    subject: ValuePattern = Field(
        description="The subject: the URI, email address, DNS name or otherName of the certificate."
    )
    claims: dict[Short, Text] = Field(
        default_factory=dict,
        max_length=32,
        description="Additional values that the certificate must contain, by Fulcio's documented names. Compared exactly.",
    )
    claim_patterns: tuple[ClaimPattern, ...] | None = Field(
        default=None,
        max_length=8,
        description="Claims that must match a pattern. The certificate must meet all of them, and all of `claims`.",
    )
    insecure_any_subject: Flag = Field(
        default=False,
        description=(
            "Allow a subject pattern that matches every user of the issuer. Such a pattern is an error otherwise. Each use "
            "causes a warning."
        ),
    )


class Keyless(Part):
    """Identities that a Sigstore instance certified at the time of signing."""

    trust_root: ObjectName = Field(
        description="Trusted root of the Sigstore instance: `public-good`, `github`, or the name of a TrustRoot."
    )
    identities: tuple[Identity, ...] = Field(
        min_length=1, max_length=32, description="Trusted identities. A signature by one of them is enough."
    )


class Stores(Part):
    """The trust stores of the Notary Project. At least one of `ca` and `signingAuthority` is required."""

    ca: PemSource | None = Field(default=None, description="Trust anchors of signing certificates.")
    signing_authority: PemSource | None = Field(
        default=None,
        description="Trust anchors of signing authorities. The signing time that such an authority states is trusted, too.",
    )
    tsa: PemSource | None = Field(
        default=None,
        description=(
            "Trust anchors of timestamp authorities. With this store, a Notary Project signature needs a timestamp (see "
            "`verifyTimestamp`). Without it, the timestamps of these signatures are ignored."
        ),
    )


class X509(Part):
    """Certificates under your own trust anchors, for Notary Project signatures and for cosign with a company's PKI."""

    level: Level = Field(
        default=Level.STRICT,
        description=(
            "Strictness of the checks. `Strict` enforces all of them. `Permissive` only reports expired certificates, "
            "invalid validity periods and invalid timestamps. `Audit` also only reports untrusted signers, and is an error "
            "if the policy's mode is Enforce."
        ),
    )
    stores: Stores = Field(description="The trust anchors. At least one of `ca` and `signingAuthority` is required.")
    identities: tuple[Text, ...] | None = Field(
        default=None,
        min_length=1,
        max_length=32,
        description=(
            "Subjects of trusted certificates. Each needs at least C and O. A certificate matches if it has all "
            "attributes of one subject. Required without `signingProfiles`."
        ),
    )
    signing_profiles: tuple[SigningProfile, ...] | None = Field(
        default=None,
        min_length=1,
        max_length=32,
        description=(
            "Instead of `identities`: ARNs of trusted signing profiles of AWS Signer, or of their versions. "
            "`stores.signingAuthority` must have the root certificate of AWS Signer. The revocation check asks AWS Signer, "
            "with Sigward's AWS identity. Not in a TrustPolicy."
        ),
    )
    revocation: Revocation | None = Field(
        default=None,
        description=(
            "Effect of the revocation check. `Strict` refuses revoked certificates and certificates with an unknown status. "
            "`Soft` refuses only revoked ones. `Skip` makes no check. The default is Strict at level Strict; at other "
            "levels the result is only reported. Only hosts in the setting `revocationHosts` are contacted."
        ),
    )
    verify_timestamp: VerifyTimestamp | None = Field(
        default=None,
        description=(
            "When a Notary Project signature needs a timestamp by an authority in `stores.tsa`: `Always`, or "
            "`AfterCertExpiry` (only if a certificate of its chain has expired). The default is Always."
        ),
    )


class Keyring(Part):
    """OpenPGP public keys: exactly one of `armored`, `secretKeyRef` and `configMapKeyRef`."""

    armored: PemBundle | None = Field(default=None, description="The key ring as ASCII-armored text.")
    secret_key_ref: DataRef | None = Field(default=None, description="A Secret that contains the key ring.")
    config_map_key_ref: DataRef | None = Field(default=None, description="A ConfigMap that contains the key ring.")


class OpenPgp(Part):
    """OpenPGP keys, for signatures by podman and skopeo (simple signing)."""

    keyring: Keyring = Field(description="The trusted public keys.")


class Authority(Part):
    """A trusted signer: exactly one of `keys`, `keyless`, `x509` and `openpgp`."""

    name: Name = Field(description="Name of the authority, for `of` in requirements. Must be unique within the policy.")
    role: Name | None = Field(
        default=None, description="Role of the authority, for `perRole` in signature requirements. By default it has none."
    )
    keys: tuple[Key, ...] | None = Field(
        default=None, min_length=1, max_length=32, description="Trusted public keys. A signature by one of them is enough."
    )
    keyless: Keyless | None = Field(default=None, description="Trusted identities that a Sigstore instance certifies.")
    x509: X509 | None = Field(default=None, description="Trusted certificates under your own trust anchors.")
    openpgp: OpenPgp | None = Field(
        default=None, description="Trusted OpenPGP keys. They can sign images and manifests, but not attestations."
    )
    trust_root: ObjectName | None = Field(
        default=None,
        description=(
            "Only for `keys` and `x509`: the trusted root whose transparency logs and timestamp authorities are trusted for "
            "cosign signatures (`public-good`, `github`, or the name of a TrustRoot). By default there is none, and log "
            "entries are ignored."
        ),
    )
    transparency_log: TransparencyLog | None = Field(
        default=None,
        description=(
            "`Required`: a signature needs an entry in a transparency log of the trusted root, and a proof of its time. "
            "`Optional`: it does not. The default is Required for `keyless`, and Optional for `keys`, `x509` and the "
            "root `github`, which has no log."
        ),
    )

    @property
    def log_required(self) -> bool:
        """Whether a signature needs a log entry.

        Without `transparencyLog`, only a keyless authority needs an entry, unless its root is `github`, which has no log.
        The test compares the root's name, and does not ask whether the root has logs: a root from which the logs were
        removed must not turn the requirement off.

        The default is computed here and is not in the CRD, so the API server never writes it into a stored policy.
        """
        if self.transparency_log is None:
            return self.keyless is not None and self.keyless.trust_root != GITHUB
        return self.transparency_log is TransparencyLog.REQUIRED
