"""Liquidity that moves in one transaction, in a simulation and on a chain."""

import pytest
from drivers.outside_wallet import OutsideWallet
from scenarios.trading_town import Town

import grail
from grail.errors import InvalidInput, LimitMissed, Refused
from grail.payments import steps
from grail.payments.prepared_call import SignatureNeeded

GOLD, USD = 10**9, 2 * 10**9


@pytest.fixture(scope="module", params=["simulation", "chain"])
def network(request):
    """Alice has a tenth of OLD. NEW has its tokens in the other order."""
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        for token, units in ("GOLD", GOLD), ("USD", USD):
            bob.issue(100 * units, token)
            bob.transfer(token, units, alice)
        bob.create_pool("GOLD", 9 * GOLD, "USD", 9 * USD, name="OLD")
        bob.create_pool("USD", 9 * USD, "GOLD", 9 * GOLD, name="NEW")
        alice.add_liquidity("OLD", GOLD, USD)
        net.mine(7)
        yield net


@pytest.fixture
def net(network):
    with network.undo():
        yield network


def add_move(t):
    removal = t.remove_liquidity("OLD", "max")
    return t.add_liquidity("NEW", removal.gets["GOLD"], removal.gets["USD"])


def get_share(wallet, pool):
    return sum(position.share for position in wallet.liquidity(pool))


def test_a_deposit_takes_what_a_removal_pays_and_a_repeat_pays_once(net):
    alice = net.wallet("alice")
    receipts = []
    for _ in range(2):
        with alice.together(once="move") as t:
            deposit = add_move(t)
        assert deposit.gets["GOLD"] == pytest.approx(-GOLD)
        receipts.append(t.receipt)
    assert [receipt.earlier for receipt in receipts] == [False, True]
    assert (get_share(alice, "OLD"), get_share(alice, "NEW")) == (0, pytest.approx(0.1))


@pytest.mark.parametrize("network", ["chain"], indirect=True)
@pytest.mark.parametrize("is_published", [False, True])
def test_an_interrupted_move_pays_once_when_its_block_runs_again(net, monkeypatch, is_published):
    alice, broadcast = net.wallet("alice"), steps.broadcast_transaction

    async def stop(*args, **kwargs):
        if is_published:
            await broadcast(*args, **kwargs)
        raise MemoryError

    with monkeypatch.context() as patch:
        patch.setattr(steps, "broadcast_transaction", stop)
        with pytest.raises(MemoryError), alice.together() as t:
            add_move(t)
    with alice.together() as t:
        add_move(t)
    assert t.receipt.earlier
    assert (get_share(alice, "OLD"), get_share(alice, "NEW")) == (0, pytest.approx(0.1))


def test_L36_amounts_of_a_removal_do_not_confirm_a_price_that_others_have_moved(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    for pool in ("OLD", "NEW"):
        bob.swap(pool, "USD", 6 * USD, min_out=1)
    with pytest.raises(Refused) as error, alice.together() as t:
        add_move(t)
    assert error.value.error_code == "price_moved"
    assert get_share(alice, "OLD") == pytest.approx(0.1)

    net.mine(6)  # as the hint says
    with alice.together() as t:
        add_move(t)
    assert get_share(alice, "NEW") > 0.09


@pytest.mark.parametrize("pool", ["OLD", "NEW"])
def test_L35_each_step_follows_a_small_move_and_rejects_a_large_one(net, pool):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    t = alice.together()
    add_move(t)
    bought = bob.swap(pool, "USD", USD, min_out=1).amount_out
    with pytest.raises(LimitMissed):
        t.send()

    bob.swap(pool, "GOLD", bought - bought // 100, min_out=1)
    t.send()  # Alice has no tokens beyond those of the removal
    assert get_share(alice, "NEW") == pytest.approx(0.1, rel=0.005)


def test_a_step_takes_a_quote_and_a_minimum_but_no_whole_balance(net):
    alice = net.wallet("alice")
    quote = alice.quote_remove_liquidity("OLD", "50%")
    with alice.together() as t:
        with pytest.raises(LimitMissed):
            t.remove_liquidity("OLD", "50%", min_out=(GOLD, 0))
        removal = t.remove_liquidity(quote)
        for mistake in ({"a": "max"}, {"a": removal.gets["USD"], "slippage": 100}):
            with pytest.raises(InvalidInput):
                t.add_liquidity("NEW", **mistake)
        t.add_liquidity("NEW", removal.gets["GOLD"] // 2)
    assert alice.balance("USD") == pytest.approx(USD / 4)


def test_a_watch_only_wallet_prepares_a_move(net):
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor)
    net.faucet(carol, 100_000)
    alice = net.wallet("alice")
    alice.transfer("OLD", alice.balance("OLD"), carol)
    with pytest.raises(SignatureNeeded), carol.together() as t:
        add_move(t)
    with carol.prepare.together() as t:
        add_move(t)
    carol.submit(keys.sign(t.prepared.psbt))
    assert get_share(carol, "NEW") == pytest.approx(0.1)


@pytest.mark.parametrize("is_skewed", [False, True])
def test_only_a_steady_pool_confirms_the_price_of_an_empty_one(is_skewed):
    town = Town()
    v2, v3 = town.deploy_v2(), town.deploy_v3()
    town.lp.add_liquidity(v2, "1 BTC")
    if is_skewed:
        town.alice.swap(v2, town.btc, "0.3 BTC")
    t = town.lp.together()
    removal = t.remove_liquidity(v2, "max")
    amounts = removal.gets[town.btc], removal.gets[town.usd]
    if is_skewed:
        with pytest.raises(Refused) as error:
            t.add_liquidity(v3, *amounts, prices="full")
        assert error.value.error_code == "unconfirmed_price"
    else:
        t.add_liquidity(v3, *amounts, prices="full")
        t.send()
        assert town.lp.liquidity(v3)[0].amounts["zkBTC"] == pytest.approx(10**8, rel=1e-4)


def test_a_range_that_pays_one_token_moves_into_another_range():
    town = Town()
    old, new = (town.deploy_v3(("5 BTC", 70_000, 130_000)) for _ in range(2))
    town.lp.add_liquidity(old, "1 BTC", prices=("100000 USD", "110000 USD"))
    with town.lp.together() as t:
        removal = t.remove_liquidity(old, "max")
        prices = "105000 USD", "120000 USD"
        t.add_liquidity(new, removal.gets[town.btc], removal.gets[town.usd], prices=prices)
    assert town.lp.liquidity(new)[0].amounts == {"zkBTC": pytest.approx(10**8), "USD": 0}
