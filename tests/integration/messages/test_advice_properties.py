"""In generated worlds, one round of advice admits a repairable image or a new one, and never one that had to be replaced."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from controller.base.structs import replace
from controller.gate.decision.report import Report
from controller.messages.causes import refusal_causes
from controller.messages.denial import message
from controller.messages.step import Action, Step, Target
from controller.messages.steps import steps_for
from tests.support.drivers.gates import Clock, RunningGate, local
from tests.support.scenes.advice import ROWS
from tests.support.scenes.advice_worlds import SIGNATURE, Plan, World
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.lookaside import LookasideServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import Responder
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.tables.advice.follower import follow, keys_by_authority, open_causes
from tests.support.tables.advice.scenario import Scenario


def plan_of(world: World, steps: Sequence[Step]) -> Plan:
    """Run each command as any of the signers that its step offers."""
    evidence = []
    for step in steps:
        assert bool(step.commands) is (step.action is Action.SIGN) is (step.signers is not None)
        for signer in world.random.sample(step.signers.among, step.signers.needed) if step.signers else ():
            assert f'"{signer.authority}"' in step.text
            for words in (command.arguments for command in step.commands):
                kind = words[words.index("--type") + 1] if words[1] == "attest" else SIGNATURE
                evidence.append((signer.authority, kind, words[-1] == "NEW_IMAGE"))
    actions = {step.action for step in steps}
    return Plan(Action.REPLACE in actions, Action.WAIT in actions, evidence)


def printed_advice(world: World, report: Report) -> Plan:
    steps, text = steps_for(report), message([report])
    assert all(str(part) in text for step in steps for part in (step.text, *step.commands)), text
    assert {step.target for step in steps} == {Target.NEW_IMAGE if world.must_be_replaced else Target.IMAGE}, text
    assert Action.CORRECT not in {step.action for step in steps}, "no policy needs a change"
    return plan_of(world, steps)


def advice_for_each_cause_alone(world: World, report: Report) -> Plan:
    return plan_of(
        world, [step for cause in refusal_causes(report) for step in steps_for(replace(report, policies=()), [cause])]
    )


async def outcomes(registry: FaultyRegistry, seeds: range, read: Callable[[World, Report], Plan]) -> dict[str, list[int]]:
    sigstore, found = PrivateSigstore(), defaultdict(list)
    async with RunningGate(local(registry.host), Clock(0)) as gate:
        for seed in seeds:
            found[await World(seed, registry, gate, sigstore).outcome(read)].append(seed)
    return found


@pytest.mark.slow
async def test_one_round_of_advice_is_safe_and_enough(faulty_registry: FaultyRegistry) -> None:
    seeds = range(1, 300)
    found = await outcomes(faulty_registry, seeds, printed_advice)
    assert {outcome: each for outcome, each in found.items() if outcome.startswith("wrong")} == {}
    assert min(len(found["replaced"]), len(found["repaired"])) > len(seeds) // 10


@pytest.mark.slow
async def test_the_worlds_expose_advice_that_looks_at_one_cause(faulty_registry: FaultyRegistry) -> None:
    """Version 0.5.0 chose its steps for a revoked key in this way."""
    assert "wrong: a bad image is admitted" in await outcomes(faulty_registry, range(1, 80), advice_for_each_cause_alone)


@pytest.mark.slow
@pytest.mark.usefixtures("without_lag")
async def test_running_the_printed_commands_ends_the_causes_of_the_catalog(tmp_path: Path) -> None:
    """`test_cures.py` follows every row as its author understands the step. This test runs only what is printed."""
    followed = 0
    async with Responder() as responder, ApiServer() as api, LookasideServer() as lookaside:
        for row in ROWS:
            async with FaultyRegistry() as registry:
                scenario = Scenario(tmp_path, registry, responder, api, lookaside)
                steps = row.steps(scenario)
                next(steps)
                try:
                    followed += scenario.ask == scenario.ask_webhook and await is_ended_by_its_commands(scenario)
                finally:
                    next(steps, None)
    assert followed >= 20


async def is_ended_by_its_commands(scenario: Scenario) -> bool:
    """Return whether the steps could be run, and assert that their causes are gone afterward."""
    known = (signing_key(name) for name in ("release", "other", "qa"))
    keys = keys_by_authority([{"spec": scenario.spec}, *scenario.documents], known)
    if not keys:
        return False
    before, causes = await scenario.ask(), open_causes(scenario.reports)
    if not follow(scenario.steps, scenario.signer, scenario.image, keys, scenario.now):
        return False
    after = await scenario.ask()
    assert causes & open_causes(scenario.reports) == set(), (before.text, after.text)
    return True
