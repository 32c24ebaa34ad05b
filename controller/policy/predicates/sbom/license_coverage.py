"""Count the packages of an SBOM that state no license, because no license rule can say anything about them."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from controller.base.errors import Clue, Code, Reason, Trait
from controller.base.wording import counted
from controller.policy.predicates.licenses.stated import is_stated
from controller.policy.predicates.sbom.components import Component
from controller.policy.predicates.sbom.license_exemptions import is_exempt
from controller.policy.predicates.sbom.package_urls import REGISTERED_PREFIXES
from controller.policy.predicates.sbom.packages import DeniedPackage, DeniedPackages

NO_LICENSES: Final = Reason(
    Code.SBOM_INCOMPLETE, "the SBOM states no license for any package", trait=Trait.REPLACEABLE
).noting(Clue.NO_LICENSES)
"""The warning for an SBOM in which the license rules had nothing to check."""


class LicenseCoverage:
    """The packages of a document with and without a license. Those that `exemptions` match do not count.

    Attributes:
        unlicensed: The number of packages that state no license.
        has_licensed: Whether any package states one.
    """

    __slots__ = ("_exemptions", "has_licensed", "unlicensed")

    def __init__(self, exemptions: Sequence[DeniedPackage] = ()) -> None:
        self._exemptions = exemptions
        self.unlicensed = 0
        self.has_licensed = False

    def add_packages(self, packages: Iterable[Component]) -> None:
        """Count packages that were read individually."""
        for package in packages:
            if not is_stated(package.licenses):
                self.unlicensed += not is_exempt(package, self._exemptions)
            elif not self.has_licensed:
                self.has_licensed = not is_exempt(package, self._exemptions)

    def add_skipped(
        self,
        names: Sequence[str],
        versions: Sequence[str],
        purls: Sequence[str],
        *,
        unlicensed: Collection[int],
        licensed: Iterator[int],
    ) -> None:
        """Count the packages at these positions of a table's columns. For speed, few of them are looked at."""

        def is_exempt_at(position: int) -> bool:
            return is_exempt(Component(names[position], versions[position], (purls[position],)), self._exemptions)

        # Not `map`, which would hide a StopIteration and skip packages.
        self.has_licensed = self.has_licensed or not all(is_exempt_at(position) for position in licensed)
        self.unlicensed += len(unlicensed)
        if self._exemptions:
            self.unlicensed -= sum(is_exempt_at(at) for at in self._exemption_candidates(names, purls, unlicensed))

    def _exemption_candidates(self, names: Sequence[str], purls: Sequence[str], positions: Iterable[int]) -> set[int]:
        """Return the positions that an exemption may match: those that it would deny, and Go modules in a subpath."""
        other_types = REGISTERED_PREFIXES - {f"pkg:{entry.kind}" for entry in self._exemptions}
        kept = [at for at in positions if purls[at].partition("/")[0] not in other_types]
        if not kept:
            return set()
        similar = DeniedPackages(self._exemptions).candidates_by_name([names[at] for at in kept], [purls[at] for at in kept])
        return {kept[index] for index in similar} | {at for at in kept if "#" in purls[at]}

    @property
    def has_only_unlicensed(self) -> bool:
        """Whether the license rules apply to some packages, and none of them states a license."""
        return self.unlicensed > 0 and not self.has_licensed

    @property
    def note(self) -> str:
        """The number of packages without a license, in words; empty if there is none."""
        return f"{counted(self.unlicensed, 'package states', 'packages state')} no license" if self.unlicensed else ""
