"""After any sequence of created and deleted pods, the totals equal a new count of the existing pods."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from controller.base.errors import Code, Reason
from controller.base.model.reference import Digest
from controller.base.structs import replace
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.operator.reverification.results import Tally
from controller.operator.reverification.totals import Totals
from tests.support.builders import reports
from tests.support.builders.cluster_reports import observed_pod

IMAGES = tuple(f"registry.example.com/shop/{name}:1" for name in ("good", "bad", "away", "warned"))
REPORTS = (
    reports.image_report(Verdict.ALLOW, reports.policy_result(reports.SIGNED), image=IMAGES[0]),
    reports.refused(image=IMAGES[1]),
    reports.image_report(Verdict.DENY, reports.failed(reports.UNREACHABLE, Outcome.UNDECIDED), image=IMAGES[2]),
    reports.image_report(Verdict.WARN, reports.policy_result(reports.SIGNED, reports.NO_SBOM), image=IMAGES[3]),
)

keys = st.tuples(st.sampled_from(("shop", "pay")), st.sampled_from(("web-1", "web-2", "job-1")))
steps = st.tuples(
    keys, st.none() | st.lists(st.sampled_from(REPORTS), max_size=3, unique_by=lambda each: each.container_image.image)
)


def update(totals: Totals, namespace: str, pods: dict[tuple[str, str], list[Report]]) -> None:
    tally = Tally()
    for key, found in pods.items():
        if namespace in {"", key[0]}:
            pod = replace(observed_pod(key), is_template=key[1] == "job-1")
            tally.add(pod, found, pod.owner)
    totals.update(namespace, tally.facts())


@given(st.lists(steps, max_size=20))
def test_incremental_updates_equal_a_new_count(done: list[tuple[tuple[str, str], list[Report] | None]]) -> None:
    followed, counted, left = Totals(), Totals(), dict[tuple[str, str], list[Report]]()
    for key, found in done:
        left[key] = found or []
        update(followed, key[0], left)
    update(counted, "", left)
    assert (followed.policies, followed.verdicts) == (counted.policies, counted.verdicts)
    running = {report.container_image.image for key, found in left.items() if key[1] != "job-1" for report in found}
    assert followed.verdicts.total() == len(running)
    for namespace in ("shop", "pay"):
        update(followed, namespace, {})
    assert vars(followed) == vars(Totals()), "nothing is left of what went"


@pytest.mark.parametrize("template_fails", [False, True])
@pytest.mark.parametrize("other", [None, b"failing", b"another"])
def test_pods_and_template_are_said_to_differ_only_if_their_digests_do(*, template_fails: bool, other: bytes | None) -> None:
    """Just after a change of the policies, only one of them has the new result."""
    failing = replace(reports.refused(image=IMAGES[0]), digest=Digest.of(b"failing"))
    passing = replace(REPORTS[0], digest=Digest.of(other) if other else None)
    tally, pod = Tally(), observed_pod(("shop", "web-1"))
    tally.add(replace(pod, is_template=template_fails), [failing], pod.owner)
    tally.add(replace(pod, is_template=not template_fails), [passing], pod.owner)
    (failure,) = tally.failures.values()
    assert ("another one" in failure.reason) == (other == b"another")


@pytest.mark.parametrize("has_pods", [False, True])
def test_rejected_credentials_count_only_for_a_workload_with_pods(*, has_pods: bool) -> None:
    rejected = reports.failed(Reason(Code.UNAUTHORIZED, "rejected"), Outcome.UNDECIDED)
    tally, pod = Tally(), observed_pod(("shop", "web-1"))
    tally.add(replace(pod, is_template=True), [reports.image_report(Verdict.DENY, rejected, image=IMAGES[0])], pod.owner)
    tally.add(pod, REPORTS[:1] if has_pods else (), pod.owner)
    assert tally.lacks_registry_access() == has_pods
