"""`imported.md` has the refusals under the output of each importer. `make generate` renews it."""

import re
import time
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.model.reference import NO_IMAGE_DIGEST
from tests.support.builders.migration import CASES, OPTED_IN, Signers
from tests.support.drivers.commandline import sigward
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.signers.keys import signing_key
from tests.support.snapshots import Snapshots
from tests.support.tables.advice.follower import faults_of_advice, follow, keys_by_authority, open_causes
from tests.support.tables.advice.outputs import fixed
from tests.support.tables.advice.scenario import Scenario

SNAPSHOT = Path(__file__).parent / "imported.md"
HEAD = """\
# Refusals under imported policies

The first case of each importer in `tests/data/migration`, and each policy that an importer writes in order to refuse images.
`test_imported_refusals.py` writes this file.
"""
_PORT_OR_HASH = re.compile(r"-127-0-0-1-\d+|-[0-9a-f]{8}(?=,)")
"""The parts of a policy's name that depend on the port of the registry."""
NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": OPTED_IN}}


def refusing_messages(documents: list[Any]) -> set[str]:
    """Return the messages of the policies that refuse every image."""
    return {each["spec"]["message"].removesuffix(".") for each in documents if NO_IMAGE_DIGEST in str(each)}


@pytest.mark.slow
@pytest.mark.usefixtures("without_lag")
async def test_imported_refusals_are_current_and_their_steps_work(scenario: Scenario, snapshots: Snapshots) -> None:
    world, keys = Signers(scenario.registry.host, scenario.folder), [signing_key(name) for name in ("alice", "bob")]
    scenario.spec["match"] = {"images": ["other.example/*"]}
    parts, tools, followed = [HEAD], set[str](), 0
    written, shown = set[str](), set[str]()
    for case in CASES:
        flags = ["--root", scenario.folder, *(f"--without={check}" for check in case.without), *case.flags]
        documents = list(yaml.safe_load_all((await sigward("import", *world.write(case.documents), *flags)).out))
        written |= (messages := refusing_messages(documents))
        for description in (each.split() for each, verdict in case.verdicts.items() if verdict.endswith("Deny")):
            if case.tool in tools and messages <= shown:
                break
            # The image is unsigned, because a policy that refuses every image reads no evidence.
            path, _, tag = description[0].partition(":")
            scenario.image = scenario.images.image(path, tag or "1", content=f"{case} {description}".encode())
            scenario.name, scenario.now = str(scenario.image.reference), time.time()
            scenario.documents = [NAMESPACE, *documents]
            refusal = await scenario.ask()
            new_messages = {each for each in messages - shown if f"- {each} (" in refusal.text}
            if refusal.admitted or (case.tool in tools and not new_messages):
                continue
            tools.add(case.tool)
            shown |= new_messages
            parts += [f"## {case}\n", "".join(f"    {fixed(_PORT_OR_HASH.sub('', line))}\n" for line in refusal.lines)]
            assert [fault for report in scenario.reports for fault in faults_of_advice(report)] == []
            causes = open_causes(scenario.reports)
            if follow(scenario.steps, scenario.signer, scenario.image, keys_by_authority(documents, keys), scenario.now):
                await scenario.ask()
                assert causes & open_causes(scenario.reports) == set(), case
                followed += 1
    snapshots.assert_file(SNAPSHOT, "\n".join(parts))
    assert (tools, shown) == ({case.tool for case in CASES}, written)
    assert followed
