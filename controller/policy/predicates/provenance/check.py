"""SLSA provenance v0.2 and v1: the builder of an image, its source, its build type and its build level (slsa.dev/spec).

Provenance does not state its own SLSA level: the level follows from the builder (`LEVELS`). `build_types.py` finds the
source.
"""

from typing import Any, Final

from controller.base.errors import Clue, Code, Reason, Trait
from controller.base.fingerprints import Fingerprinted
from controller.base.remedy import Remedy
from controller.base.structs import replace
from controller.policy.predicates.patterns import UriPattern, any_matches, describe_patterns
from controller.policy.predicates.provenance import buildkit, workflow_runs
from controller.policy.predicates.provenance.build_types import has_known_type, remedies_of, source_of
from controller.policy.predicates.provenance.builds import DOCUMENT_NAME, Build, BuildSource, member, normalize_repository
from controller.policy.predicates.reading import ReadContext, ReadResult

TYPES: Final = ("https://slsa.dev/provenance/v1", "https://slsa.dev/provenance/v0.2")
_WORKFLOW: Final = UriPattern("https://github.com/*/*/.github/workflows/*@**")
_HOSTED_LEVEL: Final = 2
LEVELS: Final = (
    (UriPattern("https://github.com/slsa-framework/slsa-github-generator/.github/workflows/*.yml@refs/tags/*"), 3),
    (UriPattern("https://cloudbuild.googleapis.com/GoogleHostedWorker*"), 3),
    (UriPattern("https://github.com/actions/runner/github-hosted"), 2),
    (_WORKFLOW, _HOSTED_LEVEL),
    (UriPattern("https://tekton.dev/chains/v2"), 2),
)
"""Build levels of builders whose own documentation states them. Any other builder has level 1: provenance exists.

A workflow (`_WORKFLOW`) may run anything, on any machine. It has its level only if `_ran_on_github_runner`.
"""
_GITHUB_BUILD_TYPE: Final = "https://actions.github.io/buildtypes/workflow/v1"
"""Build type in the provenance by GitHub's own action (actions/attest-build-provenance). Its builder is the job's workflow.
"""


class ProvenanceRule(Fingerprinted, frozen=True):
    """Requirements of a policy for provenance. An empty `repository` and `level` 1 require nothing."""

    builders: tuple[UriPattern, ...]
    repository: str = ""
    refs: tuple[UriPattern, ...] = ()
    build_types: tuple[UriPattern, ...] = ()
    level: int = 1

    def problem(self, predicate: Any) -> Reason | None:
        """Return why the predicate violates the rule, or None.

        Raises:
            Refused: `Malformed` if the provenance is not an object, or names no builder.
        """
        build = Build.parse(predicate)
        problem = self._builder_problem(build) or self._level_problem(build) or self._source_problem(build)
        return problem and replace(problem, trait=problem.trait or Trait.VIOLATION)

    def _builder_problem(self, build: Build) -> Reason | None:
        if not any_matches(self.builders, build.builder):
            reason = Reason(
                Code.WRONG_BUILDER, "built by another builder", describe_patterns(self.builders), build.builder[:200]
            )
            return reason.noting(Clue.BUILT, "by")
        if self.build_types and not any_matches(self.build_types, build.build_type):
            found = build.build_type[:200] or "none"
            reason = Reason(
                Code.WRONG_BUILD_TYPE, "built with another build type", describe_patterns(self.build_types), found
            )
            return reason.noting(Clue.BUILT, "with the build type")
        return None

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Check the provenance against its context: the signer's certificate, and the way in which it is stored.

        A keyless certificate has claims about the CI run, such as its repository and ref. The provenance must not contradict
        them. The method `problem` makes the checks that need only the predicate, and the caller must call both methods.

        The result's `content` is the builder's name.
        """
        build = Build.parse(predicate)
        problem = workflow_runs.find_contradiction(build, context.claims)
        # Unsigned provenance is only a part of a signed image. The author of the image could have put any file there, so it
        # proves no more than level 1.
        if context.is_unsigned_document and self.level > 1:
            expected, found = f"SLSA build level {self.level}", "level 1, as all provenance without a signature of its own"
            problem = Reason(Code.LEVEL_NOT_MET, "the provenance is not an attestation", expected, found).noting(
                Remedy.ATTEST_PROVENANCE
            )
        note = buildkit.doubt_about_ref(build) if self.refs else ""
        return ReadResult(problem, content=(build.builder[:200],), note=note)

    def _level_problem(self, build: Build) -> Reason | None:
        reached = _level(build)
        if reached >= self.level:
            return None
        expected, found = f"a builder of SLSA build level {self.level}", f"level {reached}, by {build.builder[:160]}"
        reason = Reason(Code.LEVEL_NOT_MET, "the builder does not reach the level", expected, found)
        is_own_runner = build.build_type == _GITHUB_BUILD_TYPE and _runner_of(build) == "self-hosted"
        return reason.noting(Remedy.USE_HOSTED_RUNNER) if is_own_runner and self.level <= _HOSTED_LEVEL else reason

    def _source_problem(self, build: Build) -> Reason | None:
        if not self.repository:
            return None
        source = source_of(build)
        if isinstance(source, str):  # a string in place of the source says why none was found
            reason = Reason(
                Code.WRONG_SOURCE,
                f"{DOCUMENT_NAME} names no source",
                self.repository,
                source[:200],
                trait=Trait.LACKS_DETAIL,
            )
            if not has_known_type(build):
                return replace(reason, message=f"the source in {DOCUMENT_NAME} cannot be read").noting(
                    Clue.UNKNOWN_BUILD_TYPE
                )
            return _with_remedy(reason, remedies_of(build).no_source)
        if source.repository != normalize_repository(self.repository):
            reason = Reason(Code.WRONG_SOURCE, "built from another repository", self.repository, source.repository[:200])
            return reason.noting(Clue.BUILT, "from")
        return self._ref_problem(build, source)

    def _ref_problem(self, build: Build, source: BuildSource) -> Reason | None:
        if not self.refs or any_matches(self.refs, source.ref):
            return None
        expected = describe_patterns(self.refs)
        if not source.ref:
            reason = Reason(Code.WRONG_SOURCE, f"{DOCUMENT_NAME} proves no ref", expected, source.why_no_ref)
            return _with_remedy(reason, remedies_of(build).no_ref)
        reason = Reason(Code.WRONG_SOURCE, "built from another ref", expected, source.ref[:200])
        return reason.noting(Clue.BUILT, "from the ref")


def _with_remedy(reason: Reason, remedy: Remedy | None) -> Reason:
    return reason.noting(remedy) if remedy else reason


def _level(build: Build) -> int:
    """Return the build level that the builder is known to reach.

    In provenance by BuildKit the builder proves nothing: it is the `builder-id` that the build command sets.
    """
    if build.build_type in buildkit.TYPES:
        return 1
    highest = 1
    for pattern, level in LEVELS:
        if not pattern.matches(build.builder):
            continue
        if pattern is _WORKFLOW and not _ran_on_github_runner(build):
            continue
        highest = max(highest, level)
    return highest


def _ran_on_github_runner(build: Build) -> bool:
    """Whether the provenance by GitHub's action says that the job ran on a machine of GitHub."""
    return build.build_type == _GITHUB_BUILD_TYPE and _runner_of(build) == "github-hosted"


def _runner_of(build: Build) -> object:
    return member(build.internal, "github").get("runner_environment")
