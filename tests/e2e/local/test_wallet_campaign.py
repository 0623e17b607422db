"""A small wallet campaign; `make nightly` plays many."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from wallet_campaign import announces_retry, play

from grail.payments import hints

pytestmark = pytest.mark.devnet


@pytest.mark.filterwarnings("ignore:a call was cut short before")  # the campaign cuts them short
def test_whatever_fails_users_lose_nothing_and_are_told_the_truth() -> None:
    found = play(seed=1, rounds=6)
    assert found.granted > 5, found
    assert not found.wrong, found


@pytest.mark.parametrize("attempts", [1, 2, 3])
def test_the_campaign_accepts_a_retry_only_if_its_receipt_and_its_warning_say_so(attempts, caplog):
    """Only timing gives a lost payment several attempts, so a short campaign seldom has one."""
    txid, unrelated, *lost = (str(digit) * 64 for digit in range(attempts + 2))
    retry = SimpleNamespace(txid=txid, retry_of=tuple(lost))

    hints.notify_call_resumed("swap", retry)
    hints.notify_call_repeated("swap", SimpleNamespace(txid=unrelated, retry_of=retry.retry_of))
    assert not announces_retry(retry, lost[0], caplog.messages)

    hints.notify_call_repeated("swap", retry)
    assert all(announces_retry(retry, earlier, caplog.messages) for earlier in lost)
    assert not announces_retry(retry, unrelated, caplog.messages)
