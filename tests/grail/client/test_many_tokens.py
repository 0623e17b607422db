"""A call moves only the tokens that it needs, whatever else the wallet holds or was sent."""

from __future__ import annotations

from contextlib import suppress

import pytest
from generators.mixed_coins import issue_many, put_in_one_coin
from harness.scale import scale_count

import grail
from grail.errors import ChainFull, InvalidInput, TooManyTokens
from grail.payments import splitting


@pytest.fixture(scope="module")
def begun():
    """Bob has 500 A. The hoarder has 600 A and 31 other tokens, each in a coin of its own."""
    with grail.local(1, 1, proofs=False) as net:
        alice, bob, hoarder = (net.wallet(name) for name in ("alice", "bob", "hoarder"))
        for name in "ABC":
            alice.issue(10**9, name)
        for other in "BC":
            alice.create_pool("A", 10**8, other, 10**8, name=f"A{other}")
        alice.transfer("A", 500, bob)
        alice.transfer("A", 600, hoarder)
        issue_many(net, hoarder, 31)
        yield net, net.snapshot()


@pytest.fixture
def net(begun):
    net, ready = begun
    net.revert(ready)
    return net


@pytest.fixture
def bob(net):
    return net.wallet("bob")


@pytest.fixture
def hoarder(net):
    return net.wallet("hoarder")


@pytest.fixture
def stuck(net, hoarder):
    put_in_one_coin(net, hoarder)
    return hoarder


def sizes(wallet):
    """The number of tokens in each of a wallet's coins."""
    return sorted(len(coin.charms) for coin in wallet.coins() if coin.charms)


def test_tokens_that_were_bought_do_not_make_later_swaps_larger(net, bob, hoarder):
    with net.undo():
        alone = bob.swap("AC", "A", 100).vsize
    hoarder.swap("AB", "A", 100)
    net.mine()
    assert hoarder.swap("AC", "A", 100).vsize == alone
    assert sizes(hoarder) == [1] * 34


def test_trading_leaves_no_growing_number_of_coins(net, bob):
    for number in range(8):
        bob.swap("AB", "A", 50)
        if number % 2:
            net.mine()
    assert sizes(bob) == [1, 1, 1]


def test_receiving_a_token_leaves_its_confirmed_coin_free(net):
    alice = net.wallet("alice")
    [held] = [coin for coin in alice.coins() if coin.units(net.token("B"))]
    alice.swap("AB", "A", 100)
    assert held in alice.coins()


@pytest.mark.parametrize("others", [31, 20])
def test_a_gift_of_many_tokens_changes_no_call(net, bob, hoarder, others):
    def calls():
        """The second swap could avoid an unconfirmed ancestor by spending the gift."""
        swaps = [bob.swap(pool, "A", 100) for pool in ("AB", "AC")]
        return [each.vsize for each in (*swaps, bob.transfer("A", 100, hoarder))]

    with net.undo():
        before = calls()
    for token in [*hoarder.balance().balance.tokens.keys() - {net.token("A")}][others:]:
        hoarder.transfer(token, 1, "alice")
    net.mine()
    put_in_one_coin(net, hoarder, to=bob)
    assert calls() == before
    assert sizes(bob)[-1] == others + 1


def test_a_call_takes_its_token_out_of_a_mixed_coin(net, bob):
    bob.swap("AB", "A", 100)
    bob.swap("AC", "A", 100)
    net.mine()
    put_in_one_coin(net, bob)
    assert bob.swap("AB", "A", 100).gets == {"A": -100, "B": 99}
    assert sizes(bob) == [1, 1, 1]


def test_a_wallet_without_sats_for_a_second_coin_still_swaps(net, bob):
    with net.undo():
        fee = bob.swap("AB", "A", 100).fee
    with net.undo():
        to_pay = bob.pay(5_000, "alice").fee
    bob.pay(bob.balance().sats - to_pay - fee, "alice")
    net.mine()
    assert bob.swap("AB", "A", 100).amount_out == 99
    assert sizes(bob) == [2]


def test_a_coin_that_fills_the_spell_is_refused_with_the_way_out(net, stuck):
    before = stuck.balance()
    with pytest.raises(TooManyTokens) as refusal:
        stuck.swap("AB", "A", 100)
    assert (refusal.value.tokens, stuck.balance()) == ((net.token("A"),), before)
    assert "merge('A')" in refusal.value.hint
    assert len(stuck.merge("A")) == 1
    net.mine()
    assert stuck.swap("AB", "A", 100).amount_out == 99
    assert sizes(stuck) == [1, 1, 31]


def test_a_call_that_can_wait_for_a_block_frees_its_token_itself(net, stuck, monkeypatch):
    with net.undo():
        with pytest.raises(ChainFull) as refusal:
            stuck.swap("AB", "A", 100, patience=0.01)
        assert "paid" not in refusal.value.hint
        net.mine()
        assert stuck.swap("AB", "A", 100).amount_out == 99
    monkeypatch.setattr(net.network.line, "automine", net.session.load_faucet().script)
    monkeypatch.setattr(net.session, "automine", True)
    assert stuck.swap("AB", "A", 100).gets == {"A": -100, "B": 99}


def test_units_in_two_full_coins_can_be_merged_and_sent(net, stuck, bob):
    issue_many(net, bob, 1)
    put_in_one_coin(net, bob, to=stuck)
    with net.undo():
        assert len(stuck.merge("A")) == 2
        assert sizes(stuck) == [1, 1, 1, 31]
    stuck.transfer("A", 1_100, bob)
    assert bob.balance().units("A") == 1_100


@pytest.fixture
def gifted(net, bob, hoarder):
    """Bob has one coin of sats, and a gift of 600 A and 31 other tokens beside a mixed coin."""
    issue_many(net, bob, 1)
    put_in_one_coin(net, bob)
    put_in_one_coin(net, hoarder, to=bob)
    bob.merge()
    net.mine()
    return bob


def test_a_fee_limit_counts_the_transactions_that_a_gift_makes_necessary(net, gifted):
    def fees(most):
        earlier = len(net.session.receipts)
        with net.undo():
            with suppress(InvalidInput):
                gifted.transfer("A", 1_100, "alice", fee_limit=most)
            return [receipt.fee for receipt in net.session.receipts[earlier:]]

    *splits, transfer = needed = fees(None)
    assert len(splits) == 2
    assert fees(sum(needed)) == needed
    assert fees(sum(splits) + transfer - 1) == splits
    assert fees(sum(splits) - 1) == []


def test_many_gifts_cost_only_a_small_fee_unless_the_user_allows_more(gifted, monkeypatch):
    monkeypatch.setattr(splitting, "MAX_UNCAPPED_SPLITS", 1)
    before = gifted.balance()
    with pytest.raises(InvalidInput):
        gifted.transfer("A", 1_100, "alice", fee_rate=50)
    assert gifted.balance() == before
    gifted.transfer("A", 1_100, "alice")
    assert gifted.balance().units("A") == 0


def test_a_merge_of_several_transactions_needs_only_one_coin_of_sats(gifted):
    assert len(gifted.merge("A")) == 2
    assert sizes(gifted) == [1, 1, 1, 31]


@pytest.mark.nightly
def test_a_swap_has_one_size_with_1_30_and_500_tokens(net, bob):
    found, held = {}, 1
    for count in (1, 30, scale_count(500, minimum=60)):
        issue_many(net, bob, count - held)
        with net.undo():
            found[held := count] = bob.swap("AB", "A", 100).vsize
        assert len(bob.balance().balance.tokens) == count
    print(f"a swap's vB by the number of tokens in the wallet: {found}")
    assert len(set(found.values())) == 1
