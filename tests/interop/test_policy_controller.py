"""The tester of policy-controller gives the verdicts that tests/data/migration/ states for it."""

import asyncio
import json
import subprocess
from pathlib import Path

import pytest

from controller.tools.demo.openpgp import ExtensionRegistry
from tests.interop import tools
from tests.interop.conftest import missing
from tests.support.builders.migration import CASES, MigrationCase, Signers

pytestmark = pytest.mark.release


def _check_offline(case: MigrationCase) -> None:
    """The tester downloads keys by TUF for a CA or log without `trustRootRef`, and for a remote TrustRoot."""
    policy, *roots = case.documents
    for authority in policy["spec"]["authorities"]:
        assert all("trustRootRef" in authority[part] for part in ("keyless", "ctlog") if part in authority)
        assert set(authority.get("key", ())) <= {"data"}
    assert all(set(root["spec"]) == {"sigstoreKeys"} for root in roots)


@pytest.mark.parametrize("case", [case for case in CASES if case.tester], ids=str)
async def test_verdicts_of_the_original_policies(case: MigrationCase, tmp_path: Path) -> None:
    try:
        tester = tools.find("policy-tester")
    except tools.ToolMissingError as error:
        missing(str(error))
        return
    _check_offline(case)
    async with ExtensionRegistry() as registry:
        world = Signers(registry.host, tmp_path)
        policy, *roots = world.write(case.documents)
        # A request to any other host would end at the registry, which is not a proxy.
        environment = tools.environment(
            tmp_path, HTTP_PROXY=f"http://{registry.host}", HTTPS_PROXY=f"http://{registry.host}"
        )
        for description, verdicts in case.verdicts.items():
            image, _ = world.push(registry, description)
            command = [str(tester), f"-policy={policy}", f"-image={image}", *(f"-trustroot={root}" for root in roots)]
            ran = await asyncio.to_thread(
                subprocess.run, command, env=environment, capture_output=True, timeout=300, check=False
            )
            # The tester does not print the warnings of an admitted image.
            assert ran.returncode == (verdicts.split()[0] == "Deny"), (description, ran.stdout, ran.stderr)
            assert not ran.returncode or json.loads(ran.stdout)["errors"]
