"""The list of failing workloads, which the operator stores in a ConfigMap for `sigward status` (ADR 0022). No I/O."""

import base64
import gzip
import zlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import Any, Final, get_args

import msgspec

from controller.base.errors import Code, Undecided
from controller.report.status_models import FailingImage, OutageCoverage, WorkloadCounts, WorkloadState

_KEY: Final = "workloads.json.gz"
_STORED_BYTES: Final = 700 * 1024
"""The most that the list may have compressed. A ConfigMap holds 1 MiB."""
_DECODED_BYTES: Final = 32 * 1024 * 1024
"""The most that the list may have uncompressed, so that a small ConfigMap cannot exhaust the memory of its reader."""
_WORST_FIRST: Final = get_args(WorkloadState)
"""CannotStart, CannotRestart, WouldBeRefused, Undecided."""


class WorkloadList(msgspec.Struct, frozen=True):
    """The stored list.

    Attributes:
        complete: Whether all workloads were evaluated with the policies in force.
        counts: The number of workloads by namespace, including workloads that do not fit into `images`.
        images: The failing images.
        notices: Sentences about Pods that no policy matches, although one matches their template.
        outages: How many running images can start again in an outage; None if that is unknown.
    """

    complete: bool
    counts: dict[str, WorkloadCounts]
    images: list[FailingImage]
    notices: tuple[str, ...] = ()
    outages: OutageCoverage | None = None


def config_map_name(lease: str) -> str:
    """Return the name of the ConfigMap. It is in the namespace of the operator's Lease."""
    return f"{lease}-workloads"


def severity(image: FailingImage) -> int:
    """Return a sort key, the worst state first."""
    return _WORST_FIRST.index(image.state)


def count(images: Iterable[FailingImage]) -> WorkloadCounts:
    """Count the workloads by their worst state."""
    worst_states: dict[tuple[str, str], WorkloadState] = {}
    for image in sorted(images, key=severity):
        worst_states.setdefault((image.namespace, image.workload), image.state)
    counts = Counter(worst_states.values())
    return WorkloadCounts(
        cannot_start=counts["CannotStart"],
        cannot_restart=counts["CannotRestart"],
        would_be_refused=counts["WouldBeRefused"],
        undecided=counts["Undecided"],
    )


def encode(
    images: Sequence[FailingImage],
    limit: int,
    *,
    complete: bool,
    notices: Sequence[str] = (),
    outages: OutageCoverage | None = None,
) -> dict[str, str]:
    """Return the `binaryData` with at most `limit` images. Namespaces take turns, so that none can fill the list."""
    by_namespace: dict[str, list[FailingImage]] = defaultdict(list)
    for image in sorted(images, key=lambda entry: (entry.namespace, severity(entry), entry.workload, entry.image)):
        by_namespace[image.namespace].append(image)
    counts = {name: count(failing) for name, failing in by_namespace.items()}
    interleaved: list[FailingImage] = []  # the first image of every namespace, then the second of every namespace, and so on
    for turn in zip_longest(*by_namespace.values()):
        interleaved += [image for image in turn if image is not None]
    listed_images = interleaved[:limit]
    while True:  # halve the list until it fits
        raw = msgspec.json.encode(WorkloadList(complete, counts, listed_images, tuple(notices), outages))
        stored = gzip.compress(raw, mtime=0)
        fits = len(stored) <= _STORED_BYTES and len(raw) <= _DECODED_BYTES
        if fits or not listed_images:
            return {_KEY: base64.b64encode(stored).decode()}
        listed_images = listed_images[: len(listed_images) // 2]


def decode(config_map: Mapping[str, Any]) -> WorkloadList:
    """Read the list from its ConfigMap.

    Raises:
        Undecided: `ClusterError`: the ConfigMap has unexpected content.
    """
    try:
        stored = base64.b64decode(config_map["binaryData"][_KEY])
        raw = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(stored, _DECODED_BYTES)  # 16 selects gzip
        return msgspec.json.decode(raw, type=WorkloadList)
    except (KeyError, ValueError, zlib.error):
        message = "the list of failing workloads is unreadable"
        raise Undecided(Code.CLUSTER_ERROR, message, expected=f"{_KEY}, as the operator writes it") from None
