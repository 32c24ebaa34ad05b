"""Chooses the next step that a user is shown for a failed requirement: a sentence, and often a command (`Step`).

Every reason code has a usual step (`USUAL_STEPS`). This module adapts it to the cause, the kind of requirement and the
signing tool.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from controller.base.errors import Clue, Code, Reason, Trait
from controller.base.structs import replace
from controller.gate.decision.report import Demand
from controller.messages.advice import (
    ATTEST_DIGEST,
    ATTEST_NEW_IMAGE,
    BUILD_FROM_SOURCE,
    COSIGN_ATTEST,
    COSIGN_SIGN,
    CREATE_AGAIN,
    KEEP_TYPE_URI,
    REPORT_ERROR,
    SIGN_AS_IDENTITY,
    SIGN_DIGEST,
    SIGN_IN_PIPELINE,
    USUAL_STEPS,
    Step,
)
from controller.messages.command_arguments import WITH_CERTIFICATE, cosign_type, signing_profile
from controller.policy.api.predicate_types import ALIASES
from controller.policy.compile.requirements import SignerKind
from controller.verify.formats.notation import AWS_SIGNER_PLUGIN


class _StatementDefaults(NamedTuple):
    """The words of a step that attests: its text, and the values of cosign's `--type` and `--predicate`."""

    text: str
    type: str
    file: str


_ADD_REGISTRY: Final = Step("ask the platform team to add this registry to the settings")
_SIGN_WITH_VALID_KEY: Final = Step("sign again, with a key that is valid today", COSIGN_SIGN)
_SIGN_WITH_OPENPGP: Final = Step(
    "sign this digest, under this name, with an OpenPGP key the policy trusts",
    "skopeo copy --sign-by KEY docker://IMAGE docker://IMAGE",
)
_SIGN_COMMANDS: Final = frozenset({COSIGN_SIGN, "cosign sign IMAGE"})
_SIGN_WITH_CERTIFICATE: Final = Step("sign this digest with a certificate that the policy trusts", "notation sign IMAGE")
_SIGN_WITH_TIMESTAMP: Final = Step(
    "sign this digest again, with a timestamp by an authority that the policy trusts",
    "notation sign --timestamp-url URL --timestamp-root-cert FILE IMAGE",
)

_USE_VALIDATIONS: Final = Step(
    "ask the platform team to remove source for this build type, and to check its fields by validations of an attestation"
)
_PROVE_TIME: Final = Step("add a trustRoot to the authority, and sign with a log entry or a timestamp")
_STATEMENTS: Final[Mapping[str, _StatementDefaults]] = {
    "attestation": _StatementDefaults("attest this digest", "TYPE", "FILE"),
    "sbom": _StatementDefaults("attest an SBOM of this digest", "cyclonedx", "sbom.json"),
    "provenance": _StatementDefaults("attest the provenance of this digest", ALIASES["slsaprovenance1"], "provenance.json"),
    "vulnerabilities": _StatementDefaults(
        "scan this digest (Trivy: --format cosign-vuln), and attest the result", "vuln", "scan.json"
    ),
}
"""By the kind of requirement. These are all kinds that need an in-toto statement."""
_CREATE_DOCUMENT_AGAIN: Final[Mapping[str, Step]] = {
    "attestation": Step("create the statement again, and attest it", COSIGN_ATTEST),
    "sbom": Step("create an SBOM in a supported format from this digest, and attest it", COSIGN_ATTEST),
    "provenance": Step(
        "build again with a provenance that names its builder (BuildKit: builder-id), and attest it", ATTEST_NEW_IMAGE
    ),
    "vulnerabilities": Step(
        "scan this digest into a supported report (Trivy: --format cosign-vuln), and attest it", COSIGN_ATTEST
    ),
}
"""For every kind of requirement, the next step if the document cannot be read. Pushing it again does not help."""
_WITHIN_LIMIT: Final = Step(
    "create the document from this digest again, complete but within the limit, and attest it, "
    "or ask the platform team whether the limit can be raised",
    COSIGN_ATTEST,
)
"""The step for a document that exceeds a limit."""
_NAME_LICENSE: Final = Step(
    "use the licence's SPDX identifier in the SBOM, or ask the platform team to set licenses.onUnrecognized: Warn"
)
_ALLOW_EMPTY: Final = Step(
    "if the image holds only a static program, ask the platform team to set sbom.allowEmpty: true; "
    "otherwise create the SBOM from the pushed image, and attest it",
    COSIGN_ATTEST,
)
_TYPE_FLAG: Final = "--type TYPE"
"""In the text of a step, because a warning has no room for the command."""
_OR_TRUST_SIGNER: Final = " or, if this signer is correct, add its key to the policy"

_BUILD_VALID_CONFIG: Final = Step("build and push the image again: its manifest or configuration is not valid")
_CONFIG_STEPS: Final[Mapping[Code, Step]] = {
    Code.MALFORMED: _BUILD_VALID_CONFIG,
    Code.AMBIGUOUS: _BUILD_VALID_CONFIG,
    Code.EXPRESSION_FAILED: Step("add the labels or fields that the rule reads, or ask the platform team to correct it"),
    Code.LIMIT_EXCEEDED: Step("build the image with a smaller configuration, or ask the platform team to raise the limit"),
}
"""Steps for the requirement `config`, where the usual step is about evidence."""
_SIGNATURE_STEPS: Final[Mapping[Code, Step]] = {
    Code.VALIDATION_FAILED: Step(
        "deploy the image under the repository and tag for which it was signed, "
        "or release it from a pipeline that meets the rule"
    ),
    Code.EXPRESSION_FAILED: Step(
        "supply the claims, labels or fields that the rule reads, or ask the platform team to correct the rule"
    ),
}
"""Steps for `signature.validations`. They have no command: signing this digest again may be what the rule prevents."""
_STEPS_BY_KIND: Final = {"config": _CONFIG_STEPS, "signature": _SIGNATURE_STEPS}

_BY_CLUE: Final[Mapping[tuple[Code, Clue], Step]] = {
    (Code.UNREACHABLE, Clue.NEEDS_PLAIN_HTTP): _ADD_REGISTRY,
    (Code.UNREACHABLE, Clue.NEEDS_CA_FILE): _ADD_REGISTRY,
    (Code.UNREACHABLE, Clue.NEEDS_PROXY_SETTING): _ADD_REGISTRY,
    (Code.UNREACHABLE, Clue.CERTIFICATE_STATUS): USUAL_STEPS[Code.REVOCATION_UNKNOWN],
    (Code.UNAUTHORIZED, Clue.NEEDS_TOKEN_REALM): Step("if it is the registry's token service, have it added to tokenRealms"),
    (Code.KEY_UNAVAILABLE, Clue.API_SERVER_FAILED): USUAL_STEPS[Code.CLUSTER_ERROR],
    (Code.TIME_NOT_PROVEN, Clue.NO_TIMESTAMP): _SIGN_WITH_TIMESTAMP,
    # Sigward cannot find the source in provenance of this build type. Building again would give the same build type.
    (Code.WRONG_SOURCE, Clue.UNKNOWN_BUILD_TYPE): _USE_VALIDATIONS,
    (Code.LICENSE_DENIED, Clue.UNRECOGNIZED_LICENSE): _NAME_LICENSE,
}
"""The steps for codes with several causes."""
_KINDS_WITH_PRIVATE_KEY: Final = frozenset({SignerKind.KEY, SignerKind.OPENPGP, SignerKind.CERTIFICATE})
_KINDS_WITHOUT_NOTATION: Final = frozenset({SignerKind.KEY, SignerKind.IDENTITY, SignerKind.OPENPGP})
NO_DEMAND: Final = Demand()


def next_step(reason: Reason, kind: str = "", demand: Demand = NO_DEMAND) -> Step:
    """Return the next step for a reason.

    Args:
        reason: The reason; for a summary, its cause.
        kind: The kind of requirement (`signature`, `attestation`, `sbom`, …); empty without a requirement.
        demand: The evidence that the requirement asks for.
    """
    code = reason.code
    if code in _STEPS_BY_KIND.get(kind, ()):
        return _STEPS_BY_KIND[kind][code]
    for clue, _ in reason.clues:
        if (code, clue) in _BY_CLUE:
            return _BY_CLUE[code, clue]
    if code is Code.KEY_UNAVAILABLE and (chart_value := reason.value_of(Clue.NEEDS_CHART_VALUE)):
        return Step(f"ask the platform team to let Sigward read it (chart value {chart_value})")

    step = USUAL_STEPS.get(code, REPORT_ERROR)
    trusts_identity = SignerKind.IDENTITY in demand.signer_kinds
    keyless = trusts_identity and not demand.signer_kinds & _KINDS_WITH_PRIVATE_KEY
    # This usual step assumes keyless signing.
    if step is SIGN_IN_PIPELINE and SignerKind.KEY in _sufficient_kinds(demand) and not trusts_identity:
        step = _SIGN_WITH_VALID_KEY if code is Code.OUTSIDE_VALIDITY else replace(step, command=COSIGN_SIGN)

    if kind in _STATEMENTS:
        step = _for_statement(reason, step, kind, keyless=keyless)
        signer_flags = "" if keyless else _key_flags(demand)
        return _with_arguments(step, kind, signer_flags, next(iter(demand.predicate_types), ""))
    if step == ATTEST_DIGEST:  # this kind of requirement needs no attestation, only a signature
        step = SIGN_DIGEST
    if kind == "signature":
        return _for_signature(code, step, demand, keyless=keyless)
    return step


def _sufficient_kinds(demand: Demand) -> frozenset[SignerKind]:
    """Return the kinds of signers whose signature alone meets the requirement."""
    return frozenset() if demand.needs_quorum else demand.signer_kinds


def _for_signature(code: Code, step: Step, demand: Demand, *, keyless: bool) -> Step:
    """Adapt the step to the tool of the trusted signers: AWS Signer, OpenPGP, notation, or cosign without a key."""
    if step.command.startswith(("cosign sign ", "notation sign ")) and (profile := signing_profile(demand)):
        command = f"notation sign --plugin {AWS_SIGNER_PLUGIN} --id {profile} IMAGE"
        return Step("sign this digest with a signing profile that the policy names", command)
    sufficient = _sufficient_kinds(demand)
    expects_openpgp = SignerKind.OPENPGP in sufficient and SignerKind.KEY not in sufficient
    needs_new_signature = step.command in _SIGN_COMMANDS or code is Code.SIGNATURE_EXPIRED
    if expects_openpgp and needs_new_signature:
        return _SIGN_WITH_OPENPGP
    signs_with_cosign = step.command.startswith("cosign sign ")
    expects_certificate = SignerKind.CERTIFICATE in sufficient and not sufficient & _KINDS_WITHOUT_NOTATION
    if signs_with_cosign and (expects_certificate or demand.signer_kinds == {SignerKind.CERTIFICATE}):
        return _for_certificate(code, step)
    return _for_cosign(code, step, keyless=keyless)


def _for_certificate(code: Code, step: Step) -> Step:
    """Replace a command of cosign with a key, because the policy trusts X.509 certificates."""
    # The usual texts of these codes fit every tool, so only the command changes.
    if code in {Code.THRESHOLD_NOT_MET, Code.ROLE_NOT_MET, Code.WRONG_ANNOTATION, Code.WRONG_DIGEST}:
        return replace(step, command=_SIGN_WITH_CERTIFICATE.command)
    if code is Code.LOG_REQUIRED:  # notation cannot upload to a transparency log, so this needs cosign
        return replace(step, command=f"cosign sign {WITH_CERTIFICATE} IMAGE")
    about_time = code in {Code.TIMESTAMP_INVALID, Code.TIMESTAMP_UNTRUSTED, Code.TIME_NOT_PROVEN}
    return _SIGN_WITH_TIMESTAMP if about_time else _SIGN_WITH_CERTIFICATE


def _for_cosign(code: Code, step: Step, *, keyless: bool) -> Step:
    if keyless and step == SIGN_DIGEST:
        return SIGN_AS_IDENTITY
    if keyless and step.command.startswith("cosign sign "):
        return replace(step, command=step.command.replace("--key KEY ", ""))
    if code is Code.WRONG_KEY:
        return replace(step, text=step.text + _OR_TRUST_SIGNER)
    return step


def _for_statement(reason: Reason, step: Step, kind: str, *, keyless: bool) -> Step:
    """Adapt the step to a requirement for a statement. Its command still has the placeholders TYPE and FILE."""
    if special := _special_statement_step(reason, kind, keyless=keyless):
        return special
    code = reason.code
    if code is Code.WRONG_DIGEST:  # the document is about another image, so attesting the same file again would be wrong
        return USUAL_STEPS[Code.CONTENT_CONTRADICTS]  # "create the document from the pushed image, …"
    if step is CREATE_AGAIN:
        return _CREATE_DOCUMENT_AGAIN[kind]
    if step in {SIGN_DIGEST, ATTEST_DIGEST}:
        text = _STATEMENTS[kind].text
        text += " as the identity that the policy names" if keyless else " with a key the policy trusts"
        if code is Code.WRONG_KEY and not keyless:
            text += _OR_TRUST_SIGNER
        return Step(text, COSIGN_ATTEST)
    if step.command.startswith(("cosign sign ", "notation sign ")):
        return Step(step.text.replace("sign ", "attest ", 1), COSIGN_ATTEST, step.more)
    return step


def _special_statement_step(reason: Reason, kind: str, *, keyless: bool) -> Step | None:
    """Return the step for a statement if the usual step of the code does not help."""
    if converted_type := reason.value_of(Clue.UNREAD_SBOM_FORMAT):
        text = "create the SBOM of this digest in JSON (syft convert can convert the existing one), and attest it"
        return Step(text, COSIGN_ATTEST.replace("TYPE", converted_type))
    if reason.has(Clue.MISPLACED_SBOM):
        return Step(f"attest an SBOM of this digest in JSON, with cosign attest {_TYPE_FLAG}", COSIGN_ATTEST)
    # Verifying a log entry or a timestamp needs a `trustRoot`. A keyless authority has one already, so it skips this step.
    if reason.has(Clue.AGE_UNPROVEN) and not keyless:
        return _PROVE_TIME
    if reason.code is Code.LIMIT_EXCEEDED and not reason.has(Clue.LIST_LIMIT):
        return _WITHIN_LIMIT
    if reason.code is Code.CONTENT_CONTRADICTS and kind == "provenance":  # only a new build can create new provenance
        return BUILD_FROM_SOURCE
    return _ALLOW_EMPTY if reason.trait is Trait.NO_COMPONENTS else None


def _key_flags(demand: Demand) -> str:
    return f"{WITH_CERTIFICATE} " if demand.signer_kinds == {SignerKind.CERTIFICATE} else "--key KEY "


def _with_arguments(step: Step, kind: str, signer_flags: str, predicate_type: str) -> Step:
    """Put the signer's flags, the type and the file into a command that attests."""
    if not step.command.startswith("cosign attest "):
        return step
    defaults = _STATEMENTS[kind]
    type_name = cosign_type(predicate_type) if predicate_type else defaults.type
    command = step.command.replace("--key KEY ", signer_flags).replace("FILE", defaults.file).replace("TYPE", type_name)
    step = replace(step, text=step.text.replace(_TYPE_FLAG, f"--type {type_name}"))
    if type_name == ALIASES["slsaprovenance1"]:
        return replace(step, command=command).adding(KEEP_TYPE_URI)
    return replace(step, command=command)
