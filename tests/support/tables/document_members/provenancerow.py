"""Rows about provenance: most tools have a document in which a field is changed, and then removed."""

from collections.abc import Mapping
from typing import Any, Final

from tests.support.builders.provenances import ABSENT, GENERATOR, MAIN, OTHER, SHOP, repository, v02, with_value
from tests.support.tables.document_members.row import Row

ANY: Final = {"builders": ["https://**"]}
SOURCE: Final = {**ANY, "source": {"repository": SHOP}}
AT_MAIN: Final = {**ANY, "source": {"repository": SHOP, "refs": [MAIN]}}
NONE: Final = "the provenance names no source: refused"
EXTERNAL: Final = "buildDefinition/externalParameters"
DEPENDENCIES: Final = "buildDefinition/resolvedDependencies"
CONFIG: Final = "invocation/configSource/uri"

GITHUB: Final = "https://actions.github.io/buildtypes/workflow/v1"
COMMUNITY: Final = "https://slsa-framework.github.io/github-actions-buildtypes/workflow/v1"
WATCHER: Final = "https://github.com/slsa-framework/attester/blob/main/docs/buildtypes/watcher/v1.md"
FORMAT: Final = f"{GENERATOR}/blob/main/PROVENANCE_FORMAT.md"
NPM: Final = "https://github.com/npm/cli/blob/latest/workspaces/libnpmpublish/lib/provenance.js"
RUNNER: Final = "https://docs.gitlab.com/ci/runners/configure_runners/#provenance-metadata-format"
GITLAB: Final = "https://docs.gitlab.com/ci/pipeline_security/slsa/provenance_v1"
CLOUD_BUILD_V1: Final = "https://cloud.google.com/build/gcb-buildtypes/google-worker/v1"
TRIGGERED: Final = "https://slsa-framework.github.io/gcb-buildtypes/triggered-build/v1"
INPUTS: Final = "https://tekton.dev/docs/chains/slsa-provenance/#input-artifacts"
CHAINS: Final = "https://github.com/tektoncd/chains/blob/main/docs/predicate/slsa/v2.md"
BUILDKIT_V1: Final = "https://github.com/moby/buildkit/blob/master/docs/attestations/slsa-definitions.md"
SLSA_1: Final = "https://slsa.dev/spec/v1.1/provenance"
SLSA_02: Final = "https://slsa.dev/spec/v0.2/provenance"
GENERATED: Final = with_value(
    v02(f"{GENERATOR}/container@v1", f"git+{SHOP}@{MAIN}", repository()),
    "builder/id",
    f"{GENERATOR}/.github/workflows/generator_container_slsa3.yml@refs/tags/v2.1.0",
)
"""Provenance of a container by slsa-github-generator."""


def row(
    field: str,
    tool: str,
    path: str,
    meaning: str,
    link: str,
    absent: str,
    good: Mapping[str, Any],
    bad: Any,
    *,
    require: Mapping[str, Any] = SOURCE,
    codes: tuple[str, str] = ("WrongSource", "WrongSource"),
    missing: Any = ABSENT,
) -> Row:
    """A row about the field at `path` of `good`: `bad` and `missing` are other values of it, `codes` their results."""
    version = "v1" if "buildDefinition" in good else "v0.2"
    member = ".".join("[]" if name.isdecimal() else name for name in path.split("/")).replace(".[]", "[]")
    return Row(
        field=f"provenance.{field}",
        tool=tool,
        member=f"`{member}`",
        meaning=meaning,
        link=link,
        absent=absent,
        require={"provenance": require},
        predicate_type=f"https://slsa.dev/provenance/{version}",
        good=good,
        bad=with_value(good, path, bad),
        bad_code=codes[0],
        without=with_value(good, path, missing),
        without_code=codes[1],
    )


def names_repository(tool: str, path: str, meaning: str, link: str, good: Mapping[str, Any]) -> Row:
    """A row about the field that names the repository."""
    return row("source.repository", tool, path, meaning, link, NONE, good, f"git+{OTHER}@{MAIN}")
