"""Trusted roots: the CAs, transparency logs and timestamp authorities of a Sigstore instance.

Two roots are built in (`builtin.py`). Custom roots are read from JSON (`trusted_root_json.py`). Roots are refreshed in
the background from a TUF repository, so that no request waits for the network.
"""

from controller.verify.roots.builtin import BUILT_IN, builtin
from controller.verify.roots.trusted_root import Log, RootAuthority, TrustedRoot
from controller.verify.roots.trusted_root_json import parse

__all__ = ["BUILT_IN", "Log", "RootAuthority", "TrustedRoot", "builtin", "parse"]
