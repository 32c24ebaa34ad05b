"""`sigward lint` says only what the given files show."""

from pathlib import Path

import yaml

from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.signers.keys import signing_key


async def test_a_trust_root_in_another_file_is_not_said_to_be_missing_from_the_cluster(tmp_path: Path) -> None:
    file = tmp_path / "policy.yaml"
    file.write_text(yaml.safe_dump(policy(authorities=[authority("release", signing_key(), trustRoot="corp")])))
    (finding,) = (await sigward("lint", file, "-o", "json")).document["findings"]
    assert finding["found"].startswith("this TrustRoot is not among the given files")
