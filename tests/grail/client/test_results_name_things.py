"""What a call reports stands for the right wallets, tokens and coins, also in a repeat."""

from __future__ import annotations

import json

import pytest
from sample_apps.effects import OrderOf, Stage
from scenarios.risks import rejected

import grail
from grail import SATS
from grail.client.app_results import RETURNED
from grail.errors import InvalidInput, LimitMissed


@pytest.fixture(scope="module")
def begun():
    with grail.local(1, 1, proofs=False) as net:
        yield Stage.begun(net), net.snapshot()


@pytest.fixture
def stage(begun):
    stage, ready = begun
    stage.net.revert(ready)
    return stage


def test_an_owner_in_a_result_equals_its_wallet(stage):
    alice, words, money = stage.alice, stage.net.app("W"), stage.net.app("M")
    alice.use(words.write())
    owners = [
        alice.use(words.emit(1)).events[0].who,
        *(alice.use(words.owner(), once="key").returned for _ in range(2)),
        words.history()[-1].sender,
        money.positions[0].owner,
        *words.state.points,
    ]
    assert owners == [alice] * 6 == owners
    assert owners == ["alice"] * 6
    assert stage.bob not in owners
    assert money.preview(alice, money.token_to(stage.bob)).paid[stage.bob] == {"GOLD": 70}


def test_a_token_in_a_result_equals_the_token(stage):
    words, gold = stage.net.app("W"), stage.net.token("GOLD")
    returned = [stage.alice.use(words.asset(), once="key").returned for _ in range(2)]
    assert [words.state.token, *returned] == [gold] * 3


def test_amounts_are_found_by_token(stage):
    alice, money, gold = stage.alice, stage.net.app("M"), stage.net.token("GOLD")
    with alice.together() as t:
        step = t.use(money.close(2))
        t.cancel()
    amounts = [
        step.gets,
        t.gets,
        money.preview(alice, money.close(2)).gets,
        *(alice.use(money.close(2), once="key").gets for _ in range(2)),
    ]
    assert [(each[gold], each.get(SATS)) for each in amounts] == [(30, 6_000)] * 5
    assert money.state.holds == {gold: 4_930, SATS: 500_000}
    assert money.positions[0].holds[gold] == 30


@pytest.mark.parametrize("stored_by", ["this version", "0.4.0"])
def test_a_repeat_returns_a_hash_as_a_hash(stage, stored_by):
    words, store = stage.net.app("W"), stage.net.session.store
    first = stage.alice.use(words.digest(), once="key")
    if stored_by == "0.4.0":
        [name] = store.list_names(RETURNED)
        store.write(f"{RETURNED}/{name}", json.dumps(int(first.returned)).encode())
    repeat = stage.alice.use(words.digest(), once="key")
    assert repeat.as_dict()["returned"] == first.as_dict()["returned"] == f"{first.returned:064x}"


@pytest.mark.parametrize("source", ["receipt", "preview", "together"])
def test_a_coin_that_was_undone_does_not_stand_for_the_next_with_its_number(stage, source):
    alice, bob, money = stage.alice, stage.bob, stage.net.app("M")
    with stage.net.undo():
        with alice.together() as t:
            t.use(money.open(0))
            hers = t.preview().steps[0].coins[0]
            if source != "together":
                t.cancel()
        if source != "preview":
            hers = (
                t.receipt.steps[0] if source == "together" else alice.use(money.open(0))
            ).opened[0]
    his = bob.use(money.open(0)).opened[0]
    assert his.serial == hers.serial
    with pytest.raises(InvalidInput, match="owner was alice, is bob"):
        alice.use(money.close(hers))
    assert money.positions[-1].owner == bob


def test_an_opened_coin_follows_its_own_changes(stage):
    alice, money = stage.alice, stage.net.app("M")
    first, repeat = (alice.use(money.open(0), once="key").opened[0] for _ in range(2))
    alice.use(money.give(first, stage.bob))
    stage.bob.use(money.give(repeat, alice))
    alice.use(money.give(first, stage.bob))
    assert alice.use(money.close(first)).gets == {"GOLD": 30}


def test_a_step_pays_out_sats_for_the_next(stage):
    money, words, alice = stage.net.app("M"), stage.net.app("W"), stage.alice
    with alice.together() as t:
        t.use(money.sats_out(30_000))
        t.use(words.hide(alice.note(words, 1)))
    assert t.receipt.gets == {"sats": 20_000}


@pytest.mark.filterwarnings("ignore::grail.PrivacyWarning")
def test_the_sum_has_the_sats_that_carry_coins(stage):
    money, words, alice = stage.net.app("M"), stage.net.app("W"), stage.alice

    def block(**options):
        t = alice.together(**options)
        t.use(money.open(0))
        t.use(words.hide(alice.note(words, 1)))
        return t

    with pytest.raises(LimitMissed) as refusal:
        block(at_least={SATS: -10_999}).send()
    assert refusal.value.got == "-11000"
    before, t = stage.held()["sats"], block(at_least={SATS: -11_000}, once="key")
    said = [t.gets, t.preview().gets, t.send().gets, (repeat := block(once="key").send()).gets]
    assert said == [{"GOLD": -30, "sats": -11_000}] * 4
    assert stage.held()["sats"] == before - 11_000 - t.receipt.fee
    assert [step.gets["sats"] for step in repeat.steps] == [-1_000, -10_000]


def test_a_limit_counts_the_one_carrier_that_gets_leaves_out(stage):
    money = stage.net.app("M")
    with pytest.raises(LimitMissed), stage.alice.together(at_least={SATS: 0}) as t:
        t.use(money.open(0))
    with stage.alice.together(at_least={SATS: 1_000}) as t:
        t.use(money.close(1))
    assert t.receipt.gets == {"GOLD": 30}


def test_the_payout_of_an_own_order_is_in_gets(stage):
    market = stage.net.app("X")
    order, gets = stage.order(OrderOf("alice")), {"USD": 1_000, "sats": 4_000}
    seen = market.preview(stage.alice, market.cancel(order))
    assert (seen.gets, seen.paid) == (gets, {})
    for _ in range(2):
        with stage.alice.together(at_least={"USD": 1_000}, once="key") as t:
            t.use(market.cancel(order))
        assert t.receipt.gets == gets


def test_a_second_draft_of_a_private_step_is_rejected_if_it_needs_a_coin(stage, monkeypatch):
    """It also pays what the app's unconfirmed calls lack, and that is more than it pays out."""
    words, carol = stage.net.app("W"), stage.net.wallet("carol")
    stage.bob.use(words.write())

    async def dear(*_):
        return 10_000, 0

    monkeypatch.setattr("grail.payments.ancestor_fees.sum_size_and_fees", dear)
    with rejected(), carol.together(fee_limit=30_000) as t:
        t.use(words.unhide(stage.alice.note(words, 0)))
    assert not words.state.spent
