"""The last step of `sigward import`: turns drafts (translated policies) into valid resources.

The *original* of a draft is the other tool's policy. A draft may become several policies, because a policy has a limited
number of image patterns, and its match conditions apply to all of them. A draft that is *blocked* (a part of its original
has no translation), or that Sigward would not accept, becomes a policy that refuses its images.
"""

import hashlib
import json
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any, Final

from msgspec import Struct

from controller.base.errors import Invalid
from controller.base.settings import Limits
from controller.policy.api.field_types import API_VERSION
from controller.policy.api.files import Document
from controller.policy.compile.policy import compile_new_policy
from controller.policy.compile.roots import Roots
from controller.tools.importers.translation import EVERY_IMAGE, NO_IMAGE, Draft, ImageSet, Json, Translation, unique_name

_BLOCKED_MESSAGE: Final = (
    "A part of the imported policy has no translation, so it refuses every image until its owner replaces this requirement."
)
_MAX_PATTERNS: Final = 256
"""The maximum length of `match.images`."""
_SUFFIX_LENGTH: Final = 8
_STEM_LENGTH: Final = 63 - 1 - _SUFFIX_LENGTH
"""A name has at most 63 characters: the stem, a hyphen, and the suffix from a hash."""


class Imported(Struct, frozen=True):
    """A resource, the comments above it, and whether an untranslated part makes it refuse all its images."""

    value: Json
    comments: Sequence[str] = ()
    is_blocked: bool = False


def resource(kind: str, name: str, spec: Json, namespace: str = "") -> Json:
    """Return a resource of Sigward."""
    return {
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": _without_empty(name=name, namespace=namespace),
        "spec": spec,
    }


def policy_problem(policy: Json, limits: Limits) -> str:
    """Return why a policy is invalid; empty if it is valid."""
    try:
        compile_new_policy(Document(policy), limits, Roots({}, limits))
    except Invalid as error:
        return str(error)
    return ""


def finish(run: Translation) -> list[Imported]:
    """Return the TrustRoots and policies."""
    results = [Imported(resource("TrustRoot", name, spec)) for name, spec in run.roots.items()]
    policies: list[tuple[Draft, ImageSet]] = []
    for draft in run.drafts:
        if not draft.namespace:
            # `run.namespaces` has the selector terms that limit every imported ClusterTrustPolicy to some namespaces.
            terms = [*draft.selectors.get("namespaceSelector", ()), *run.namespaces]
            draft.selectors = draft.selectors | {"namespaceSelector": terms}
        if not draft.requirements and not draft.blockers:
            run.block([draft], draft.node, "this rule names no signer", "add the trusted signers")
        # `allowed` is the name that a draft gives to the requirement `unsafeAllowUnsigned`.
        only_admits_unsigned = list(draft.requirements) == ["allowed"] and not draft.blockers
        if only_admits_unsigned:
            if EVERY_IMAGE in draft.images:
                run.note(draft.node, "admitting all other images needs no policy", "keep the setting unmatchedImages: Allow")
                continue
            run.note(draft.node, "unsigned images are admitted with a warning", "delete the policy if you want no warning")
        policies += [(draft, images) for images in _split_images(draft.images)]
    names = _names([draft for draft, _ in policies])
    for (draft, images), name in zip(policies, names, strict=True):
        policy = _valid_policy(run, draft, name, images)
        comments = [f"From {draft.node.location}", *map(str, dict.fromkeys(draft.blockers))]
        results.append(Imported(policy, comments, is_blocked=bool(draft.blockers)))
    return results


def _names(drafts: Sequence[Draft]) -> Iterator[str]:
    """Yield the names of the policies. Policies from the same original are numbered.

    `kubectl apply` replaces a policy that has the same name, and its images would lose their requirements. So a name gets
    a hash of its original if it was cut or changed, if it is ambiguous, or if a different original of this import has it,
    too. Unlike a number, the hash does not depend on the order of the originals.
    """
    policies_per_original: Counter[tuple[str, ...]] = Counter()
    numbered: list[tuple[Draft, int, str]] = []
    for draft in drafts:
        original = (draft.namespace, draft.name, *draft.origin)  # `origin` tells equal names apart, for example by kind
        policies_per_original[original] += 1
        number = policies_per_original[original]
        name = draft.name if number == 1 else f"{draft.name}-{number}"
        numbered.append((draft, number, name))

    name_counts = Counter((draft.namespace, name) for draft, _, name in numbered)
    for draft, number, name in numbered:
        valid_name = unique_name(draft.name, taken=())  # in lower case, without special characters, and not too long
        is_unique = name_counts[draft.namespace, name] == 1
        # `is_for_unmatched` marks the policy that refuses the images that no original matches. It keeps its fixed name.
        if valid_name == draft.name and (draft.is_for_unmatched or (is_unique and not _is_ambiguous(draft, number))):
            yield name
        else:
            suffix = hashlib.sha256(json.dumps([draft.name, draft.origin, number]).encode()).hexdigest()[:_SUFFIX_LENGTH]
            yield f"{valid_name[:_STEM_LENGTH].rstrip('-')}-{suffix}"


def _is_ambiguous(draft: Draft, number: int) -> bool:
    """Whether an original of the same kind with another name could lead to this name, in another import."""
    if draft.name.endswith("-unmatched"):
        return True
    # `a-b-c` may be the rule `b-c` of the policy `a`, or the rule `c` of `a-b`. If neither name has a hyphen, the first two
    # words are the original, and any additional word or number was added.
    if draft.joined_names:
        return any("-" in name for name in draft.joined_names)
    # `web-2` and `web-digest` may be the names of originals, which keep them.
    return number > 1 or draft.is_addition


def _split_images(sets: Sequence[ImageSet]) -> Iterator[ImageSet]:
    """Split the images of a draft into a set per policy. A set with a CEL condition needs a separate policy."""
    plain = _plain_patterns(sets)
    for start in range(0, len(plain), _MAX_PATTERNS):
        yield ImageSet(tuple(plain[start : start + _MAX_PATTERNS]))
    yield from dict.fromkeys(images for images in sets if images.condition)


def _plain_patterns(sets: Sequence[ImageSet]) -> list[str]:
    """Return the different patterns of the sets that have no CEL condition."""
    patterns: list[str] = []
    for images in sets:
        if not images.condition:
            patterns += images.patterns
    return list(dict.fromkeys(patterns))


def _valid_policy(run: Translation, draft: Draft, name: str, images: ImageSet) -> Json:
    """Return the first of three policies that Sigward accepts, and report the failures.

    1. The translation.
    2. A policy with the same match that refuses all its images.
    3. If the match is invalid too: a policy that refuses all images of the patterns, without additional conditions.
    """
    kind = "TrustPolicy" if draft.namespace else "ClusterTrustPolicy"
    spec, problem = _spec(draft, images), ""
    # `NO_IMAGE` is a requirement that no image passes.
    refusal = {**_modes(draft), "require": [{"name": "untranslated", **NO_IMAGE}], "message": _BLOCKED_MESSAGE}
    refusal_with_match = {"match": spec["match"], **refusal}
    refusal_by_patterns = {"match": {"images": list(images.patterns)}, **refusal}
    for candidate in (spec, refusal_with_match, refusal_by_patterns):
        policy = resource(kind, name, candidate, draft.namespace)
        if not (problem := policy_problem(policy, run.limits)):
            return policy
        run.block([draft], draft.node, f"Sigward does not accept the translation: {problem}", "write this policy by hand")
    raise draft.node.invalid("a valid policy", problem)


def _spec(draft: Draft, images: ImageSet) -> Json:
    """Return the `spec` of the policy for these images of a draft."""
    conditions = [
        images.condition,
        *draft.conditions,
        *(f"!({excluded.condition})" for excluded in draft.excluded if excluded.condition),
    ]
    different_conditions = dict.fromkeys(filter(None, conditions))
    selectors = {name: {"matchExpressions": terms} for name, terms in draft.selectors.items() if terms}
    match = _without_empty(
        images=list(images.patterns),
        excludeImages=_plain_patterns(draft.excluded),
        **selectors,
        matchConditions=[
            {"name": f"condition-{number}", "expression": expression}
            for number, expression in enumerate(different_conditions, start=1)
        ],
    )
    requirements = draft.requirements | ({"untranslated": NO_IMAGE} if draft.blockers else {})
    return _without_empty(
        **_modes(draft),
        match=match,
        signatureRepositories=list(dict.fromkeys(filter(None, draft.repositories))),
        authorities=[{"name": name, **value} for name, value in draft.authorities.items()],
        require=[{"name": name, **value} for name, value in requirements.items()],
        unsafeKeepTag=_without_empty(reason=draft.keep_tag_reason),
        message=_BLOCKED_MESSAGE if draft.blockers else " ".join(draft.message.split()),
    )


def _modes(draft: Draft) -> Json:
    """Return the fields `mode` and `namespaceModes`."""
    entries = [
        {"namespaces": [name for name, its_mode in draft.namespace_modes.items() if its_mode == mode], "mode": mode}
        for mode in dict.fromkeys(draft.namespace_modes.values())
    ]
    return _without_empty(mode=draft.mode, namespaceModes=entries)


def _without_empty(**fields: Any) -> Json:
    """Return the fields that are not empty."""
    return {name: value for name, value in fields.items() if value}
