"""The checks that AWS Signer's plugin for notation adds to a Notary Project signature. This module does no I/O.

All customers of AWS Signer sign with certificates of the same subject. A signed header names the signing profile, and the
service itself reports revocations. The plugin's checks are in
https://github.com/aws/aws-signer-notation-plugin/blob/d83ff921/internal/verifier/verifier.go.

`notation.py` calls `read_job` and `check_profile` while it verifies a signature. `x509.py` then calls `examine`, first to
learn which request must be sent to AWS Signer, and again with the response.
"""

import hashlib
import math
from datetime import UTC, datetime
from typing import Final
from urllib.parse import quote, urlencode

from msgspec import Struct

from controller.base.errors import Clue, Code, Refused, Undecided
from controller.base.model.verified import AwsSignerRequest
from controller.base.parsing.strict_json import read_object
from controller.verify.formats.notation import AWS_SIGNER_PLUGIN, PLUGIN, SIGNING_AUTHORITY, SignedHeaders, malformed
from controller.verify.pki.chain import Chain
from controller.verify.pki.revocation import ChainStatus, Inquiry

_PROFILE_VERSION: Final = "com.amazonaws.signer.signingProfileVersion"
_JOB: Final = "com.amazonaws.signer.signingJob"
PLUGIN_HEADERS: Final = frozenset({PLUGIN, _PROFILE_VERSION, _JOB})
"""The headers that this module processes."""
_PLATFORM: Final = "Notation-OCI-SHA384-ECDSA"
_MAX_PROFILES_IN_MESSAGE: Final = 2


class SigningJob(Struct, frozen=True):
    """The signed headers of AWS Signer: the ARNs of job and profile version, and the signing time (POSIX seconds)."""

    arn: str
    profile_version: str
    signed_at: float

    @property
    def profile(self) -> str:
        """The ARN of the signing profile, without the version."""
        return self.profile_version.rpartition("/")[0]


def read_job(headers: SignedHeaders) -> SigningJob:
    """Read the signed headers of AWS Signer. They can be forged, so they prove nothing until the chain is trusted.

    Raises:
        Refused: `WrongSubject` for a signature of another signer; `Malformed`.
    """
    plugin = headers.texts.get(PLUGIN)
    if plugin != AWS_SIGNER_PLUGIN or headers.scheme != SIGNING_AUTHORITY or headers.authentic_time is None:
        found = f"scheme {headers.scheme}, plugin {(plugin or 'none')[:80]}"
        raise Refused(Code.WRONG_SUBJECT, "not signed by AWS Signer", expected=f"plugin {AWS_SIGNER_PLUGIN}", found=found)
    for name in (_JOB, _PROFILE_VERSION):
        if not headers.texts.get(name):
            raise malformed("is missing a header of AWS Signer", expected=f"{name} as text")
    return SigningJob(headers.texts[_JOB], headers.texts[_PROFILE_VERSION], headers.authentic_time)


def check_profile(job: SigningJob, trusted_arns: tuple[str, ...]) -> None:
    """Check that the policy names the job's profile, or this version of it.

    Unlike the plugin, this does not ignore case: `ci` and `CI` may be different profiles.

    Raises:
        Refused: `WrongSubject`.
    """
    # The ARN of a version is `arn:aws:signer:REGION:ACCOUNT:/signing-profiles/NAME/VERSION`, and `job.profile` is this
    # without `/VERSION`. So `job.profile` has exactly two slashes if the header is a well-formed ARN of a version.
    is_well_formed = job.profile.count("/") == "/signing-profiles/NAME".count("/")
    is_trusted = job.profile in trusted_arns or job.profile_version in trusted_arns
    if not is_well_formed or not is_trusted:
        expected, found = " or ".join(trusted_arns[:_MAX_PROFILES_IN_MESSAGE]), job.profile_version[:200]
        error = Refused(Code.WRONG_SUBJECT, "signed with another signing profile", expected=expected, found=found)
        raise error.noting(Clue.CERTIFIED_SIGNER, f"the signing profile {found}")


def examine(job: SigningJob, chain: Chain, inquiry: Inquiry) -> ChainStatus:
    """Return the revocation status of the job, its profile and its certificates. As in notation, it replaces OCSP and CRLs.

    `inquiry` holds the responses that the caller has fetched so far. The result has one of three forms:

    - `requests` has the request that the caller must send before it calls again.
    - `unknown` has the error, if the request got no usable response.
    - Both are empty: nothing is revoked. Only in this form does `until` set a time for the next check.

    Call this only for a trusted chain and profile: the request is sent with Sigward's identity.

    Raises:
        Refused: `Revoked`.
    """
    request = status_request(job, chain)
    if inquiry.unanswered((request,)):
        return ChainStatus(requests=(request,), unknown=(), until=math.inf)
    try:
        revoked = _read_response(inquiry.answer(request), inquiry.limits.token_bytes)
    except Undecided as error:
        return ChainStatus(requests=(), unknown=(error,), until=math.inf)
    if revoked:
        # A revoked job or profile is listed by its ARN, and a revoked certificate by a hash that tells a reader nothing.
        names = (entity[:200] if entity.startswith("arn") else "a certificate of the chain" for entity in revoked)
        raise Refused(Code.REVOKED, "AWS Signer has revoked the signature", found=", ".join(dict.fromkeys(names)))
    return ChainStatus(requests=(), unknown=(), until=inquiry.now + inquiry.limits.aws_signer_status_age)


def status_request(job: SigningJob, chain: Chain) -> AwsSignerRequest:
    """Return the call of `GetRevocationStatus`. A certificate is named by its own hash and that of its issuer.

    The root is its own issuer, so its hash is used twice.
    """
    hashes = [hashlib.sha384(certificate.parsed.tbs_certificate_bytes).hexdigest() for certificate in chain]
    query = [
        ("signatureTimestamp", datetime.fromtimestamp(job.signed_at, UTC).isoformat().replace("+00:00", "Z")),
        ("platformId", _PLATFORM),
        ("profileVersionArn", job.profile_version),
        ("jobArn", job.arn),
    ]
    issuer_hashes = [*hashes[1:], hashes[-1]]
    for certificate_hash, issuer_hash in zip(hashes, issuer_hashes, strict=True):
        query.append(("certificateHashes", certificate_hash + issuer_hash))
    region = job.profile.split(":")[3]  # arn:aws:signer:REGION:…
    return AwsSignerRequest(f"aws://signer.{region}/revocations?{urlencode(query, quote_via=quote)}")


def _read_response(response: bytes, limit: int) -> list[str]:
    """Return the revoked entities. A response without the list revokes nothing, as in AWS's plugin."""
    try:
        entities = read_object(response, "the response of AWS Signer", limit=limit).get("revokedEntities")
    except Refused as error:
        raise Undecided(Code.REVOCATION_UNKNOWN, error.reason.message, source="AWS Signer") from None
    if entities is not None and not isinstance(entities, list):
        raise Undecided(Code.REVOCATION_UNKNOWN, "the response of AWS Signer has no valid list", source="AWS Signer")
    return [str(entity) for entity in entities or ()]
