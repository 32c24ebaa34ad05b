"""The steps for a new image ask for no more of the old image's signers than the policy needs."""

from pathlib import Path
from typing import Any

import pytest

from tests.support.drivers.gates import authority
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.lookaside import LookasideServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import Responder
from tests.support.tables.advice.attestations import attest_sbom
from tests.support.tables.advice.combinations import EVENT_STREAM, RULES
from tests.support.tables.advice.scenario import Scenario

ROLES = {"a": "dev", "b": "dev", "c": "security"}
ALL = list(ROLES)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("signature", "signed_by", "asked"),
    [
        ({"of": ["a", "b"]}, "ab", ['"release"', '"a" or "b"']),
        ({"of": ["a", "b"]}, "b", ['"b" and "release"']),
        ({"of": ["a", "b"], "threshold": 2}, "ab", ['"a", "b" and "release"']),
        ({"of": ALL, "threshold": 2}, "abc", ['"release"', '2 of "a", "b" and "c"']),
        ({"of": ALL, "threshold": 2, "perRole": {"dev": 1, "security": 1}}, "abc", ['"c" and "release"', '"a" or "b"']),
        ({"of": ALL, "threshold": 2, "perRole": {"security": 1}}, "ab", ['"release"', '"a" or "b"']),
        ({"of": ["release", "a"]}, "a", []),  # the signer of the SBOM is enough, and signs anyway
    ],
)
async def test_only_the_needed_signers_are_asked(
    tmp_path: Path, signature: dict[str, Any], signed_by: str, asked: list[str]
) -> None:
    async with FaultyRegistry() as registry, Responder() as responder, ApiServer() as api, LookasideServer() as lookaside:
        scenario = Scenario(tmp_path, registry, responder, api, lookaside)
        scenario.spec["authorities"] += [{**authority(name, signing_key(name)), "role": ROLES[name]} for name in ROLES]
        scenario.spec["require"] = [
            {"name": "signed", "signature": signature},
            {"name": "sbom", "sbom": {"of": ["release"], **RULES}},
        ]
        scenario.sign()
        for name in signed_by:
            scenario.signer.sign(scenario.image, signing_key(name))
        attest_sbom(scenario, EVENT_STREAM)
        assert not (await scenario.ask()).admitted
    steps = [step.text for step in scenario.steps if step.text.endswith("too")]
    assert steps == [f"have {names} sign or attest the new image, too" for names in asked]
