"""Recorded images and policy test files, as users have them."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from controller.base.model.reference import Reference
from controller.base.settings import Settings
from controller.cli.commands.record import record_evidence
from controller.gate.admission.subject import Subject, Workload
from controller.gate.decision.report import Report
from controller.gate.pipeline.gate import Gate
from controller.policy.compile.compiled import Snapshot
from controller.registry.certificate_status import StatusClient
from controller.registry.client import RegistryClient
from controller.registry.replay.recorded_source import RecordedSource, RecordedStatuses
from controller.registry.replay.recorder import Recorder, StatusRecorder
from controller.registry.transport import RegistryTransport
from tests.support.drivers.gates import snapshot


async def record(
    folder: Path, settings: Settings, images: Sequence[object], *policies: dict[str, Any], now: float
) -> tuple[Report, ...]:
    """Record an image as the command does, at a given time. The reports come from the policies."""
    async with RegistryTransport(settings) as transport:
        recorder = Recorder(RegistryClient(transport))
        for image in images:
            await record_evidence(recorder, Reference.parse(str(image)), settings)
        gate = Gate(settings, lambda: now, statuses=StatusRecorder(recorder, StatusClient(settings)))
        subjects = [_subject(image) for image in images]
        reports: tuple[Report, ...] = ()
        if policies:
            reports = await gate.evaluate(subjects, snapshot(*policies), recorder, asyncio.get_running_loop().time() + 60)
        await gate.close()
    recorder.write(folder, [str(image) for image in images], now, {})
    return reports


async def replay(folder: Path, settings: Settings, image: object, policies: Snapshot, *, now: float | None = None) -> Report:
    """Evaluate an image only with its recorded evidence."""
    source = RecordedSource(folder, settings.limits)
    time = source.record.time.timestamp() if now is None else now
    gate = Gate(settings, lambda: time, statuses=RecordedStatuses(source.record))
    try:
        deadline = asyncio.get_running_loop().time() + 60
        return (await gate.evaluate([_subject(image)], policies, source, deadline))[0]
    finally:
        await gate.close()


def _subject(image: object) -> Subject:
    return Subject(str(image), "", Workload())


@dataclass(frozen=True, slots=True)
class Suite:
    """A directory with policies, records and a test file."""

    folder: Path

    def write(self, name: str, content: Any) -> Path:
        """Write a file. Strings are written as they are, other values as YAML."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(
            content if isinstance(content, str) else yaml.dump(content, Dumper=yaml.CSafeDumper, sort_keys=False),
            encoding="utf-8",
        )
        return path

    def tests(self, *cases: dict[str, Any], **more: Any) -> Path:
        """Write the test file."""
        return self.write("sigward-test.yaml", {"policies": ["policy.yaml"], **more, "tests": list(cases)})


def case(name: str, image: object, verdict: str, *because: str, **more: Any) -> dict[str, Any]:
    """A test case. A reason is `policy/requirement/Code` without empty parts."""
    reasons = [dict(zip(("policy", "requirement", "code"), text.split("/"), strict=True)) for text in because]
    named = [{name: value for name, value in reason.items() if value} for reason in reasons]
    expect = {"verdict": verdict, **({"because": named} if named else {})}
    return {"name": name, "image": str(image), **more, "expect": expect}
