"""Keeps tests and benchmarks away from their user's clusters, credentials, keyrings, key services and containers.

Programs find these through variables, through the home directory, and at default addresses. `isolate` closes all three
ways. It keeps a list of variables instead of removing one, so that it also covers programs that we do not know.
"""

import atexit
import os
import re
import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

_OF_THE_USER: Final = dict(os.environ)
_MARK: Final = "SIGWARD_TEST_ISOLATED"
_KEPT: Final = re.compile(
    r"""
    PATH | TMPDIR | USER | LOGNAME | TZ | (DY)?LD_LIBRARY_PATH | MALLOC_\w+   # to run programs
    | SIGWARD_\w+ | PYTEST_\w+ | PYTHON(?!_COLORS|UTF8|COERCE|IO)\w+          # options of the tests, and of Python
    | (PIP|UV)_\w+ | SSL_CERT_(FILE|DIR)                                      # to install packages
    """,
    re.VERBOSE,
)
_REDIRECTS: Final = re.compile(r"(HELM|KUBERNETES|COSIGN|SIGSTORE|TUF)_\w+")
"""For example, HELM_KUBEAPISERVER overrides `--kube-context`, and COSIGN_REPOSITORY sends signatures to another registry."""

WITHOUT_DEFAULTS: Final = {
    "DOCKER_HOST": "unix:///nonexistent/docker.sock",  # scanners look for an image in the engine first
    "CONTAINERD_ADDRESS": "/nonexistent/containerd.sock",
    "DBUS_SESSION_BUS_ADDRESS": "disabled:",  # the desktop's keyring
    "GIT_CONFIG_NOSYSTEM": "1",  # it can name a credential helper, and hooks
}
"""Without these variables, programs would use a service of the machine."""


def isolate() -> None:
    """Give this process and its children an empty home directory, and only harmless variables."""
    home = tempfile.mkdtemp(prefix="sigward-home-")
    atexit.register(_remove, home, os.getpid())
    for name in [name for name in os.environ if not _KEPT.fullmatch(name)]:
        del os.environ[name]
    os.environ.update(WITHOUT_DEFAULTS, LANG="C.UTF-8", HOME=home, XDG_CACHE_HOME=str(Path(home, ".cache")))
    # Commands would fetch trusted roots. A test that wants a fetch sets the variable itself.
    os.environ.update({"SIGWARD_OFFLINE": "1", _MARK: "1"})


def isolate_once() -> None:
    """Call `isolate`, unless this process or a parent has done so, and may have set variables since."""
    if _MARK not in os.environ:
        isolate()


def of_the_user(variables: Mapping[str, str] = _OF_THE_USER) -> dict[str, str]:
    """Return the environment from before `isolate`, for a command that is asked to use the user's Docker or cluster.

    It has no variable that would send Helm or cosign to another place than their arguments name.
    """
    return {name: value for name, value in variables.items() if not _REDIRECTS.fullmatch(name)}


def _remove(home: str, owner: int) -> None:
    if os.getpid() == owner:  # not in a fork
        shutil.rmtree(home, ignore_errors=True)
