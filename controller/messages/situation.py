"""Adapts the advice for a failed requirement to the image's platforms, its signing tool, and its other failures.

The advice is a `Step`: a text that tells the user what to do next, and often a command. The first version of a step depends
only on the requirement's `Reason` (its error). `findings.py` then passes the step through `Situation.adapt`. For example,
"attest an SBOM of this digest" becomes "build again without the image's fault; then attest an SBOM of the new image" if
another requirement rejects the image for a vulnerability. A "fault" is such a defect of the image itself (`new_image.py`).

A *document* is content such as an SBOM or a scan. A *statement* is an attestation with such a document.
"""

import re
from typing import Final, Self

from msgspec import Struct

from controller.base.errors import Clue, Code
from controller.base.model.document_places import StoredAs
from controller.base.model.evidence import Format
from controller.base.structs import replace
from controller.gate.decision.report import Check, Demand, Report, RequirementResult
from controller.messages.advice import NEW_IMAGE, Step
from controller.messages.command_arguments import WITH_CERTIFICATE, with_annotations
from controller.messages.copy_advice import converted_image_step, copy_hint
from controller.messages.document_commands import with_creation
from controller.messages.new_image import has_image_fault, needs_new_image
from controller.messages.platform_advice import PlatformSituation
from controller.messages.sigstore_instance import NO_SIGNING_CONFIG, TIMESTAMP_SERVER, for_instance
from controller.messages.storage_advice import demand_of, for_storage, with_stored_as_hint
from controller.policy.compile.requirements import SignerKind
from controller.registry.absence import image_of

_MIRROR_HINT: Final = (
    "for a mirrored image, copy its signatures too (referrers: oras cp -r, tags: crane copy), or ask for the setting remap"
)
_MIRROR_HINT_FOR_SIGNED_NAME: Final = "for a mirrored image, ask for the setting remap: its signatures name the original"
_SIGN_NAME_FLAGS: Final = f"--new-bundle-format=false {NO_SIGNING_CONFIG}"
"""The flags with which cosign 3 signs the name of the image, as cosign 2 does by default."""
_OLD_COSIGN: Final = "cosign before 2.6 signs the name without the flags that are set to false"
"""Follows a command with `_SIGN_NAME_FLAGS`: users of an older cosign can leave these flags out."""
_REMOVE: Final = "with select: All, its signer must then also delete the failing attestation from the registry"
_ONLY_NEW_IMAGE: Final = "with select: All, the failing attestation stays with this digest, so only a new image helps"
_REMOVE_SHARED: Final = (
    "the failing attestation names no platform, so these documents do not replace it: "
    "only when every platform has its own, its signer must delete it from the registry"
)
"""Follows the advice to attest one document per platform; "these documents" are those new documents."""
_PUSH_TO_REGISTRY: Final = "GitHub needs push-to-registry: true"
_SHOWN_REFERENCES: Final = 2
_TRUST_ISSUER: Final = Step(
    "if this issuer is an intermediate CA of your company, ask the platform team to add it to stores.ca, "
    "because a bundle of cosign may lack it; otherwise get a certificate that the policy trusts"
)
_COSIGN_FORMATS: Final = frozenset({Format.BUNDLE, Format.COSIGN_SIGNATURE, Format.COSIGN_ATTESTATION})
_NOTATION_TIMESTAMP_FLAGS: Final = "--timestamp-url URL --timestamp-root-cert FILE"


class Situation(Struct, frozen=True):
    """The circumstances of a failed requirement.

    Attributes:
        platform: How the failure relates to the platforms of a multi-platform image.
        may_be_copy: Whether the image has no evidence at all, as after `docker push` of an image that was signed elsewhere.
        needs_removal: Whether a failing statement must be deleted, because with `select: All` a passing one does not help.
        failing_statements: The full references of the failing statements.
        needs_new_image: Whether the evidence must be made for the next build, as when any requirement denies for a fault.
        has_image_fault: Whether this requirement itself has found a fault.
        is_cosign_evidence: Whether there is evidence, and all of it has a format of cosign.
        lacks_issuer: Whether a bundle has a company's certificate that does not chain to the policy's CAs.
        demand: The evidence that the requirement asks for. With `needs_name`, a signature must contain the image's name.
        needed_stored_as: The entry of `storedAs` with which an existing document would count; usually empty.
        copy_hint: A sentence about the settings for copies and mirrors; usually empty.
        is_missing: Whether the registry has no evidence for the requirement.
        other_image: The step, if the user has meant another image. No evidence must then be made for this one.
    """

    platform: PlatformSituation = PlatformSituation()
    may_be_copy: bool = False
    needs_removal: bool = False
    failing_statements: tuple[str, ...] = ()
    needs_new_image: bool = False
    has_image_fault: bool = False
    is_cosign_evidence: bool = False
    lacks_issuer: bool = False
    demand: Demand = Demand()
    needed_stored_as: str = ""
    copy_hint: str = ""
    is_missing: bool = False
    other_image: Step | None = None

    @classmethod
    def of(cls, report: Report, result: RequirementResult) -> Self:
        """Return the situation of a requirement in a report."""
        reason = result.reason
        has_unused_document = reason is not None and reason.has(Clue.FOUND_UNUSED_DOCUMENT)
        # `NoEvidence` has a `cause` if an attachment exists but is unreadable.
        is_missing = reason is not None and reason.code is Code.NO_EVIDENCE and reason.cause is None
        # `check.failing` is the reference of a failing statement, or empty.
        is_in_index = any(check.failing and check.format == Format.SIGNED_INDEX for check in result.checks)
        has_evidence = any(requirement.checks for policy in report.policies for requirement in policy.requirements)
        is_untrusted = reason is not None and reason.code is Code.CERTIFICATE_UNTRUSTED
        return cls(
            platform=PlatformSituation.of(report, result),
            # If a document exists and does not count, the user must correct that document, and not copy evidence.
            may_be_copy=is_missing and not has_evidence and not has_unused_document,
            needs_removal=result.needs_removal and not is_in_index,  # a part of a signed index cannot be removed
            failing_statements=tuple(dict.fromkeys(check.failing for check in result.checks if check.failing)),
            needs_new_image=needs_new_image(report, result),
            has_image_fault=has_image_fault(result),
            is_cosign_evidence=bool(result.checks) and all(check.format in _COSIGN_FORMATS for check in result.checks),
            lacks_issuer=is_untrusted and any(_lacks_issuer(check, result.demand) for check in result.checks),
            demand=demand_of(result),
            needed_stored_as=reason.value_of(Clue.NEEDS_STORED_AS) if reason else "",
            copy_hint=copy_hint(report, result),
            is_missing=is_missing and not has_unused_document,
            other_image=None if has_evidence else _meant_image(report) or converted_image_step(report),
        )

    def adapt(self, step: Step, *, guesses: bool) -> Step:
        """Return the step that helps in this situation.

        The step is rewritten for the signing tool, for the way in which documents are stored, and for the platforms. Then
        its command gets the flags that the policy needs, and a sentence about deleting or copying evidence may be added.

        With `guesses`, it also has the hints to which nothing points, such as that an unsigned image may be a copy.
        """
        if self.other_image:
            return self.other_image
        step = self._for_tool(step)
        step = for_storage(step, self.demand, is_single=self.platform.is_single_platform)
        step = self.platform.adapt(step, guesses=guesses)
        step = with_stored_as_hint(step, self.demand, self.needed_stored_as)
        command = with_annotations(step.command, self.demand.annotations)
        step = replace(step, command=with_creation(command))
        if self.demand.needs_name and step.command.startswith("cosign sign "):
            command = step.command.replace("cosign sign ", f"cosign sign {_SIGN_NAME_FLAGS} ", 1)
            step = replace(step, command=command).adding(_OLD_COSIGN)
        step = for_instance(step, self.demand.trust_roots)
        needs_attestation = self.is_missing and self.demand.predicate_types and StoredAs.ATTESTATION in self.demand.stored_as
        if needs_attestation and any(signer.is_github_workflow for signer in self.demand.signers):
            step = step.adding(_PUSH_TO_REGISTRY)
        if removal := self._removal_advice(step):
            return step.adding(removal)
        if self.copy_hint:
            return step.adding(self.copy_hint)
        # Copying signatures from the original does not help if a single platform fails, or a new build is needed anyway.
        # `platform_image` is the reference of such a platform, or empty.
        if guesses and self.may_be_copy and not self.platform.platform_image and not self.needs_new_image:
            return step.adding(_MIRROR_HINT_FOR_SIGNED_NAME if self.demand.needs_name else _MIRROR_HINT)
        return step

    def _removal_advice(self, step: Step) -> str:
        """Return the advice to delete the failing statements from the registry; empty if that is not needed.

        Never advise deleting a statement that reports a fault of the image, such as a vulnerability. That would hide the
        fault, and the image might be admitted. The same statement may fail several requirements, so one fault is enough.
        """
        if self.has_image_fault:
            return ""
        if self.needs_new_image:
            return _ONLY_NEW_IMAGE if self.needs_removal else ""
        if self.platform.has_shared_document and self.platform.needs_document:
            # Each platform needs its own document, but the failing document names no platform. It keeps applying to all
            # platforms after they get their own, so it must be deleted even without `select: All`. That is suggested only
            # together with a command that creates the new documents for the present image.
            if not step.command or not self.failing_statements:
                return ""
            advice = _REMOVE_SHARED
        elif self.needs_removal:
            advice = _REMOVE
        else:
            return ""
        references = list(self.failing_statements[:_SHOWN_REFERENCES])
        if len(self.failing_statements) > _SHOWN_REFERENCES:
            references.append(f"{len(self.failing_statements) - _SHOWN_REFERENCES} more")
        return f"{advice}: {' and '.join(references)}" if references else advice

    def _for_tool(self, step: Step) -> Step:
        """Return the step for the tool that made the evidence, and for the image that needs it."""
        if self.lacks_issuer:
            return _TRUST_ISSUER
        # notation cannot put the image's name into a signature.
        needs_cosign = self.is_cosign_evidence or self.demand.needs_name
        if needs_cosign and step.command.startswith("notation sign "):
            command = step.command.replace("notation sign ", f"cosign sign {WITH_CERTIFICATE} ")
            step = replace(step, command=command.replace(_NOTATION_TIMESTAMP_FLAGS, TIMESTAMP_SERVER))
        # A command names the present image by the placeholder IMAGE. `command_for` replaces it with the placeholder for the
        # next build, and returns a command without IMAGE unchanged.
        command = step.command_for(NEW_IMAGE)
        names_present_image = command != step.command
        if self.needs_new_image and names_present_image:
            text = re.sub("this digest|this image|the pushed image", "the new image", step.text)
            return replace(step, text=f"build again without the image's fault; then {text}", command=command)
        return step


def _meant_image(report: Report) -> Step | None:
    """Return the step for a tag of the form `sha256-HEX`, which holds the evidence of an image."""
    reference = report.reference
    digest = image_of(reference.tag or "") if reference else None
    # Some pipelines tag an image with its own digest.
    if reference is None or digest in {None, report.digest}:
        return None
    return Step(f"a tag of this form holds the evidence of an image: use the image itself, {reference.repository}@{digest}")


def _lacks_issuer(check: Check, demand: Demand) -> bool:
    """Whether a cosign bundle has a certificate that does not chain to the X.509 CAs of the policy."""
    is_untrusted = check.reason is not None and check.reason.code is Code.CERTIFICATE_UNTRUSTED
    with_certificates = {signer.authority for signer in demand.signers if signer.kind is SignerKind.CERTIFICATE}
    return is_untrusted and check.format == Format.BUNDLE and check.authority in with_certificates
