"""Rows of the table of meanings: provenance."""

from typing import Final

from tests.support.builders import provenances as documents
from tests.support.builders.provenances import GENERATOR, SHOP, with_value
from tests.support.tables.document_members import provenanceinputs as inputs
from tests.support.tables.document_members import provenancerepositories as repositories
from tests.support.tables.document_members.provenancerow import (
    ANY,
    AT_MAIN,
    BUILDKIT_V1,
    CLOUD_BUILD_V1,
    COMMUNITY,
    CONFIG,
    DEPENDENCIES,
    EXTERNAL,
    FORMAT,
    GENERATED,
    GITHUB,
    NPM,
    SLSA_02,
    SLSA_1,
    WATCHER,
    row,
)
from tests.support.tables.document_members.row import Row

BUILT_BY_TAG: Final = {"builders": [f"{GENERATOR}/.github/workflows/*@refs/tags/*"]}
OTHER_BUILDER: Final = "https://ci.example.com/another"
HOSTED: Final = with_value(
    documents.workflow(),
    "runDetails/builder/id",
    "https://github.com/acme/shop/.github/workflows/release.yml@refs/heads/main",
)
BY_NPM: Final = with_value(
    documents.workflow(COMMUNITY), "runDetails/builder/id", "https://github.com/actions/runner/github-hosted"
)
BY_CHAINS: Final = with_value(documents.taskrun(), "builder/id", "https://tekton.dev/chains/v2")

BUILDERS: Final = (
    row(
        "builders",
        "all, SLSA v1",
        "runDetails/builder/id",
        "the build platform",
        f"{SLSA_1}#builder.id",
        "the document is malformed: refused",
        documents.cloud_build(),
        OTHER_BUILDER,
        require={"builders": ["https://cloudbuild.googleapis.com/*"]},
        codes=("WrongBuilder", "Malformed"),
    ),
    row(
        "builders",
        "all, SLSA v0.2",
        "builder/id",
        "the build platform",
        f"{SLSA_02}#builder.id",
        "the document is malformed: refused",
        GENERATED,
        OTHER_BUILDER,
        require=BUILT_BY_TAG,
        codes=("WrongBuilder", "Malformed"),
    ),
    row(
        "buildTypes",
        "all, SLSA v1",
        "buildDefinition/buildType",
        "how the build was done, and what its parameters mean",
        f"{SLSA_1}#buildType",
        "no pattern matches: refused",
        documents.workflow(),
        "https://ci.example.com/v1",
        require={**ANY, "buildTypes": [GITHUB]},
        codes=("WrongBuildType", "WrongBuildType"),
    ),
    row(
        "buildTypes",
        "all, SLSA v0.2",
        "buildType",
        "how the build was done, and what `invocation` and `materials` mean",
        f"{SLSA_02}#buildType",
        "no pattern matches: refused",
        documents.taskrun(),
        "https://ci.example.com/v1",
        require={**ANY, "buildTypes": ["tekton.dev/*/TaskRun"]},
        codes=("WrongBuildType", "WrongBuildType"),
    ),
)

_LOW: Final = ("LevelNotMet", "LevelNotMet")
_UNLISTED: Final = "a builder that is not in the table of levels has level 1; without a builder the document is malformed"
LEVELS: Final = (
    row(
        "level",
        "GitHub (attest-build-provenance)",
        "buildDefinition/internalParameters/github/runner_environment",
        "whether the job ran on GitHub's own runner; only there the workflow has level 2",
        GITHUB,
        "level 1",
        HOSTED,
        "self-hosted",
        require={**ANY, "level": 2},
        codes=_LOW,
    ),
    row(
        "level",
        "slsa-github-generator",
        "builder/id",
        "a released workflow of the generator has level 3",
        GENERATOR,
        _UNLISTED,
        GENERATED,
        f"{GENERATOR}/.github/workflows/generator_container_slsa3.yml@refs/heads/main",
        require={**ANY, "level": 3},
        codes=("LevelNotMet", "Malformed"),
    ),
    row(
        "level",
        "Google Cloud Build",
        "runDetails/builder/id",
        "Google's own workers have level 3",
        "https://cloud.google.com/build/docs/securing-builds/view-build-provenance",
        _UNLISTED,
        documents.cloud_build(),
        OTHER_BUILDER,
        require={**ANY, "level": 3},
        codes=("LevelNotMet", "Malformed"),
    ),
    row(
        "level",
        "npm",
        "runDetails/builder/id",
        "the runner; GitHub's own runner has level 2",
        NPM,
        _UNLISTED,
        BY_NPM,
        "https://github.com/actions/runner/self-hosted",
        require={**ANY, "level": 2},
        codes=("LevelNotMet", "Malformed"),
    ),
    row(
        "level",
        "Tekton, Konflux",
        "builder/id",
        "the builder; Chains' default name has level 2",
        "https://tekton.dev/docs/chains/config/",
        _UNLISTED,
        BY_CHAINS,
        OTHER_BUILDER,
        require={**ANY, "level": 2},
        codes=("LevelNotMet", "Malformed"),
    ),
    row(
        "level",
        "BuildKit",
        "buildDefinition/buildType",
        "the build type; with BuildKit's, the person who starts the build names the builder (`builder-id`): level 1",
        f"{BUILDKIT_V1}#rundetailsbuilderid",
        "the level of the builder",
        documents.cloud_build(),
        BUILDKIT_V1,
        require={**ANY, "level": 3},
        codes=("LevelNotMet", ""),
    ),
)

_GIT_COMMIT: Final = f"{DEPENDENCIES}/0/uri"
REFS: Final = (
    row(
        "source.refs",
        "SLSA's attester",
        f"{EXTERNAL}/ref",
        "the ref that the run built, or else its commit",
        WATCHER,
        "the source has no ref: refused",
        documents.watched(),
        "refs/heads/other",
        require=AT_MAIN,
    ),
    row(
        "source.refs",
        "GitHub (attest-build-provenance), npm",
        _GIT_COMMIT,
        "the commit that the workflow ran for, with its ref",
        GITHUB,
        "the ref is `workflow.ref`",
        documents.workflow(),
        f"git+{SHOP}@refs/pull/7/merge",
        require=AT_MAIN,
        codes=("WrongSource", ""),
    ),
    row(
        "source.refs",
        "slsa-github-generator",
        CONFIG,
        "the ref stands behind `@`",
        FORMAT,
        "the source has no ref: refused",
        GENERATED,
        f"git+{SHOP}@refs/heads/other",
        require=AT_MAIN,
        missing=f"git+{SHOP}",
    ),
    row(
        "source.refs",
        "Google Cloud Build",
        f"{EXTERNAL}/sourceToBuild/ref",
        "the ref that was checked out, or a commit",
        CLOUD_BUILD_V1,
        "the source has no ref: refused",
        documents.cloud_build(),
        "refs/heads/other",
        require=AT_MAIN,
    ),
    row(
        "source.refs",
        "BuildKit",
        f"{EXTERNAL}/configSource/uri",
        "the ref stands behind `#`, or in `?branch=`, `?tag=` and `?ref=`",
        "https://docs.docker.com/build/concepts/context/#url-queries",
        "the source has no ref: refused",
        documents.buildkit(),
        f"{SHOP}.git?branch=other",
        require=AT_MAIN,
        missing=f"{SHOP}.git",
    ),
)

ROWS: Final[tuple[Row, ...]] = (
    *BUILDERS,
    *LEVELS,
    *repositories.REPOSITORIES,
    *repositories.CLOUD_BUILD,
    *inputs.TEKTON,
    *inputs.BUILDKIT,
    *repositories.UNKNOWN,
    *REFS,
)
