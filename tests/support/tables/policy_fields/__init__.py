"""For every field of a policy, a case in which this field alone changes the verdict."""

from tests.support.tables.policy_fields import authorities, documents, matching, others, references, requirements

CASES = matching.CASES | authorities.CASES | requirements.CASES | references.CASES | documents.CASES | others.CASES

WITHOUT_CASE = {
    "unsafeKeepTag.reason": "is shown in the warning",
    "message": "is shown in the refusal",
    "helpUrl": "is shown in the refusal",
    "match.matchConditions.name": "names the condition for people",
    "require.attestation.validations.message": "is shown in the refusal",
    "require.signature.validations.message": "is shown in the refusal",
    "require.config.validations.message": "is shown in the refusal",
    "authorities.keys.name": "names a key for people",
    "authorities.keyless": "is tested through its fields",
    "authorities.keyless.identities.issuer": "is tested through its fields",
    "authorities.keyless.identities.subject": "is tested through its fields",
    "authorities.keyless.identities.claimPatterns": "is tested through its fields",
    "authorities.openpgp": "is tested through its fields",
    "authorities.openpgp.keyring": "is tested through its fields",
    "authorities.x509": "is tested through its fields",
    "authorities.x509.stores": "is tested through its fields",
    "require.unsafeAllowUnsigned.reason": "is shown in the warning",
    "match": "is tested through its fields",
    "require.sbom.packages": "is tested through its fields",
    "require.sbom.licenses": "is tested through its fields",
    "require.sbom.licenses.ignore.reason": "is a note for people",
    "require.vulnerabilities.ignore.reason": "is a note for people",
}
"""The fields that cannot change a verdict alone, with the reasons."""

KINDS = ("signature", "attestation", "sbom", "provenance", "vulnerabilities", "config", "digests", "unsafeAllowUnsigned")
