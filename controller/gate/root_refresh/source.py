"""Where a trusted root is fetched from. This module does not need the library `tuf`."""

import hashlib
import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from controller.base.errors import Code, Invalid
from controller.base.settings import RootSettings
from controller.gate.root_refresh.saved import folder_of
from controller.verify.roots.builtin import BUILT_IN

_SCHEMES: Final = ("https", "http", "file")


@dataclass(frozen=True, slots=True)
class RootSource:
    """The source of a trusted root: the name of a built-in root, or a TUF repository at `url`.

    `root` is the TUF root metadata (root.json) by which the repository is verified. A built-in root has only a `name`.
    """

    name: str
    url: str = ""
    root: str = field(default="", repr=False)

    def __str__(self) -> str:
        return self.folder_name

    @property
    def folder_name(self) -> str:
        """The name of the directory for its TUF metadata.

        For a repository at `url`, the name contains a hash of `url` and `root`. So if either is edited, the source starts
        with an empty directory, and does not trust the metadata of the previous repository.
        """
        if not self.url:
            return self.name
        repository_hash = hashlib.sha256(json.dumps([self.url, self.root]).encode()).hexdigest()
        return f"{self.name}-{repository_hash[:16]}"

    def folder(self, base: Path) -> Path:
        """Return the path of the directory for its metadata."""
        return folder_of(base, self.folder_name)


def check_mirrors(settings: RootSettings) -> None:
    """Check the setting `roots.mirrors`.

    Raises:
        Invalid: `InvalidSettings` for a mirror of a root that is not built in, or with an unsupported URL scheme.
    """
    for name, url in settings.mirrors.items():
        if name not in BUILT_IN or urlsplit(url).scheme not in _SCHEMES:
            expected = f"{' or '.join(BUILT_IN)}, to an {', '.join(_SCHEMES)} URL"
            raise Invalid(
                Code.INVALID_SETTINGS,
                "no such mirror",
                field=f"roots.mirrors.{name[:80]}",
                expected=expected,
                found=url[:120],
            )
