"""An image runs, a signed feed names one of its packages, the workload is reported, and its next Pod is refused."""

import json
import sys

import pytest

from tests.nodes import quickstart
from tests.nodes.cluster import TIMEOUT, Object
from tests.nodes.commands import missing, wait_until
from tests.nodes.installation import Installation, pod_with
from tests.nodes.publisher import Image
from tests.nodes.rollouts import is_ready
from tests.support.advisories import osv_record

pytestmark = pytest.mark.release

_PACKAGE = {"app/node_modules/left-pad/package.json": json.dumps({"name": "left-pad", "version": "1.3.0"}).encode()}


def publish_feed(sigward: Installation, version: str) -> Image:
    """Build, push and sign a feed in which this version of the package is malicious, as the guide does."""
    folder = sigward.cluster.folder
    records, feed = folder / "record.json", folder / "advisories.feed"
    records.write_text(json.dumps(osv_record("MAL-2026-1234", "npm", "left-pad", versions=[version])), encoding="utf-8")
    sigward.cluster.shell.run(sys.executable, "-m", "controller", "advisories", "--osv", records, "-o", feed)
    artifact = sigward.publisher.push_file("security/advisories:latest", feed, "application/vnd.sigward.advisories.v1")
    sigward.publisher.sign(artifact)
    return artifact


def resources(sigward: Installation, feed: Image) -> tuple[Object, Object]:
    policy = quickstart.policy(sigward.cluster, "advisories", "tools")
    policy["spec"]["require"][1]["sbom"] = {"advisories": ["daily"]}
    authority = {"keys": policy["spec"]["authorities"][0]["keys"]}
    spec = {"image": feed.name, "authority": authority, "maxAge": "72h", "onStale": "Deny"}
    return policy, {"apiVersion": policy["apiVersion"], "kind": "AdvisoryFeed", "metadata": {"name": "daily"}, "spec": spec}


def test_a_new_feed_reports_a_running_workload_and_refuses_its_next_pod(sigward: Installation, namespace: str) -> None:
    if absent := missing("oras", "syft"):
        pytest.skip(f"neither in .build/tools nor on PATH: {', '.join(absent)} (see tests/nodes/README.md)")
    cluster, place = sigward.cluster, f"--namespace={namespace}"
    image = sigward.publisher.push("tools/padded:1", _PACKAGE)
    sigward.publisher.sign(image)
    sigward.publisher.attest_packages(image)
    cluster.apply(*resources(sigward, publish_feed(sigward, "1.2.0")))
    try:
        cluster.kubectl("wait", "advisoryfeed/daily", "--for=condition=Ready", TIMEOUT)
        quickstart.wait_for_answer(cluster, image, "created (server dry run)")
        sigward.run_pod(namespace, "running", image)

        newer = publish_feed(sigward, "1.3.0")
        sigward.recheck()  # otherwise the next refresh comes within five minutes
        (failing,) = wait_until("the workload is listed", lambda: sigward.failing(namespace))
        assert (failing["workload"], failing["state"]) == ("Pod/running", "CannotRestart")
        reported = ("events", place, "--field-selector=reason=ImageFailsPolicy")
        assert "MAL-2026-1234" in wait_until("an Event", lambda: cluster.items(*reported))[0]["message"]
        assert cluster.get("advisoryfeed/daily")["status"]["digest"] == newer.digest

        quickstart.wait_for_answer(cluster, image, "MAL-2026-1234")
        refusal = cluster.attempt("create", "--filename=-", stdin=json.dumps(pod_with(namespace, "next", image))).stderr
        for text in (quickstart.DENIED, "left-pad", "1.3.0", "MAL-2026-1234", "daily"):
            assert text in refusal
        assert is_ready(cluster.get("pod/running", place))
    finally:
        cluster.kubectl("delete", "clustertrustpolicy/advisories", "advisoryfeed/daily")
