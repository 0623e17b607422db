"""Real hosts and wallets on nodes that refuse and lose transactions (tests/campaigns/lock_campaign.py)."""

from __future__ import annotations

from unittest.mock import AsyncMock

import pytest
from exploration.guards import changed
from lock_campaign import WEIGHTS, Step, network
from simulation import Unsafe

from grail.protocol.rounds.certificates import Decision
from grail_host.chain.prechecks import Prechecks

pytestmark = pytest.mark.devnet


@pytest.fixture(scope="module")
def play():
    with network() as plays:
        yield plays


def test_S16_S23_every_kind_of_step_in_one_schedule(play):
    found = play([Step(verb, which) for which, verb in enumerate(WEIGHTS)])
    assert found["free after one block"] + found["fee raised"] == 3
    assert found["keys that paid once"] >= 1


def test_S23_a_full_cluster_holds_a_coin_until_a_block_takes_it(play):
    """A known limit: the node takes no child that could raise the fee, and hosts pass no rival."""
    with pytest.raises(Unsafe, match="I11: "):
        play([Step("fill_cluster")])
    assert play([Step("fill_cluster"), Step("block")])["free after one block"] == 3


# Take a rule out, and a schedule shows it.


def test_S23_without_the_lapse_a_transaction_that_no_node_takes_freezes_the_vault(play):
    steps = [Step("refuse"), Step("hold_back")]
    assert play(steps)["free after one block"] == 3
    with (
        changed(Decision.lapsed, "height > self", "False and height > self"),
        pytest.raises(Unsafe, match="I11: "),
    ):
        play(steps)


@pytest.mark.parametrize("steps", [[Step("split_mempools")], [Step("pay"), Step("evict")]])
def test_S23_hosts_that_refuse_the_child_of_a_parent_they_lack_freeze_the_vault(
    play, monkeypatch, steps
):
    assert play(steps)["fee raised"] == 1
    monkeypatch.setattr("lock_campaign.PATIENCE", 0.0)
    monkeypatch.setattr(Prechecks, "_can_parents_confirm", AsyncMock(return_value=False))
    with pytest.raises(Unsafe, match="I11: "):
        play(steps)


def test_S16_hosts_that_ignore_their_mempools_let_a_stranger_outbid_a_payment(play):
    steps = [Step("pay"), Step("empty_block"), Step("outbid", -1)]
    assert play(steps)["outbid ended OutpointTaken"] == 1
    with (
        changed(
            Prechecks._check_inputs_unspent, "elif not _is_same_family(spender, tx):", "elif False:"
        ),
        pytest.raises(Unsafe, match="I3: "),
    ):
        play(steps)


def test_a_repeat_that_does_not_conflict_with_a_displaced_payment_pays_twice(play, monkeypatch):
    steps = [Step("displace")]
    assert play(steps)["keys that paid once"] == 1
    monkeypatch.setattr("grail.payments.coin_selection.find_earlier_attempts", lambda *_: [])
    with pytest.raises(Unsafe, match="once: "):
        play(steps)
