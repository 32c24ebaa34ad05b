"""Rows of the table of meanings: the repository in the provenance of CI services."""

from typing import Final

from tests.support.builders import provenances as documents
from tests.support.builders.provenances import ABSENT, GENERATOR, MAIN, OTHER, SHOP, repository, v02, v1, with_value
from tests.support.tables.document_members.provenancerow import (
    CLOUD_BUILD_V1,
    COMMUNITY,
    CONFIG,
    DEPENDENCIES,
    EXTERNAL,
    FORMAT,
    GENERATED,
    GITHUB,
    GITLAB,
    NONE,
    NPM,
    RUNNER,
    SLSA_02,
    SLSA_1,
    TRIGGERED,
    WATCHER,
    names_repository,
    row,
)

_WORKFLOW: Final = f"{EXTERNAL}/workflow/repository"
_RAN: Final = "the repository in which the workflow ran"
_CALLER: Final = "the repository of the workflow that called the generator"
_PROJECT: Final = "the project of the CI job"
REPOSITORIES: Final = (
    names_repository("GitHub (attest-build-provenance)", _WORKFLOW, _RAN, GITHUB, documents.workflow()),
    names_repository("GitHub (community's build type), npm", _WORKFLOW, _RAN, COMMUNITY, documents.workflow(COMMUNITY)),
    names_repository(
        "GitHub (SLSA's example)",
        CONFIG,
        _RAN,
        f"{SLSA_02}#github-actions",
        v02("https://github.com/Attestations/GitHubActionsWorkflow@v1", f"git+{SHOP}.git", repository()),
    ),
    names_repository("SLSA's attester", f"{EXTERNAL}/repository", _RAN, WATCHER, documents.watched()),
    names_repository("slsa-github-generator (container)", CONFIG, _CALLER, FORMAT, GENERATED),
    names_repository(
        "slsa-github-generator (generic)", CONFIG, _CALLER, FORMAT, v02(f"{GENERATOR}/generic@v1", f"git+{SHOP}@{MAIN}")
    ),
    names_repository(
        "slsa-github-generator (first versions)", CONFIG, _CALLER, FORMAT, v02(f"{GENERATOR}@v1", f"git+{SHOP}@{MAIN}")
    ),
    names_repository(
        "slsa-github-generator (Go, first versions)",
        CONFIG,
        _CALLER,
        FORMAT,
        v02(f"{GENERATOR}-go@v1", f"git+{SHOP}@{MAIN}"),
    ),
    names_repository(
        "slsa-github-generator (BYOB)",
        f"{DEPENDENCIES}/0/uri",
        "the repository that the builder checked out, the only one in the list",
        f"{GENERATOR}/blob/main/BYOB.md",
        v1(f"{GENERATOR}/delegator-generic@v0", {"inputs": {}, "vars": {}}, repository()),
    ),
    names_repository(
        "slsa-github-generator (BYOB), SLSA v0.2",
        "materials/0/uri",
        "the repository that the builder checked out, the only one in the list",
        f"{GENERATOR}/blob/main/BYOB.md",
        v02(f"{GENERATOR}/delegator-generic@v0", f"git+{SHOP}@{MAIN}", repository()),
    ),
    names_repository(
        "slsa-github-generator (container-based)",
        f"{EXTERNAL}/source/uri",
        "the repository that was built in the container",
        f"{GENERATOR}/blob/main/internal/builders/docker/README.md",
        v1("https://slsa.dev/container-based-build/v0.1?draft", {"source": repository(), "configPath": "build.toml"}),
    ),
    names_repository(
        "npm on GitHub, SLSA v0.2", CONFIG, _RAN, NPM, v02("https://github.com/npm/cli/gha/v2", f"git+{SHOP}@{MAIN}")
    ),
    names_repository(
        "npm on GitLab", CONFIG, _PROJECT, NPM, v02("https://github.com/npm/cli/gitlab/v0alpha1", f"git+{SHOP}")
    ),
    names_repository(
        "GitLab Runner",
        f"{EXTERNAL}/source",
        _PROJECT,
        RUNNER,
        v1(
            "https://gitlab.com/gitlab-org/gitlab-runner/-/blob/v18.0.0/PROVENANCE.md",
            {"source": SHOP, "entryPoint": "build"},
        ),
    ),
    names_repository(
        "GitLab Runner, SLSA v0.2",
        CONFIG,
        _PROJECT,
        RUNNER,
        v02("https://gitlab.com/gitlab-org/gitlab-runner/-/blob/598a7c91/PROVENANCE.md", SHOP),
    ),
    names_repository("GitLab", f"{EXTERNAL}/source", _PROJECT, GITLAB, v1(GITLAB, {"source": SHOP, "entryPoint": "build"})),
    names_repository(
        "Jenkins (plugin `slsa`)",
        CONFIG,
        "the repository that the job checked out",
        "https://plugins.jenkins.io/slsa",
        v02("https://gitlab.eclipse.org/eclipsefdn/security/slsa-jenkins-plugin@v1.0", f"git+{SHOP}.git@origin/main"),
    ),
)

_BUILT: Final = f"{EXTERNAL}/sourceToBuild"
_SAME: Final = with_value(
    with_value(documents.cloud_build(), _BUILT, ABSENT), f"{EXTERNAL}/buildConfigSource/repository", f"git+{SHOP}"
)
_ELSEWHERE: Final = {"repository": f"git+{OTHER}", "ref": MAIN}
_GOOGLE_02: Final = v02("https://cloudbuild.googleapis.com/CloudBuildYaml@v0.1", f"git+{SHOP}", repository(f"git+{SHOP}"))
CLOUD_BUILD: Final = (
    row(
        "source.repository",
        "Google Cloud Build",
        _BUILT,
        "what was checked out and built",
        CLOUD_BUILD_V1,
        "the source is `buildConfigSource`",
        documents.cloud_build(),
        _ELSEWHERE,
    ),
    names_repository(
        "Google Cloud Build, without `sourceToBuild`",
        f"{EXTERNAL}/buildConfigSource/repository",
        "the repository with the configuration, which is also the one that was built",
        CLOUD_BUILD_V1,
        _SAME,
    ),
    row(
        "source.repository",
        "Google Cloud Build (community's build type)",
        _BUILT,
        "what was checked out and built",
        TRIGGERED,
        "the source is `configSource`",
        documents.cloud_build(TRIGGERED),
        _ELSEWHERE,
    ),
    names_repository(
        "Google Cloud Build, SLSA v0.2",
        "materials/0/uri",
        "the repository that was fetched, the only one in the list",
        f"{SLSA_02}#google-cloud-build",
        _GOOGLE_02,
    ),
    row(
        "source.repository",
        "Google Cloud Build, SLSA v0.2",
        "buildType",
        "how the build was done; the steps of `CloudBuildSteps` came with the request, and may build anything",
        f"{SLSA_02}#google-cloud-build",
        NONE,
        _GOOGLE_02,
        "https://cloudbuild.googleapis.com/CloudBuildSteps@v0.1",
    ),
)

_UNKNOWN: Final = "the meaning of the parameters is unknown, so there is no source: refused"
UNKNOWN: Final = (
    row(
        "source.repository",
        "Witness",
        "buildDefinition/buildType",
        "`https://witness.dev/slsa-build@v0.1` lists the remotes of a directory, and does not verify them",
        "https://github.com/in-toto/go-witness/blob/main/attestation/slsa/slsa.go",
        _UNKNOWN,
        documents.workflow(),
        "https://witness.dev/slsa-build@v0.1",
    ),
    row(
        "source.repository",
        "other build types, SLSA v1",
        "buildDefinition/buildType",
        "the meaning of `externalParameters`",
        f"{SLSA_1}#externalParameters",
        _UNKNOWN,
        documents.workflow(),
        "https://ci.example.com/v1",
    ),
    row(
        "source.repository",
        "other build types, SLSA v0.2",
        "buildType",
        "the meaning of `invocation` and `materials`; `configSource` is the origin of the build's definition",
        f"{SLSA_02}#invocation.configSource",
        _UNKNOWN,
        GENERATED,
        "https://ci.example.com/v1",
    ),
)
