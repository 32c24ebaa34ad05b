"""The command of the chart's `helm test` pod, run against a running webhook."""

import asyncio
import sys
from pathlib import Path

import pytest

from controller.base.net.self_signed import self_signed
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.drivers import chart
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key


async def check(webhook: Webhook, ca: Path, *, given: bool = False) -> tuple[int, str]:
    """Exit status and output of the pod's command, with the pod's variables and the address of the local webhook.

    The CA is the file that the pod mounts. If the certificate is `given`, the CA is the value itself.
    """
    values = {"tls": {"secretName": "ours", "caBundle": ca.read_text(encoding="utf-8")}} if given else {}  # noqa: ASYNC240 - small
    (pod,) = [made for made in chart.documents(values) if chart.hook(made) == "test"]
    (container,) = pod["spec"]["containers"]
    env = {variable["name"]: variable["value"] for variable in container["env"]}
    assert env["SIGWARD_URL"] == f"https://sigward.{chart.NAMESPACE}.svc:443/validate"
    assert given is ("volumes" not in pod["spec"])
    env |= {"SIGWARD_URL": f"https://127.0.0.1:{webhook.app.port}/validate"} | ({} if given else {"SIGWARD_CA": str(ca)})
    (_, *flags), arguments = container["command"], container["args"]
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(sys.executable, *flags, *arguments, stdout=pipe, stderr=pipe, env=env)
    output, failed = await process.communicate()
    return process.returncode or 0, (output + failed).decode()


@pytest.mark.slow
@pytest.mark.parametrize("given", [False, True])
async def test_the_check_passes_if_the_webhook_gives_verdicts(
    tmp_path: Path, registry: EmbeddedRegistry, *, given: bool
) -> None:
    corp = policy(authorities=[authority("release", signing_key())], match={"images": [f"{registry.host}/**"]})
    async with Webhook(tmp_path / "app", {"corp": corp}) as webhook:
        status, output = await check(webhook, webhook.certificate, given=given)
        (line,) = webhook.audit_lines
    assert (status, output.startswith("Passed: ")) == (0, True), output
    assert (line["uid"], line["images"][0]["image"]) == ("sigward-helm-test", "registry.invalid/sigward/test:1")


async def test_the_check_fails_if_another_ca_signed_the_certificate(tmp_path: Path) -> None:
    corp = policy(authorities=[authority("release", signing_key())])
    async with Webhook(tmp_path / "app", {"corp": corp}) as webhook:
        other = tmp_path / "other.pem"
        other.write_bytes(self_signed(["127.0.0.1"]).certificate)
        status, output = await check(webhook, other)
    assert (status, "CERTIFICATE_VERIFY_FAILED" in output) == (1, True), output
