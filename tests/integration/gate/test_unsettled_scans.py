"""The nightly job removes earlier scans if the check of the new scan has no reason, so an unknown result needs one."""

import pytest

from tests.support.scenes.rescans import rescans
from tests.support.servers import faults


@pytest.mark.parametrize("is_complete", [True, False])
async def test_a_suppressed_scan_does_not_pass_while_a_withdrawal_may_be_unread(*, is_complete: bool) -> None:
    async with rescans() as scene:
        scene.scan(0)
        scene.scan(1, "CVE-2026-1")
        scene.suppress("CVE-2026-1")
        if not is_complete:
            scene.registry.inject(faults.status(503), path=r"\.att$")
        report = await scene.report(2)
        (requirement,) = report.policies[0].requirements
        assert (report.verdict.value, requirement.reason) == ("Allow", None), "the earlier scan admits the image"
        assert sum(check.reason is not None for check in requirement.checks if check.signer) == (0 if is_complete else 1)
