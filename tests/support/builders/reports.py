"""Reports of decisions, for tests of the output."""

from controller.base.errors import Clue, Code, Reason
from controller.base.model.reference import Digest, Reference
from controller.base.structs import replace
from controller.gate.decision.reasons import summary
from controller.gate.decision.report import (
    Check,
    ContainerImage,
    Coverage,
    Demand,
    DemandedSigner,
    Outcome,
    PolicyResult,
    Report,
    RequirementResult,
    Verdict,
)
from controller.policy.api.field_types import Mode
from controller.policy.compile.compiled import PolicyId
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import SignerKind

CORP = PolicyId("ClusterTrustPolicy", "", "corp")
IMAGE = "registry.example.com/shop/web:1.4"
DIGEST = Digest.of(b"web 1.4")
RELEASE = "key SHA256:ab12cd34ef56…"
INTERN = "key SHA256:9c41aa00bb11…"
WRONG_KEY = Reason(Code.WRONG_KEY, "no trusted key made this signature", RELEASE, f"a signature by {INTERN}")

_TAG = f"registry.example.com/shop/web tag sha256-{DIGEST.hex[:12]}….sig, layer 1"
BY_INTERN = Check("release", RELEASE, _TAG, "cosign signature", reason=WRONG_KEY)
BY_RELEASE = Check("release", RELEASE, f"registry.example.com/shop/web referrer {DIGEST.short}", "sigstore bundle", RELEASE)

SIGNED = RequirementResult("signed", "signature", Outcome.PASS, Effect.IGNORE, None, (BY_RELEASE,))
WRONGLY_SIGNED = RequirementResult(
    "signed",
    "signature",
    Outcome.FAILED,
    Effect.DENY,
    summary(Clue.SAYS_NOT_MET, Code.WRONG_KEY, f"a signature by release ({RELEASE})", f"1, by {INTERN}"),
    (BY_INTERN,),
    demand=Demand((DemandedSigner("release", SignerKind.KEY),)),
)
NO_SBOM = RequirementResult(
    "bill",
    "sbom",
    Outcome.MISSING,
    Effect.WARN,
    summary(Clue.SAYS_MISSING, Code.NO_EVIDENCE, "an SBOM of type https://cyclonedx.org/bom by ci", "none"),
    demand=Demand((DemandedSigner("ci", SignerKind.KEY),), ("https://cyclonedx.org/bom",)),
    coverage=Coverage(is_single=True),
)
UNREACHABLE = Reason(Code.UNREACHABLE, "image: registry.example.com did not respond", found="the connection broke: refused")


def named_image(number: int = 0, image: str = IMAGE) -> ContainerImage:
    return ContainerImage(image, f"/spec/containers/{number}/image", "web" if number == 0 else f"web-{number}")


def policy_result(*requirements: RequirementResult, identity: PolicyId = CORP, mode: Mode = Mode.ENFORCE) -> PolicyResult:
    effect = max((requirement.effect for requirement in requirements), default=Effect.IGNORE)
    worst = max(requirements, key=lambda requirement: requirement.effect)
    return PolicyResult(identity, mode, effect, worst.outcome, requirements)


def failed(reason: Reason, outcome: Outcome = Outcome.FAILED, identity: PolicyId = CORP) -> PolicyResult:
    return PolicyResult(identity, Mode.ENFORCE, Effect.DENY, outcome, reason=reason)


def image_report(verdict: Verdict, *policies: PolicyResult, number: int = 0, image: str = IMAGE) -> Report:
    return Report(named_image(number, image), verdict, Reference.parse(image), DIGEST, policies)


def allowed() -> Report:
    return image_report(Verdict.ALLOW, policy_result(SIGNED))


def refused(number: int = 0, image: str = IMAGE) -> Report:
    return image_report(Verdict.DENY, policy_result(WRONGLY_SIGNED), number=number, image=image)


def warned() -> Report:
    return image_report(Verdict.WARN, policy_result(SIGNED, NO_SBOM))


def undecided() -> Report:
    return replace(image_report(Verdict.DENY, failed(UNREACHABLE, Outcome.UNDECIDED)), digest=None)
