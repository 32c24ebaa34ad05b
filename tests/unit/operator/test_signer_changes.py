"""Which changes are reported, and which are usual."""

from datetime import UTC, datetime, timedelta

import pytest

from bench.signer_year import simulate
from controller.base.model.verified import Signer
from controller.base.settings import Limits
from controller.operator.reverification.history_writer import seen_signer
from controller.operator.reverification.signer_changes import Histories, Sighting
from controller.policy.api.history import SeenImage
from controller.webhook.refusal_rise import RefusalRise

START = datetime(2026, 1, 1, tzinfo=UTC)
MAIN, BRANCH = "shop/release.yml@refs/heads/main", "shop/build.yml@refs/heads/feature-x"


@pytest.fixture
def history() -> Histories:
    return Histories(Limits())


def run(
    history: Histories, day: int, by: str = MAIN, name: str = "web", *, built: int = -1, space: str = "shop"
) -> list[str]:
    now, built = START + timedelta(day), day if built < 0 else built
    signer = seen_signer(Signer(f"keyless:{by}", by, identity=by, issuer="ci"), "", now)
    image = SeenImage(digest=f"d{built}", date=START + timedelta(built), last_seen=now)
    (changes,) = history.add([Sighting(space, name, image, (signer,))], now)
    return [each.text for each in changes]


@pytest.mark.parametrize("space", ["shop", "fresh"])
def test_a_change_is_explained_once_in_any_namespace(history: Histories, space: str) -> None:
    assert run(history, 0) == run(history, 90) == []
    assert run(history, 90, BRANCH, space=space) == [
        "web was signed by release.yml@main for 90 days, and since today by build.yml@feature-x"
    ]
    assert run(history, 200, BRANCH) == []


def test_a_new_tag_is_no_change_but_another_project_is_named(history: Histories) -> None:
    assert run(history, 0, "shop/r.yml@refs/tags/v1") == run(history, 1, "shop/r.yml@refs/tags/v2") == []
    assert run(history, 2, "evil/r.yml@refs/tags/v3")[0].endswith("since today by evil/r.yml@refs/tags/*")


def test_a_rotation_is_one_report_but_an_established_signer_is_reported_everywhere(history: Histories) -> None:
    for name in "abcd":
        run(history, 0, name=name)
    assert [len(run(history, 10, BRANCH, name)) for name in "ab"] == [1, 0]
    assert [len(run(history, 50, BRANCH, name)) for name in "cd"] == [1, 1]


def test_many_repositories_are_reported_except_on_the_first_day(history: Histories) -> None:
    assert [text for name in "abcdef" for text in run(history, 0, name=name)] == []
    assert [text for name in "uvwxyz" for text in run(history, 5, BRANCH, name)] == [
        "build.yml@feature-x began to sign 5 repositories within a day, and signed 0 before"
    ]


def test_an_older_image_is_reported_unless_it_ran_recently(history: Histories) -> None:
    assert run(history, 10) == run(history, 50) == run(history, 60) == run(history, 61, built=50) == []
    assert run(history, 62, built=10) == ["web@d10 is 50 days older than its predecessor d60"]
    assert run(history, 63, built=1) == ["web@d1 is 59 days older than its predecessor d60"]


def test_the_history_is_bounded_and_new_repositories_do_not_erase_it() -> None:
    history = Histories(Limits(history_repositories=1, history_signers=2, history_images=3))
    for day in range(6):
        run(history, day, f"signer-{day}")
    run(history, 6, name="other")
    (own,) = history.namespaces["shop"].values()
    assert (own.repository, len(own.signers), len(own.images), history.full) == ("web", 2, 3, {"shop"})
    run(history, 40, name="other")
    assert list(history.namespaces["shop"]) == ["other"]


def test_a_round_without_news_writes_nothing(history: Histories) -> None:
    run(history, 0)
    history.unsaved.remove("shop")
    run(history, 0)
    assert not history.unsaved


def test_a_steady_rate_of_refusals_is_reported_only_at_its_start() -> None:
    rise = RefusalRise(2)
    assert [second for second in range(0, 10_000, 10) if rise.add("shop", second)] == [290]
    assert not rise.add("other", 10_000)
    assert sum(bool(rise.add("shop", 10_000)) for _ in range(400)) == 1


@pytest.mark.slow
def test_a_small_simulated_year_has_few_needless_reports_and_finds_other_branches() -> None:
    year = simulate(0, 30)
    assert 0 < year.needless.total() < 30
    assert year.reported["another branch"] == 30


def test_times_in_the_future_displace_no_signer_that_is_in_use() -> None:
    history = Histories(Limits(history_signers=2))
    run(history, 9000, "shop/first.yml@refs/heads/main", built=0)
    run(history, 9000, "shop/second.yml@refs/heads/main", built=0)
    assert len(run(history, 1)) == 1
    assert run(history, 40) == [], "the signer was stored, and is not new again"


def test_an_image_from_the_future_makes_no_later_one_older(history: Histories) -> None:
    assert run(history, 9000) == run(history, 1) == []


def test_a_clock_that_was_behind_leaves_the_dates_as_they_were(history: Histories) -> None:
    assert run(history, 10) == run(history, 60) == run(history, -300, built=60) == run(history, 61, built=60) == []
    assert run(history, 62, built=1) == ["web@d1 is 59 days older than its predecessor d60"]
    assert "for 52 days" in run(history, 63, BRANCH)[0]


def test_a_key_keeps_its_repositories_under_its_name_for_all_versions(history: Histories) -> None:
    def sign(day: int, signer_id: str, name: str) -> list[str]:
        now = START + timedelta(day)
        image = SeenImage(digest=f"d{day}", date=now, last_seen=now)
        sighting = Sighting("shop", name, image, (seen_signer(Signer(signer_id, "key"), "", now),))
        (changes,) = history.add([sighting], now, {"key:sha256:1": "hashivault://release/*"})
        return [each.reason for each in changes]

    assert not any(sign(0, "key:sha256:1", name) for name in "abcdef")
    # The sixth additional repository doubles their number.
    reports = [sign(9, "hashivault://release/*", name) for name in "abcdefuvwxyz"]
    assert reports == [[]] * 11 + [["SignerSpreading"]]
