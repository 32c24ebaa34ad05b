"""Chooses the next step that a user is shown for a failed requirement: a sentence, and often a command (`Step`).

Every reason code has a usual step (`USUAL_STEPS`). This module adapts it to the cause, the kind of requirement and the
signing tool.

The tool is recognised by the descriptions of the trusted signers. `Reason.expected` has them in parentheses, and the
argument `authorities` has one per line. They begin with:

- "key SHA256:…" for cosign with a key, and "identity …" for keyless cosign;
- "C=…" or "anybody under CA" for X.509 certificates, usually with notation;
- "OpenPGP key …" for skopeo.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from controller.base.errors import API_SERVER, Code
from controller.base.structs import replace
from controller.policy.api.predicate_types import ALIASES
from controller.policy.predicates.markers import ALLOW_EMPTY, IN_JSON, ONLY_RECOGNIZED, UNKNOWN_BUILD_TYPE, UNPROVEN
from controller.report.advice import (
    ATTEST_DIGEST,
    ATTEST_NEW_IMAGE,
    BUILD_FROM_SOURCE,
    COSIGN_ATTEST,
    COSIGN_SIGN,
    CREATE_AGAIN,
    REPORT_ERROR,
    SIGN_AS_IDENTITY,
    SIGN_DIGEST,
    SIGN_IN_PIPELINE,
    USUAL_STEPS,
    Step,
)
from controller.report.command_arguments import WITH_CERTIFICATE, are_certificates, cosign_type, signing_profile
from controller.verify.formats.notation import AWS_SIGNER_PLUGIN


class _StatementDefaults(NamedTuple):
    """The words of a step that attests: its text, and the values of cosign's `--type` and `--predicate`."""

    text: str
    type: str
    file: str


_ADD_REGISTRY: Final = Step("ask the platform team to add this registry to the settings")
_ALLOW_READING: Final = Step("ask the platform team to let Sigward read it (chart value rbac.secrets)")
_ALLOW_CONFIG_MAPS: Final = Step("ask the platform team to let Sigward read it (chart value rbac.configMaps)")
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
_CERTIFICATE_SIGNER: Final = re.compile(r"\((?:anybody under |(?:CN|OU|O|L|ST|C)=)")
_OTHER_SIGNERS: Final = ("(key ", "(identity ", "(OpenPGP key ")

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
_LIMITS_OF_LISTS: Final = re.compile(r"PerImage|PerDocument|limits\.(?:referrer|manifestBytes|platformsPerIndex)")
"""The names of limits that a shorter document does not help with, such as the number of attestations per image."""
_KEEP_TYPE_URI: Final = "keep the URI as the type: with a short name, cosign drops members such as buildkit_completeness"
_NAME_LICENSE: Final = Step(
    "use the licence's SPDX identifier in the SBOM, or ask the platform team to set licenses.onUnrecognized: Warn"
)
_ALLOW_EMPTY: Final = Step(
    "if the image holds only a static program, ask the platform team to set sbom.allowEmpty: true; "
    "otherwise create the SBOM from the pushed image, and attest it",
    COSIGN_ATTEST,
)
_BY_EXPECTED: Final = {
    (Code.LICENSE_DENIED, ONLY_RECOGNIZED): _NAME_LICENSE,
    (Code.SBOM_INCOMPLETE, ALLOW_EMPTY): _ALLOW_EMPTY,
}
"""Steps for statements, by the code and the exact text of `Reason.expected`."""
_PREDICATE_TYPE: Final = re.compile(r" of type (\S+) (?:by|or) ")
_IDENTITY_SIGNER: Final = re.compile(r"(?:^|[(\n])identity ")
_KEY_SIGNER: Final = re.compile(r"(?:^|[(\n])(?:key |OpenPGP key |C=|anybody under )")
_OR_TRUST_SIGNER: Final = " or, if this signer is correct, add its key to the policy"

_BUILD_VALID_CONFIG: Final = Step("build and push the image again: its manifest or configuration is not valid")
_CONFIG_STEPS: Final[Mapping[Code, Step]] = {
    Code.MALFORMED: _BUILD_VALID_CONFIG,
    Code.AMBIGUOUS: _BUILD_VALID_CONFIG,
    Code.EXPRESSION_FAILED: Step("add the labels or fields that the rule reads, or ask the platform team to correct it"),
    Code.LIMIT_EXCEEDED: Step("build the image with a smaller configuration, or ask the platform team to raise the limit"),
}
"""Steps for the requirement `config`, where the usual step is about evidence."""

_BY_WORDS: Final = (
    (Code.UNREACHABLE, "in the settings", _ADD_REGISTRY),  # the registry answered, but needs other settings
    (Code.UNREACHABLE, "the status of a certificate", USUAL_STEPS[Code.REVOCATION_UNKNOWN]),
    (Code.UNAUTHORIZED, ".tokenRealms", Step("if it is the registry's token service, have it added to tokenRealms")),
    (Code.KEY_UNAVAILABLE, "rbac.secrets", _ALLOW_READING),
    (Code.KEY_UNAVAILABLE, "rbac.configMaps", _ALLOW_CONFIG_MAPS),
    (Code.KEY_UNAVAILABLE, API_SERVER, USUAL_STEPS[Code.CLUSTER_ERROR]),
)
"""For codes with several causes: the code, words in `expected` or `found` that reveal the cause, and the step for it."""


def next_step(
    code: Code, kind: str = "", expected: str = "", found: str = "", authorities: str = "", *, predicate_type: str = ""
) -> Step:
    """Return the next step for a reason.

    Args:
        code: The reason code.
        kind: The kind of requirement (`signature`, `attestation`, `sbom`, …); empty without a requirement.
        expected: `Reason.expected`. It tells the signing tool (OpenPGP, certificates), and whether a setting is missing.
        found: `Reason.found`.
        authorities: Descriptions of the authorities, one per line.
        predicate_type: The type of statement that the policy requires.
    """
    if kind == "config" and code in _CONFIG_STEPS:
        return _CONFIG_STEPS[code]
    for special_code, words, special_step in _BY_WORDS:
        if code is special_code and (words in expected or words in found):
            return special_step
    # This step has a command of notation. The text `UNPROVEN` also contains "no timestamp", but is about cosign.
    if code is Code.TIME_NOT_PROVEN and "no timestamp" in found and found != UNPROVEN:
        return _SIGN_WITH_TIMESTAMP

    step = USUAL_STEPS.get(code, REPORT_ERROR)
    signers = f"{expected}\n{authorities}"
    trusts_identity = bool(_IDENTITY_SIGNER.search(signers))
    keyless = trusts_identity and not _KEY_SIGNER.search(signers)
    if step is SIGN_IN_PIPELINE and "(key " in expected and not trusts_identity:  # this usual step assumes keyless signing
        step = _SIGN_WITH_VALID_KEY if code is Code.OUTSIDE_VALIDITY else replace(step, command=COSIGN_SIGN)

    if kind in _STATEMENTS:
        step = _for_statement(code, step, kind, expected, found, keyless=keyless)
        signer_flags = "" if keyless else _key_flags(authorities)
        return _with_arguments(step, kind, signer_flags, predicate_type or _expected_predicate_type(expected))
    if step == ATTEST_DIGEST:  # this kind of requirement needs no attestation, only a signature
        step = SIGN_DIGEST
    if kind == "signature":
        return _for_signature(code, step, expected, authorities, keyless=keyless)
    return step


def _for_signature(code: Code, step: Step, expected: str, authorities: str, *, keyless: bool) -> Step:
    """Adapt the step to the tool of the trusted signers: AWS Signer, OpenPGP, notation, or cosign without a key."""
    if step.command.startswith(("cosign sign ", "notation sign ")) and (profile := signing_profile(authorities)):
        command = f"notation sign --plugin {AWS_SIGNER_PLUGIN} --id {profile} IMAGE"
        return Step("sign this digest with a signing profile that the policy names", command)
    expects_openpgp = "OpenPGP key" in expected and "key SHA256:" not in expected  # the latter is a key of cosign
    needs_new_signature = step.command in _SIGN_COMMANDS or code is Code.SIGNATURE_EXPIRED
    if expects_openpgp and needs_new_signature:
        return _SIGN_WITH_OPENPGP
    signs_with_cosign = step.command.startswith("cosign sign ")
    expects_certificate = _CERTIFICATE_SIGNER.search(expected) and not any(other in expected for other in _OTHER_SIGNERS)
    if signs_with_cosign and (expects_certificate or are_certificates(authorities)):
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


def _for_statement(code: Code, step: Step, kind: str, expected: str, found: str, *, keyless: bool) -> Step:
    """Adapt the step to a requirement for a statement. Its command still has the placeholders TYPE and FILE."""
    if special := _special_statement_step(code, kind, expected, found, keyless=keyless):
        return special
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


def _special_statement_step(code: Code, kind: str, expected: str, found: str, *, keyless: bool) -> Step | None:
    """Return the step for a statement if the usual step of the code does not help."""
    if expected == IN_JSON:  # the SBOM is in a format that Sigward does not read; `found` names that format
        name = "spdxjson" if found.startswith("SPDX") else "cyclonedx"
        text = "create the SBOM of this digest in JSON (syft convert can convert the existing one), and attest it"
        return Step(text, COSIGN_ATTEST.replace("TYPE", name))
    # Verifying a log entry or a timestamp needs a `trustRoot`. A keyless authority has one already, so it skips this step.
    if code is Code.TIME_NOT_PROVEN and found in {UNPROVEN, ""} and not keyless:
        return _PROVE_TIME
    # Sigward cannot find the source in provenance of this build type. Building again would give the same build type.
    if code is Code.WRONG_SOURCE and UNKNOWN_BUILD_TYPE in found:
        return _USE_VALIDATIONS
    if code is Code.LIMIT_EXCEEDED and not _LIMITS_OF_LISTS.search(f"{expected} {found}"):
        return _WITHIN_LIMIT
    if code is Code.CONTENT_CONTRADICTS and kind == "provenance":  # only a new build can create new provenance
        return BUILD_FROM_SOURCE
    return _BY_EXPECTED.get((code, expected))


def _key_flags(authorities: str) -> str:
    return f"{WITH_CERTIFICATE} " if are_certificates(authorities) else "--key KEY "


def _expected_predicate_type(expected: str) -> str:
    """Return TYPE from a text such as "an attestation of type TYPE by …"; empty if the text names no type."""
    match = _PREDICATE_TYPE.search(expected)
    return match[1] if match else ""


def _with_arguments(step: Step, kind: str, signer_flags: str, predicate_type: str) -> Step:
    """Put the signer's flags, the type and the file into a command that attests."""
    if not step.command.startswith("cosign attest "):
        return step
    defaults = _STATEMENTS[kind]
    type_name = cosign_type(predicate_type) if predicate_type else defaults.type
    command = step.command.replace("--key KEY ", signer_flags).replace("FILE", defaults.file).replace("TYPE", type_name)
    if type_name == ALIASES["slsaprovenance1"]:
        return replace(step, command=command).adding(_KEEP_TYPE_URI)
    return replace(step, command=command)
