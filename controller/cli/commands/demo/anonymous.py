"""The settings with which the demo runs the code of other commands, which would use the user's registry credentials."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from controller.base.settings import RegistrySettings, Settings


@contextmanager
def anonymous_settings(host: str) -> Iterator[Settings]:
    """Yield settings for the demo's registry, with an empty file of credentials that lasts until the block ends."""
    with tempfile.TemporaryDirectory(prefix="sigward-demo-") as folder:
        credentials = Path(folder, "config.json")
        credentials.write_text('{"auths": {}}', encoding="utf-8")
        yield Settings(registries={host: RegistrySettings(insecure=True)}, docker_config=credentials)
