"""After any sequence of created and deleted pods, the tally equals a new count of the existing pods."""

from hypothesis import given
from hypothesis import strategies as st

from controller.gate.decision.report import Outcome, Report, Verdict
from controller.operator.reverification.results import Tally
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


def known(tally: Tally) -> tuple[object, ...]:
    results = {name: set(found) for name, found in tally.results().items() if found}
    running = tally.running(0.0)
    return dict(running.policies), dict(running.exceptions), tally.verdicts(), tally.failing(), tally.undecided(), results


@given(st.lists(steps, max_size=20))
def test_incremental_updates_equal_a_new_count(
    done: list[tuple[tuple[str, str], list[Report] | None]],
) -> None:
    followed, left = Tally(), dict[tuple[str, str], list[Report]]()
    for key, found in done:
        if found is None:
            followed.remove(key)
            left.pop(key, None)
        else:
            followed.add(observed_pod(key), found)
            left[key] = found
    counted = Tally()
    for key, found in left.items():
        counted.add(observed_pod(key), found)
    assert known(followed) == known(counted)
    for key in left:
        assert followed.can_skip(key, 1, 0)
        assert not followed.can_skip(key, 2, 99)
        followed.remove(key)
    assert known(followed) == known(Tally()), "nothing is left of what went"
