"""The text that `sigward import` prints: the notes without repetitions, and the steps that follow from the notes.

A note tells the user about a part of the original policy that has no exact equivalent.
Equal notes are printed as a single line.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from controller.base.wording import first_few
from controller.messages import install_steps
from controller.policy.api.field_types import Mode
from controller.tools.importers.output import Imported
from controller.tools.importers.translation import LEFT_OUT, Note, NoteLevel

_MAX_NAMES: Final = 10


def note_lines(notes: Iterable[Note]) -> Iterator[str]:
    """Return a line per different note, with all its locations."""
    for first, *others in _grouped(notes):
        locations = [_short_location(other, first) for other in others]
        yield f"{first} (also at {', '.join(dict.fromkeys(locations))})" if locations else str(first)


def closing_lines(notes: Iterable[Note], results: Sequence[Imported]) -> Iterator[str]:
    """Return the numbers of resources and different notes, and the next steps in their order."""
    counts = Counter(group[0].level for group in _grouped(notes))
    totals = [f"{level}: {counts[level]}" for level in NoteLevel if counts[level]]
    yield ", ".join([f"resources: {len(results)}", *totals])
    if counts[NoteLevel.UNTRANSLATED]:
        yield "next: resolve the untranslated parts first" + _describe_blocked(results)
    if counts[NoteLevel.LAXER]:
        yield "next: read the laxer notes: they describe images that Sigward admits and the other tool refuses"
    if results:
        yield "next: see which running workloads the policies would refuse: sigward report --policy FILE"
        create = "next: install them with `kubectl create`: `apply` would replace another import's policy of the same name"
        yield f"{create}. {install_steps.WITH_GIT}"
    specs = [result.value["spec"] for result in results]
    modes = {part.get("mode", Mode.ENFORCE) for spec in specs for part in (spec, *spec.get("namespaceModes", ()))}
    if modes - {Mode.ENFORCE}:
        yield install_steps.UNDER_DENY


def _grouped(notes: Iterable[Note]) -> list[list[Note]]:
    """Group the notes that say the same about fields of the same name, in the order of the files."""
    groups: dict[tuple[str, ...], list[Note]] = {}
    for note in sorted(dict.fromkeys(notes), key=lambda note: (note.node.file, note.node.line)):
        field = note.node.path
        # Group by the last name of the path, so that `rules[0].key` and `rules[1].key` share a line. The exception is the
        # problem `LEFT_OUT`: its text does not say which part is lost, so every whole path needs its own line.
        if note.problem != LEFT_OUT:
            field = re.sub(r"\[\d+\]", "", field).rpartition(".")[2]
        groups.setdefault((note.level, note.problem, note.advice, field), []).append(note)
    return list(groups.values())


def _short_location(note: Note, first: Note) -> str:
    """Return the location of a note, without the file if it is that of `first`, the note that the line begins with."""
    if note.node.file == first.node.file:
        return f"line {note.node.line}"
    return f"{note.node.file}:{note.node.line}"


def _describe_blocked(results: Sequence[Imported]) -> str:
    """Return the end of a sentence that names the policies that refuse all their images; empty if there are none.

    A policy is *blocked* if a part of its original could not be translated. It then gets a requirement named `untranslated`,
    which no image meets.
    """
    names = [result.value["metadata"]["name"] for result in results if result.is_blocked]
    if not names:
        return ""
    return f"; the requirement `untranslated` refuses every image of {first_few(names, _MAX_NAMES)}"
