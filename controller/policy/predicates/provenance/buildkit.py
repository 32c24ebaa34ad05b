"""The source of an image that Docker BuildKit built from a repository (`docker buildx build https://host/shop.git`).

The source is the repository in the build command, unless the command replaces a part of it. The provenance
(https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md) shows such a replacement:

- `locals`: local files, such as another Dockerfile;
- the arguments `context`, `context:NAME` and `input:NAME`: another context replaces the files, a stage or a base image
  (https://docs.docker.com/reference/cli/docker/buildx/build/#build-context);
- the argument `source`: another frontend reads the Dockerfile (`BUILDKIT_SYNTAX`);
- no `frontend`, or an incomplete list of dependencies: build steps (LLB) replace the Dockerfile;
- dependencies without the requested context, or without Docker's frontend: a source policy has replaced it
  (https://github.com/moby/buildkit/blob/master/docs/build-repro.md);
- a dependency with `ref_type=bundle`: the commit comes from a Git bundle, and not from the repository.

Minimal provenance (`mode=min`) shows these replacements, too. It omits ordinary build arguments, which change only the parts
that the Dockerfile leaves open.
The arguments `filename`, `target` and `contextsubdir` are not checked: they choose within the repository.

With `fetch-by-commit`, BuildKit builds a given commit, and writes the ref without checking it
(https://docs.docker.com/build/concepts/context/#url-queries). Only the steps in full provenance (`mode=max`) show that.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final
from urllib.parse import parse_qs

from controller.base.errors import Invalid
from controller.base.model.reference import Reference
from controller.policy.predicates.provenance.builds import (
    Build,
    BuildSource,
    Input,
    member,
    normalize_repository,
    objects,
    parse_docker_context,
    text,
)

BUILD_TYPE_V1: Final = "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md"
BUILD_TYPE_V02: Final = "https://mobyproject.org/buildkit@v1"
TYPES: Final = (BUILD_TYPE_V1, BUILD_TYPE_V02)
"""BuildKit's build types in SLSA v1 and v0.2."""
_BUILT_IN_FRONTEND: Final = "dockerfile.v0"
_GATEWAY_FRONTEND: Final = "gateway.v0"
_DOCKER_FRONTEND_IMAGES: Final = frozenset({"docker.io/docker/dockerfile", "docker.io/docker/dockerfile-upstream"})
"""Images of Docker's own frontend, which a Dockerfile names in its first line: `# syntax=docker/dockerfile:1`."""
_CONTEXT_PREFIXES: Final = ("context:", "input:")
_DOCKER_FRONTEND_PACKAGES: Final = frozenset(
    f"pkg:docker/{name}" for image in _DOCKER_FRONTEND_IMAGES for name in (image, image.removeprefix("docker.io/"))
)
"""The same images as dependencies, without version and qualifiers."""
_FETCHED_BY_COMMIT: Final = "BuildKit fetched a commit (fetch-by-commit), and did not check the ref"
_REF_NOT_PROVEN: Final = (
    "BuildKit's minimal provenance does not prove the ref: with fetch-by-commit, the person who starts a build can label "
    "any commit with it; --provenance=mode=max shows this option"
)


def source(build: Build) -> BuildSource | str:
    """Return the repository in the build command if the Dockerfile and all copied files come from it.

    Otherwise return a string for the refusal, which says what the provenance shows instead.
    """
    request = member(build.parameters, "request") if build.is_v1 else build.parameters
    config_source = member(build.parameters, "configSource") if build.is_v1 else build.config
    if replacement := _replacement_in_request(request):
        return replacement
    if not _is_complete(build):
        return "an incomplete list of what was built"
    address = text(config_source, "uri")
    if not address:
        return "no repository"
    context = parse_docker_context(address)
    if replacement := _replacement_in_inputs(build.inputs(), request, context, member(config_source, "digest")):
        return replacement
    if _asks_for_commit(address) or any(_fetches_by_commit(step, context) for step in _steps(build)):
        return BuildSource(context.repository, "", _FETCHED_BY_COMMIT)
    return context


def doubt_about_ref(build: Build) -> str:
    """Return why the provenance cannot show whether BuildKit checked the ref; empty if it can, or is not BuildKit's."""
    return _REF_NOT_PROVEN if build.build_type in TYPES and not any(_steps(build)) else ""


def _replacement_in_request(request: Mapping[str, Any]) -> str:
    """Describe what the build command uses in place of a part of the repository; empty if nothing."""
    if request.get("locals"):
        return "local files of the person who started the build"
    other_contexts = sorted(
        name for name in member(request, "args") if name == "context" or name.startswith(_CONTEXT_PREFIXES)
    )
    if other_contexts:
        return f"another build context beside the repository: {other_contexts[0]}"
    frontend, image = text(request, "frontend"), text(member(request, "args"), "source")
    if not _is_docker_frontend(frontend, image):
        return f"build steps by a different frontend from Docker's: {image or frontend or 'none'}"
    return ""


def _replacement_in_inputs(
    inputs: Sequence[Input], request: Mapping[str, Any], context: BuildSource, context_digest: Mapping[str, Any]
) -> str:
    """Describe what BuildKit fetched in place of the requested context or frontend; empty if it fetched both."""
    other_inputs = [artifact for artifact in inputs if not _is_context(artifact, context, context_digest)]
    if len(other_inputs) == len(inputs):
        fetched = next((artifact.uri for artifact in inputs if artifact.is_repository), "no repository")
        return f"a build that fetched {fetched} in place of the requested context"
    if any(_is_bundle_of(artifact, context) for artifact in other_inputs):
        return "a Git bundle in place of the repository"
    # The image that replaces a frontend is always among the inputs.
    names_frontend = text(request, "frontend") == _GATEWAY_FRONTEND
    if names_frontend and other_inputs and not any(map(_is_docker_frontend_package, other_inputs)):
        return "a build that fetched another image in place of Docker's frontend"
    return ""


def _is_context(artifact: Input, context: BuildSource, context_digest: Mapping[str, Any]) -> bool:
    """Whether a dependency is the requested context.

    A dependency does not have the directory of `#ref:folder`. Older versions of BuildKit then give the context no digest.
    """
    return parse_docker_context(artifact.uri) == context and (not context_digest or artifact.digest == context_digest)


def _is_bundle_of(artifact: Input, context: BuildSource) -> bool:
    qualifiers = parse_qs(artifact.uri.partition("?")[2])
    addresses = qualifiers.get("vcs_url", ()) if "bundle" in qualifiers.get("ref_type", ()) else ()
    return any(parse_docker_context(address) == context for address in addresses)


def _is_docker_frontend_package(artifact: Input) -> bool:
    return artifact.uri.partition("?")[0].partition("@")[0] in _DOCKER_FRONTEND_PACKAGES


def _asks_for_commit(address: str) -> bool:
    """Whether the address still has the option `fetch-by-commit`. BuildKit usually removes the query."""
    query = address.partition("#")[0].partition("?")[2]
    return any(map(_is_true, parse_qs(query, keep_blank_values=True).get("fetch-by-commit", ())))


def _steps(build: Build) -> Iterator[Mapping[str, Any]]:
    """Yield the steps (LLB) of the build, and those that fetched its Dockerfile. Minimal provenance has none."""
    config = member(build.internal, "buildConfig") if build.is_v1 else build.steps
    metadata = member(build.metadata, "buildkit_metadata" if build.is_v1 else f"{BUILD_TYPE_V02}#metadata")
    definitions: Sequence[Mapping[str, Any]] = (config, *objects(member(metadata, "source").get("infos")))
    for definition in definitions:
        yield from objects(definition.get("llbDefinition"))


def _fetches_by_commit(step: Mapping[str, Any], context: BuildSource) -> bool:
    """Whether a step fetches the context without checking its ref. A Dockerfile may fetch other sources in this way."""
    step_source = member(member(member(step, "op"), "Op"), "source")
    attributes = member(step_source, "attrs")
    if "git.fetchbycommit" not in attributes or not _is_true(text(attributes, "git.fetchbycommit")):
        return False
    repository = normalize_repository(text(attributes, "git.fullurl"))
    return (
        repository in {"", context.repository} and parse_docker_context(text(step_source, "identifier")).ref == context.ref
    )


def _is_true(value: str) -> bool:
    """Whether an option is set, as Go's `strconv.ParseBool` reads it. An option without a value is set."""
    return value.lower() not in {"0", "f", "false"}


def _is_docker_frontend(frontend: str, image: str) -> bool:
    """Whether the frontend is the built-in Dockerfile frontend, or the gateway that runs Docker's frontend `image`."""
    if frontend == _BUILT_IN_FRONTEND:
        return True
    if frontend != _GATEWAY_FRONTEND:
        return False
    try:
        return str(Reference.parse(image).repository) in _DOCKER_FRONTEND_IMAGES
    except Invalid:
        return False


def _is_complete(build: Build) -> bool:
    """Whether BuildKit listed all inputs of the build, as it does for a remote repository."""
    if build.is_v1:
        return member(build.metadata, "buildkit_completeness").get("resolvedDependencies") is True
    return member(build.metadata, "completeness").get("materials") is True
