"""The usual next step for every reason code: a sentence for the user, and a command if there is one.

The steps assume a signature by cosign with a key. `requirement_advice.py` adapts them to other requirements and tools.
"""

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from controller.base.errors import Code
from controller.base.structs import replace
from controller.messages.command_arguments import ANY_ANNOTATION

_ALTERNATIVE: Final = re.compile(r",? (?=or, if |or ask )")
"""The space in a step's text before its alternative, as in "do A, or ask B"."""
NEW_IMAGE: Final = "NEW_IMAGE"


class Step(Struct, frozen=True):
    """The next step. `more` is a further sentence.

    In `command`, IMAGE stands for the image with its digest. NEW_IMAGE stands for the next build, and is never replaced.
    `attests_without_command` marks a step that says to attest a document, but has no command for that.
    """

    text: str
    command: str = ""
    more: str = ""
    attests_without_command: bool = False

    @property
    def attests(self) -> bool:
        """Whether it says to attest a document. Its text cannot tell: a name in it may contain that word."""
        return self.attests_without_command or self.command.startswith("cosign attest ")

    def adding(self, sentence: str) -> "Step":
        """Return the step with a further sentence."""
        return replace(self, more=f"{self.more}; {sentence}" if self.more else sentence)

    def command_for(self, image: str) -> str:
        """Return the command with `image` in the place of IMAGE. For cosign and notation, only the last word is replaced."""
        if not self.command.startswith(("cosign ", "notation ")):
            return re.sub(r"\bIMAGE\b", lambda _: image, self.command)
        if self.command.endswith(" IMAGE"):  # an annotation from the policy may contain "IMAGE", too, and must not change
            return self.command.removesuffix("IMAGE") + image
        return self.command

    def split_alternative(self) -> tuple[str, str]:
        """Return the part of the text that the command is for, and the rest: "do A" and "or ask B"."""
        action, *alternative = _ALTERNATIVE.split(self.text, maxsplit=1) if self.command else (self.text,)
        return action, "".join(alternative)

    def __str__(self) -> str:
        action, alternative = self.split_alternative()
        return "; ".join(filter(None, (f"{action}: {self.command}" if self.command else action, alternative, self.more)))


KEEP_TYPE_URI: Final = "keep the URI as the type: with a short name, cosign drops fields such as buildkit_completeness"
COSIGN_SIGN: Final = "cosign sign --key KEY IMAGE"
COSIGN_ATTEST: Final = "cosign attest --key KEY --type TYPE --predicate FILE IMAGE"
ATTEST_NEW_IMAGE: Final = f"cosign attest --key KEY --type TYPE --predicate FILE {NEW_IMAGE}"

TRY_AGAIN: Final = "try again; if it fails again, contact the operators of"
_ASK_REGISTRY: Final = Step(f"{TRY_AGAIN} the registry")
_CORRECT_POLICY: Final = Step(
    "ask the platform team to correct this policy", "kubectl get clustertrustpolicies,trustpolicies -A"
)
CREATE_AGAIN: Final = Step("the stored signature or attestation is malformed: create it again")
REPORT_ERROR: Final = Step("report this error, with the time and the image")
SIGN_DIGEST: Final = Step("sign this digest with a key the policy trusts", COSIGN_SIGN)
SIGN_IN_PIPELINE: Final = Step("sign again, in the pipeline that the policy trusts", "cosign sign IMAGE")
_SIGN_WITH_INSTANCE: Final = Step(
    "sign again with the Sigstore instance of the policy's trustRoot, or ask the platform team to update that root",
    COSIGN_SIGN,
)
_SIGN_WITH_TIME: Final = Step(
    "sign again, with a trusted timestamp",
    COSIGN_SIGN,
    "the signing config needs a timestamp authority; cosign 2: --timestamp-server-url",
)
_SIGN_WITHOUT_PLUGIN: Final = Step("sign again, without the plugin that adds this header", "notation sign IMAGE")
SIGN_AS_IDENTITY: Final = Step(
    "sign in the pipeline that the policy names, from an allowed branch or tag", "cosign sign IMAGE"
)
ATTEST_DIGEST: Final = Step("attest this digest with a key the policy trusts", COSIGN_ATTEST)

_USE_ACCEPTED_BUILDER: Final = Step(
    "build again with a builder that the policy accepts, and attest the new image's provenance", ATTEST_NEW_IMAGE
)
BUILD_FROM_SOURCE: Final = Step(
    "build from the repository and ref in the policy (BuildKit: by Git URL), and attest the new image", ATTEST_NEW_IMAGE
)

USUAL_STEPS: Final[Mapping[Code, Step]] = {
    Code.INVALID_USAGE: Step("correct the command line; see --help"),
    Code.INVALID_REFERENCE: Step("correct the image's name: registry/repository:tag or @sha256:…"),
    Code.INVALID_KEY: Step("use a public key in PEM", "cosign public-key --key KEY"),
    Code.INVALID_POLICY: _CORRECT_POLICY,
    Code.INVALID_SETTINGS: Step("correct the settings file"),
    Code.INVALID_REVIEW: Step("correct the object; if the API server sent it, report this error"),
    Code.INVALID_MANIFEST: Step("correct the manifest"),
    Code.INVALID_FILE: Step("correct the file"),
    Code.UNKNOWN_KIND: Step("ask the platform team to add the pod template of this kind to the setting imagePaths"),
    Code.INVALID_ROOT: Step("ask the platform team to correct this trusted root"),
    Code.NOT_SUPPORTED_YET: Step("ask the platform team to remove this field from the policy, or to update Sigward"),
    Code.NOT_INSTALLED: Step("install the extra that this policy needs, or use a container image that includes it"),
    Code.MALFORMED: CREATE_AGAIN,
    Code.AMBIGUOUS: CREATE_AGAIN,
    Code.LIMIT_EXCEEDED: Step(
        "ask the platform team to raise the limit, or to remove the evidence of untrusted signers and superseded scans"
    ),
    Code.DIGEST_MISMATCH: Step("the registry returned wrong content: contact the operators of the registry"),
    Code.NOT_FOUND: Step(
        "check the name and the tag or digest, and whether the image was pushed",
        more="a registry may drop an image whose last tag has moved, so use a tag that stays",
    ),
    Code.BLOCKED: Step("correct what the registry objects to, or ask the operators of the registry about its rule"),
    Code.SIGNATURE_INVALID: SIGN_DIGEST,
    Code.WRONG_KEY: SIGN_DIGEST,
    Code.WRONG_DIGEST: Step("a signature is valid for a single digest: sign this digest", COSIGN_SIGN),
    Code.WRONG_PREDICATE_TYPE: ATTEST_DIGEST,
    Code.WRONG_PAYLOAD_TYPE: SIGN_DIGEST,
    Code.WRONG_FORMAT: SIGN_DIGEST,
    Code.WRONG_IDENTITY: Step(
        "sign the image under this name, or ask the platform team to add both names to the setting remap"
    ),
    Code.NAME_NOT_SIGNED: Step("sign this digest in a format that contains its name", COSIGN_SIGN),
    Code.WRONG_ANNOTATION: Step(
        "sign with the annotations that the policy requires", f"cosign sign --key KEY {ANY_ANNOTATION} IMAGE"
    ),
    Code.REVOKED: Step("this was revoked: deploy another build, or ask the platform team"),
    Code.LOG_REQUIRED: Step("sign again with an upload to the transparency log", COSIGN_SIGN),
    Code.NO_CERTIFICATE: SIGN_IN_PIPELINE,
    Code.CERTIFICATE_INVALID: SIGN_IN_PIPELINE,
    Code.CERTIFICATE_UNTRUSTED: _SIGN_WITH_INSTANCE,
    Code.ROOT_IN_CHAIN: SIGN_IN_PIPELINE,
    Code.OPINION_DISAGREES: Step(
        "tell the platform team: it may be forged. If it is yours, sign again", "cosign sign IMAGE"
    ),
    Code.OPINION_UNSUPPORTED: Step(
        "sign again as a bundle with a log entry of kind hashedrekord (Rekor 1 also: dsse), "
        "or ask the platform team to set secondOpinion: Report"
    ),
    Code.OUTSIDE_VALIDITY: SIGN_IN_PIPELINE,
    Code.SCT_MISSING: SIGN_IN_PIPELINE,
    Code.SCT_INVALID: _SIGN_WITH_INSTANCE,
    Code.LOG_UNTRUSTED: _SIGN_WITH_INSTANCE,
    Code.LOG_PROOF_MISSING: SIGN_IN_PIPELINE,
    Code.LOG_PROOF_INVALID: SIGN_IN_PIPELINE,
    Code.LOG_ENTRY_MISMATCH: SIGN_IN_PIPELINE,
    Code.CHECKPOINT_INVALID: SIGN_IN_PIPELINE,
    Code.SET_INVALID: SIGN_IN_PIPELINE,
    Code.TIME_NOT_PROVEN: _SIGN_WITH_TIME,
    Code.TIMESTAMP_INVALID: SIGN_IN_PIPELINE,
    Code.TIMESTAMP_UNTRUSTED: _SIGN_WITH_INSTANCE,
    Code.WRONG_ALGORITHM: Step("sign again, with an RSA or ECDSA key that notation supports", "notation sign IMAGE"),
    Code.SIGNATURE_EXPIRED: Step("sign again, with a later --expiry or none", "notation sign IMAGE"),
    Code.UNKNOWN_CRITICAL: _SIGN_WITHOUT_PLUGIN,
    Code.PLUGIN_REQUIRED: _SIGN_WITHOUT_PLUGIN,
    Code.CERTIFICATE_REVOKED: Step("sign again, with a new certificate of a CA the policy trusts", "notation sign IMAGE"),
    Code.REVOCATION_UNKNOWN: Step(f"{TRY_AGAIN} the authority that issued the certificate"),
    Code.WRONG_ISSUER: SIGN_AS_IDENTITY,
    Code.WRONG_SUBJECT: SIGN_AS_IDENTITY,
    Code.WRONG_CLAIM: SIGN_AS_IDENTITY,
    Code.NO_EVIDENCE: SIGN_DIGEST,
    Code.THRESHOLD_NOT_MET: Step("ask another of the named signers to sign this digest", COSIGN_SIGN),
    Code.ROLE_NOT_MET: Step("ask a signer with the missing role to sign this digest", COSIGN_SIGN),
    Code.TOO_OLD: ATTEST_DIGEST,
    Code.TOO_NEW: Step(
        "deploy again at that time, or an older release now; for an urgent fix, ask the platform team for a TrustException"
    ),
    Code.WRONG_CONFIG: Step("build the image again, with a configuration that the rule accepts"),
    Code.WRONG_BUILDER: _USE_ACCEPTED_BUILDER,
    Code.WRONG_BUILD_TYPE: Step(
        "build with a build type that the policy accepts, and attest the provenance", ATTEST_NEW_IMAGE
    ),
    Code.WRONG_SOURCE: BUILD_FROM_SOURCE,
    Code.LEVEL_NOT_MET: _USE_ACCEPTED_BUILDER,
    Code.SBOM_INCOMPLETE: Step("create a complete SBOM of this image, and attest it", COSIGN_ATTEST),
    Code.PACKAGE_DENIED: Step(
        "build without this package, or with a version that is allowed, and attest the new image's SBOM", ATTEST_NEW_IMAGE
    ),
    Code.LICENSE_DENIED: Step("build without packages under this licence, or ask the platform team to allow it"),
    Code.SUPPLIER_MISSING: Step("create an SBOM that names every supplier, and attest it", COSIGN_ATTEST),
    Code.VULNERABLE: Step(
        "update the named packages, build and scan again; if the image is not affected, ask for a signed OpenVEX statement"
    ),
    Code.ADVISORY_MATCH: Step(
        "build without this package (or let the feed ignore a wrong record), and attest the new SBOM",
        ATTEST_NEW_IMAGE,
    ),
    Code.ADVISORY_UNCERTAIN: Step(
        "compare the package with the advisory, and create SBOMs with exact versions and package URLs"
    ),
    Code.IN_GRACE: Step("update the named package before that time, build and scan again"),
    Code.VEX_DROPPED: Step(
        "attest the OpenVEX document again with a higher version: with the statement if it still holds, "
        "or without it so that the finding counts"
    ),
    Code.CONTENT_CONTRADICTS: Step("create the document from the pushed image, and attest it again", COSIGN_ATTEST),
    Code.VALIDATION_FAILED: Step(
        "build an image that meets the rule, and attest it, or ask the signer to correct the statement",
        ATTEST_NEW_IMAGE,
    ),
    Code.EXPRESSION_FAILED: Step(
        "attest a statement with the fields that the rule reads, or ask the platform team to correct the rule",
        COSIGN_ATTEST,
    ),
    Code.OUTVOTED: Step(
        "build the image again without the named finding, and attest the new image's documents", attests_without_command=True
    ),
    Code.DIGEST_NOT_LISTED: Step("deploy a digest that the policy lists, or ask the platform team to list yours"),
    Code.NEW_SIGNER: Step("have a known signer sign the image, or ask the platform team to confirm this signer"),
    Code.UNSIGNED_ALLOWED: Step("sign the image, then remove unsafeAllowUnsigned from the policy"),
    Code.EXCEPTED: Step("correct the cause before the exception expires"),
    Code.ANY_SUBJECT: Step("list the trusted subjects in the policy, then remove insecureAnySubject"),
    Code.NOT_PINNED: Step("try again, or add the digest to the image's name"),
    Code.UNMATCHED: Step("ask the platform team for a ClusterTrustPolicy that matches this image"),
    Code.UNREACHABLE: Step(f"check the registry's name; {TRY_AGAIN} the registry"),
    Code.UNAUTHORIZED: Step("give Sigward a credential that may pull from this repository (imagePullSecret, docker config)"),
    Code.RATE_LIMITED: Step("try again later, or give Sigward a credential with a higher limit"),
    Code.REGISTRY_ERROR: _ASK_REGISTRY,
    Code.CLUSTER_ERROR: Step(f"{TRY_AGAIN} the cluster's API server"),
    Code.CONFLICT: Step(f"{TRY_AGAIN} the cluster's API server"),
    Code.DEADLINE: Step("try again: the lookup continues in the background"),
    Code.ADDRESS_NOT_ALLOWED: Step(
        "if this is an internal registry, ask the platform team to set privateAddress: true for it, or to list its hosts"
    ),
    Code.NAMESPACE_UNKNOWN: Step(f"{TRY_AGAIN} the cluster"),
    Code.POLICIES_UNKNOWN: Step(f"{TRY_AGAIN} Sigward"),
    Code.KEY_UNAVAILABLE: Step("ask the platform team to restore the key that the policy refers to"),
    Code.ROOT_UNAVAILABLE: Step(f"{TRY_AGAIN} the trusted root's mirror"),
    Code.FEED_UNAVAILABLE: Step("correct advisories in the policy, or ask the platform team to create or correct this feed"),
    Code.FEED_STALE: Step(
        "ask the platform team to check this feed and the job that builds it", "kubectl get advisoryfeeds"
    ),
    Code.BUSY: Step("try again in a moment"),
    Code.NOT_RECORDED: Step("record the image again, with this policy", "sigward record IMAGE --policy FILE -o DIR"),
    Code.INTERNAL: REPORT_ERROR,
}
