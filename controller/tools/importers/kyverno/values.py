"""Rewrites the CEL of Kyverno's ImageValidatingPolicy so that it reads Sigward's variables.

Expressions are trees of `syntax.Term`. `sigward_cel(text)` is a leaf with CEL that is translated already. Examples:

    Kyverno                            Sigward
    object.metadata.namespace          namespace.name
    namespaceObject.metadata.labels    namespace.labels
    image(NAME).tag()                  image.tag
    time.now()                         now

NAME is the name of the image that is checked (`IMAGE`). *Pinning* means that a mutating webhook adds the digest to this
name. Sigward pins `nginx` as `nginx@DIGEST`, and Kyverno as `docker.io/nginx:latest@DIGEST`.

Kyverno's variables: https://github.com/kyverno/kyverno/blob/main/pkg/image/verification/evaluator/policy.go.
The parts of an image's name: https://github.com/kyverno/sdk/blob/main/extensions/cel/libs/image/impl.go.
"""

import re
from collections.abc import Mapping
from functools import partial, reduce
from typing import Final

from controller.base.errors import Invalid
from controller.base.settings import Limits
from controller.policy.cel import compile_expression
from controller.tools.importers import scopes
from controller.tools.importers.kyverno.syntax import CelError, Term, call, rewrite, sigward_cel, substitute, to_text, walk

IMAGE: Final = sigward_cel("image.name")
"""An item of Kyverno's lists of images: the name as the workload has it."""
POD: Final = "object.spec.?jobTemplate.orValue(object).spec.?template.orValue(object)"
"""CEL for the Pod in `object`: the object itself, its `spec.template`, or that of a CronJob's `spec.jobTemplate`.

Kyverno rewrites a policy for Pods in the same way ("autogen").
"""
_MAX_LENGTH: Final = 4096
_OBJECT: Final = Term("name", "object")
_METADATA: Final = Term("field", "metadata", (_OBJECT,))
_NAMESPACE_METADATA: Final = Term("field", "metadata", (Term("name", "namespaceObject"),))
NAMESPACES: Final = (Term("field", "namespace", (_METADATA,)), Term("field", "namespace", (Term("name", "request"),)))
"""The two ways to write the namespace of the workload."""
LABELS: Final = (
    Term("field", "labels", (_METADATA,)),
    Term("optional", "labels", (_METADATA,)),
    Term("has", "labels", (_METADATA,)),
    Term("optional", "labels", (Term("optional", "metadata", (_OBJECT,)),)),
)
"""The ways to read the labels of the workload, or to test for their presence."""
NOW: Final = call("now", Term("name", "time"))
"""Kyverno's `time.now()`."""
_SHARED_NAMES: Final = frozenset({"object", "request", "sets", "optional", "string", "int", "double", "bool", "list", "map"})
"""The variables, libraries and types that mean the same in both tools."""
_HUB_PREFIX: Final = "(image.registry == 'docker.io' && !image.name.contains('docker.io/') ? 'docker.io/' : '')"
"""CEL for `docker.io/` if the name leaves this registry out, as `nginx` does; otherwise for the empty text."""
_UNPINNED: Final = "image.name.find('^[^@]*')"
"""CEL for the name without its digest."""
_PINNED: Final = f"image.name + ({scopes.HAS_DIGEST} ? '' : '@sha256:{'f' * 64}')"
"""CEL for the name after pinning, with a made-up digest if it has none yet."""
_WRITTEN_TAG: Final = f"({_UNPINNED}.matches(':[^/]*$') ? image.tag : '')"
"""CEL for the tag after pinning. `image.tag` is `latest` for `web`, but empty for `web@DIGEST`."""
_DEFAULT_TAG: Final = f"({_UNPINNED}.matches(':[^/]*$') ? '' : ':latest')"
"""CEL for `:latest` if the name has no tag; otherwise for the empty text."""
_END_TESTS: Final = frozenset({"endsWith", "_==_", "@in"})
_NAME_TESTS: Final = _END_TESTS | {"startsWith", "contains", "matches", "_!=_"}
_NAME_PARTS: Final = {
    "registry": "(image.registry == 'docker.io' ? 'index.docker.io' : image.registry)",
    "repository": "image.repository.substring(size(image.registry) + 1)",
    "tag": "image.tag",
    "digest": "image.name.find('sha[0-9]+:[0-9a-f]{64,}$')",
    "containsDigest": scopes.HAS_DIGEST,
}
"""Sigward's CEL for each method of Kyverno's `image(NAME)`. Kyverno calls Docker Hub `index.docker.io`."""


def expression(term: Term, names: Mapping[str, str], limits: Limits, *, only_pods: bool) -> str:
    """Translate a term, and return it as CEL text. `names` are the variables of Sigward that it may use.

    `only_pods` says that `object` is always a Pod in the Kyverno policy. In Sigward, `object` may also be a workload such as
    a Deployment, so the translation then reads the Pod through `POD`.

    Raises:
        CelError: The term reads a value that Sigward does not have.
    """

    def translate(part: Term) -> Term | None:
        if value := _request_value(part):
            return value
        return _pod_value(part) if only_pods else None

    translated = rewrite(term, translate)
    for remaining in walk(translated):
        if remaining.kind == "name" and remaining.value not in _SHARED_NAMES:
            raise CelError(f"Sigward has no equivalent of this use of `{remaining.value}`")
    return validate_expression(to_text(translated), names, limits)


def validate_expression(text: str, names: Mapping[str, str], limits: Limits) -> str:
    """Return an expression if Sigward accepts it with the variables `names`."""
    if len(text) > _MAX_LENGTH:
        raise CelError(f"the translation has more than {_MAX_LENGTH} characters")
    try:
        compile_expression(text, "the translation", names, limits)
    except Invalid as error:
        raise CelError(str(error)) from None
    return text


def with_canonical_prefixes(condition: Term) -> Term:
    """Let tests for the start of a repository read `image.repository`, which is the same for every spelling of a name.

    That is exact for a prefix such as `example.com/shop`: a whole registry other than Docker Hub, and no tag or digest.
    """

    def use_repository(term: Term) -> Term | None:
        match term:
            case Term("call", "startsWith", (image, Term("literal", str(prefix)))) if image == IMAGE:
                registry, path = scopes.literal_registry(prefix), prefix.partition("/")[2]
                if registry not in {"", "docker.io"} and not re.search("[:@]", path):
                    return call("startsWith", sigward_cel("image.repository"), Term("literal", f"{registry}/{path}"))
        return None

    return rewrite(condition, use_repository)


def for_every_spelling(condition: Term) -> Term:
    """Widen a condition on the image's name, so that it holds if it holds for any spelling, before or after pinning.

        before: image.name.endsWith(':prod')
        after:  [image.name, NAME WITHOUT DIGEST, ...].exists(name, name.endsWith(':prod') || ...)

    Otherwise a pinned image would escape `endsWith(':prod')`. `nginx` would escape `startsWith('docker.io/')`, which holds
    in Kyverno for the pinned name. And `EXAMPLE.com:443/web:1` would escape `== 'example.com/web:1'`.
    """
    condition = _with_parts_after_pinning(condition)
    # The variable of the new `exists`, printed as `name`. Parsed variables have a number after `#`, so none is equal to it.
    variable = Term("bound", "name#")

    def use_variable(term: Term) -> Term | None:
        if _is_parsed_name(term):
            return term  # keeps the term with all its parts
        return variable if term == IMAGE else None

    body = rewrite(condition, use_variable)
    # Nothing was replaced, so the condition does not depend on the spelling.
    if body == condition:
        return condition
    # A Deployment also gets the policies of its pinned Pods.
    spellings = ["image.name", f"{_HUB_PREFIX} + image.name", _PINNED]
    # Also try the name without its digest, as it was before pinning. A condition about the digest is an exception:
    # `!name.contains('@')` would hold for this spelling of every image.
    if not any(re.search("@|sha256", text) for text in _texts_in(condition)):
        spellings += [_UNPINNED, f"{_HUB_PREFIX} + {_UNPINNED} + {_DEFAULT_TAG}"]
    body = call("_||_", body, _with_canonical_repository(body, variable))
    return Term("macro", "exists", (Term("list", None, tuple(map(sigward_cel, spellings))), variable, body))


def _with_canonical_repository(condition: Term, name: Term) -> Term:
    """Return a condition that reads the tag and digest from `name`, and the repository from `image.repository`.

    Each test gets the repository in the spelling of its own texts. With a single spelling for all tests,
    `docker.io/library/nginx` would not be among `startsWith('docker.io/library/') || startsWith('bitnami/')`.
    """
    ending = call("find", name, Term("literal", scopes.TAG_AND_DIGEST))

    def spelled(repository: str) -> Term:
        return call("_+_", sigward_cel(repository), ending)

    def respell(term: Term) -> Term | None:
        reads_name = name in term.parts or call("lowerAscii", name) in term.parts
        if term.kind != "call" or term.value not in _NAME_TESTS or not reads_name:
            return spelled("image.repository") if term == name else None
        repositories = dict.fromkeys(map(scopes.repository_spelled_like, _texts_in(term) or _texts_in(condition) or [""]))
        tests = [substitute(term, name, spelled(repository)) for repository in repositories]
        return reduce(partial(call, "_&&_" if term.value == "_!=_" else "_||_"), tests)

    return rewrite(condition, respell)


def _texts_in(term: Term) -> list[str]:
    return [part.value for part in walk(term) if part.kind == "literal" and isinstance(part.value, str)]


def matched_image(term: Term) -> Term:
    """Translate `ref` (the image's name) and `image.registry` in an expression of `matchImageReferences`.

    Sigward's `image.registry` is `docker.io` for Docker Hub. If the expression contains the literal `index.docker.io`, the
    translation yields that spelling instead, so that a comparison with the literal can hold.
    """
    spells_hub_with_index = any(part == Term("literal", scopes.HUB) for part in walk(term))
    registry = sigward_cel(_NAME_PARTS["registry"] if spells_hub_with_index else "image.registry")
    term = substitute(term, Term("field", "registry", (Term("name", "image"),)), registry)
    return substitute(term, Term("name", "ref"), IMAGE)


def may_fail(condition: Term) -> bool:
    """Whether a condition reads labels, annotations or the `spec` without a test for their presence.

    Such a condition is an error if the field is absent. Kyverno may then refuse the workload, whereas Sigward verifies its
    images, so the importer warns about it.

    A test counts only for its own field: `has(object.metadata.labels)` does not protect the annotations.
    Any test inside the `spec`, such as `has(object.spec.volumes)`, counts for the whole `spec`.
    """
    unprotected = {term.value for term in walk(condition) if term.kind == "field"} & {"labels", "annotations", "spec"}
    for test in walk(condition):
        if test.kind in {"has", "optional"}:
            unprotected.discard(test.value)
            if any(term.value == "spec" for term in walk(test)):
                unprotected.discard("spec")
    return bool(unprotected)


def reads_digest(condition: Term) -> bool:
    """Whether a condition asks for the digest in an image's name, which pinning adds."""
    if IMAGE in walk(condition) and any(re.search("@|sha256", text) for text in _texts_in(condition)):
        return True
    return any(term.kind == "call" and term.value in {"digest", "containsDigest"} for term in walk(condition))


def exempts_by_end_of_name(condition: Term, *, is_negated: bool = False) -> bool:
    """Whether a condition is false for names with a certain end, such as a tag. No pinned name has that end."""
    match condition:
        case Term("call", "!_", (inner,)):
            return exempts_by_end_of_name(inner, is_negated=not is_negated)
        case Term("call", "_?_:_", (test, _, _)) if exempts_by_end_of_name(test, is_negated=not is_negated):
            return True
        case Term("call", operator, parts) if operator in _NAME_TESTS and {IMAGE, call("lowerAscii", IMAGE)} & set(parts):
            is_anchored = operator == "matches" and any("$" in text for text in _texts_in(condition))
            return not is_negated if operator == "_!=_" else is_negated and (is_anchored or operator in _END_TESTS)
        case _:
            return any(exempts_by_end_of_name(part, is_negated=is_negated) for part in condition.parts)


def _with_parts_after_pinning(condition: Term) -> Term:
    """Let a condition on the parts of `image(NAME)` hold both before and after pinning, if it holds at either time.

    Sigward pins `nginx` as `nginx@DIGEST`. That name has no tag, so `tag() == 'latest'` would be false after pinning, and
    `tag() != 'latest'` only before.
    """

    def with_parts(**parts: str) -> Term:
        def replace_part(term: Term) -> Term | None:
            is_part = term.kind == "call" and term.value in parts and any(map(_is_parsed_name, term.parts))
            return sigward_cel(parts[str(term.value)]) if is_part else None

        return rewrite(condition, replace_part)

    before = with_parts(tag="(image.tag == '' ? 'latest' : image.tag)")
    after = with_parts(tag=_WRITTEN_TAG, containsDigest="true", digest=f"({_PINNED}).find('sha[0-9]+:[0-9a-f]{{64,}}$')")
    return condition if after == condition else call("_||_", after, before)


def _is_parsed_name(term: Term) -> bool:
    return term in {call("image", IMAGE), call("parseImageReference", IMAGE)}


def _request_value(term: Term) -> Term | None:
    """Translate a term that reads the time, the namespace or a part of the image's name; otherwise return None."""
    if term == NOW:
        return sigward_cel("now")
    if term in NAMESPACES:
        return sigward_cel("namespace.name")
    match term:
        case Term("call", part, (name,)) if part in _NAME_PARTS and _is_parsed_name(name):  # image(NAME).tag()
            return sigward_cel(_NAME_PARTS[part])
        # Fields of namespaceObject.metadata. `kind` tells `a.b`, `a.?b` and `has(a.b)` apart.
        case Term(kind, "annotations", (metadata,)) if metadata == _NAMESPACE_METADATA:
            return omitted_if_empty(kind, "namespace.annotations")
        case Term(kind, "name" | "labels" as name, (metadata,)) if metadata == _NAMESPACE_METADATA:
            return member(kind, f"namespace.{name}")
        case _:
            return None


def _pod_value(term: Term) -> Term | None:
    """Let `object.spec` and the labels and annotations of `object` read `POD` instead; otherwise return None."""
    if term.value == "spec" and term.parts == (_OBJECT,):
        return Term(term.kind, "spec", (sigward_cel(POD),))
    optional_metadata = Term("optional", "metadata", (_OBJECT,))
    if term.value in {"labels", "annotations"} and term.parts in {(_METADATA,), (optional_metadata,)}:
        (metadata,) = term.parts
        pod_metadata = Term(metadata.kind, "metadata", (sigward_cel(POD),))
        return Term(term.kind, term.value, (pod_metadata,))
    return None


def member(kind: str, variable: str) -> Term:
    """Translate `a.b`, `a.?b` or `has(a.b)`, by the `kind` of the term, for a field that always exists."""
    return sigward_cel({"field": variable, "optional": f"optional.of({variable})", "has": "true"}[kind])


def omitted_if_empty(kind: str, variable: str) -> Term:
    """Translate `a.b`, `a.?b` or `has(a.b)` for a field that is absent in Kyverno if it is empty.

    Sigward's variable always exists. `optional.ofNonZeroValue` turns its empty value into an absent one.
    """
    ending = {"field": ".value()", "optional": "", "has": ".hasValue()"}[kind]
    return sigward_cel(f"optional.ofNonZeroValue({variable}){ending}")
