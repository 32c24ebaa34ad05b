"""The login with the files and variables of a Pod, at a real API server."""

import json
import shutil
from pathlib import Path

import pytest

from controller.base.errors import Undecided
from controller.base.net.self_signed import self_signed
from controller.base.settings import Limits
from controller.kube import connection
from controller.kube.client import ClusterClient
from tests.e2e.cluster import Cluster, Own
from tests.e2e.processes import PATIENCE

pytestmark = pytest.mark.e2e

LIMITS = Limits(connect_timeout=PATIENCE, cluster_timeout=PATIENCE)


@pytest.fixture
def account(cluster: Cluster, own: Own, namespace: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The directory that a kubelet mounts for the ServiceAccount `web`."""
    cluster.kubectl("-n", namespace, "create", "serviceaccount", "web")
    (tmp_path / "token").write_text(cluster.kubectl("-n", namespace, "create", "token", "web").stdout)
    (tmp_path / "namespace").write_text(namespace)
    shutil.copy(own.certificate, tmp_path / "ca.crt")
    monkeypatch.setattr(connection, "_ACCOUNT", tmp_path)
    monkeypatch.setattr("controller.kube.client._RENEWAL", 0)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", own.server.rpartition(":")[2])
    return tmp_path


async def user(client: ClusterClient) -> str:
    """Return the name under which the API server knows the client; empty if it rejects the login."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    response = await client.request("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review)
    return "" if response.status == 401 else str(json.loads(response.body)["status"]["userInfo"]["username"])


@pytest.mark.usefixtures("account")
async def test_a_pod_has_the_name_and_rights_of_its_account(namespace: str) -> None:
    async with await ClusterClient.connect(LIMITS) as client:
        assert (client.namespace, await user(client)) == (namespace, f"system:serviceaccount:{namespace}:web")
        assert (await client.get("/api/v1/secrets")).status == 403


async def test_a_rejected_token_is_read_again(cluster: Cluster, namespace: str, account: Path) -> None:
    valid = (account / "token").rename(account / "valid")
    (account / "token").write_text(cluster.kubectl("-n", namespace, "create", "token", "web", "--audience=other").stdout)
    async with await ClusterClient.connect(LIMITS) as client:
        assert await user(client) == ""
        valid.replace(account / "token")
        assert await user(client) == f"system:serviceaccount:{namespace}:web"


async def test_a_new_ca_is_read_when_the_old_one_fails(own: Own, namespace: str, account: Path) -> None:
    old = self_signed(["old.test"]).write(account)[0].read_text()
    (account / "ca.crt").write_text(old)
    async with await ClusterClient.connect(LIMITS) as client:
        with pytest.raises(Undecided, match=r"(?i)certificate"):
            await user(client)
        shutil.copy(own.certificate, account / "ca.crt")
        assert await user(client) == f"system:serviceaccount:{namespace}:web"
