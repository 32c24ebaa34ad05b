"""SBOMs of npm packages with their paths."""

from typing import Any
from urllib.parse import quote


def syft_cyclonedx(*packages: str) -> dict[str, Any]:
    """An SBOM as Syft writes it. A package is `NAME@VERSION PATH…`. By default it is installed; `-` stands for no path."""
    components = []
    for package in packages:
        first, *paths = package.split()
        name, _, version = first.rpartition("@")
        properties = [
            {"name": f"syft:location:{number}:path", "value": path}
            for number, path in enumerate(paths or [f"/app/node_modules/{name}/package.json"])
            if path != "-"
        ]
        purl = f"pkg:npm/{quote(name)}@{version}"
        components.append({"type": "library", "name": name, "version": version, "purl": purl, "properties": properties})
    metadata = {"tools": {"components": [{"type": "application", "name": "syft"}]}}
    return {"bomFormat": "CycloneDX", "specVersion": "1.6", "metadata": metadata, "components": components}
