"""The source of an image that Docker BuildKit built from a repository (`docker buildx build https://host/shop.git`).

The source is the repository in the build command, unless the command replaces a part of it. The provenance
(https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md) shows such a replacement:

- `locals`: local files, such as another Dockerfile;
- the arguments `context`, `context:NAME` and `input:NAME`: another context replaces the files, a stage or a base image
  (https://docs.docker.com/reference/cli/docker/buildx/build/#build-context);
- the argument `source`: another frontend reads the Dockerfile (`BUILDKIT_SYNTAX`);
- no `frontend`, or an incomplete list of dependencies: build steps (LLB) replace the Dockerfile.

Minimal provenance (`mode=min`) shows these replacements, too. It omits ordinary build arguments, which change only the parts
that the Dockerfile leaves open.
The arguments `filename`, `target` and `contextsubdir` are not checked: they choose within the repository.
"""

from typing import Final

from controller.base.errors import Invalid
from controller.base.model.reference import Reference
from controller.policy.predicates.provenance.builds import Build, BuildSource, member, parse_docker_context, text

BUILD_TYPE_V1: Final = "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md"
BUILD_TYPE_V02: Final = "https://mobyproject.org/buildkit@v1"
TYPES: Final = (BUILD_TYPE_V1, BUILD_TYPE_V02)
"""BuildKit's build types in SLSA v1 and v0.2."""
_BUILT_IN_FRONTEND: Final = "dockerfile.v0"
_GATEWAY_FRONTEND: Final = "gateway.v0"
_DOCKER_FRONTEND_IMAGES: Final = frozenset({"docker.io/docker/dockerfile", "docker.io/docker/dockerfile-upstream"})
"""Images of Docker's own frontend, which a Dockerfile names in its first line: `# syntax=docker/dockerfile:1`."""
_CONTEXT_PREFIXES: Final = ("context:", "input:")


def source(build: Build) -> BuildSource | str:
    """Return the repository in the build command if the Dockerfile and all copied files come from it.

    Otherwise return a text for the refusal, which says what the provenance shows instead.
    """
    request = member(build.parameters, "request") if build.is_v1 else build.parameters
    if request.get("locals"):
        return "local files of the person who started the build"
    other_contexts = sorted(
        name for name in member(request, "args") if name == "context" or name.startswith(_CONTEXT_PREFIXES)
    )
    if other_contexts:
        return f"another build context beside the repository: {other_contexts[0]}"
    frontend, image = text(request, "frontend"), text(member(request, "args"), "source")
    if not _is_docker_frontend(frontend, image):
        return f"build steps by another frontend than Docker's: {image or frontend or 'none'}"
    if not _is_complete(build):
        return "an incomplete list of what was built"
    config_source = member(build.parameters, "configSource") if build.is_v1 else build.config
    address = text(config_source, "uri")
    return parse_docker_context(address) if address else "no repository"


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
