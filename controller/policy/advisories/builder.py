"""Compile OSV records and exploited vulnerabilities into a feed's file. The order of the input does not change the file."""

import hashlib
import zlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from controller.base.errors import Code, Invalid
from controller.base.structs import replace
from controller.policy.advisories import file_format as layout
from controller.policy.advisories.affected_versions import UNORDERED
from controller.policy.advisories.file_format import Counts, Header
from controller.policy.advisories.osv import LeftOut, Omission, Record

_BLOCK_BYTES: Final = 16 << 10
"""A block ends with the first package beyond this size. Larger blocks compress better, and make a search slower."""
_MAX_SHARED_ALIASES: Final = 64
"""In a larger group of aliases, an entry gets only those that its record states. The file must not grow quadratically."""


class FeedBuilder:
    """Collects the content of a feed.

    Args:
        built_at: The build time, in seconds since 1970. A record that is withdrawn later still applies.
    """

    def __init__(self, built_at: float) -> None:
        self._built_at = int(built_at)
        self._records: dict[str, Record] = {}
        self._own: set[str] = set()
        self._superseded = 0
        self._entries = 0
        self._exploited: set[str] = set()

    def add_record(self, record: Record, *, is_public: bool = False) -> None:
        """Add a record. Of two with one identifier, the later `modified` applies (OSV schema, "id, modified fields").

        Raises:
            Invalid: `LimitExceeded`.
        """
        if not is_public:
            self._own.add(record.id)
        known = self._records.get(record.id)
        if known is not None:
            self._superseded += 1
            self._entries -= len(known.entries)
            record = _merged(known, record) if known.modified == record.modified else max(known, record, key=_modified)
        self._records[record.id] = record
        self._entries += len(record.entries)
        _check_limit(max(self._entries, len(self._records)), layout.MAX_ENTRIES, "records or affected packages")

    def add_exploited(self, names: Iterable[str]) -> None:
        """Add vulnerabilities that are known to be exploited."""
        self._exploited.update(name.upper() for name in names)

    def left_out(self) -> Counter[LeftOut]:
        """Count the records that add no package to the feed. Each has one reason."""
        counts = Counter({LeftOut(Omission.SUPERSEDED): self._superseded})
        for record in self._records.values():
            if self._is_withdrawn(record):
                counts[LeftOut(Omission.WITHDRAWN)] += 1
            elif not record.entries:
                counts[min(record.omissions, default=LeftOut(Omission.NO_PACKAGE))] += 1
        return +counts

    def partly_left_out(self) -> Counter[LeftOut]:
        """Count the records in the feed of which some packages are left out, by reason."""
        return Counter(omission for record in self._current() if record.entries for omission in record.omissions)

    def ineffective(self) -> list[Record]:
        """Return the user's own records that can match nothing, as a whole or in a part."""
        return [each for each in self._current() if each.id in self._own and (each.mistakes or not each.entries)]

    def capitalized(self) -> list[str]:
        """Return the npm names with capital letters in the user's own records, each with its record."""
        own = (record for record in self._current() if record.id in self._own)
        entries = (entry for record in own for key, entry in record.entries if key.startswith(b"npm/"))
        return sorted({f"{entry.spelling} in {entry.id}" for entry in entries if entry.spelling})

    def unordered(self) -> list[str]:
        """Return the identifiers of the records with a range whose versions cannot be read."""
        return sorted(
            record.id for record in self._current() if any(UNORDERED in entry.intervals for _, entry in record.entries)
        )

    def build(self) -> bytes:
        """Return the file.

        Raises:
            Invalid: `LimitExceeded` if a reader would refuse the file.
        """
        records = self._current()
        # Distributions have listed unrelated vulnerabilities as the aliases of one update. They must not join groups.
        groups = _alias_groups(record for record in records if not _is_of_other_ecosystem(record))
        withdrawn = self._withdrawn_packages()
        lines: dict[bytes, list[bytes]] = defaultdict(list)
        for record in records:
            aliases = _aliases(record, groups) if record.entries else ()
            for key, entry in record.entries:
                # A reader would take a withdrawn record for a common alias, and `ignore` would cover additional packages.
                kept = tuple(
                    name
                    for name in aliases
                    if name.upper() not in withdrawn or (key, entry.spelling) in withdrawn[name.upper()]
                )
                lines[key].append(key + b"\t" + msgspec.json.encode(replace(entry, aliases=kept)))
        _check_limit(sum(len(line) + 1 for each in lines.values() for line in each), layout.MAX_CONTENT_BYTES, "bytes")
        blocks = [zlib.compress(block, 9) for block in _blocks(lines)]

        counts = Counts(sum(1 for record in records if record.entries), len(lines), len(self._exploited))
        exploited = self._exploited_names(records, groups)
        header = msgspec.json.encode(
            Header(self._built_at, counts, exploited, [len(block) for block in blocks], keeps_listed=True)
        )
        _check_limit(len(header), layout.MAX_HEADER_BYTES, "bytes for the exploited vulnerabilities")
        content = b"".join([layout.PREAMBLE.pack(layout.MAGIC, layout.FORMAT_VERSION, len(header)), header, *blocks])
        _check_limit(len(content) + layout.CHECKSUM_BYTES, layout.MAX_FILE_BYTES, "bytes in the file")
        return content + hashlib.sha256(content).digest()

    def _current(self) -> list[Record]:
        return [record for record in self._records.values() if not self._is_withdrawn(record)]

    def _withdrawn_packages(self) -> dict[str, set[tuple[bytes, str]]]:
        """Return the keys and spellings of each withdrawn record that an earlier feed may have had."""
        return {
            record.id.upper(): {(key, entry.spelling) for key, entry in record.entries}
            for record in self._records.values()
            if self._is_withdrawn(record) and not _is_of_other_ecosystem(record)
        }

    def _is_withdrawn(self, record: Record) -> bool:
        return record.withdrawn is not None and record.withdrawn < self._built_at + 1

    def _exploited_names(self, records: Sequence[Record], groups: Mapping[str, list[str]]) -> dict[str, str]:
        """Return the catalog's name for every name of an exploited vulnerability."""
        names = {name: name for name in self._exploited}
        for name in sorted(self._exploited):
            for alias in groups.get(name, ()):
                names.setdefault(alias.upper(), name)
        by_own_alias = {}
        for record in filter(_is_of_other_ecosystem, records):
            if found := [names[alias.upper()] for alias in record.aliases if alias.upper() in names]:
                by_own_alias[record.id.upper()] = min(found)
        return dict(sorted((by_own_alias | names).items()))


def _modified(record: Record) -> float:
    return record.modified


def _merged(first: Record, second: Record) -> Record:
    """Join two records of the same identifier and time. Neither is authoritative, so no affected package is dropped."""
    withdrawn = None if first.withdrawn is None or second.withdrawn is None else max(first.withdrawn, second.withdrawn)
    return replace(
        first,
        withdrawn=withdrawn,
        aliases=tuple(dict.fromkeys(first.aliases + second.aliases)),
        entries=tuple(dict.fromkeys(first.entries + second.entries)),
        omissions=tuple(dict.fromkeys(first.omissions + second.omissions)),
        mistakes=tuple(dict.fromkeys(first.mistakes + second.mistakes)),
    )


def _is_of_other_ecosystem(record: Record) -> bool:
    return not record.entries and any(each.reason is Omission.UNSUPPORTED_ECOSYSTEM for each in record.omissions)


def _alias_groups(records: Iterable[Record]) -> dict[str, list[str]]:
    """Return all names of a vulnerability for each of them in upper case. Aliases are symmetric and transitive."""
    groups: dict[str, list[str]] = {}
    for record in records:
        if not record.aliases:
            continue
        group = groups.setdefault(record.id.upper(), [record.id])
        for alias in record.aliases:
            other = groups.setdefault(alias.upper(), [alias])
            if other is not group:
                group, smaller = (group, other) if len(group) >= len(other) else (other, group)
                group += smaller
                groups.update((name.upper(), group) for name in smaller)
    return groups


def _aliases(record: Record, groups: Mapping[str, list[str]]) -> tuple[str, ...]:
    group = groups.get(record.id.upper(), [])
    names = group if len(group) <= _MAX_SHARED_ALIASES else record.aliases
    return tuple(sorted(name for name in names if name.upper() != record.id.upper()))


def _blocks(lines: Mapping[bytes, list[bytes]]) -> Iterator[bytes]:
    packages: list[bytes] = []
    size = 0
    for key in sorted(lines):
        packages.append(b"\n".join(sorted(lines[key])))
        size += len(packages[-1]) + 1
        _check_limit(size, layout.MAX_BLOCK_BYTES, f"bytes for the package {key.decode()}")
        if size >= _BLOCK_BYTES:
            yield b"\n".join(packages)
            packages, size = [], 0
    if packages:
        yield b"\n".join(packages)


def _check_limit(count: int, limit: int, unit: str) -> None:
    if count > limit:
        raise Invalid(
            Code.LIMIT_EXCEEDED, "the feed would be too large", expected=f"at most {limit} {unit}", found=str(count)
        )
