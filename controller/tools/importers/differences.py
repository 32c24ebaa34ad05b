"""Reports where Sigward always behaves differently from the tool whose policies are imported.

No field of a policy can turn these differences off, so they cannot be translated. `_DIFFERENCES` lists them with a test
that tells whether it matters for a draft (a translated policy), and with the text for the user. `tools.py` calls `report`
after it has translated the policies of a tool. The *original* is the tool's rule from which a draft was made.
"""

import re
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from typing import Final

from msgspec import Struct

from controller.tools.importers import sigstore
from controller.tools.importers.translation import EVERY_IMAGE, Draft, Note, NoteLevel, Translation


class _ToolDifference(Struct, frozen=True):
    """The note about a difference, and a test for the drafts that it affects."""

    affects: Callable[[Draft], bool]
    level: NoteLevel
    problem: str
    advice: str


def report(run: Translation, drafts: Sequence[Draft]) -> None:
    """Add a note per difference that can affect the drafts of a tool, at the first rule that it affects."""
    for difference in _DIFFERENCES:
        rules = list(dict.fromkeys(draft.node for draft in drafts if difference.affects(draft)))
        if not rules:
            continue
        where = f"in this rule and in {len(rules) - 1} more, " if len(rules) > 1 else ""
        run.notes.append(Note(rules[0], difference.level, where + difference.problem, difference.advice))


def _trusts_cosign(draft: Draft) -> bool:
    return any("keys" in authority or "keyless" in authority for authority in draft.authorities.values())


def _trusts_subjects(draft: Draft) -> bool:
    """Whether an x509 authority names subjects, and so accepts signatures of both notation and cosign.

    An authority for AWS Signer names signing profiles instead, and accepts only notation's format.
    """
    return any("identities" in authority.get("x509", {}) for authority in draft.authorities.values())


def _has_other_repositories(draft: Draft) -> bool:
    """Whether the original reads signatures from another repository than the image's."""
    return bool(draft.authorities) and any(draft.repositories)


def _exempts_docker_hub(draft: Draft) -> bool:
    """Whether a draft exempts images of Docker Hub from a check.

    Another tool may exempt `docker.io/x` and still check `index.docker.io/x`. For Sigward, both are the same image.
    """
    # This draft excludes only images that other drafts check, so its exclusions exempt nothing.
    if draft.is_for_unmatched:
        return False
    # A draft exempts the images that it excludes or, if it demands no signature, the images that it matches.
    exempt = draft.excluded
    if "allowed" in draft.requirements:  # the draft admits its images without a signature
        # If all images are admitted, the original admits every spelling too, and there is no difference.
        if EVERY_IMAGE in draft.images:
            return False
        exempt = draft.images
    registries = [pattern.partition("/")[0] for images in exempt for pattern in images.patterns]
    return any(fnmatchcase("docker.io", registry) for registry in registries)


def _assumes_public_ca(draft: Draft) -> bool:
    """Whether a keyless authority trusts the public Sigstore only because the original names no instance."""
    roots = [authority["keyless"]["trustRoot"] for authority in draft.authorities.values() if "keyless" in authority]
    return sigstore.PUBLIC in roots and not _names_public_instance(draft)


def _assumes_public_log(draft: Draft) -> bool:
    """Whether a key needs an entry in the public log only because the original names no log."""
    # An authority with keys has a `trustRoot` only for its log. That of a keyless authority is inside `keyless`.
    roots = [authority.get("trustRoot") for authority in draft.authorities.values()]
    return sigstore.PUBLIC in roots and not _names_public_instance(draft)


def _names_public_instance(draft: Draft) -> bool:
    """Whether the address of the public Fulcio or Rekor appears anywhere in the original rule."""
    return bool(re.search(r"(fulcio|rekor)\.sigstore\.dev", str(draft.node.value)))


_PRIVATE_INSTANCE_ADVICE: Final = (
    f"if flags or variables of the other tool name your own, replace {sigstore.PUBLIC} with a TrustRoot"
)
_DIFFERENCES: Final = (
    _ToolDifference(
        affects=_trusts_cosign,
        level=NoteLevel.NOTE,
        problem="the trusted signers count in the formats of both cosign 2 and cosign 3",
        advice="they may use either ('Formats' in the manual)",
    ),
    _ToolDifference(
        affects=_trusts_subjects,
        level=NoteLevel.LAXER,
        problem="a trusted certificate counts in signatures of both notation and cosign",
        advice="check that its owner signs no other images with the other program",
    ),
    _ToolDifference(
        affects=_has_other_repositories,
        level=NoteLevel.LAXER,
        problem="a signature counts in the image's own repository and in each signature repository of the policy",
        advice="withdraw an image with revoked.digests, because a deleted signature may have a copy",
    ),
    _ToolDifference(
        affects=_exempts_docker_hub,
        level=NoteLevel.LAXER,
        problem="an exemption covers every spelling of Docker Hub, such as docker.io and index.docker.io",
        advice="check that no rule relies on a spelling",
    ),
    _ToolDifference(
        affects=_assumes_public_ca,
        level=NoteLevel.LAXER,
        problem="the rule names no instance, so the public Sigstore CA is trusted",
        advice=_PRIVATE_INSTANCE_ADVICE,
    ),
    _ToolDifference(
        affects=_assumes_public_log,
        level=NoteLevel.NOTE,
        problem="a signature needs an entry in the public Sigstore log",
        advice=_PRIVATE_INSTANCE_ADVICE,
    ),
)
