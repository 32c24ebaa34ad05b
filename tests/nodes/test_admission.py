"""The built image, installed by the chart, decides which containers start."""

import json

from tests.nodes.cluster import TIMEOUT
from tests.nodes.commands import wait_until
from tests.nodes.installation import Installation, is_ready, pod_with
from tests.nodes.quickstart import DENIED, NAMESPACE, SHOP, Outcome


def test_an_image_with_a_signature_and_an_sbom_runs_and_an_unsigned_one_is_refused(outcome: Outcome) -> None:
    assert outcome.log == outcome.signed.greeting
    assert outcome.pod["spec"]["containers"][0]["image"] == outcome.signed.pinned
    assert outcome.pod["status"]["containerStatuses"][0]["imageID"].endswith(outcome.signed.digest)
    assert DENIED in outcome.refusal
    assert outcome.unsigned.name in outcome.refusal
    assert 'no signature by "me"' in outcome.refusal


def test_a_signature_without_an_sbom_is_not_enough(sigward: Installation, namespace: str) -> None:
    image = sigward.publisher.push("shop/undescribed:1")
    sigward.publisher.sign(image)
    refused = sigward.cluster.attempt("create", "--filename=-", stdin=json.dumps(pod_with(namespace, "web", image)))
    assert DENIED in refused.stderr
    assert '(policy quickstart, requirement "sbom")' in refused.stderr


def test_all_pods_of_the_chart_run_under_pod_security_restricted(sigward: Installation) -> None:
    cluster = sigward.cluster
    labels = cluster.get("namespace", NAMESPACE)["metadata"]["labels"]
    assert labels["pod-security.kubernetes.io/enforce"] == "restricted"
    assert [is_ready(pod) for pod in sigward.pods() + sigward.pods("operator")] == [True] * 4
    cluster.helm("test", "sigward", f"--namespace={NAMESPACE}", TIMEOUT)


def test_explain_runs_in_a_replica_as_in_the_quickstart(sigward: Installation) -> None:
    explain = ("sigward", "explain", sigward.unsigned.name, "-n", SHOP, "--config", "/etc/sigward/config.yaml")
    done = sigward.cluster.attempt("exec", f"--namespace={NAMESPACE}", "deployment/sigward", "--", *explain)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "policy quickstart (ClusterTrustPolicy, Enforce): refused" in done.stdout


def test_status_finds_no_problem(sigward: Installation) -> None:
    assert "quickstart" in wait_until("`status` ends with 0", sigward.status)


def test_the_verified_digest_runs_after_the_tag_has_moved(sigward: Installation, namespace: str) -> None:
    cluster, verified = sigward.cluster, sigward.publisher.release("shop/moving:1")
    cluster.apply(pod_with(namespace, "late", verified, pull="Always", schedulingGates=[{"name": "example.com/wait"}]))
    unsigned = sigward.publisher.push("shop/moving:1")
    assert unsigned.digest != verified.digest

    cluster.kubectl(
        "patch", "pod/late", f"--namespace={namespace}", "--type=merge", '--patch={"spec":{"schedulingGates":[]}}'
    )

    assert sigward.first_line(namespace, "late") == verified.greeting
