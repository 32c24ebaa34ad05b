"""Search SBOMs for packages and licences. A document matches if a policy that denies them would refuse it.

`sigward find --package` and `--license` build the same `SbomRule` as a policy's `packages.deny` or `licenses.deny`. The
rule says whether an SBOM violates it. If so, `_list_hits` goes through the SBOM again, and lists the components.
"""

import re
import shlex
from abc import abstractmethod
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, ClassVar, Final

from controller.base.errors import Code, Invalid, Reason, Trait
from controller.base.settings import Limits
from controller.cli.commands.find.queries import Hit, PredicateQuery, QueryAnswer, inconclusive_reason
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from controller.policy.compile.requirements import CompiledSbom
from controller.policy.predicates.licenses.check import LicenseEvaluation, LicenseLists
from controller.policy.predicates.licenses.identifiers import parse_list_entry
from controller.policy.predicates.reading import ReadContext, ReadResult
from controller.policy.predicates.sbom import entry_mistakes, generators, package_urls, spdx
from controller.policy.predicates.sbom.check import SbomRule, components, read_sbom
from controller.policy.predicates.sbom.component_table import ComponentFilter
from controller.policy.predicates.sbom.components import Component
from controller.policy.predicates.sbom.cyclonedx_licenses import is_stated
from controller.policy.predicates.sbom.packages import DeniedPackage, DeniedPackages
from controller.policy.predicates.sbom.version_ranges import RangeMistake

_DENIAL_CODES: Final = frozenset({Code.PACKAGE_DENIED, Code.LICENSE_DENIED})
_VULNERABILITY: Final = re.compile(r"cve-[0-9]{4}-[0-9]+|ghsa(-[a-z0-9]{4}){3}", re.IGNORECASE)
_NAME_OR_URL: Final = "a name without a version, or a package URL such as pkg:npm/lodash@<4.17.21"


class SbomQuery(PredicateQuery):
    """Evaluates the rule of a policy, and lists every component that violates it. `field` is that rule's field in `sbom`."""

    document = "SBOM"
    types = (CYCLONEDX, SPDX)
    requirement = CompiledSbom
    field: ClassVar[str]

    def __init__(self, values: Sequence[str], rule: SbomRule) -> None:
        super().__init__(values)
        self._rule = rule

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Search an SBOM, and return the hits in `content`.

        The rule's `problem` says why a policy would refuse the SBOM. The returned `problem` says why the search may have
        missed something, for example because the SBOM is empty or incomplete. There can be both hits and such a problem.
        """
        result = self._rule.read(predicate, context)
        sbom = read_sbom(predicate)
        problem = result.problem
        hits: tuple[Hit, ...] = ()
        if problem is None:  # the rule passes: there is no hit
            problem = self._why_inconclusive(sbom)
        elif problem.trait is Trait.NO_COMPONENTS:
            problem = inconclusive_reason(problem.message)
        else:
            hits = tuple(dict.fromkeys(self._list_hits(sbom)))
            # A denied package or licence is a hit. Only a defect of the SBOM remains a problem.
            if hits and problem.code in _DENIAL_CODES:
                problem = None
        # The rule leaves a note only if it met licences that it does not recognise.
        note = "some licences are not recognised, and may be the one you look for" if result.note else ""
        return ReadResult(problem, content=(QueryAnswer(hits, note),), subject_digests=result.subject_digests)

    def policy_entries(self, hit_entries: Collection[str]) -> list[str]:  # noqa: ARG002 - for subclasses
        """Return the list `deny` for `--print-policy`. `hit_entries` are the deny entries that matched a component."""
        return list(self.values)

    def _candidate_components(self, sbom: Mapping[str, Any]) -> Iterator[Component]:
        """Return the components that may violate the rule."""
        return components(sbom, self._rule.max_components, self._rule.component_filter())

    def _why_inconclusive(self, sbom: Mapping[str, Any]) -> Reason | None:  # noqa: ARG002 - for subclasses
        """Return why an SBOM that passes the rule proves nothing."""
        return None

    @abstractmethod
    def _list_hits(self, sbom: Mapping[str, Any]) -> Iterator[Hit]:
        """Describe the components that violate the rule."""


class PackageQuery(SbomQuery):
    """Finds packages by entries of `packages.deny`, or by their names."""

    field = "packages"

    def __init__(self, values: Sequence[str], limits: Limits) -> None:
        denied = tuple(entry for value in values for entry in _denied_packages(value.strip()))
        super().__init__(
            values, SbomRule(denied, LicenseLists(), requires_supplier=False, max_components=limits.sbom_components)
        )

    def policy_entries(self, hit_entries: Collection[str]) -> list[str]:
        """Return the list `packages.deny` for `--print-policy`.

        A complete package URL such as `pkg:npm/lodash` is returned as it was given. A plain name such as `lodash` was
        expanded to entries for every package type, and a URL without its namespace, such as `pkg:maven/log4j-core`, to an
        entry for any namespace. For these two, only the entries that had a hit are returned.
        """
        given_values = {value.strip() for value in self.values}
        complete_urls = {entry.text for entry in self._rule.denied if not entry_mistakes.lacks_namespace(entry)}
        wanted_entries = (given_values & complete_urls) | set(hit_entries)
        return [entry.text for entry in self._rule.denied if entry.text in wanted_entries]

    def wider_search_hint(self) -> str:
        """Return a note that tells how to find similar names; empty if every name is a pattern already."""
        names = sorted({entry.name.rpartition("/")[2] for entry in self._rule.denied})
        literals = [name for name in names if "*" not in name]
        if not literals:
            return ""
        pattern = shlex.quote(f"*{literals[0]}*")
        return f"only whole names match; --package {pattern} also finds similar ones, of any version"

    def _list_hits(self, sbom: Mapping[str, Any]) -> Iterator[Hit]:
        # Some SBOM tools only guess the group of a Java archive. The matchers need to know whether this SBOM's tool does.
        knows_groups = generators.knows_groups(sbom)
        # One matcher for all entries finds a hit. The matchers of single entries then tell which entry caused it.
        all_entries = DeniedPackages(self._rule.denied, knows_groups=knows_groups)
        matcher_by_entry = {entry.text: DeniedPackages([entry], knows_groups=knows_groups) for entry in self._rule.denied}
        for component in self._candidate_components(sbom):
            hit_text = next(all_entries.hits(component), "")
            if hit_text:
                yield Hit(hit_text, deny_entry=_first_matching_entry(matcher_by_entry, component))


def _first_matching_entry(matcher_by_entry: Mapping[str, DeniedPackages], component: Component) -> str:
    for entry, matcher in matcher_by_entry.items():
        if any(matcher.hits(component)):
            return entry
    return ""


def _denied_packages(value: str) -> list[DeniedPackage]:
    """Return the entries for a value. A plain name expands to every package type, with any namespace or none.

    Raises:
        Invalid: The value can never match a package.
    """
    if value.lower().startswith("pkg:"):
        return _entries_of_url(value)
    if _VULNERABILITY.fullmatch(value):
        raise _invalid_package("names a vulnerability", "a package, or the flag --vulnerability", value)
    name = package_urls.with_slashes(value)
    if not _is_plain_name(name):
        raise _invalid_package("is invalid", _NAME_OR_URL, value)
    names = [name] if name.startswith("@") else [name, f"*/{name}"]  # `@` starts the scope of an npm package
    urls = [f"{type_prefix}/{pattern}" for type_prefix in sorted(package_urls.REGISTERED_PREFIXES) for pattern in names]
    return [DeniedPackage.parse(url, "--package") for url in urls if package_urls.parse_purl(url)]


def _is_plain_name(name: str) -> bool:
    """Whether a value is the name of a single package, without a version or qualifiers."""
    as_url = package_urls.parse_purl(f"pkg:generic/{name}")
    if as_url is None or as_url.version or as_url.details:
        return False
    if len(name.split()) != 1 or "?" in name:
        return False
    return not entry_mistakes.is_more_than_a_name(name)


def _entries_of_url(value: str) -> list[DeniedPackage]:
    """Return the entry for a package URL. If it lacks its namespace, add an entry for every namespace."""
    entry = DeniedPackage.parse(value, "--package")
    if entry_mistakes.has_mistaken_type(entry):
        raise _invalid_package("has an unknown type", "a type such as maven, npm, pypi or deb, or only the name", value)
    if entry_mistakes.has_version_in_name(entry):
        raise _invalid_package("is invalid", "one package, with @ before its version: pkg:npm/lodash@<4.17.21", value)
    if entry.versions.mistake not in {None, RangeMistake.UNORDERED}:
        raise _invalid_package("has unclear versions", f"a range such as @{entry.versions.correction}", value)
    if entry_mistakes.lacks_namespace(entry):
        return [entry, DeniedPackage.parse(entry_mistakes.in_any_namespace(entry), "--package")]
    return [entry]


def _invalid_package(problem: str, expected: str, value: str) -> Invalid:
    return Invalid(Code.INVALID_USAGE, problem, field="--package", expected=expected, found=value)


class LicenseQuery(SbomQuery):
    """Finds licences by entries of `licenses.deny`."""

    field = "licenses"

    def __init__(self, values: Sequence[str], limits: Limits) -> None:
        denied = tuple(name for value in values for name in parse_list_entry(value, "--license"))
        super().__init__(
            values,
            SbomRule(
                denied=(), licences=LicenseLists(deny=denied), requires_supplier=False, max_components=limits.sbom_components
            ),
        )

    def _why_inconclusive(self, sbom: Mapping[str, Any]) -> Reason | None:
        """Return a problem if no package states a licence: such an SBOM passes every list of denied licences."""
        for component in components(sbom, self._rule.max_components, ComponentFilter.skipping_nothing()):
            if component.is_package and is_stated(component.licences):
                return None
        return inconclusive_reason("the SBOM states no licence of any package")

    def _list_hits(self, sbom: Mapping[str, Any]) -> Iterator[Hit]:
        evaluation = LicenseEvaluation(self._rule.licences)
        # SPDX lists files with their licences apart from the packages. `bomFormat` marks CycloneDX, which does not.
        files = () if "bomFormat" in sbom else spdx.files(sbom, "the SBOM")
        for component in chain(self._candidate_components(sbom), files):
            for licence in component.licences:
                if denied := evaluation.problem(licence):
                    yield Hit(f"{denied} ({component})")
