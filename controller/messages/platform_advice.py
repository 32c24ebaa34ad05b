"""Adapts the next step to the platforms of an index, the manifest of a multi-platform image.

The "next step" (`Step`) is the advice for a failed requirement: a text, often a command, and a further sentence (`more`).

A "document" is an SBOM or a vulnerability scan. It describes a single platform, and is valid only for this platform.
So the usual step "attest an SBOM of this digest" is wrong for an index.

The policy's field `platforms` says where evidence is accepted: at the index (`Index`), at the digest of every platform
(`Each`), or at either (`IndexOrEach`). `situation.py` calls this module.
"""

import re
from typing import Final, Self

from msgspec import Struct

from controller.base.model.document_places import StoredAs
from controller.base.structs import replace
from controller.gate.decision.report import Outcome, Report, RequirementResult
from controller.messages.advice import NEW_IMAGE, Step
from controller.messages.document_commands import is_document_type
from controller.policy.api.field_types import Platforms

_DOCUMENTS: Final = frozenset({"sbom", "vulnerabilities"})
"""The kinds of requirements whose documents describe a single platform."""
_LOOK_AT_PLATFORMS: Final = (
    "this is an index: if its platforms have their own attestations, ask the platform team to set platforms: IndexOrEach"
)
_SIGNED_PLATFORMS: Final = "for an index with signed platforms, ask for platforms: IndexOrEach"
_SET_PLATFORMS: Final = "ask the platform team to set platforms: IndexOrEach"
_ONE_FOR_EACH: Final = "with one document for each platform, created from its own digest"
_MAY_BE_INDEX: Final = "for an index, one for each platform's digest; sigward explain prints the command"
_PLATFORM_IMAGE: Final = "PLATFORM_IMAGE"
_END_OF_FIRST_ALTERNATIVE: Final = re.compile(r"(?=,? or(?:, if| ask) )|$")
"""The position before "or ask …" or "or, if …" in the text of a step; otherwise the end of the text."""
_THIS_IMAGE: Final = re.compile("this digest|this image|the pushed image")


class PlatformSituation(Struct, frozen=True):
    """How a failed requirement relates to the platforms of an index.

    Attributes:
        platform_image: `repository@digest` of the platform that needs evidence for its own digest; otherwise empty.
        is_about_one_platform: Whether the result is about a single platform, such as linux/arm64.
        needs_document: Whether each platform needs a different document.
        has_shared_document: Whether the failing document names no platform, so that it applies to all of them.
        platforms_setting: The policy's field `platforms`; None unless the image is known to be an index.
        is_single_platform: Whether the image is known not to be an index.
        ignores_platforms: Whether the index lacks attestations, and `platforms: Index` ignores those of its platforms.
        may_have_signed_platforms: The same for signatures. The manifest is not read for them, so it may be no index.
    """

    platform_image: str = ""
    is_about_one_platform: bool = False
    needs_document: bool = False
    has_shared_document: bool = False
    platforms_setting: Platforms | None = None
    is_single_platform: bool = False
    ignores_platforms: bool = False
    may_have_signed_platforms: bool = False

    @classmethod
    def of(cls, report: Report, result: RequirementResult) -> Self:
        """Return the situation of a requirement in a report."""
        reference, digest, coverage = report.reference, result.platform_digest, result.coverage
        is_missing = result.outcome is Outcome.MISSING
        # `advice` is set if the document exists, but the index or manifest that holds it is unsigned. Then a signature is
        # needed, and attesting the document again is the wrong step.
        needs_signature = result.reason is not None and bool(result.reason.advice)
        can_attest = StoredAs.ATTESTATION in result.demand.stored_as and not needs_signature
        is_index = coverage.platforms is not None
        has_shared_document = is_index and coverage.is_shared and result.outcome is Outcome.FAILED
        is_signature = result.kind == "signature"
        may_be_index_alone = not coverage.is_single and coverage.platforms in {None, Platforms.INDEX}
        platform_image = ""
        if reference and digest and not has_shared_document:
            platform_image = f"{reference.repository}@{digest}"
        return cls(
            platform_image=platform_image,
            is_about_one_platform=bool(result.platform),
            needs_document=result.kind in _DOCUMENTS or any(map(is_document_type, result.demand.predicate_types)),
            has_shared_document=has_shared_document,
            platforms_setting=coverage.platforms,
            is_single_platform=coverage.is_single,
            ignores_platforms=is_missing and not is_signature and can_attest and coverage.platforms is Platforms.INDEX,
            may_have_signed_platforms=is_missing and is_signature and not result.checks and may_be_index_alone,
        )

    def adapt(self, step: Step, *, guesses: bool) -> Step:
        """Return the step that helps for this platform. With `guesses`, an image of unknown kind may be an index."""
        if self.needs_document and not self.is_single_platform and step.attests:
            return self._for_document(step)
        if self.ignores_platforms:
            return step.adding(_LOOK_AT_PLATFORMS)
        if self.may_have_signed_platforms and (guesses or self.platforms_setting):
            return step.adding(_SIGNED_PLATFORMS)
        # A command without an image, or a `sigward` command, is the same for every platform.
        if "IMAGE" not in step.command or step.command.startswith("sigward "):
            return step
        if self.is_about_one_platform and not self.has_shared_document:
            return self._for_each_platform(step)
        return step

    def _for_document(self, step: Step) -> Step:
        """Rewrite a step that attests an SBOM or a scan, so that it does this for each platform and never for the index.

        A document that is attested for the index would describe one platform, but pass for all.
        """
        # It is not known whether the image is an index. The command could be wrong for an index, so it is left out.
        if self.platforms_setting is None:
            return Step(f"{step.text} ({_MAY_BE_INDEX})", more=step.more)
        is_for_new_image = step.command.endswith(NEW_IMAGE)
        # "attest this digest, or ask …" becomes "attest the image, with one document for each platform, …, or ask …".
        text = _THIS_IMAGE.sub("the image", step.text)
        text = _END_OF_FIRST_ALTERNATIVE.sub(f", {_ONE_FOR_EACH}", text, count=1)
        if self.platforms_setting is Platforms.INDEX:  # the policy must change, or the platforms' attestations are ignored
            # A new build is needed in any case. For an existing image, changing the policy may be enough.
            if is_for_new_image:
                return Step(text, more=f"attest them for the platforms, not for the index, and {_SET_PLATFORMS}")
            more = f"only if a platform then lacks a passing document: {text}"
            return Step(f"this is an index, and a document describes one platform: {_SET_PLATFORMS}", more=more)
        if not step.command:
            return replace(step, text=text)
        if self.platform_image and not is_for_new_image:
            return replace(step, text=text, command=step.command_for(self.platform_image))
        # The digest of the platform is unknown, or belongs to the next build. A placeholder replaces the image.
        placeholder = f"NEW_{_PLATFORM_IMAGE}" if is_for_new_image else _PLATFORM_IMAGE
        command_without_image = step.command.rpartition(" ")[0]
        step = replace(step, text=text, command=f"{command_without_image} {placeholder}")
        return step.adding(
            f"{placeholder} is each platform by its digest (crane digest --platform), never the index or a tag"
        )

    def _for_each_platform(self, step: Step) -> Step:
        """Return a step that signs or attests the digest of each platform, and not only the index."""
        text = step.text.replace("this digest", "the image")
        if step.command.startswith("cosign sign "):
            command = step.command.replace("cosign sign ", "cosign sign --recursive ")
            return replace(step, text=f"{text} (platforms: Each needs --recursive)", command=command)
        if step.command.startswith("skopeo copy "):
            # An OpenPGP signature contains the tag, so the command keeps the name, and `--all` signs every platform.
            return replace(step, text=f"{text}, for all platforms", command=step.command.replace("copy ", "copy --all "))
        text = f"{text}, once for the digest of each platform"
        return replace(
            step, text=text, command=step.command_for(self.platform_image) if self.platform_image else step.command
        )
