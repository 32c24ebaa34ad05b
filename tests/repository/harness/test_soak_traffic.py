"""The traffic of `make soak` notices the wrong verdicts of a real replica."""

import time

import pytest

from bench.cluster import running_cluster
from bench.soak.results import Miss
from bench.soak.traffic import Replica, Traffic


@pytest.mark.slow
async def test_wrong_late_and_missing_answers_are_noticed() -> None:
    due = time.monotonic() + 3600  # a busy machine misses no deadline
    async with running_cluster() as cluster:
        traffic = Traffic(cluster)
        pods = {pod[0].signer: pod for pod in traffic.pods}.values()
        async with cluster.replica(connections=1) as replica:
            traffic.replicas.append(Replica("replica", replica))
            await traffic.create_new(due)
            for pod in pods:
                await traffic.validate(pod, due)
            assert not traffic.results.misses

            traffic.oracle.trust(time.monotonic() - 60, "release", "green")  # the replica does not get this change
            for pod in pods:
                await traffic.validate(pod, due)
            assert traffic.results.misses == {Miss.ADMISSION: 1, Miss.DENIAL: 1}

            await traffic.create_new(time.monotonic() - 60)
            assert traffic.results.misses[Miss.DEADLINE] == 1

        await traffic.validate(traffic.pods[0], due)
        assert traffic.results.misses[Miss.NO_ANSWER] == 1
