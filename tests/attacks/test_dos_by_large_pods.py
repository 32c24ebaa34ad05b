"""Tenants write Pods of the maximum size. The operator lists all Pods and must not run out of memory."""

import re
from pathlib import Path

from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.kube.resources import PODS
from controller.kube.running_pods import list_objects
from tests.support.builders.reviews import pod_spec, workload
from tests.support.servers.apiserver import ApiServer


async def test_large_pods_are_listed_in_shorter_pages_and_none_is_lost(tmp_path: Path) -> None:
    limits = Limits(cluster_page=16, pods_page_bytes=100_000)
    async with ApiServer() as api:
        for number in range(20):
            length = 200_000 if number == 7 else 20_000  # this Pod is longer than a page
            made = workload("Pod", {**pod_spec("r.example.com/x:1"), "args": "x" * length})
            api.put("pods", {**made, "metadata": {"namespace": "shop", "name": f"p{number:02}"}})
        async with await ClusterClient.connect(limits, api.kubeconfig(tmp_path)) as client:
            found = [each["metadata"]["name"] async for each in list_objects(client, PODS, {}, limits, lambda _: None)]
        pages = [int(size) for each in api.asked("pods") for size in re.findall(r"limit=(\d+)", each.query)]
    assert found == [f"p{number:02}" for number in range(20)]
    assert pages[:3] == [16, 8, 4]
    assert 1 in pages
    assert max(pages[3:]) == 8, "the next pages are longer again"
