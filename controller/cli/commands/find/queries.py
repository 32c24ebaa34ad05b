"""The questions that `find` asks of a document. They use the readers of policies, and do no I/O.

Every flag has a class: `--vulnerability`, `--source` and `--signer` here, `--package` and `--license` in `sbom_queries.py`.
Its constructor rejects a value that could never match, because "nothing found" would mislead. Its `read` searches a
document, which is the predicate of an attestation, and gives a `QueryAnswer` with the hits.

A document may also get a *problem*: the reason why it does not prove that nothing else matches. Either a part of the
document could not be read, or the document is *inconclusive*, such as a scan that is older than the vulnerability.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, ClassVar, Final

from msgspec import Struct

from controller.base.errors import Code, Invalid, Reason
from controller.base.model.validity import format_time
from controller.base.model.verified import Signer
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.policy.api.predicate_types import matches_type
from controller.policy.compile.requirements import CompiledAttestation, CompiledProvenance, CompiledVulnerabilities
from controller.policy.predicates.patterns import matches_wildcard
from controller.policy.predicates.provenance import check as provenance
from controller.policy.predicates.provenance.build_types import source_of
from controller.policy.predicates.provenance.builds import Build
from controller.policy.predicates.reading import ReadContext, ReadResult
from controller.policy.predicates.scans import check as scans
from controller.policy.predicates.scans.model import ScanFinding, ScanSeverity

_IDENTIFIER: Final = re.compile(r"[A-Za-z][A-Za-z0-9]*[-_:][\w.:-]+", re.ASCII)
_CVE: Final = re.compile(r"cve-(?P<year>[0-9]{4})-[0-9]{4,}")
_KEY_FILE: Final = re.compile(r"[^@]*\.(pub|pem|crt)")
_GITHUB_REPOSITORY: Final = re.compile(r"github\.com/[^/]+/[^/]+")
_SCHEME_AND_USER: Final = re.compile(r"([a-z+]+://)?([^/@]+@)?")


class Hit(Struct, frozen=True):
    """Something that matches the query. For a package, `deny_entry` is the entry of `packages.deny` that matches it."""

    text: str
    deny_entry: str = ""


class QueryAnswer(Struct, frozen=True):
    """The answer of a document.

    Attributes:
        hits: The packages, licences, vulnerabilities, sources or signers that match.
        note: A caveat for the user, such as "the scan does not say when it was made".
        scanned_at: When the scan was made (POSIX seconds), if the document is a scan that says so.
    """

    hits: tuple[Hit, ...] = ()
    note: str = ""
    scanned_at: float | None = None


def inconclusive_reason(why: str) -> Reason:
    """Return the problem of a document that was read completely, but does not say whether the image matches.

    There is no code for this case, so `find` uses `WrongPredicateType` to mark it.
    """
    return Reason(Code.WRONG_PREDICATE_TYPE, why)


def is_inconclusive(reason: Reason) -> bool:
    """Whether a problem has the code of `inconclusive_reason`. Any different code means that a part is unread."""
    return reason.code is Code.WRONG_PREDICATE_TYPE


class PredicateQuery(ABC):
    """A question to the documents of some predicate types. `read` returns its answer as `content=(QueryAnswer,)`.

    Attributes:
        document: The name of such a document in messages.
        types: The predicate types.
        requirement: The kind of requirement that asks for such documents.
        values: The values of the flag. A document matches if any of them does.
    """

    document: ClassVar[str]
    types: ClassVar[tuple[str, ...]]
    requirement: ClassVar[type[CompiledAttestation]]

    def __init__(self, values: Sequence[str]) -> None:
        self.values = tuple(values)

    @property
    def fingerprint(self) -> str:
        """A text that identifies the flag and its values. It keeps the cached answers of different queries apart."""
        return repr((type(self).__name__, self.values))

    def matching_type(self, predicate_type: str) -> str:
        """Return the entry of `types` that a statement of this type has; empty if it is another kind of document."""
        for queried_type in self.types:
            if matches_type(predicate_type, queried_type):
                return queried_type
        return ""

    @abstractmethod
    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Search a predicate. With a `problem`, the document does not prove that nothing else matches.

        Raises:
            Refused: The document cannot be read.
        """


class VulnerabilityQuery(PredicateQuery):
    """Finds a vulnerability of any severity by any of its identifiers. OpenVEX and `ignore` suppress nothing."""

    document = "scan"
    types = scans.TYPES
    requirement = CompiledVulnerabilities

    def __init__(self, values: Sequence[str], limits: Limits) -> None:
        super().__init__(values)
        self._identifiers = {value.lower() for value in values}
        # The year of the newest CVE asked for, such as 2024 for CVE-2024-3094; 0 without a CVE. `read` compares it with the
        # date of the scan.
        self._latest_cve_year = 0
        for value in values:
            cve = _CVE.fullmatch(value.lower())
            is_malformed_cve = value.lower().startswith("cve") and not cve
            if is_malformed_cve or not _IDENTIFIER.fullmatch(value):
                expected = "an identifier such as CVE-2024-3094 or GHSA-jfh8-c2jp-5v3q"
                raise Invalid(Code.INVALID_USAGE, "is invalid", field="--vulnerability", expected=expected, found=value)
            if cve:
                self._latest_cve_year = max(self._latest_cve_year, int(cve["year"]))
        # A rule that every vulnerability violates, so that the policy's reader of scans returns them all.
        max_findings = limits.scan_vulnerabilities
        self._rule_for_all_findings = scans.ScanRule(
            fail_on=ScanSeverity.NONE,
            only_fixable=False,
            ignored={},
            max_age=None,
            max_findings=max_findings,
            max_blocking_findings=max_findings,
        )

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:
        """Search a scan. A scan of 2023 cannot know CVE-2024-3094, so it gets a problem and does not prove its absence."""
        result = self._rule_for_all_findings.read(predicate, context)
        hits = tuple(Hit(str(finding)) for finding in result.content if self._matches(finding))
        problem = result.problem
        note = ""
        if result.created is None:
            note = "the scan does not say when it was made"
        else:
            scan_year = datetime.fromtimestamp(result.created, UTC).year
            if problem is None and scan_year < self._latest_cve_year:
                problem = inconclusive_reason(f"the scan is of {scan_year}, and older than the vulnerability")
        if problem is None and result.database_built is not None:
            built = format_time(result.database_built)[:10]
            if int(built[:4]) < self._latest_cve_year:
                problem = inconclusive_reason(f"the scanner's database is of {built}, and older than the vulnerability")
        return replace(result, problem=problem, content=(QueryAnswer(hits, note, scanned_at=result.created),))

    def _matches(self, finding: ScanFinding) -> bool:
        # Besides its own ID, a finding has aliases, the advisories that cover it, and, if it is an advisory itself,
        # the vulnerabilities in it (`parts`).
        names = (finding.id, *finding.aliases, *finding.advisories, *finding.parts)
        return any(name.lower() in self._identifiers for name in names)


class SourceQuery(PredicateQuery):
    """Finds the images that provenance says were built from a repository."""

    document = "provenance"
    types = provenance.TYPES
    requirement = CompiledProvenance

    def __init__(self, values: Sequence[str]) -> None:
        super().__init__(values)
        self._patterns = [_host_and_path(value) for value in values]
        for value, pattern in zip(values, self._patterns, strict=True):
            # HOST/PATH, where the host has a dot, a port or a `*`, and the path has no ref, fragment or query.
            if not re.fullmatch(r"[^\s/]*[.:*][^\s/]*/[^\s@#?]+", pattern):
                expected = "the address of a repository without a ref, such as https://github.com/acme/shop"
                raise Invalid(Code.INVALID_USAGE, "is invalid", field="--source", expected=expected, found=value)
            if pattern.startswith("github.com/") and "*" not in pattern and not _GITHUB_REPOSITORY.fullmatch(pattern):
                expected = "https://github.com/OWNER/NAME, or https://github.com/OWNER/* for all of an owner"
                raise Invalid(Code.INVALID_USAGE, "is no repository", field="--source", expected=expected, found=value)

    def read(self, predicate: Any, context: ReadContext) -> ReadResult:  # noqa: ARG002 - the signature is inherited
        """Compare the source of the build."""
        source = source_of(Build.parse(predicate))
        # If the provenance names no source, `source_of` returns a text that says why.
        if isinstance(source, str):
            return ReadResult(inconclusive_reason(f"the provenance names no source: {source[:200]}"))
        repository = _host_and_path(source.repository)
        if not any(matches_wildcard(pattern, repository) for pattern in self._patterns):
            return ReadResult()
        hit = Hit(f"{source.repository} {source.ref}".strip())
        return ReadResult(content=(QueryAnswer(hits=(hit,)),))


def _host_and_path(repository: str) -> str:
    """Return the part of an address that is the same for HTTPS and SSH, in lower case.

    Both `https://github.com/Acme/shop` and `git@github.com:acme/shop.git` give `github.com/acme/shop`.
    """
    address = repository.strip().lower()
    has_scheme = "://" in address
    address = _SCHEME_AND_USER.sub("", address, count=1)
    if not has_scheme:
        # The colon in `github.com:acme/shop` becomes a slash. That of a port, as in `host:8443/acme`, stays.
        address = re.sub(r"^([^/:]+):(?![0-9]+/)", r"\1/", address)
    return address.rstrip("/").removesuffix(".git")


class SignerQuery:
    """Finds the images that a signer has signed or attested, by a part of its name or ID."""

    document: ClassVar[str] = "signature"

    def __init__(self, values: Sequence[str]) -> None:
        self.values = tuple(values)
        # Sigward's messages shorten a fingerprint and end it with "…". The user may have pasted it like that.
        self._search_terms = [value.strip().removesuffix("…").lower() for value in values]
        for term in self._search_terms:
            if _KEY_FILE.fullmatch(term):
                expected = "a fingerprint as `sigward verify --key FILE` prints it, an identity or an authority's name"
                raise Invalid(Code.INVALID_USAGE, "names a file", field="--signer", expected=expected, found=term)

    def read(self, name: str, *other_names: str) -> QueryAnswer:
        """Return a hit if any name of a signer contains one of the values, in which `*` stands for any text."""
        names = [candidate.lower() for candidate in (name, *other_names)]
        is_hit = any(matches_wildcard(f"*{term}*", candidate) for term in self._search_terms for candidate in names)
        return QueryAnswer(hits=(Hit(name),)) if is_hit else QueryAnswer()

    def read_signer(self, signer: Signer, authority: str) -> QueryAnswer:
        """Compare the name, the IDs and the keys of a verified signer, and the name of its authority."""
        keys = [f"key:sha256:{key}" for key in (signer.key, *signer.other_keys) if key]
        return self.read(signer.name, signer.id, *signer.other_ids, *keys, authority)


Query = PredicateQuery | SignerQuery
