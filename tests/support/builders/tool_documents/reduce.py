"""Shorten the output of a generator to a few components: the arguments are `OUTPUT SHORT NAME...`.

README.md lists the omitted fields. The remaining fields stay as the tool wrote them, except for e-mail addresses.
"""

import json
import re
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

_DOCUMENT: Final = (
    *("$schema", "bomFormat", "specVersion", "serialNumber", "version", "metadata", "components"),
    *("spdxVersion", "dataLicense", "SPDXID", "name", "documentNamespace", "creationInfo", "documentDescribes", "packages"),
    *("relationships", "hasExtractedLicensingInfos"),
)
_CYCLONEDX: Final = ("type", "bom-ref", "group", "name", "version", "supplier", "publisher", "author", "authors", "scope")
_SPDX: Final = ("SPDXID", "name", "versionInfo", "supplier", "originator", "licenseConcluded", "licenseDeclared")
_COMPONENT: Final = frozenset({*_CYCLONEDX, *_SPDX, "purl", "licenses", "primaryPackagePurpose"})
_ADDRESS: Final = re.compile(r" ?[<(][^<>() ]+@[^<>() ]+[>)]")
_FRAMES: Final = ("operating-system", "container", "CONTAINER")


def shorten(document: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """The document with the components of these names, the operating system and the subject of the document."""
    short = {name: document[name] for name in _DOCUMENT if name in document}
    kept = set(names)
    if "components" in short:
        short["components"] = [_component(one) for one in short["components"] if _is_kept(one, kept)]
        about, tools = short["metadata"].get("component"), short["metadata"]["tools"]
        short["metadata"] = {"timestamp": short["metadata"]["timestamp"], "tools": _tools(tools)}
        short["metadata"] |= {"component": _component(about)} if about else {}
        return short
    described = [one for one in short["relationships"] if one["relationshipType"] == "DESCRIBES"]
    roots = {one["relatedSpdxElement"] for one in described}
    packages = [one for one in short["packages"] if _is_kept(one, kept) or one["SPDXID"] in roots]
    short |= {"relationships": described, "packages": [_component(one) for one in packages]}
    text = json.dumps(short["packages"])
    references = short.get("hasExtractedLicensingInfos", [])
    short["hasExtractedLicensingInfos"] = [one for one in references if one["licenseId"] in text]
    return short


def _is_kept(component: Mapping[str, Any], names: set[str]) -> bool:
    kind = component.get("type", component.get("primaryPackagePurpose"))
    return kind != "file" and (component["name"] in names or kind in _FRAMES)


def _component(component: Mapping[str, Any]) -> dict[str, Any]:
    short = {name: value for name, value in component.items() if name in _COMPONENT}
    if inner := component.get("components"):
        short["components"] = [_component(one) for one in inner]
    if licenses := component.get("evidence", {}).get("licenses"):
        short["evidence"] = {"licenses": licenses}
    if urls := [one for one in component.get("externalRefs", ()) if one["referenceType"] == "purl"]:
        short["externalRefs"] = urls
    return short


def _tools(tools: Any) -> Any:
    """The names and versions of the tools, in the form of the document: a list, or an object with components."""
    if isinstance(tools, list):
        return [{name: one[name] for name in ("vendor", "name", "version") if name in one} for one in tools]
    kept = ("type", "group", "name", "version")
    return {"components": [{name: one[name] for name in kept if name in one} for one in tools["components"]]}


def main(output: str, short: str, *names: str) -> None:
    """Read the file `output` and write the file `short`."""
    text = json.dumps(shorten(json.loads(Path(output).read_bytes()), names), indent=1, ensure_ascii=False)
    Path(short).write_text(_ADDRESS.sub("", text) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
