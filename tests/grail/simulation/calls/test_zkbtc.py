"""zkBTC in a simulation has the amounts, the delays and the refusals of a chain."""

import pickle
import warnings

import pytest

import grail
from grail.apps.lending.bank import Bank
from grail.errors import GrailError, InvalidInput, Unsatisfied


def pegged(net, wallet, sats, **terms):
    deposit = wallet.deposit(sats, **terms)
    net.mine(6)
    return wallet.peg_in(deposit)


def outcomes(net):
    """What each call gives or raises, and the zkBTC and the height after it."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    made, found = {}, []

    def keep(name, sats, **terms):
        made[name] = alice.deposit(sats, **terms)
        return made[name].confirmations, made[name].recoverable_at

    def sats_for_bob(units):
        before = bob.balance().sats
        alice.peg_out(units, bob)
        return bob.balance().sats - before

    def recovered(name):
        before = alice.balance().sats
        alice.recover(made[name])
        return alice.balance().sats - before

    calls = [
        lambda: alice.deposit(1_500),
        lambda: alice.deposit(10**9),
        lambda: alice.deposit(50_000, max_fee=100),
        lambda: alice.deposit(50_000, delay=1),
        lambda: keep("tiny", 3_000),
        lambda: keep("short", 70_000, delay=200),
        lambda: keep("usual", 500_000),
        lambda: net.mine(4),
        lambda: alice.peg_in(made["usual"]),
        lambda: net.mine(),
        lambda: alice.peg_in(made["usual"], fee_rate=50),
        lambda: alice.peg_in(made["usual"], fee_rate=0),
        lambda: bob.peg_in(made["usual"], fee_rate=3).what,
        lambda: alice.peg_in(made["usual"]),
        lambda: alice.peg_in("usual"),
        lambda: sorted((each.sats, each.confirmations) for each in alice.deposits()),
        lambda: alice.peg_out(0),
        lambda: alice.peg_out(1_500),
        lambda: alice.peg_out(10**6),
        lambda: bob.peg_out(50_000),
        lambda: alice.peg_out(alice.balance().units(net.zkbtc) - 1),
        lambda: alice.peg_out(50_000, fee_limit=100),
        lambda: sats_for_bob(60_000),
        lambda: net.mine(made["short"].deposit.delay - 30),
        lambda: alice.peg_in(made["short"]),
        lambda: alice.recover(made["short"]),
        lambda: net.mine(30),
        lambda: bob.recover(made["short"]),
        lambda: recovered("short"),
        lambda: alice.recover(made["short"]),
        lambda: [str(each).partition("\n")[0] for each in made.values()],
    ]
    for call in calls:
        with warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always", UserWarning)
            try:
                result = call()
            except GrailError as error:
                result = type(error)
        books = net.books()
        held = alice.balance().units("zkBTC")
        found.append((result, len(warned), held, books.supply, books.vault, net.height))
    return found


def test_each_call_has_the_outcome_that_it_has_on_a_chain():
    sim = grail.simulate()
    with grail.local(1, 1, automine=True, proofs=False) as net:
        with net.undo():
            real = outcomes(net)
        assert outcomes(sim) == real
        assert sum(isinstance(result, type) for result, *_ in real) == 19
        sim.replay(net)
        assert net.books().vault == sim.books().vault > 0


def quickstart(net):
    carol, dave = net.wallet("carol"), net.wallet("dave")
    pegged(net, carol, 500_000)
    net.mine()
    carol.transfer(net.zkbtc, 100_000, dave)
    net.mine()
    dave.peg_out(60_000)
    token = carol.issue(1_000_000, "TOK").token
    net.mine()
    pool = carol.create_pool(net.zkbtc, 100_000, token, 500_000, name="POOL").pool
    net.mine()
    return dave.swap(pool, net.zkbtc, 10_000)


def lending(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    net.faucet(alice, 1_000_000)
    net.faucet(bob, 3_000_000)
    pegged(net, bob, 2_000_000)
    usd, oracles = alice.issue(10**9, "USD").token, grail.OracleGroup()
    net.mine()
    given = {"asset": usd, "collateral": net.zkbtc, "oracle": oracles}
    bank = alice.deploy(Bank, **given, price=10_000_000, least=100_000, name="BANK")
    net.mine()
    price = oracles.sign(bank, 10_000_000)
    alice.use(bank.supply, 100_000_000, price=price)
    with pytest.raises(Unsatisfied):
        bob.use(bank.borrow, 80_000, collateral=1_000_000, price=price)
    bob.use(bank.borrow, 70_000, collateral=1_000_000, price=price)
    bob.use(bank.borrow, 35_000, collateral=500_000, price=price)
    net.mine()
    first, second = bank.positions
    net.mine(100)
    bob.use(bank.repay, first)
    net.mine()
    seized = alice.use(bank.liquidate, second, price=oracles.sign(bank, 8_000_000))
    net.mine()
    alice.use(bank.withdraw, 100_000_000)
    return seized


def test_the_quickstart_runs_and_replays_with_real_proofs():
    sim = grail.simulate(automine=False)
    assert quickstart(sim).gets == {"zkBTC": -10_000, "TOK": 45_330}
    with grail.local(1, 1) as net:
        [swap] = sim.replay(net).receipts
        assert swap.constraints
        assert net.wallet("carol").balance().units("zkBTC") == 297_968


def test_the_lending_story_runs_and_replays_with_real_proofs():
    sim = grail.simulate(automine=False, funds=0)
    assert lending(sim).gets["zkBTC"] > 0
    with grail.local(1, 1, funds=0) as net:
        assert len(sim.replay(net).receipts) == 6
        assert str(sim.loans("BANK", 7_000_000)) == str(net.loans("BANK", 7_000_000))
        assert sim.loans("BANK").used == net.loans("BANK").used == [10_000_000, 8_000_000]


def test_a_deposit_waits_for_its_block_without_automine():
    sim = grail.simulate(automine=False)
    deposit = sim.wallet("alice").deposit(50_000)
    assert (deposit.confirmations, deposit.recoverable_at) == (0, None)
    sim.mine(5)
    with pytest.raises(InvalidInput):
        sim.wallet("alice").peg_in(deposit)
    assert sim.wallet("alice").deposits()[0].confirmations == 5


def test_undo_copies_and_pickles_keep_deposits_and_the_vault_apart():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    pegged(sim, alice, 100_000)
    deposit, vault = alice.deposit(200_000, once="second"), sim.books().vault
    sim.mine(6)
    for other in (sim.copy(), pickle.loads(pickle.dumps(sim))):
        other.wallet("alice").peg_in(pickle.loads(pickle.dumps(deposit)))
        assert other.books().vault == other.wallet("alice").balance().units("zkBTC") > vault
    with sim.undo():
        alice.peg_in(deposit)
        alice.peg_out(50_000)
        undone = alice.deposit(50_000)
    sim.mine(6)
    assert sim.books().vault == vault
    assert [each.txid for each in alice.deposits()] == [deposit.txid]
    with pytest.raises(InvalidInput):
        alice.peg_in(undone)
    with pytest.raises(InvalidInput):
        grail.simulate().wallet("alice").peg_in(deposit)


def test_a_key_pays_once():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    first, again = (alice.deposit(200_000, once="in") for _ in range(2))
    assert (again.txid, again.earlier, first.earlier) == (first.txid, True, False)
    sim.mine(6)
    assert [alice.peg_in(first, once="peg").earlier for _ in range(2)] == [False, True]
    minted = sim.books().supply
    assert [alice.peg_out(50_000, once="out").earlier for _ in range(2)] == [False, True]
    assert alice.balance().units("zkBTC") == sim.books().supply == minted - 50_000


def test_a_world_from_before_zkbtc_gets_it():
    sim = grail.simulate()
    del sim.world.deposits
    sim.world.tokens.clear()
    old = pickle.loads(pickle.dumps(sim))
    pegged(old, old.wallet("alice"), 100_000)
    old.wallet("alice").transfer("zkBTC", 5, old.wallet("bob"))
    assert old.wallet("bob").balance().units(old.zkbtc) == 5
