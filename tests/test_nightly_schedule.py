"""`make nightly MINUTES=` gives each campaign its turn, and hides no failure."""

import math

import pytest
from nightly_schedule import (
    CampaignHistory,
    choose_campaign,
    choose_history_name,
    list_campaigns,
    run_campaign,
    run_schedule,
    shuffle_campaigns,
)

SECONDS = {"a": 40, "b": 100, "c": 30, "d": 10}


@pytest.fixture
def run_night(tmp_path):
    def run_night(seconds=math.inf, failing="", commit="first"):
        started = []

        def run(campaign):
            started.append(campaign)
            return campaign not in failing

        return run_schedule(
            list(SECONDS),
            run,
            CampaignHistory(tmp_path / "history.json"),
            commit=commit,
            seconds=seconds,
            workers=1,
            clock=lambda: sum(SECONDS[campaign] for campaign in started),
        )

    return run_night


def test_without_a_budget_all_campaigns_run_despite_a_failure(run_night):
    assert run_night(failing="b") == {"a": True, "b": False, "c": True, "d": True}


def test_no_campaign_of_unknown_duration_starts_after_the_deadline(run_night):
    assert list(run_night(60)) == ["a", "b"]
    assert list(run_night(60)) == ["c", "d"]


def test_a_campaign_that_exceeds_the_budget_still_gets_its_turn(run_night):
    run_night()
    assert ["".join(run_night(60)) for _ in range(3)] == ["ad", "b", "cd"]


def test_a_failed_campaign_runs_first_and_keeps_its_last_passing_commit(run_night, tmp_path):
    run_night()
    run_night(failing="c", commit="second")
    history = CampaignHistory(tmp_path / "history.json")
    assert (history["c"].passed_commit, history["d"].passed_commit) == ("first", "second")
    assert list(run_night(1)) == ["c"]


def test_a_failed_campaign_runs_before_those_that_never_ran(run_night, tmp_path):
    CampaignHistory(tmp_path / "history.json").add_failure("c", 30)
    assert list(run_night(1)) == ["c"]


def test_without_a_history_each_campaign_is_first_on_some_commit(tmp_path):
    history = CampaignHistory(tmp_path / "history.json")
    orders = [shuffle_campaigns([*SECONDS], f"commit {number}") for number in range(30)]
    assert {choose_campaign(order, [], history, 1) for order in orders} == SECONDS.keys()
    assert all(sorted(order) == [*SECONDS] for order in orders)
    assert shuffle_campaigns([*SECONDS], "commit 0") == orders[0]


def test_a_small_run_does_not_count_as_a_full_one(monkeypatch):
    monkeypatch.setenv("SCALE", "1")
    assert choose_history_name() == "nightly.json"
    monkeypatch.setenv("SCALE", "0.01")
    assert choose_history_name() != "nightly.json"


def test_two_campaigns_never_share_the_container_engine(tmp_path):
    history = CampaignHistory(tmp_path / "history.json")
    waiting = ["tests/containers/test_b.py", "tests/test_c.py"]
    assert choose_campaign(waiting, [], history, 1) == waiting[0]
    assert choose_campaign(waiting, ["tests/containers/test_a.py"], history, 1) == waiting[1]


def test_a_campaign_is_the_nightly_tests_of_a_file(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "conftest.py").write_text(
        "def pytest_addoption(parser): parser.addoption('--rotate', action='store_true')"
    )
    nightly = "import pytest\n@pytest.mark.nightly\ndef test_night(): assert {}\n"
    daily = "def test_day(): assert False\n"
    (tmp_path / "test_good.py").write_text(nightly.format(True) + daily)
    (tmp_path / "test_bad.py").write_text(nightly.format(False))
    (tmp_path / "test_daily.py").write_text(daily)
    outcomes = {each: run_campaign(tmp_path, each) for each in list_campaigns(tmp_path)}
    assert outcomes == {"test_bad.py": False, "test_good.py": True}
