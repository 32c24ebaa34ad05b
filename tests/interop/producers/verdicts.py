"""Images in the registry of the private network, and the verdicts of `sigward verify`."""

import json
import sys
from pathlib import Path
from typing import Final

from tests.nodes.commands import Shell
from tests.nodes.publisher import layer

REGISTRY_PORT: Final = 5000
REGISTRY: Final = f"127.0.0.1:{REGISTRY_PORT}"


def push(shell: Shell, folder: Path, path: str) -> str:
    """Push an image whose content is its path. Return its name with the digest."""
    with layer(folder, {"name": path.encode()}) as content:
        return shell.run("crane", "append", f"--new_layer={content}", f"--new_tag={REGISTRY}/{path}")


def reason_codes(shell: Shell, image: str, *flags: str | Path) -> list[str]:
    """Return the codes of the failed requirements; none if the image is admitted."""
    options = (f"--insecure-registry={REGISTRY}", "--timeout=5m", "--output=json")
    done = shell.attempt(sys.executable, "-m", "controller", "verify", image, *options, *flags)
    assert done.returncode in {0, 1}, done.stdout + done.stderr
    [result] = json.loads(done.stdout)["images"]
    [policy] = result["policies"]
    codes = [requirement["reason"]["code"] for requirement in policy["requirements"] if requirement["reason"]]
    assert bool(codes) == bool(done.returncode), done.stdout
    return codes
