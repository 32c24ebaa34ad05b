"""Rows of the table of meanings: the repository in the provenance of Tekton and BuildKit, which take additional inputs."""

from typing import Final

from tests.support.builders import provenances as documents
from tests.support.builders.provenances import COMMIT, OTHER, SHOP, repository, with_value
from tests.support.tables.document_members.provenancerow import (
    AT_MAIN,
    BUILDKIT_V1,
    CHAINS,
    CONFIG,
    DEPENDENCIES,
    EXTERNAL,
    INPUTS,
    NONE,
    names_repository,
    row,
)

_DEFINED: Final = "the repository that defines the pipeline; it need not be the one that was built"
_REPORTED: Final = "the input that the run reports: the repository that defines neither the run nor a task"
_ANOTHER: Final = repository(f"git+{OTHER}.git")
TEKTON: Final = (
    names_repository(
        "Tekton (TaskRun)",
        "materials/1/uri",
        _REPORTED,
        INPUTS,
        documents.taskrun(),
    ),
    names_repository("Tekton (PipelineRun), Konflux", "materials/3/uri", _REPORTED, INPUTS, documents.pipelinerun()),
    row(
        "source.repository",
        "Tekton (PipelineRun), Konflux",
        CONFIG,
        _DEFINED,
        "https://tekton.dev/docs/chains/intoto/",
        "no effect, unless the repository of the pipeline is among the materials",
        with_value(documents.taskrun("tekton.dev/v1/PipelineRun"), CONFIG, f"git+{OTHER}"),
        f"git+{OTHER}.git",
        codes=("", ""),
    ),
    row(
        "source.repository",
        "Tekton (PipelineRun), Konflux",
        "materials/3",
        "the inputs; with several inputs there is no source",
        INPUTS,
        NONE,
        documents.pipelinerun(),
        _ANOTHER,
    ),
    names_repository(
        "Tekton, SLSA v1",
        f"{DEPENDENCIES}/2/uri",
        "the input that the run reports: the dependency named `inputs/result`",
        CHAINS,
        documents.chains_v1(),
    ),
    row(
        "source.repository",
        "Tekton, SLSA v1",
        f"{EXTERNAL}/buildConfigSource",
        _DEFINED,
        CHAINS,
        "no effect: the pipeline is defined in the cluster",
        documents.chains_v1(),
        {"repository": f"git+{OTHER}", "ref": f"sha1:{COMMIT}"},
        codes=("", ""),
    ),
    row(
        "source.repository",
        "Tekton, SLSA v1",
        f"{EXTERNAL}/runSpec/params",
        "the parameters; the person who starts the run sets `CHAINS-GIT_URL`, so it proves no source",
        INPUTS,
        "the inputs come from results: admitted",
        documents.chains_v1(),
        [{"name": "CHAINS-GIT_URL", "value": SHOP}],
        codes=("WrongSource", ""),
    ),
    names_repository(
        "Tekton (first versions)",
        "materials/1/uri",
        _REPORTED,
        INPUTS,
        documents.taskrun("https://tekton.dev/attestations/chains@v2"),
    ),
    names_repository(
        "Tekton (format `slsa/v2alpha1`)",
        "materials/1/uri",
        _REPORTED,
        INPUTS,
        documents.taskrun("https://chains.tekton.dev/format/slsa/v2alpha1/type/tekton.dev/v1beta1/TaskRun"),
    ),
)

_CONTEXT: Final = "the Git context that the build was started with"
_ARGS: Final = f"{EXTERNAL}/request/args"
_OWN_FRONTEND: Final = documents.buildkit_with_frontend()
_LOCALS: Final = with_value(documents.buildkit(), f"{EXTERNAL}/request/locals", [])
BUILDKIT: Final = (
    names_repository(
        "BuildKit",
        f"{EXTERNAL}/configSource/uri",
        _CONTEXT,
        BUILDKIT_V1,
        documents.buildkit(),
    ),
    names_repository("BuildKit, SLSA v0.2", CONFIG, _CONTEXT, BUILDKIT_V1, documents.buildkit_v02()),
    row(
        "source.repository",
        "BuildKit",
        f"{EXTERNAL}/request/locals",
        "local files by the person who started the build, such as another Dockerfile; with them there is no source",
        BUILDKIT_V1,
        "no local files: admitted",
        _LOCALS,
        [{"name": "dockerfile"}],
        codes=("WrongSource", ""),
    ),
    row(
        "source.repository",
        "BuildKit",
        _ARGS,
        "the arguments; `context:NAME` replaces a stage or a base image, and then there is no source",
        "https://docs.docker.com/reference/cli/docker/buildx/build/#build-context",
        "nothing is replaced: admitted",
        documents.buildkit(target="release"),
        {"context:alpine": "docker-image://registry.example.com/other:1"},
        codes=("WrongSource", ""),
    ),
    row(
        "source.repository",
        "BuildKit",
        f"{_ARGS}/source",
        "the frontend image, which reads the Dockerfile; another image than Docker's may build anything",
        "https://docs.docker.com/build/buildkit/frontend/",
        NONE,
        _OWN_FRONTEND,
        "registry.example.com/other/frontend:1",
    ),
    row(
        "source.repository",
        "BuildKit",
        f"{DEPENDENCIES}/0/uri",
        "what was fetched; a source policy can replace the requested context, and then there is no source",
        f"{BUILDKIT_V1}#builddefinitionresolveddependencies",
        NONE,
        documents.buildkit(),
        f"{OTHER}.git#{documents.MAIN}",
    ),
    row(
        "source.refs",
        "BuildKit, mode=max",
        "buildDefinition/internalParameters/buildConfig/llbDefinition/0/op/Op/source/attrs",
        "the options of the step that fetches the context; with `git.fetchbycommit`, the ref was not checked",
        "https://docs.docker.com/build/concepts/context/#url-queries",
        "the ref counts: admitted",
        with_value(documents.buildkit(), "buildDefinition/internalParameters/buildConfig", documents.git_steps()),
        {"git.fetchbycommit": "true", "git.checksum": COMMIT},
        require=AT_MAIN,
        codes=("WrongSource", ""),
    ),
    row(
        "source.repository",
        "BuildKit",
        "runDetails/metadata/buildkit_completeness/resolvedDependencies",
        "whether BuildKit knows everything that went into the build",
        f"{BUILDKIT_V1}#rundetailsmetadatabuildkit_completeness",
        NONE,
        documents.buildkit(),
        bad=False,
    ),
)
