"""Files and Secrets that a released version wrote mean the same to this version."""

import asyncio
import datetime as dt
import json
import ssl
from base64 import b64decode
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509

from tests.compatibility import present
from tests.compatibility.releases import RELEASES, Release
from tests.support.drivers.cluster import NAMESPACE, operating, webhook_configuration
from tests.support.drivers.commandline import sigward
from tests.support.drivers.webhook_in_cluster import until, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer

pytestmark = pytest.mark.parametrize("release", RELEASES, ids=str)


def test_a_settings_file_is_read_as_before(release: Release) -> None:
    document = yaml.safe_load((release.folder / "settings.yaml").read_text(encoding="utf-8"))
    assert present.read_settings(document) == json.loads((release.folder / "settings.read.json").read_text(encoding="utf-8"))


@pytest.mark.slow
async def test_policies_have_the_same_verdicts_on_recorded_evidence(release: Release) -> None:
    ran = await sigward("test", release.folder / "policies", "--output", "json")
    assert [test for test in ran.document["tests"] if test["ended"] != "Passed"] == []
    assert ran.document["total"] == 20


@pytest.mark.slow
@pytest.mark.linux
async def test_the_certificates_in_the_secrets_stay_in_use(release: Release, api: ApiServer, tmp_path: Path) -> None:
    secrets: dict[str, dict[str, Any]] = json.loads((release.folder / "secrets.json").read_text(encoding="utf-8"))
    for made in secrets.values():
        api.put("secrets", made)
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    api.put("mutatingwebhookconfigurations", webhook_configuration("mutate.sigward.dev"))
    serving = x509.load_pem_x509_certificate(b64decode(secrets["sigward-tls"]["data"]["tls.crt"]))
    next_day = (serving.not_valid_before_utc + dt.timedelta(days=1)).timestamp()

    def bundles() -> set[str]:
        kinds = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
        return {hook["clientConfig"].get("caBundle", "") for kind in kinds for hook in api.all(kind)[0]["webhooks"]}

    async with operating(api, tmp_path, clock=lambda: next_day):
        await until(lambda: bundles() == {secrets["sigward-ca"]["data"]["ca.crt"]})
    async with webhook_in_cluster(
        api, tmp_path / "replica", present.settings(), tls_secret="sigward-tls", clock=lambda: next_day
    ) as replica:
        served = await asyncio.to_thread(ssl.get_server_certificate, ("127.0.0.1", replica.app.port))
    assert x509.load_pem_x509_certificate(served.encode()) == serving
    for name, made in secrets.items():
        found = api.get("secrets", name, NAMESPACE)
        assert found is not None
        assert found["data"] == made["data"]
