"""The amount "max" in `pay`, `transfer`, `swap`, `peg_out` and `remove_liquidity`."""

import asyncio
import re
import threading
import warnings
from contextlib import contextmanager, nullcontext
from functools import partial

import pytest
from drivers.outside_wallet import OutsideWallet
from drivers.shell import told
from sample_apps.map_apps import elsewhere
from sample_apps.max_apps import Savings

import grail
from grail.apps.batch.rules import Exchange
from grail.calls.user_warnings import MaxWarning
from grail.client.chain.max_amount import map_entries, sweep
from grail.client.chain.max_amount.earlier_amount import find_earlier_amount
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Unavailable
from grail.payments import send, steps
from grail.payments.recovery import list_retryable
from grail.wallet import coins
from grail.wallet.names import Labels

CALLS = {
    "pay": ("sats", ("max", "alice")),
    "transfer": ("USD", ("USD", "max", "alice")),
    "swap": ("USD", ("POOL", "USD", "max")),
    "peg_out": ("zkBTC", ("max",)),
    "remove_liquidity": ("POOL", ("POOL", "max")),
}
each_call = pytest.mark.parametrize("name", CALLS)
on_chain = pytest.mark.parametrize("net", ["chain"], indirect=True)


@pytest.fixture(scope="module")
def networks():
    with grail.local(1, 1, proofs=False, automine=True) as chain:
        networks = {"chain": chain, "simulation": grail.simulate()}
        for net in networks.values():
            alice = net.wallet("alice")
            net.wallet("bob")
            for token in ("USD", "GOLD"):
                alice.issue(10**10, token)
            alice.create_pool("USD", 10**8, "GOLD", 10**8, name="POOL")
            net.mint(net.zkbtc, 10**6, alice)
        yield networks


@pytest.fixture(params=["simulation", "chain"])
def net(networks, request):
    with networks[request.param].undo():
        yield networks[request.param]


@pytest.fixture
def bob(net):
    return net.wallet("bob")


def give(net, asset, to, *amounts):
    for units in amounts:
        if asset == "sats":
            net.wallet("alice").pay(units, to)
        else:
            net.wallet("alice").transfer(asset, units, to)


def stop_mining(net, monkeypatch):
    monkeypatch.setattr(net.network.line, "automine", None)
    monkeypatch.setattr(net.session, "automine", False)


@contextmanager
def interrupted(step="sign_transaction"):
    def fail(*_, **__):
        raise Unavailable("no answer")

    with pytest.MonkeyPatch.context() as patch, pytest.raises(Unavailable):  # noqa: PT012
        patch.setattr(steps, step, fail)
        yield


@each_call
def test_max_gives_everything_and_its_repeat_gives_nothing(net, bob, name):
    asset, arguments = CALLS[name]
    call = getattr(bob, name)
    give(net, asset, bob, 30_000, 20_000)
    assert not call(*arguments, once="leave").earlier
    assert bob.balance()[asset] == 0
    assert call(*arguments, once="leave").earlier
    with pytest.raises(InsufficientFunds):
        call(*arguments)
    give(net, asset, bob, 7_000)
    assert call(*arguments, once="leave").earlier
    assert bob.balance()[asset] == 7_000


@on_chain
@each_call
@pytest.mark.parametrize("once", [None, "leave"])
def test_a_repeat_finishes_the_first_call_although_more_has_arrived(net, bob, name, once):
    asset, arguments = CALLS[name]
    give(net, asset, bob, 30_000)
    with interrupted():
        getattr(bob, name)(*arguments, once=once)
    give(net, asset, bob, 7_000)
    assert getattr(bob, name)(*arguments, once=once).earlier
    assert bob.balance()[asset] == 7_000


@on_chain
@pytest.mark.parametrize("once", [None, "leave"])
def test_a_repeat_does_not_sell_later_units_to_reach_its_limit(net, bob, once):
    give(net, "USD", bob, 30_000)
    with interrupted():
        bob.swap("POOL", "USD", "max", min_out=29_000, once=once)
    give(net, "USD", bob, 500_000)
    net.wallet("alice").swap("POOL", "USD", 3 * 10**8, min_out=74_000_000)
    for _ in range(2):
        with pytest.raises(LimitMissed):
            bob.swap("POOL", "USD", "max", min_out=29_000, once=once)
    assert bob.balance("USD") == 530_000


@on_chain
def test_a_repeat_under_a_key_does_not_count_the_reserve_of_the_pool(net, bob):
    give(net, "USD", bob, 30_000)
    bob.swap("POOL", "USD", "max", once="leave")
    give(net, "USD", bob, 500_000)
    [job] = list_retryable(net.session, bob.script, "leave")
    first_amount = find_earlier_amount(bob.inner, net.token("USD"), job.intent, with_psbts=False)
    assert first_amount == 30_000


@on_chain
def test_the_repeat_of_a_circular_swap_does_not_sell_later_units(net, bob):
    alice = net.wallet("alice")
    alice.create_pool("USD", 11 * 10**7, "GOLD", 10**8, name="DEAR")
    give(net, "USD", bob, 50_000)
    arbitrage = partial(bob.swap, ["POOL", "DEAR"], "USD", "max", min_out=54_000, once="cycle")
    with interrupted():
        arbitrage()
    give(net, "USD", bob, 5_000_000)
    alice.swap("POOL", "USD", 5 * 10**7, min_out=30_000_000)
    with pytest.raises(LimitMissed):
        arbitrage()
    assert bob.balance("USD") == 5_050_000


@on_chain
@pytest.mark.parametrize(
    ("name", "limit"), [("swap", 520_000), ("remove_liquidity", (520_000, 520_000))]
)
def test_a_missed_limit_names_the_amount_of_a_declined_psbt(net, name, limit):
    asset, arguments = CALLS[name]
    erin = net.import_wallet(f"erin-declines-{name}", OutsideWallet().descriptor)
    net.faucet(erin, 100_000)
    give(net, asset, erin, 30_000)
    getattr(erin.prepare, name)(*arguments)
    give(net, asset, erin, 500_000)
    with pytest.raises(LimitMissed) as caught:
        getattr(erin.prepare, name)(*arguments, min_out=limit)
    assert "30,000" in caught.value.hint


@on_chain
def test_units_that_this_machine_cannot_check_are_named(net, bob, monkeypatch):
    give(net, "USD", bob, 30_000)
    unchecked = {net.token("USD"): 500_000}
    monkeypatch.setattr(type(net.session.ledger), "count_unchecked_units", lambda *_: unchecked)
    with pytest.warns(MaxWarning, match="500,000 USD"):
        bob.transfer("USD", "max", "alice")


@on_chain
@pytest.mark.parametrize("name", ["swap", "peg_out", "remove_liquidity"])
@pytest.mark.parametrize("once", [None, "leave"])
def test_a_rebuilt_repeat_keeps_its_amount_and_the_next_call_gives_the_rest(net, bob, name, once):
    asset, arguments = CALLS[name]
    call = getattr(bob, name)
    give(net, asset, bob, 20_000, 10_000)
    with interrupted():
        call(*arguments, once=once)
    give(net, asset, bob, 500_000)
    getattr(net.wallet("alice"), name)(*arguments[:-1], 10_000)
    with pytest.warns(MaxWarning, match="500,000"):
        assert not call(*arguments, once=once).earlier
    assert bob.balance(asset) == 500_000
    call(*arguments)
    assert bob.balance(asset) == 0


@on_chain
@pytest.mark.parametrize(
    ("name", "rest"), [("swap", 7_000), ("remove_liquidity", 7_000), ("transfer", 0)]
)
@pytest.mark.filterwarnings("ignore::grail.calls.user_warnings.MaxWarning")
def test_a_new_psbt_keeps_the_first_amount_only_of_a_trade(net, name, rest):
    asset, arguments = CALLS[name]
    keys = OutsideWallet()
    erin = net.import_wallet(f"erin-{name}", keys.descriptor)
    prepare = getattr(erin.prepare, name)
    net.faucet(erin, 100_000)
    give(net, asset, erin, 30_000)
    prepare(*arguments)
    give(net, asset, erin, 7_000)
    erin.submit(keys.sign(prepare(*arguments).psbt))
    assert erin.balance(asset) == rest
    give(net, asset, erin, 90_000)
    erin.submit(keys.sign(prepare(*arguments).psbt))
    assert erin.balance(asset) == 0


@on_chain
def test_an_equal_call_waits_for_the_running_one_without_a_warning(net, bob, monkeypatch):
    give(net, "zkBTC", bob, 30_000, 20_000)
    sign, build = steps.sign_transaction, send._build_transaction
    is_stored, is_built = threading.Event(), threading.Event()

    async def sign_late(*arguments):
        is_stored.set()
        await asyncio.to_thread(is_built.wait, 60)
        return await sign(*arguments)

    async def build_and_report(call):
        try:
            return await build(call)
        finally:
            if is_stored.is_set():
                is_built.set()

    async def call_twice():
        first = asyncio.ensure_future(grail.aio(bob).peg_out("max"))
        await asyncio.to_thread(is_stored.wait, 60)
        with pytest.raises(InsufficientFunds):
            await grail.aio(bob).peg_out("max")
        await first

    monkeypatch.setattr(steps, "sign_transaction", sign_late)
    monkeypatch.setattr(send, "_build_transaction", build_and_report)
    with warnings.catch_warnings(action="error", category=MaxWarning):
        asyncio.run(call_twice())
    assert bob.balance("zkBTC") == 0


@each_call
def test_a_psbt_gives_only_what_its_signer_saw(net, name):
    asset, arguments = CALLS[name]
    keys = OutsideWallet()
    carol = net.import_wallet(f"carol-{name}", keys.descriptor)
    net.faucet(carol, 100_000)
    give(net, asset, carol, 30_000)
    prepared = getattr(carol.prepare, name)(*arguments)
    give(net, asset, carol, 7_000)
    carol.submit(keys.sign(prepared.psbt))
    assert carol.balance()[asset] == 7_000


@on_chain
@each_call
def test_the_shell_takes_max(net, bob, name, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    asset, arguments = CALLS[name]
    give(net, asset, bob, 30_000)
    command = ["pool", "remove"] if name == "remove_liquidity" else [name.replace("_", "-")]
    told(*command, *arguments, "-w", "bob")
    assert bob.balance()[asset] == 0


@on_chain
def test_the_payee_gets_all_but_the_fee_and_the_coins_that_are_not_worth_it(net, bob):
    sats = bob.balance().sats
    give(net, "sats", bob, 555)
    before = net.wallet("alice").balance().sats
    with pytest.raises(InvalidInput):
        bob.pay("max", "alice", fee_limit=100)
    with pytest.warns(MaxWarning, match="555 sats"):
        receipt = bob.pay(" Max ", "alice", fee_rate=10)
    assert receipt.fee == 10 * receipt.vsize
    assert net.wallet("alice").balance().sats - before == sats - receipt.fee


def test_C8_paying_max_keeps_tokens_and_warns_before_it_signs(net, bob):
    exchange = Exchange(asset_a="USD", asset_b="GOLD", fee=30)
    market = net.wallet("alice").deploy(exchange, a=10**7, b=10**7, name="ORDERS")
    give(net, "USD", bob, 5_000)
    bob.place(market, {"USD": 1_000}, least=990)
    bob.deposit(60_000)
    sats = bob.balance().sats
    with warnings.catch_warnings(action="error"), pytest.raises(MaxWarning):
        bob.pay("max", "alice")
    assert (bob.balance().sats, bob.retry()) == (sats, [])
    with pytest.warns(MaxWarning, match="60,000 sats.*ORDERS.*4,000 USD"):
        bob.pay("max", "alice")
    assert (bob.balance().sats, bob.balance()["USD"]) == (0, 4_000)


def test_paying_max_warns_of_a_balance_in_a_map_until_it_is_zero(net, bob, monkeypatch):
    app = net.wallet("alice").deploy(Savings(usd="USD"), name="SAVINGS")
    give(net, "USD", bob, 5_000)
    net.wallet("alice").use(app.deposit(1_000))
    bob.use(app.deposit(5_000))
    monkeypatch.setattr(Labels, "is_named_here", lambda *_: False)
    with warnings.catch_warnings(action="error"):
        with pytest.raises(MaxWarning, match=r"1 entry .* points .* SAVINGS"):
            bob.pay("max", "alice")
        bob.use(app.spend(5_000))
        bob.pay("max", "alice")


@on_chain
def test_an_unreadable_app_is_named_and_does_not_stop_the_payment(bob, monkeypatch):
    async def fail(*_):
        raise Unavailable("no answer")

    monkeypatch.setattr(map_entries, "fetch_description", fail)
    with pytest.warns(MaxWarning, match="POOL"):
        bob.pay("max", "alice")
    assert bob.balance().sats == 0


def test_an_outside_signer_sees_the_warning(net):
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor)
    net.faucet(carol, 100_000)
    give(net, "USD", carol, 4_000)
    with pytest.warns(MaxWarning):
        prepared = carol.prepare.pay("max", "alice")
    assert "4,000 USD" in dict(prepared.rows)["warning"]
    carol.submit(keys.sign(prepared.psbt))


def test_max_does_not_override_the_amount_of_a_link(bob, networks):
    with pytest.raises(InvalidInput):
        bob.pay("max", f"bitcoin:{networks['chain'].wallet('alice').address}?amount=0.001")


def test_a_swap_keeps_its_limit_and_reports_what_stays(net, bob):
    net.wallet("alice").create_pool("USD", 10**9, "GOLD", 10**5, name="COARSE")
    give(net, "USD", bob, 25_000)
    with pytest.raises(LimitMissed):
        bob.swap("COARSE", "USD", "max", min_out=3)
    with pytest.raises(InvalidInput):
        bob.swap("COARSE", "USD", "max", buy=1)
    with pytest.warns(MaxWarning) as caught:
        receipt = bob.swap("COARSE", "USD", "max")
    assert bob.balance()["USD"] == 25_000 - receipt.amount_in > 0
    assert f"{bob.balance()['USD']:,} USD" in str(caught[0].message)


@on_chain
def test_units_that_arrive_while_a_swap_queues_are_not_sold_under_its_limit(net, bob, monkeypatch):
    give(net, "USD", bob, 30_000)
    alice = net.wallet("alice").inner

    async def pay_bob(_call):
        await alice.transfer("USD", 500_000, "bob")

    monkeypatch.setattr(send, "_prepare_provers", pay_bob)
    with pytest.warns(MaxWarning, match="500,000 USD"):
        assert bob.swap("POOL", "USD", "max", min_out=29_000).amount_in == 30_000


@on_chain
@each_call
def test_coins_that_wait_for_a_block_are_named(net, bob, name, monkeypatch):
    asset, arguments = CALLS[name]
    with elsewhere(net) as other_machine:
        sender = other_machine.wallet("sender")
        net.faucet(sender.address, 100_000)
        give(net, asset, bob, 30_000)
        give(net, asset, sender.address, 7_000)
        stop_mining(net, monkeypatch)
        if asset == "sats":
            sender.pay(7_000, bob.address)
        else:
            sender.transfer(net.token(asset), 7_000, bob.address)
    with pytest.warns(MaxWarning, match="7,000 .* block"):
        getattr(bob, name)(*arguments)
    with pytest.raises(InsufficientFunds, match=r"7,000 .* block"):
        getattr(bob, name)(*arguments)
    if name in ("pay", "transfer"):
        getattr(bob, name)(*arguments, unconfirmed=True)
        assert bob.balance()[asset] == 0


@on_chain
@pytest.mark.filterwarnings("ignore:a call was cut short")
def test_max_never_cancels_another_payment(net, bob):
    sats = bob.balance().sats
    with interrupted():
        bob.pay(5_000, "alice")
    with pytest.raises(InsufficientFunds):
        bob.pay("max", "alice")
    give(net, "sats", bob, 30_000)
    bob.acknowledge(*net.session.outbox.pending)
    with pytest.warns(MaxWarning, match=f"{sats:,} sats"):
        bob.pay("max", "alice")
    assert len(bob.retry()) == 1


@on_chain
@each_call
def test_too_many_coins_are_an_error_whose_advice_works(net, bob, name, monkeypatch):
    asset, arguments = CALLS[name]
    give(net, asset, bob, *[9_000] * 5)
    before = bob.balance()[asset]
    for module in (coins, sweep):
        monkeypatch.setattr(module, "MOST_COINS", 4)
    with pytest.raises(InvalidInput) as caught:
        getattr(bob, name)(*arguments)
    assert bob.balance()[asset] == before
    assert re.search(r"wallet\.merge\(", caught.value.hint)
    bob.merge(None if asset == "sats" else asset)
    getattr(bob, name)(*arguments)
    assert bob.balance()[asset] == 0


@on_chain
def test_the_fee_can_be_raised_only_with_other_coins(net, bob, monkeypatch):
    stop_mining(net, monkeypatch)
    receipt = bob.pay("max", "alice")
    with pytest.raises(InsufficientFunds):
        bob.raise_fee(receipt, 20)
    net.wallet("alice").raise_fee(receipt, 20)


@on_chain
@pytest.mark.parametrize("change", [None, 400])
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_fee_bump_with_other_coins_is_the_same_payment(net, bob, change, is_killed, monkeypatch):
    alice = net.wallet("alice")
    sats = "max" if change is None else bob.balance("sats") - change - 308
    stop_mining(net, monkeypatch)
    receipt = bob.pay(sats, alice, once="leave")
    alice.pay(30_000, bob, fee_rate=200, fee_limit=10**6)
    net.mine(min_fee_rate=20)
    with interrupted("mark_broadcast") if is_killed else nullcontext():
        bob.raise_fee(receipt, 30, by="replacement")
    net.mine(7)
    alice.pay(10**6, bob)
    net.mine()
    balance = bob.balance("sats")
    assert net.tx_status(receipt).state == "replaced"
    assert bob.pay(sats, alice, once="leave").earlier
    assert bob.balance("sats") == balance


@on_chain
def test_a_psbt_with_more_coins_does_not_pass_for_the_fee_bump_of_another_call(net):
    keys = OutsideWallet()
    erin = net.import_wallet("erin-twice", keys.descriptor)
    give(net, "sats", erin, 50_000, 5_000)
    first = erin.prepare.pay(49_000, "alice", once="first")
    second = erin.prepare.pay(49_000, "alice", once="second", fee_rate=20)
    erin.submit(keys.sign(second.psbt))
    [unsigned] = net.session.outbox.prepared.list(erin.script)
    assert net.session.outbox.get_status(unsigned.job, net.session.ledger).displaced
    give(net, "sats", erin, 60_000)
    repeat = erin.prepare.pay(49_000, "alice", once="first")
    assert repeat.psbt != first.psbt
    assert not erin.submit(keys.sign(repeat.psbt)).earlier


@on_chain
def test_a_replay_pays_the_simulated_number_and_says_how_to_fund_its_fee(net, bob):
    sim = grail.simulate()
    sim.wallet("bob").pay("max", sim.wallet("dora"))
    with pytest.raises(InsufficientFunds) as caught:
        sim.replay(net)
    assert "net.faucet" in caught.value.hint
    net.faucet(bob, 50_000)
    sim.replay(net)
    assert 49_000 < bob.balance().sats < 50_000
