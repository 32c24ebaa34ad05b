"""Provenance of a build of `SHOP` at `MAIN` in the formats of the build tools, with the fields that policies read."""

import copy
from collections.abc import Mapping
from typing import Any, Final

SHOP: Final = "https://git.example.com/acme/shop"
OTHER: Final = "https://git.example.com/somebody/else"
MAIN: Final = "refs/heads/main"
BUILDER: Final = "https://ci.example.com/builder"
COMMIT: Final = "9f8e7d6c5b4a39281706f5e4d3c2b1a098765432"
ABSENT: Final = object()
"""A value for `changed` that removes the field."""
GENERATOR: Final = "https://github.com/slsa-framework/slsa-github-generator"
_IMAGE: Final = {"uri": "oci://registry.example.com/tools/builder", "digest": {"sha256": "3f" * 32}}


def with_value(document: Mapping[str, Any], path: str, value: Any) -> dict[str, Any]:
    """A copy with another value at a path such as `materials/0/uri`, or without the field."""
    whole = copy.deepcopy(dict(document))
    inner: Any = whole
    *outer, last = [int(name) if name.isdecimal() else name for name in path.split("/")]
    for name in outer:
        inner = inner[name]
    if value is ABSENT:
        del inner[last]
    else:
        inner[last] = value
    return whole


def v1(
    build_type: str,
    external: Mapping[str, Any],
    *dependencies: Mapping[str, Any],
    builder: str = BUILDER,
    internal: Mapping[str, Any] | None = None,
    metadata: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """SLSA v1."""
    return {
        "buildDefinition": {
            "buildType": build_type,
            "externalParameters": dict(external),
            "internalParameters": dict(internal or {}),
            "resolvedDependencies": list(dependencies),
        },
        "runDetails": {"builder": {"id": builder}, "metadata": {"startedOn": "2026-11-01T02:00:00Z", **(metadata or {})}},
    }


def v02(
    build_type: str, config: str, *materials: Mapping[str, Any], parameters: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """SLSA v0.2. `config` is the URL of the build's definition."""
    return {
        "builder": {"id": BUILDER},
        "buildType": build_type,
        "invocation": {"configSource": repository(config) if config else {}, "parameters": dict(parameters or {})},
        "metadata": {"completeness": {"parameters": True, "environment": False, "materials": False}},
        "materials": list(materials),
    }


def repository(uri: str = f"git+{SHOP}@{MAIN}", commit: str = COMMIT, **more: str) -> dict[str, Any]:
    """A Git repository among the dependencies or materials."""
    return {"uri": uri, "digest": {"sha1": commit}, **more}


def workflow(build_type: str = "https://actions.github.io/buildtypes/workflow/v1") -> dict[str, Any]:
    """GitHub Actions: `actions/attest-build-provenance`, and npm with another build type."""
    ran = {"repository": SHOP, "ref": MAIN, "path": ".github/workflows/release.yml"}
    hosted = {"github": {"runner_environment": "github-hosted", "event_name": "push"}}
    return v1(build_type, {"workflow": ran}, repository(), internal=hosted)


def watched() -> dict[str, Any]:
    """SLSA's attester. The caller has added a dependency."""
    ran = {"workflow": ".github/workflows/release.yml", "repository": SHOP, "ref": MAIN, "event": "push"}
    return v1("https://slsa.dev/buildtypes/watcher/v1", ran, repository(), repository(f"git+{OTHER}@refs/tags/v1"))


def cloud_build(build_type: str = "https://cloud.google.com/build/gcb-buildtypes/google-worker/v1") -> dict[str, Any]:
    """Google Cloud Build, with the configuration in a repository for all teams."""
    config = {"repository": "git+https://git.example.com/acme/ci", "ref": MAIN, "path": "cloudbuild.yaml"}
    built = {"repository": f"git+{SHOP}", "ref": MAIN}
    name = "buildConfigSource" if "google-worker" in build_type else "configSource"
    internal = {"triggerUri": "projects/1/locations/global/triggers/2"}
    google = "https://cloudbuild.googleapis.com/GoogleHostedWorker"
    return v1(build_type, {name: config, "sourceToBuild": built}, repository(), internal=internal, builder=google)


def taskrun(build_type: str = "tekton.dev/v1/TaskRun") -> dict[str, Any]:
    """Tekton Chains, format `slsa/v1`, for a task that is defined in the cluster."""
    return v02(
        build_type, "", _IMAGE, repository(f"git+{SHOP}.git"), parameters={"IMAGE": "registry.example.com/shop/web:1"}
    )


def pipelinerun(build_type: str = "tekton.dev/v1/PipelineRun") -> dict[str, Any]:
    """Tekton Chains, format `slsa/v1`, for a pipeline and a task from Git, as in Konflux."""
    pipeline, task = repository("git+https://git.example.com/acme/ci"), repository("git+https://git.example.com/acme/tasks")
    made = v02(build_type, pipeline["uri"], pipeline, _IMAGE, task, repository(f"git+{SHOP}.git"))
    return {
        **made,
        "buildConfig": {"tasks": [{"name": "clone", "invocation": {"configSource": {**task, "entryPoint": "t"}}}]},
    }


def chains_v1(build_type: str = "https://tekton.dev/chains/v2/slsa") -> dict[str, Any]:
    """Tekton Chains, format `slsa/v2alpha4`."""
    definition = "git+https://git.example.com/acme/ci"
    run = {"pipelineRef": {"resolver": "git"}, "params": [{"name": "git-url", "value": SHOP}]}
    external = {
        "runSpec": run,
        "buildConfigSource": {"repository": definition, "ref": f"sha1:{COMMIT}", "path": "build.yaml"},
    }
    source = repository(f"git+{SHOP}.git", name="inputs/result")
    return v1(build_type, external, repository(definition, name="pipeline"), _IMAGE, source)


def buildkit(uri: str = f"{SHOP}.git#{MAIN}", **args: str) -> dict[str, Any]:
    """`docker buildx build URI`."""
    return v1(
        "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md",
        {"configSource": {"uri": uri, "path": "Dockerfile"}, "request": {"frontend": "dockerfile.v0", "args": args}},
        repository(uri),
        metadata={"buildkit_completeness": {"request": True, "resolvedDependencies": True}},
    )


def buildkit_with_frontend(fetched: str = "pkg:docker/docker/dockerfile@1?platform=linux%2Famd64") -> dict[str, Any]:
    """A build whose Dockerfile begins with `# syntax=docker/dockerfile:1`, and for which the image `fetched` ran."""
    made = buildkit(source="docker/dockerfile:1", cmdline="docker/dockerfile:1")
    made["buildDefinition"]["externalParameters"]["request"]["frontend"] = "gateway.v0"
    made["buildDefinition"]["resolvedDependencies"].append({"uri": fetched, "digest": {"sha256": "4e" * 32}})
    return made


def git_steps(uri: str = f"{SHOP}.git#{MAIN}", **attributes: str) -> dict[str, Any]:
    """BuildKit's steps with `mode=max`: one that fetches `uri`, with additional attributes `git.NAME`."""
    attrs = {"git.fullurl": uri.partition("#")[0], **{f"git.{name}": value for name, value in attributes.items()}}
    source = {"identifier": f"git://{uri.partition('://')[2]}", "attrs": attrs}
    return {"llbDefinition": [{"id": "step0", "op": {"Op": {"source": source}}}]}


def buildkit_v02(uri: str = f"{SHOP}.git#{MAIN}") -> dict[str, Any]:
    """`docker buildx build` with SLSA v0.2."""
    made = v02("https://mobyproject.org/buildkit@v1", uri, repository(uri), parameters={"frontend": "dockerfile.v0"})
    return with_value(made, "metadata/completeness/materials", value=True)
