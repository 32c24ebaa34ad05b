"""Keeps the objects of a cluster compressed. Only CEL expressions read them, and most policies have none (ADR 0083)."""

import zlib
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any

from msgspec import json

from controller.base.structs import replace
from controller.gate.admission.subject import by_workload
from controller.kube.running_pods import Pod


class _PackedObject(Mapping[str, Any]):
    __slots__ = ("_content",)

    def __init__(self, value: Mapping[str, Any]) -> None:
        self._content = zlib.compress(json.encode(value), level=1)

    def __getitem__(self, key: str) -> Any:
        return _unpack(self._content)[key]

    def __iter__(self) -> Iterator[str]:
        return iter(_unpack(self._content))

    def __len__(self) -> int:
        return len(_unpack(self._content))


@lru_cache(maxsize=1)  # the members of an object are read one after the other
def _unpack(content: bytes) -> dict[str, Any]:
    value: dict[str, Any] = json.decode(zlib.decompress(content))
    return value


def packed(pod: Pod) -> Pod:
    """Return an equal Pod that does not hold its parsed object."""
    subjects = []
    for group in by_workload(pod.subjects):
        workload = group[0].workload
        if workload.object is not None:
            workload = replace(workload, object=_PackedObject(workload.object))
        subjects += [replace(subject, workload=workload) for subject in group]
    return replace(pod, subjects=tuple(subjects))
