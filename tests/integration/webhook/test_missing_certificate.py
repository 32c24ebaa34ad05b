"""The log of a replica that is missing the Secret with the serving certificate."""

import logging
from pathlib import Path

import pytest

from tests.support.drivers.gates import local
from tests.support.drivers.webhook_in_cluster import QUICK, holding, put, until, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer


@pytest.mark.linux
async def test_only_a_secret_that_existed_is_reported_as_deleted(
    api: ApiServer, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "sigward")
    async with webhook_in_cluster(api, tmp_path, local(limits=QUICK), tls_secret="tls", ready=False) as webhook:
        await until(lambda: "waiting for the serving certificate: Secret sigward/tls does not exist yet" in caplog.text)
        assert "was deleted" not in caplog.text
        pair = {"tls.crt": webhook.certificate.read_bytes(), "tls.key": webhook.key.read_bytes()}
        put(api, holding("tls", "sigward", pair))
        await until(lambda: "ready" in caplog.messages)
        api.delete("secrets", "tls", "sigward")
        await until(lambda: "Secret sigward/tls was deleted" in caplog.text)
