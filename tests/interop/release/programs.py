"""Run the programs that build and sign the files of a release, in the working directory."""

import shlex
import subprocess
from pathlib import Path

from tests.interop.refusing_proxy import refusing_proxy
from tests.interop.tools import environment, find

PUBLISHER = "--ca ca/Root.pem --publisher 'C=DE, O=Acme, CN=release'"


def tool(command: str, given: bytes = b"", **variables: str) -> bytes:
    """Return the output of a command that must succeed."""
    name, *arguments = shlex.split(command)
    with refusing_proxy() as proxy:
        own = environment(Path.cwd(), **variables, **proxy)
        ran = subprocess.run([find(name), *arguments], input=given, env=own, capture_output=True, check=False)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def ssh_key(name: str, kind: str = "ed25519", options: str = "") -> None:
    """Create the key `name`, and the file `name.allowed` that trusts it."""
    tool(f"ssh-keygen -q -t {kind} -N '' -f {name}")
    Path(f"{name}.allowed").write_text(f"# the team\nann@example.com {options} {Path(f'{name}.pub').read_text()}")
