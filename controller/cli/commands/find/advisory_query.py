"""Search SBOMs for the packages that OSV records affect. A package matches as it would in a feed of these records."""

import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from controller.base.errors import Code, Invalid, Reason, Refused, Trait
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.cli.commands.find import listed
from controller.cli.commands.find.queries import Hit, PredicateQuery, QueryAnswer, inconclusive_reason
from controller.cli.inputs.advisory_sources import AdvisorySources
from controller.cli.output.advisories import omission_lines
from controller.policy.advisories.builder import FeedBuilder
from controller.policy.advisories.feed import Feed, Match
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.policy.compile.requirements import CompiledSbom
from controller.policy.predicates.fields import first_few, text
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.reading import ReadContext, ReadResult
from controller.policy.predicates.sbom.check import SbomRule, components, read_sbom
from controller.policy.predicates.sbom.component_table import ComponentFilter
from controller.policy.predicates.sbom.components import Component
from controller.policy.predicates.sbom.package_lists import PackageList


def read_records(paths: Sequence[Path]) -> tuple[Feed, list[str]]:
    """Return the feed of the records, and notes about the records that it lacks.

    Raises:
        Invalid: An input is wrong, or no record can match a package.
    """
    builder = FeedBuilder(time.time())
    sources = AdvisorySources(builder)
    for path in paths:
        sources.add_osv(path)
    feed = Feed(builder.build())
    omissions = list(omission_lines(builder, sources.other_files))
    if not feed.counts.records:
        raise Invalid(Code.INVALID_USAGE, "no record can match a package", field="--osv", found="; ".join(omissions))
    return feed, [f"--osv: {line}" for line in omissions]


class AdvisoryQuery(PredicateQuery):
    """Finds affected packages. An SBOM with a named package of an unknown version proves no absence."""

    document = "SBOM"
    types = (CYCLONEDX, SPDX)
    requirement = CompiledSbom

    def __init__(self, feed: Feed, limits: Limits) -> None:
        super().__init__([feed.digest])
        self._feed = feed
        self._rule = SbomRule((), LicenseLists(), requires_supplier=False, max_components=limits.sbom_components)

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Search an SBOM. The packages of a defective SBOM can match, too."""
        document = listed.document(predicate)
        try:
            result = self._rule.read(predicate, context)
            found = list(components(read_sbom(predicate), self._rule.max_components, ComponentFilter.skipping_nothing()))
        except Refused as error:
            result, found = ReadResult(error.reason), list(listed.components(document))
        matches = self._feed.matches(PackageList.of_components(found))
        problem = result.problem
        if problem and problem.trait is Trait.NO_COMPONENTS:
            problem = inconclusive_reason(problem.message)
        hits = tuple(Hit(_describe(match)) for match in matches if match.is_certain)
        answer = QueryAnswer(hits, _note(found), title=text(document.get("name")))
        return replace(result, problem=problem or _doubt(matches, found), content=(answer,))


def _describe(match: Match) -> str:
    return f"{match} ({match.id})"


def _doubt(matches: Iterable[Match], found: Iterable[Component]) -> Reason | None:
    """Return why a well-formed SBOM does not show that no further package is affected."""
    if unknown := [_describe(match) for match in matches if not match.is_certain]:
        message = "the version of a package in a record is unknown, or cannot be compared"
        return Reason(Code.SBOM_INCOMPLETE, message, found=first_few(unknown))
    if not any(component.purls for component in found if component.is_package):
        return inconclusive_reason("the SBOM states no package URL of any package")
    return None


def _note(found: Iterable[Component]) -> str:
    is_missing = any(each.is_package and not each.is_system_or_layer and not each.purls for each in found)
    return "components without a package URL were not compared" if is_missing else ""
