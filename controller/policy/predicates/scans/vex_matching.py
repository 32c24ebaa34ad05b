"""Application of OpenVEX statements to the findings of a scan.

A vulnerability has several names: a CVE identifier, a GHSA identifier, advisories of distributions. A CVE identifier stands
for a single vulnerability, an advisory may cover several. Therefore two statements with different CVE identifiers are about
different vulnerabilities, even if they share an advisory among their aliases.

`gate/decision/vex.py` asks `TrustedVex.suppressors` for each finding. The decision takes three steps:

1. `_statements_about` finds the statements about the finding's vulnerability, by its names.
2. `match` compares their products with the `Occurrence`: the vulnerable package within a program that contains it.
3. `_decide` takes the newest match. It *suppresses* the finding (`fixed`, `not_affected`) or not (`affected`).

The rules are strict for a statement that suppresses, and loose for one that does not: in doubt, a finding remains.

Of a `VexStatement`, `name` is the main name of its vulnerability, and `names` adds the aliases. `source` and `version`
identify its document, and `since` is its time. `images` are the digests by which it names its product, if any. `flaw` is
a string that says why it cannot suppress, or empty. A statement is *in force* unless it suppresses and has a flaw or an
outdated document.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from enum import Enum, auto
from itertools import chain
from typing import Final, NamedTuple

from controller.policy.predicates.sbom.package_urls import PackageUrl, parse_purl
from controller.policy.predicates.scans.model import ScanFinding, is_cve
from controller.policy.predicates.scans.openvex import VexStatement
from controller.policy.predicates.scans.vex_products import (
    Occurrence,
    ProductMatch,
    is_same_package,
    is_same_program,
    match_package,
    may_be_same_package,
)

_SINGLE_VULNERABILITY_PREFIXES: Final = ("cve-", "ghsa-", "go-", "pysec-", "rustsec-", "snyk-", "bit-")
"""Prefixes of identifiers that stand for a single vulnerability. Identifiers of distributions are advisories
(https://ossf.github.io/osv-schema/#aliases-field)."""
_NO_SINGLE_CVE: Final = ""
"""The index key of statements that have no CVE identifier, or several."""


class _VexOutcome(Enum):
    """The result of the newest statements about a vulnerability in a package."""

    SUPPRESSED = auto()
    NOT_SUPPRESSED = auto()
    NO_STATEMENT = auto()


_Decision = tuple[_VexOutcome, Sequence[VexStatement]]
"""An outcome, and if it is `SUPPRESSED`, the statements that suppress."""


class _AliasSearchResult(NamedTuple):
    """The statements and the names that are connected through aliases."""

    statements: Iterable[VexStatement]
    names: set[str]


class TrustedVex:
    """All statements of the trusted authorities about an image.

    Args:
        statements: The statements of all documents and authorities.
        image_digests: The SHA-256 digests (hex) that name this image.
        sibling_digests: The digests of the other platforms of its index.
    """

    __slots__ = ("_by_name", "_image_digests", "_sibling_digests", "_statements", "_versions")

    def __init__(
        self,
        statements: Iterable[VexStatement],
        image_digests: frozenset[str],
        sibling_digests: frozenset[str] = frozenset(),
    ) -> None:
        self._statements = list(statements)
        self._image_digests, self._sibling_digests = image_digests, sibling_digests
        self._versions = _newest_versions(self._statements)
        # The statements in force by each of their names, and then by their CVE identifier. The second key lets
        # `_statements_named` skip the statements about other CVEs of a large advisory.
        self._by_name: dict[str, dict[str, list[VexStatement]]] = {}
        for statement in _in_force(self._statements):
            if statement.suppresses and not self.is_for_this_image(statement):
                continue
            cve = next(iter(statement.cves)) if len(statement.cves) == 1 else _NO_SINGLE_CVE
            for name in statement.names:
                self._by_name.setdefault(name, {}).setdefault(cve, []).append(statement)

    def suppresses(self, finding: ScanFinding) -> bool:
        """Whether the statements suppress a finding, in every program that contains its package."""
        return bool(self.suppressors(finding))

    def suppressors(self, finding: ScanFinding) -> list[VexStatement]:
        """Return the statements that suppress a finding; none unless it is suppressed at all its occurrences."""
        found: list[VexStatement] = []
        for occurrence in occurrences_of(finding) if self._by_name else ():
            statements = self.suppressors_at(finding, occurrence)
            if not statements:
                return []
            found += statements
        return found

    def suppressors_at(self, finding: ScanFinding, occurrence: Occurrence) -> Sequence[VexStatement]:
        """Return the statements that suppress a finding at one of its occurrences; none if it remains.

        The newest statement about a vulnerability and package decides. If several statements have that time, all must
        suppress the finding, except those that their signer has revised. An advisory about several vulnerabilities is
        suppressed as a whole, or if all its vulnerabilities are suppressed. It is not suppressed if the newest statement
        about it, or about any of its vulnerabilities, does not suppress.
        """
        identifiers = frozenset(name.lower() for name in (finding.id, *finding.aliases))
        advisories = frozenset(name.lower() for name in finding.advisories)
        if not finding.parts:  # the finding is a single vulnerability; an advisory lists its vulnerabilities in `parts`
            return self._decide(self._statements_about(identifiers, advisories), occurrence)[1]
        parts = frozenset(name.lower() for name in finding.parts)
        advisory_result, of_advisory = self._decide(self._statements_about_advisory(identifiers, parts), occurrence)
        # For each vulnerability in the advisory, the finding's own identifiers are the advisory that covers it.
        decisions = [self._decide(self._statements_about(frozenset({part}), identifiers), occurrence) for part in parts]
        part_results = {result for result, _ in decisions}
        if _VexOutcome.NOT_SUPPRESSED in {advisory_result, *part_results}:
            return ()
        if of_advisory or part_results != {_VexOutcome.SUPPRESSED}:
            return of_advisory
        return [statement for _, statements in decisions for statement in statements]

    def statements_naming(self, finding: ScanFinding) -> Iterator[VexStatement]:
        """Return all statements that name the finding, even if they have no effect."""
        names = _all_names(finding)
        return (statement for statement in self._statements if not names.isdisjoint(statement.names))

    def statements_mentioning(self, finding: ScanFinding) -> Iterator[VexStatement]:
        """Return the statements that have the finding's identifier in a field that does not name a vulnerability."""
        names = _all_names(finding)
        return (statement for statement in self._statements if not names.isdisjoint(statement.mentions))

    def is_replaced(self, statement: VexStatement) -> bool:
        """Whether a newer version of the statement's document exists."""
        return bool(statement.source) and statement.version < self._versions[statement.source]

    def is_for_this_image(self, statement: VexStatement) -> bool:
        """Whether all digests in the statement's product belong to this image."""
        return statement.images <= self._image_digests

    def match(self, statement: VexStatement, occurrence: Occurrence) -> ProductMatch:
        """Whether the product of a statement is the package of this occurrence, or contains it.

        A statement that suppresses must match exactly. A statement that does not suppress matches unless it is certainly
        about something else.
        """
        if statement.suppresses:
            return ProductMatch.YES if self._matches_exactly(statement, occurrence) else ProductMatch.NO
        if statement.is_for_other_platform:
            return ProductMatch.NO
        package_match = _match_packages_loosely(statement, occurrence)
        may_name_this_image = not statement.images or not statement.images.isdisjoint(self._image_digests)
        if may_name_this_image:
            return package_match
        if statement.images <= self._sibling_digests:  # it is certainly about a different platform
            return ProductMatch.NO
        # An unknown digest may belong to a copy of this image, so the statement may still apply.
        return ProductMatch.NO if package_match is ProductMatch.NO else ProductMatch.PERHAPS

    def _matches_exactly(self, statement: VexStatement, occurrence: Occurrence) -> bool:
        if statement.flaw or not self.is_for_this_image(statement):
            return False
        if statement.program is not None and not is_same_program(statement.program, occurrence.program):
            return False
        if statement.packages is None:  # it covers the whole image
            return True
        return any(is_same_package(package, occurrence.package) for package in statement.packages)

    def _decide(self, statements: Iterable[VexStatement], occurrence: Occurrence) -> _Decision:
        """Let the newest certain matches (`YES`) decide.

        An uncertain match (`PERHAPS`) is always a statement that does not suppress. It overrides only older statements.
        """
        certain, uncertain = [], []
        for statement in statements:
            product_match = self.match(statement, occurrence)
            if product_match is ProductMatch.YES:
                certain.append(statement)
            elif product_match is ProductMatch.PERHAPS:
                uncertain.append(statement)
        if not certain:
            return _VexOutcome.NOT_SUPPRESSED if uncertain else _VexOutcome.NO_STATEMENT, ()
        newest_time = max(statement.since for statement in certain)
        newest = [statement for statement in certain if statement.since == newest_time]
        suppressing = [statement for statement in newest if statement.suppresses]
        if not all(statement.suppresses or is_revised(statement, suppressing) for statement in newest):
            return _VexOutcome.NOT_SUPPRESSED, ()
        if any(statement.since > newest_time for statement in uncertain):
            return _VexOutcome.NOT_SUPPRESSED, ()
        return _VexOutcome.SUPPRESSED, suppressing

    def _statements_about(self, identifiers: frozenset[str], advisories: frozenset[str]) -> Iterator[VexStatement]:
        """Return the statements about the vulnerability with these `identifiers`, which `advisories` cover."""
        # A statement that does not suppress applies if it has any of the identifiers, whatever else it names.
        direct = [statement for name in identifiers for statement in self._statements_named(name)]
        yield from (statement for statement in direct if not statement.suppresses)
        cves = frozenset(filter(is_cve, identifiers))
        if not cves:  # the scanner reported another name, such as a GHSA identifier; the statements may know its CVE
            cves = frozenset(cve for statement in direct for cve in statement.cves)
        # Follow the aliases to other statements. A statement that does not suppress always applies. A statement that
        # suppresses applies in two cases:
        # - it names this very vulnerability, by its main name or by an alias that means no other (`certain_aliases`);
        # - all its names are among `identifiers` and `advisories`, so it is not about another CVE of the advisory.
        linked_statements = self._follow_aliases(identifiers | advisories, cves).statements
        single_identifiers = filter(_is_single_vulnerability, identifiers)
        certain_aliases = self._follow_aliases(single_identifiers, cves, skip_advisories=True).names
        for statement in linked_statements:
            names_vulnerability = statement.name in identifiers or not certain_aliases.isdisjoint(statement.names)
            has_no_other_name = statement.names <= identifiers | advisories
            if not statement.suppresses or names_vulnerability or has_no_other_name:
                yield statement

    def _follow_aliases(
        self, start: Iterable[str], cves: frozenset[str], *, skip_advisories: bool = False
    ) -> _AliasSearchResult:
        """Collect the statements with a name in `start`, then the statements with any of their names, and so on.

        `cves` filters the statements as in `_statements_named`. With `skip_advisories`, the search follows neither the names
        of advisories nor statements about several CVEs, so all names in the result mean the same vulnerability.
        """
        names = set(start)
        waiting = list(names)
        statements_by_id: dict[int, VexStatement] = {}
        while waiting:
            for statement in self._statements_named(waiting.pop(), cves):
                if id(statement) in statements_by_id:
                    continue
                if skip_advisories and len(statement.cves) > 1:
                    continue
                statements_by_id[id(statement)] = statement
                new_names = statement.names - names
                if skip_advisories:
                    new_names = frozenset(filter(_is_single_vulnerability, new_names))
                names |= new_names
                waiting += new_names
        return _AliasSearchResult(statements_by_id.values(), names)

    def _statements_named(self, name: str, cves: frozenset[str] = frozenset()) -> Iterator[VexStatement]:
        """Return the statements with a name. If `cves` is given, leave out statements that have only different CVEs."""
        by_cve = self._by_name.get(name, {})
        if not cves:
            yield from chain.from_iterable(by_cve.values())
            return
        for key in (_NO_SINGLE_CVE, *cves):
            for statement in by_cve.get(key, ()):
                if not statement.cves or not cves.isdisjoint(statement.cves):
                    yield statement

    def _statements_about_advisory(self, identifiers: frozenset[str], parts: frozenset[str]) -> Iterator[VexStatement]:
        """Return the statements about the whole advisory with these `identifiers`, which covers the vulnerabilities `parts`.

        A statement that also names some CVEs, but not all `parts`, is only about these CVEs.
        """
        distinct = {id(statement): statement for name in identifiers for statement in self._statements_named(name)}
        for statement in distinct.values():
            if parts <= statement.names:
                yield statement
            elif not statement.cves:
                # To suppress the advisory, a statement must have it as its main name, and not only as an alias.
                is_main_name = statement.name in identifiers
                if is_main_name or not statement.suppresses:
                    yield statement


def _all_names(finding: ScanFinding) -> set[str]:
    return {name.lower() for name in (finding.id, *finding.aliases, *finding.advisories, *finding.parts)}


def is_revised(statement: VexStatement, others: Iterable[VexStatement]) -> bool:
    """Whether any of the `others` revises a statement."""
    return any(other.revises(statement) for other in others)


def occurrences_of(finding: ScanFinding) -> list[Occurrence]:
    """Return the package of a finding in each program that contains it."""
    package = parse_purl(finding.purl)
    return [Occurrence(package, parse_purl(program)) for program in finding.programs] or [Occurrence(package)]


def deciding_statements(statements: Sequence[VexStatement]) -> Iterable[VexStatement]:
    """Return the statements whose deletion could change the verdict. A cached verdict depends on them.

    These are the statements in force. Among statements with the same content, only the newest is returned. If a document has
    several versions, a statement of the newest version is added: without that version, an older one could suppress again.
    So is every statement that may revise one that does not suppress.
    """
    newest: dict[Hashable, VexStatement] = {}
    for statement in _in_force(statements):
        if not statement.names:  # the parser adds one such placeholder to each document, to record the document's version
            continue
        # The key uses `repr`, because `==` of package URLs ignores their qualifiers, which matter here.
        key = (
            statement.name,
            statement.names,
            repr((statement.packages, statement.program)),
            statement.images,
            statement.is_for_other_platform,
            statement.suppresses,
        )
        if key not in newest or statement.since > newest[key].since:
            newest[key] = statement
    by_document: dict[str, dict[int, VexStatement]] = {}
    for statement in statements:
        by_document.setdefault(statement.source, {}).setdefault(statement.version, statement)
    replacing = (by_version[max(by_version)] for by_version in by_document.values() if len(by_version) > 1)
    contested = {(each.source, each.since) for each in statements if each.names and not each.suppresses}
    revising = (
        each
        for each in _in_force(statements)
        if each.suppresses and len(by_document[each.source]) > 1 and (each.source, each.since) in contested
    )
    return chain(newest.values(), replacing, revising)


def _match_packages_loosely(statement: VexStatement, occurrence: Occurrence) -> ProductMatch:
    """Compare the program and the packages of a statement that does not suppress with an occurrence."""
    if statement.program and _is_other_program(statement.program, occurrence):
        return ProductMatch.NO
    if statement.packages is None:  # it covers the whole image
        return ProductMatch.YES
    # With a program, the statement's packages are libraries in that program. `match_package` is not used for these: it
    # returns `PERHAPS` if a package may contain the vulnerable package, and a library contains no other package.
    if statement.program and occurrence.package:
        is_listed = any(may_be_same_package(library, occurrence.package) for library in statement.packages)
        return ProductMatch.YES if is_listed else ProductMatch.NO
    return max(match_package(package, occurrence) for package in statement.packages)  # NO < PERHAPS < YES


def _is_other_program(stated_program: PackageUrl, occurrence: Occurrence) -> bool:
    """Whether the program in a statement is certainly neither the program nor the package of this occurrence."""
    if occurrence.program is None:
        return False
    if occurrence.package and may_be_same_package(stated_program, occurrence.package):
        return False
    # Compare the two programs. `match_package` takes an occurrence, so build one whose package is the program.
    program_itself = Occurrence(package=occurrence.program, program=occurrence.program)
    return match_package(stated_program, program_itself) is ProductMatch.NO


def _is_single_vulnerability(name: str) -> bool:
    return name.startswith(_SINGLE_VULNERABILITY_PREFIXES)


def _newest_versions(statements: Iterable[VexStatement]) -> dict[str, int]:
    """Return the highest version of each document, by the document's identifier."""
    newest: dict[str, int] = {}
    for statement in statements:
        newest[statement.source] = max(statement.version, newest.get(statement.source, statement.version))
    return newest


def _in_force(statements: Sequence[VexStatement]) -> Iterator[VexStatement]:
    """Return the statements that have an effect.

    A statement that does not suppress always has an effect. A statement that suppresses must have no flaw, and must be in
    the newest version of its document.
    """
    newest = _newest_versions(statements)
    for statement in statements:
        is_current = not statement.source or statement.version == newest[statement.source]
        may_suppress = is_current and not statement.flaw
        if may_suppress or not statement.suppresses:
            yield statement
