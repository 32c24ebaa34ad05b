"""The steps that add evidence: one for each signer, with the commands of that signer's pipeline."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from controller.base.errors import Clue, Code
from controller.base.model import media_types
from controller.base.model.document_places import StoredAs
from controller.base.model.evidence import Format
from controller.gate.decision.report import DemandedSigner
from controller.messages.causes import Cause
from controller.messages.commands import Command, describes_one_platform, evidence_command, is_private_root
from controller.messages.kinds import Kind
from controller.messages.sentences import EVIDENCE, joined, named, quoted
from controller.messages.signers import Signers, missing_signers
from controller.messages.step import Action, Step, Target
from controller.policy.compile.requirements import SignerKind

_MAX_CAUSES: Final = 32
"""More steps do not fit into a message, and tenants choose the number of their requirements."""
_NEEDED: Final[Mapping[Code, str]] = {
    Code.TOO_OLD: "a new {}",
    Code.SBOM_INCOMPLETE: "a complete {}",
    Code.SUPPLIER_MISSING: "an {} with every supplier",
    Code.LOG_REQUIRED: "a logged {}",
    Code.TIME_NOT_PROVEN: "a timestamped {}",
    Code.SIGNATURE_EXPIRED: "an unexpired {}",
    Code.WRONG_ANNOTATION: "a properly annotated {}",
    Code.NAME_NOT_SIGNED: "a {} of its name",
}
"""How the new evidence must differ from the rejected one."""
_WRONG_SETUP: Final = frozenset(
    {
        Code.OUTSIDE_VALIDITY,
        Code.CERTIFICATE_INVALID,
        Code.CERTIFICATE_UNTRUSTED,
        Code.ROOT_IN_CHAIN,
        Code.SCT_MISSING,
        Code.SCT_INVALID,
        Code.LOG_UNTRUSTED,
        Code.LOG_PROOF_MISSING,
        Code.TIMESTAMP_UNTRUSTED,
        Code.OPINION_UNSUPPORTED,
        Code.WRONG_ALGORITHM,
        Code.UNKNOWN_CRITICAL,
        Code.PLUGIN_REQUIRED,
    }
)
"""The pipeline runs the right command already, so repeating it would give the same result."""
_PLAIN: Final = {"sbom": "an {}", "attestation": "an {}", "provenance": "{}"}
_BUILDX: Final = {"sbom": "--sbom=true", "provenance": "--provenance=builder-id=URL"}
_STORED_AS: Final[Mapping[str, StoredAs]] = {
    Format.SIGNED_INDEX: StoredAs.SIGNED_INDEX,
    Format.SIGNED_MANIFEST: StoredAs.SIGNED_MANIFEST,
}


def pipeline_steps(lacking: Sequence[Cause], target: Target, *, is_signed: bool) -> list[Step]:
    """Return the steps. Causes that one signer can end share a step. `is_signed` says that the image's origin is known."""
    needs = [(signers, cause) for cause in lacking[:_MAX_CAUSES] for signers in missing_signers(cause.result)]
    narrowest_first = {each: {*each.among} for each in sorted(dict(needs), key=lambda each: len(each.among))}
    chosen = {
        signers: next(each for each, names in narrowest_first.items() if each.needed == signers.needed and names <= accepted)
        for signers, accepted in narrowest_first.items()
    }
    groups: dict[Signers, list[Cause]] = {}
    for signers, cause in needs:
        groups.setdefault(chosen[signers], []).append(cause)
    names = Counter(map(named, groups))
    steps = []
    for signers, causes in groups.items():
        # Two policies may use one name for different keys.
        name = named(signers) + (f" of policy {causes[0].policies[0]}" if names[named(signers)] > 1 else "")
        steps.append(_step(causes, signers, name, target, is_signed=is_signed))
    return steps


def storage(cause: Cause) -> StoredAs:
    """Return how to store a document: as the pipeline does already, or else in the simplest accepted way."""
    used = [_STORED_AS.get(check.format, StoredAs.ATTESTATION) for check in cause.result.checks if check.failing]
    ways = (*used, cause.reason.value_of(Clue.UNSIGNED_HOLDER), StoredAs.ATTESTATION, StoredAs.SIGNED_MANIFEST)
    return next((StoredAs(way) for way in ways if way in cause.result.demand.stored_as), StoredAs.SIGNED_INDEX)


def _step(causes: Sequence[Cause], signers: Signers, name: str, target: Target, *, is_signed: bool) -> Step:
    evidence = joined(list(dict.fromkeys(map(_evidence, causes))))
    # Usually only vendors sign with OpenPGP, so the commands are for another signer if there is one. A private
    # instance comes before the public one, because a mistake then publishes nothing.
    signer = min(signers.among, key=lambda each: (each.kind is SignerKind.OPENPGP, not is_private_root(each.trust_root)))
    commands = _commands(causes, signer, target)
    pipelines = quoted((each.authority for each in signers.among if _commands(causes, each, target) == commands), "or")
    these = "this step" if len(commands) == 1 else "these steps"
    lead = f"The pipeline of {pipelines} needs {these}"
    if target is Target.NEW_IMAGE:
        text = f"the new image needs {evidence} by {name}"
    elif is_signed and all(
        describes_one_platform(each.result.demand) and storage(each) is StoredAs.ATTESTATION for each in causes
    ):
        text = f"have {name} attest {evidence}"
    else:
        kinds = {each.kind if each.result.kind == "signature" and not each.platforms else None for each in causes}
        text = f"use an image with {evidence} by {name}"
        if kinds == {Kind.FURTHER_SIGNATURE}:
            text = f"deploy it after it has been approved and signed by {name}"
        elif kinds <= {Kind.MISSING, Kind.OTHER_KEY}:
            text = f"use an image signed by {name}"
        lead = f"If your pipeline signs as {pipelines}, it needs {these}"
        lead += "" if kinds == {Kind.FURTHER_SIGNATURE} else " for what it builds"
    if _uses_github_action(signer):
        text += ", made with actions/attest and push-to-registry: true"
    elif any(map(_has_wrong_setup, causes)):
        text += ". If that is your pipeline, ask the platform team for the current key or signing setup"
    remarks = _remarks(commands, signer, target)
    requirements = tuple(name for cause in causes for name in cause.requirements)
    return Step(Action.SIGN, target, text, requirements, signers, commands, lead, tuple(remarks))


def _remarks(commands: Sequence[Command], signer: DemandedSigner, target: Target) -> Iterator[str]:
    words = {word for command in commands for word in command.arguments}
    if commands and is_private_root(signer.trust_root):
        yield "keep all flags, or cosign uses the public Sigstore; the platform team has their values"
    if "PREDICATE" in words:
        yield "PREDICATE is the file that the builder or the review writes, never one written by hand"
    if (platform := f"PLATFORM_OF_{target.value}") in words:
        yield f"{platform} is each platform by its digest, from crane digest --platform"


def _has_wrong_setup(cause: Cause) -> bool:
    return cause.kind is Kind.UNUSABLE_EVIDENCE and cause.root.code in _WRONG_SETUP


def _evidence(cause: Cause) -> str:
    """Describe the evidence that is needed, such as `a new vulnerability scan of each platform`."""
    field, way = cause.result.kind, storage(cause)
    is_invalid = cause.kind in {Kind.UNUSABLE_EVIDENCE, Kind.OTHER_IMAGE, Kind.MISPLACED_SBOM}
    usual = "a valid {}" if is_invalid else _PLAIN.get(field, "a {}")
    text = _NEEDED.get(cause.root.code, usual).format(EVIDENCE.get(field, "signature"))
    if way is StoredAs.SIGNED_INDEX:
        return (
            text + (f" (docker buildx build {_BUILDX[field]})" if field in _BUILDX else "") + " in an index that is signed"
        )
    if _is_for_platforms(cause):
        is_index = cause.platforms or cause.result.coverage.platforms
        text += " of each platform" if is_index else " (one per platform, if it has several)"
    if way is StoredAs.SIGNED_MANIFEST:
        wanted = cause.result.demand.predicate_types[0]
        media_type = next((name for name, each in media_types.DOCUMENTS.items() if each == wanted), media_types.IN_TOTO)
        text += f" (oras attach --artifact-type {media_type}) whose digest, which oras prints, is signed"
    return text


def _is_for_platforms(cause: Cause) -> bool:
    """An SBOM or a scan that is attested for an index would describe one platform, but pass for all."""
    return bool(cause.platforms) or (describes_one_platform(cause.result.demand) and not cause.result.coverage.is_single)


def _uses_github_action(signer: DemandedSigner) -> bool:
    return signer.kind is SignerKind.IDENTITY and signer.trust_root == "github"  # cosign cannot use that instance


def _commands(causes: Sequence[Cause], signer: DemandedSigner, target: Target) -> tuple[Command, ...]:
    commands = (
        evidence_command(cause, signer, target.value, for_platforms=_is_for_platforms(cause))
        for cause in causes
        if storage(cause) is StoredAs.ATTESTATION and not _uses_github_action(signer)
        if not _has_wrong_setup(cause) and cause.kind is not Kind.NO_SUPPLIER  # Syft does not know every supplier
    )
    return tuple(dict.fromkeys(commands))
