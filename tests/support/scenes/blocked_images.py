"""Registries that block the manifest of an image, as Harbor does for vulnerable images."""

import json

from controller.tools.demo.images import Image
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry


def error(status: int, code: str, message: str = "") -> faults.Behavior:
    return faults.status(status, body=json.dumps({"errors": [{"code": code, "message": message}]}).encode())


HARBOR = error(412, "PROJECTPOLICYVIOLATION", "current image with 4 vulnerabilities cannot be pulled")


def block(registry: FaultyRegistry, image: Image, behavior: faults.Behavior = HARBOR) -> None:
    """Block the manifest of the image, and serve its evidence."""
    registry.inject(behavior, path=f"/manifests/(1|{image.digest})$")


def fail(registry: FaultyRegistry) -> None:
    registry.heal()
    registry.inject(faults.status(503))
