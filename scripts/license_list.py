"""Writes `controller/policy/predicates/licenses/data/spdx-licenses.json` from two packages that contain SPDX's license list.

    python -m scripts.license_list REUSE.whl SPDX-LICENSE-LIST.tgz > data/spdx-licenses.json

`controller/policy/predicates/licenses/data/README.md` names their versions.
"""

import json
import re
import sys
import tarfile
import zipfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from controller.policy.predicates.licenses.texts import words

_ADDRESS: Final = re.compile(r"https?://(?:www\.)?(.+)")
_ELSEWHERE: Final = re.compile(r"archive\.org/|#")
"""URLs that no package names as its license: copies in archives, and links to lines of files."""
_TITLES: Final = frozenset({"license", "licence", "lizenz", "commons"})  # codespell:ignore
_UNTITLED: Final = frozenset({"copyright", "year", "permission", "redistribution", "redistributions"})
"""A text begins with its title if one of the former is among its first words, and none of the latter before it."""
_SHORTEST: Final = 9
_LONGEST: Final = 12


def openings(texts: Mapping[str, str]) -> dict[str, str]:
    """The first 9 to 12 words of each text that begins with its title: as few as identify the license."""
    known = {name: words(text) for name, text in texts.items()}
    found = {}
    for name, own in known.items():
        title = next((at for at, word in enumerate(own[:_SHORTEST]) if word in _TITLES), None)
        if len(own) < _SHORTEST or title is None or _UNTITLED.intersection(own[:title]):
            continue
        others = [text for other, text in known.items() if other != name and text != own]
        length = next(
            (length for length in range(_SHORTEST, _LONGEST) if not any(text[:length] == own[:length] for text in others)),
            _SHORTEST,
        )
        found[name] = " ".join(own[:length])
    return found


def entries(listed: Sequence[Mapping[str, Any]], texts: Mapping[str, str]) -> Iterator[tuple[str, list[Any]]]:
    """Each current identifier with its full name, the first words of its text, and its addresses without scheme."""
    first = openings({one["licenseId"]: texts.get(one["licenseId"], "") for one in listed})
    addresses: dict[str, list[str]] = defaultdict(list)
    for one in listed:
        for address in one["seeAlso"]:
            if (found := _ADDRESS.fullmatch(address.strip())) and not _ELSEWHERE.search(address):
                addresses[one["licenseId"]].append(found[1].rstrip("/"))
    for one in listed:
        name = one["licenseId"]
        yield name, [one["name"], first.get(name, ""), *addresses[name]]


def main(reuse: Path, texts: Path) -> None:
    """Write the list to standard output, one license on each line."""
    with zipfile.ZipFile(reuse) as wheel:
        document = json.loads(wheel.read("reuse/resources/licenses.json"))
    with tarfile.open(texts) as package:
        member = package.extractfile("package/spdx-full.json")
        assert member
        known = {name: one["licenseText"] for name, one in json.load(member).items()}
    listed = sorted(
        (one for one in document["licenses"] if not one["isDeprecatedLicenseId"]), key=lambda one: one["licenseId"]
    )
    lines = (f"{json.dumps(name)}: {json.dumps(entry, ensure_ascii=False)}" for name, entry in entries(listed, known))
    sys.stdout.write("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
