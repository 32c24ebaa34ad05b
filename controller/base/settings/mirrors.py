"""An entry of the setting `registries.<host>.mirrors`, and the names that repositories have there."""

from collections.abc import Mapping
from typing import Self

from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.model.reference import Repository, registry_name


class Mirror(Struct, frozen=True):
    """A location with copies of a registry's repositories.

    The mirror `harbor.example.com/cache` has the repository `vendor/ledger` as `cache/vendor/ledger`. If `remap` says that
    exactly this mirror is a copy of `REGISTRY/vendor`, it has the repository as `cache/ledger`, and none outside `vendor`.

    Attributes:
        host: The canonical name of the host.
        path: The path below which the copies are; may be empty.
        origin_path: The path in the registry for which `path` stands according to `remap`; usually empty.
    """

    host: str
    path: str = ""
    origin_path: str = ""

    @classmethod
    def parse(cls, text: str, registry: str, remap: Mapping[str, str]) -> Self:
        """Parse `host` or `host/path`. `registry` is the canonical name of the registry that it mirrors.

        Raises:
            Invalid: `InvalidSettings`.
        """
        field = f"registries.{registry}.mirrors"
        if "://" in text:
            raise _invalid(text, field)
        written_host, slash, path = text.partition("/")
        host = registry_name(written_host, field)
        if slash:
            try:
                # The path is a prefix for repositories. Check it by parsing it with a made-up repository `x` at its end.
                Repository.parse(f"{host}/{path}/x")
            except Invalid:
                raise _invalid(text, field) from None
        # A longer prefix in `remap` does not count: it may be writable by other people than the mirror's administrators.
        origin_registry, _, origin_path = remap.get(_joined(host, path), "").partition("/")
        return cls(host, path, origin_path if origin_registry == registry else "")

    def is_for(self, repository: Repository) -> bool:
        """Whether this mirror has a location for a repository of the registry."""
        if repository.path == self.origin_path:
            return bool(self.path)  # a host alone is not a repository
        return not self.origin_path or repository.path.startswith(f"{self.origin_path}/")

    def copy_of(self, repository: Repository) -> Repository:
        """Return the name that a repository of the registry has in this mirror."""
        if repository.path == self.origin_path:
            return Repository(self.host, self.path)
        return Repository(self.host, _joined(self.path, repository.path.removeprefix(f"{self.origin_path}/")))

    def __str__(self) -> str:
        return _joined(self.host, self.path)


def _joined(*parts: str) -> str:
    return "/".join(filter(None, parts))


def _invalid(text: str, field: str) -> Invalid:
    expected = "a host with an optional port and path, such as harbor.example.com/cache"
    return Invalid(Code.INVALID_SETTINGS, "not a mirror", field=field, expected=expected, found=repr(text[:80]))
