"""Describe what a command did not examine. `verify`, `explain`, `report`, `find` and `suggest` share these entries.

The code that skips something returns a `LeftOut` for it, and `output/left_out.py` shows the entries in every format.
An entry is *incomplete* if the exit status cannot be 0 because of it. That may depend on the command and on its result:
a skipped kind makes a search incomplete, but not a report. So a command raises further entries with `as_incomplete`.
"""

import time
from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from controller.base.errors import Reason
from controller.base.structs import replace
from controller.report.output_models import LeftOut, LeftOutKind

if TYPE_CHECKING:
    from controller.inspection.inputs.manifests import Manifests, SkippedObject
    from controller.policy.compile.compiled import Snapshot

_MAX_LISTED_NAMES: Final = 8


def entry(what: LeftOutKind, message: str, advice: str = "", *, file: str = "", incomplete: bool = False) -> LeftOut:
    """Return an entry. `message` and `advice` have no full stop at their end."""
    return LeftOut(what, message, advice, file, incomplete)


POLICIES_FROM_FILES: Final = entry(
    "Policies", "the policies come from files, so the cluster may have other policies, or none"
)


def in_order(omissions: Iterable[LeftOut]) -> tuple[LeftOut, ...]:
    """Return the distinct entries: those about enforcement, the incomplete ones, and then the rest."""
    return tuple(sorted(dict.fromkeys(omissions), key=lambda item: (item.what != "Enforcement", not item.incomplete)))


def as_incomplete(omissions: Iterable[LeftOut], *kinds: LeftOutKind) -> list[LeftOut]:
    """Return the entries, and mark those of these kinds as incomplete."""
    return [replace(omission, incomplete=True) if omission.what in kinds else omission for omission in omissions]


def listed(names: Collection[str]) -> str:
    """Return the first names in alphabetical order: `a, b and 4 more`."""
    more = f" and {len(names) - _MAX_LISTED_NAMES} more" if len(names) > _MAX_LISTED_NAMES else ""
    return ", ".join(sorted(names)[:_MAX_LISTED_NAMES]) + more


def workloads(message: str) -> LeftOut:
    """Describe workloads of a cluster that could not be read."""
    return entry("Workloads", message, incomplete=True)


def excluded_namespaces(names: Collection[str]) -> LeftOut:
    """Describe the namespaces with workloads that `reverification.excludeNamespaces` lists."""
    return entry("Namespaces", f"the settings exclude these namespaces: {listed(names)}", "name one of them with -n")


def custom_kinds_in_cluster(kinds: Collection[str]) -> LeftOut:
    """Describe the kinds of `imagePaths`. Their objects are not listed, because the setting does not name their resource."""
    message = f"the Pods of these kinds were read, but not the images that their next Pods would get: {listed(kinds)}"
    return entry("Templates", message, "pass the objects with -f")


def unreadable(what: LeftOutKind, part: str, reason: Reason) -> LeftOut:
    """Describe objects of a cluster that policies depend on."""
    return entry(what, f"the cluster may decide differently, because this could not be read: {part}: {reason}")


def unreadable_namespace(name: str, reason: Reason) -> LeftOut:
    """Describe a Namespace. Only a policy that needs its labels gives an unknown result."""
    return unreadable("Namespaces", f"namespace {name}", reason)


def settings(reason: str, *, may_exist: bool) -> LeftOut:
    """Describe unknown settings of an installation. Without `may_exist`, there is no installation."""
    message = f"the settings of an installation could not be read, so the default settings apply ({reason})"
    return entry("Settings" if may_exist else "Installation", message, "pass its settings with --config")


def invalid_exceptions(policies: "Snapshot") -> Iterator[LeftOut]:
    """Yield the exceptions that are read, but have no effect."""
    for name, reason in policies.void_exceptions(time.time()):
        yield entry("InvalidException", f"exception {name} is invalid and has no effect: {reason}")


def of_manifests(manifests: "Manifests", settings_file_effects: str) -> list[LeftOut]:
    """Describe the objects with unchecked images: unknown kinds, and placeholders that a program fills in later.

    Most unknown kinds run nothing. So an object has an entry of its own only if it seems to name an image.
    `settings_file_effects` follows the advice to add a setting.
    """
    omissions = []
    without_images: dict[str, list[SkippedObject]] = {}
    for skipped in manifests.skipped_objects:
        title = f"{skipped.kind} {skipped.name} ({skipped.file})"
        if skipped.mistake:
            message = f"skipped images of {title}: {skipped.mistake}"
            omissions.append(entry("CustomWorkload", message, "correct imagePaths in the settings", file=skipped.file))
        elif skipped.entries:
            message = f"skipped 1 {title}: it seems to name images, but imagePaths in the settings does not name its kind"
            advice = f"add `imagePaths: [{', '.join(skipped.entries)}]` to the settings file (--config)"
            advice += f". {settings_file_effects}" if settings_file_effects else ""
            omissions.append(entry("CustomWorkload", message, advice, file=skipped.file))
        else:
            without_images.setdefault(skipped.kind, []).append(skipped)
    for kind, objects in sorted(without_images.items()):
        message = f"skipped {len(objects)} {kind}: the kind may run images, but imagePaths in the settings does not name it"
        omissions.append(entry("Kind", message, file=objects[0].file))
    for workload in manifests.workloads:
        for pointer in workload.placeholders:
            message = f"skipped the placeholder in {pointer} of {workload.kind} {workload.namespace}/{workload.name}"
            omissions.append(entry("Placeholder", message, file=workload.file))
    return omissions
