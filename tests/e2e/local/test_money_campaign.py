"""A small campaign of payments whose programs, disk and node fail; `make nightly` plays long ones."""

from __future__ import annotations

import math
import signal

import pytest
from money_campaign import Patience, campaign, play

from grail.payments import coin_selection

pytestmark = pytest.mark.devnet


def test_a_call_that_returns_in_time_leaves_no_alarm_that_would_kill_the_process() -> None:
    with Patience() as patience:
        assert patience.call(lambda: "paid", 60) == "paid"
    assert signal.setitimer(signal.ITIMER_REAL, 0) == (0, 0)


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_no_payment_is_lost_or_made_twice_whatever_fails() -> None:
    found = play(seed=3, seconds=math.inf, rounds=6)
    assert found.granted > 4, found
    assert not found.wrong, found


def test_S18_a_key_pays_twice_only_if_the_wallet_ignores_earlier_attempts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with campaign(seed=1) as played:
        careful, careless = (played.wish("peg out", keyed=True) for _ in range(2))
        left = played.displace(careful, 1, refused=False, undone=True)
        monkeypatch.setattr(coin_selection, "find_earlier_attempts", lambda *_: [])
        played.settle(left + played.displace(careless, 1, refused=False, undone=True))
    assert played.found.stats["brought back"] == 2
    twice = [text for text in played.found.wrong if text.startswith("the key")]
    assert twice == [f"the key {careless.key!r} paid 2 times"]
