"""The built-in trusted roots. `data/README.md` describes their origin."""

from importlib import resources
from typing import Final

from controller.base.errors import Code, Invalid
from controller.base.settings import Limits
from controller.verify.roots.trusted_root import TrustedRoot
from controller.verify.roots.trusted_root_json import parse

DATA: Final = resources.files("controller.verify.roots").joinpath("data")
PUBLIC_GOOD: Final = "public-good"
GITHUB: Final = "github"
STAGING: Final = "staging"
BUILT_IN: Final = (PUBLIC_GOOD, GITHUB)
"""The names that a policy may use. Sigstore's staging instance is not for policies: everyone may use it for tests."""


def builtin(name: str, limits: Limits | None = None) -> TrustedRoot:
    """Return the built-in trusted root `public-good`, `github` or `staging`.

    Raises:
        Invalid: `InvalidTrustedRoot` for another name.
    """
    return parse(shipped(name, "trusted_root"), name, limits or Limits())


def shipped(name: str, file_kind: str) -> bytes:
    """Return a file of a built-in root. `file_kind` is `trusted_root`, or `root` for the TUF root metadata.

    Raises:
        Invalid: `InvalidTrustedRoot` for a name that is not built in.
    """
    if name not in {*BUILT_IN, STAGING}:
        raise Invalid(Code.INVALID_ROOT, "no such trusted root is built in", expected=" or ".join(BUILT_IN), found=name[:80])
    return DATA.joinpath(f"{name}.{file_kind}.json").read_bytes()
