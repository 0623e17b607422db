"""An interrupted call stops other calls of its kind, until its user has seen it."""

import threading
import warnings
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from unittest import mock

import anyio
import pytest
from drivers.outside_wallet import OutsideWallet, broadcast
from drivers.programs import another
from scenarios.page_world import Served

import grail
from grail import SATS, U64, OwnToken, Token, action
from grail.apps.batch.rules import Exchange
from grail.apps.zkbtc import peg_out_parts
from grail.errors import CoinsTaken, InvalidInput, Refused, Superseded
from grail.payments import send, steps
from grail.payments.hints import REPEAT_BLOCKS

pytestmark = pytest.mark.filterwarnings("ignore:a call was cut short")


class Jar(grail.PooledApp):
    def start(self, tx, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def fill(self, tx, sats: U64):
        tx.pay_in(SATS, sats)


class Ticket(Jar):
    seat: Token = OwnToken()

    @action
    def buy(self, tx, n: U64):
        tx.mint(n, token=self.seat)


class Licensed(grail.PooledApp):
    count: U64 = 0

    def start(self, tx, price: U64, author: grail.Owner):
        tx.pay_in(SATS, price)
        tx.pay_out(SATS, price, to=author)

    @action
    def add(self, tx):
        self.count = tx.height


class Counter(grail.PooledApp):
    count: U64 = 0

    @action
    def add(self, tx):
        self.count = tx.height


class Killed(BaseException):
    """Stands for Ctrl-C or `kill -9`."""


@pytest.fixture(scope="module")
def _net():
    with grail.local(1, 1, proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        net.wallet("dora")
        for token in "GOLD", "USD":
            alice.issue(10**12, token)
            for _ in range(3):  # spare coins, so that a new call need not conflict
                alice.transfer(token, 10**9, bob)
                alice.pay(10**7, bob)
            net.mine()
        for name in "ONE", "TWO":
            alice.create_pool("GOLD", 10**9, "USD", 10**9, name=name)
        alice.deploy(Jar, sats=1_000, name="JAR")
        deposits = [bob.deposit(100_000) for _ in range(8)]
        net.mine(6)
        for deposit in deposits:
            bob.peg_in(deposit)
        net.mine()
        yield net


@pytest.fixture
def net(_net):
    with _net.undo():
        yield _net


@pytest.fixture
def bob(net):
    return net.wallet("bob")


@contextmanager
def killed_after(step, *, skip=0):
    """Kill the call in the `with` block after a step. The list gets its transaction's id."""
    run_step = getattr(steps, step)
    txids = []

    async def run_and_die(session, stored, *arguments, **options):
        nonlocal skip
        result = await run_step(session, stored, *arguments, **options)
        skip -= 1
        if skip >= 0:
            return result
        txids.append(str(stored.txid))
        raise Killed

    with mock.patch.object(steps, step, run_and_die), pytest.raises(Killed):
        yield txids


def interrupt_paid(call, skip=0):
    with killed_after("broadcast_transaction", skip=skip) as txids:
        call()
    return txids[0]


def interrupt_unsent(call):
    with killed_after("store_pending") as txids:
        call()
    return txids[0]


def assert_stopped(net, call, txid):
    """Return the error by which an interrupted call stops this one, which must send nothing."""
    before = len(net.mempool()), set(net.session.outbox.pending)
    with pytest.raises(InvalidInput) as caught:
        call()

    error = caught.value
    assert (error.error_code, error.details) == ("interrupted_call", {"txid": txid})
    assert txid in str(error)
    assert txid in error.hint
    assert (len(net.mempool()), set(net.session.outbox.pending)) == before
    return error


def swap_in_block(wallet, amount):
    with wallet.together() as t:
        t.swap("TWO", "USD", amount)
    return t.receipt


CALLS = {
    "swap": lambda _, bob, n: bob.swap("ONE", "USD", n),
    "block": lambda _, bob, n: swap_in_block(bob, n),
    "action": lambda net, bob, n: bob.use(net.app("JAR").fill(n)),
    "liquidity": lambda _, bob, n: bob.add_liquidity("TWO", f"{n} USD"),
    "pool": lambda _, bob, n: bob.create_pool("GOLD", 10 * n, "USD", 10 * n),
    "deploy": lambda _, bob, n: bob.deploy(Jar, sats=n),
    "deploy in parts": lambda _, bob, n: bob.deploy(Ticket, sats=n),
    "deploy for a price": lambda net, bob, n: bob.deploy(
        Licensed, price=n, author=net.wallet("dora")
    ),
    "payment": lambda _, bob, n: bob.pay(n, "dora"),
    "sweep": lambda _, bob, _n: bob.pay("max", "dora"),
    "transfer": lambda _, bob, n: bob.transfer("USD", n, "dora"),
    "deposit": lambda _, bob, n: bob.deposit(n),
    "peg-out": lambda _, bob, n: bob.peg_out(n),
}

SAME_KIND = [
    ("swap", "swap"),
    ("swap", "block"),
    ("block", "swap"),
    ("action", "liquidity"),
    ("liquidity", "pool"),
    ("pool", "deploy"),
    ("deploy", "action"),
    ("swap", "deploy in parts"),
    ("deploy for a price", "deploy for a price"),
    ("payment", "transfer"),
    ("transfer", "payment"),
    ("payment", "sweep"),
    ("deposit", "deposit"),
    ("peg-out", "peg-out"),
]


@pytest.mark.filterwarnings("ignore::grail.calls.user_warnings.MaxWarning")
@pytest.mark.parametrize(("first", "second"), SAME_KIND)
def test_S18_a_paid_call_stops_others_of_its_kind_until_it_is_acknowledged(net, bob, first, second):
    txid = interrupt_paid(lambda: CALLS[first](net, bob, 50_000))
    net.mine()
    for _ in range(2):  # a restart loop
        assert_stopped(net, lambda: CALLS[second](net, bob, 60_000), txid)

    bob.acknowledge(txid)
    assert len(net.mempool()) == 0
    CALLS[second](net, bob, 60_000)
    assert len(net.mempool()) > 0


def test_calls_of_other_kinds_payees_and_wallets_are_sent(net, bob):
    interrupt_paid(lambda: bob.pay(50_000, "dora"))
    for name in "swap", "deposit", "peg-out":
        CALLS[name](net, bob, 60_000)
        net.mine()
    bob.pay(60_000, "alice")
    net.wallet("alice").pay(60_000, "dora")


def test_calls_that_pay_only_fees_or_have_keys_are_never_stopped(net, bob):
    deposit = bob.deposit(50_000)
    net.mine(6)
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))

    bob.raise_fee(txid, 20)
    net.mine()
    bob.peg_in(deposit)
    bob.swap("TWO", "USD", 60_000, once="monday")
    bob.deploy(Counter)
    bob.merge("GOLD")
    assert_stopped(net, lambda: bob.swap("ONE", "USD", 60_000), txid)


def test_S18_a_call_with_a_key_stops_its_repeat_without_the_key(net, bob):
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000, once="monday"))
    assert_stopped(net, lambda: bob.swap("ONE", "USD", 50_000), txid)


def test_an_order_is_stopped_but_not_its_cancellation(net, bob):
    desk = grail.OrderDesk.deploy(net, net.wallet("alice"), net.app("ONE"))
    net.mine()
    order = bob.place(desk.sell("USD", 50_000))
    net.mine(6)

    txid = interrupt_paid(lambda: bob.place(desk.sell("USD", 60_000)))
    net.mine()
    assert_stopped(net, lambda: bob.place(desk.sell("USD", 70_000)), txid)
    assert_stopped(net, lambda: bob.swap("ONE", "USD", 70_000), txid)
    bob.use(desk.cancel(order))
    assert desk.status(order).state == "cancelled"


@pytest.mark.parametrize("blocks", [0, REPEAT_BLOCKS + 1])
def test_a_keeper_is_not_stopped_and_does_not_end_its_owners_rejection(net, bob, blocks):
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))
    net.mine(blocks + 1)

    receipts = []
    keeper = bob.keep()
    keeper.on_block(lambda: receipts.append(bob.swap("ONE", "USD", 50_000)))
    net.mine()
    keeper.stop()

    assert receipts
    assert not any(receipt.earlier for receipt in receipts)
    assert_stopped(net, lambda: bob.swap("ONE", "USD", 70_000), txid)


def test_S18_a_keeper_repeats_its_call_from_another_wallet_only_once(net, bob):
    txid = interrupt_paid(lambda: bob.pay(50_000, "dora"))  # as if the keeper was killed in it

    receipts = []
    keeper = net.wallet("alice").keep()
    keeper.on_block(lambda: receipts.append(bob.pay(50_000, "dora")))
    net.mine()
    keeper.stop()
    assert str(receipts[0].txid) == txid


def test_an_order_of_the_batch_exchange_can_be_cancelled(net, bob):
    exchange = Exchange(asset_a="GOLD", asset_b="USD", fee=30)
    market = net.wallet("alice").deploy(exchange, a=10**7, b=10**7)
    net.mine()
    bob.place(market, {"USD": 10_000, SATS: 1_500}, least=9_000)
    net.mine(7)

    interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))
    net.mine()
    bob.use(market.cancel(*market.positions))
    assert not market.positions


def test_the_faucet_is_never_stopped(net, bob):
    interrupt_paid(lambda: net.faucet(bob, 10_000))
    assert not net.faucet(bob, 20_000).earlier


# ---- calls that may still pay


def test_S18_an_unsent_call_stops_a_call_that_could_pay_beside_it(net, bob):
    txid = interrupt_unsent(lambda: bob.swap("ONE", "USD", 50_000))
    assert_stopped(net, lambda: bob.swap("TWO", "USD", 50_000), txid)
    assert_stopped(net, lambda: bob.deploy(Ticket, sats=50_000), txid)

    bob.give_up()
    net.mine()
    assert not bob.swap("TWO", "USD", 50_000).earlier


def test_an_unsent_call_does_not_stop_a_call_that_conflicts_with_it(bob):
    before = bob.balance("USD")
    interrupt_unsent(lambda: bob.swap("ONE", "USD", 50_000))
    bob.swap("ONE", "USD", 60_000)
    with suppress(Superseded, Refused):
        bob.retry()
    assert before - bob.balance("USD") == 60_000


def test_a_displaced_call_stops_nothing(net, bob):
    interrupt_unsent(lambda: bob.swap("ONE", "USD", 50_000))
    net.wallet("alice").swap("ONE", "USD", 1_000)
    assert not bob.swap("TWO", "USD", 50_000).earlier


def test_S18_a_call_is_stopped_if_the_unsent_one_wins_the_race(net, bob):
    txid = interrupt_unsent(lambda: bob.swap("ONE", "USD", 50_000))
    [job] = net.session.outbox.find_pending(bob.script)
    prove = steps.prove_transaction

    async def prove_late(session, *arguments, **options):
        signatures = await session.sign(job.request, job.what)  # as an operator would finish it
        await session.node.sendrawtransaction(signatures.tx.serialize())
        return await prove(session, *arguments, **options)

    with (
        mock.patch.object(steps, "prove_transaction", prove_late),
        pytest.raises(InvalidInput) as caught,
    ):
        bob.swap("ONE", "USD", 60_000)
    assert caught.value.details == {"txid": txid}
    assert len(net.mempool()) == 1


# ---- what ends the rejection


@pytest.mark.parametrize(
    "get_receipt",
    [
        lambda bob: bob.swap("ONE", "USD", 50_000),
        lambda bob: bob.retry()[0],
        lambda bob: bob.earlier("swap")[0],
    ],
)
def test_the_receipt_ends_the_rejection(bob, get_receipt):
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))
    assert str(get_receipt(bob).txid) == txid
    assert not bob.swap("TWO", "USD", 60_000).earlier


def test_S18_one_equal_call_gets_the_receipt_of_an_acknowledged_call(net, bob):
    txid = interrupt_paid(lambda: bob.pay(50_000, "dora"))
    another(net).existing("bob").acknowledge(txid)
    with warnings.catch_warnings(action="error"):
        bob.pay(60_000, "dora")

    assert str(bob.pay(50_000, "dora").txid) == txid
    bob.acknowledge(txid)  # a cell that runs again
    assert not bob.pay(50_000, "dora").earlier


def test_S18_giving_up_does_not_end_the_rejection_for_a_paid_call(net, bob):
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))
    [receipt] = bob.give_up()
    assert (str(receipt.txid), receipt.earlier) == (txid, True)

    assert_stopped(net, lambda: bob.swap("TWO", "USD", 60_000), txid)
    assert str(bob.swap("ONE", "USD", 50_000).txid) == txid


def test_S18_next_months_rent_is_neither_skipped_nor_paid_in_doubt(net, bob):
    before = net.wallet("dora").balance("sats")
    txid = interrupt_paid(lambda: bob.pay(50_000, "dora"))
    net.mine(REPEAT_BLOCKS + 1)
    assert_stopped(net, lambda: bob.pay(60_000, "dora"), txid)
    assert_stopped(net, lambda: bob.pay(50_000, "dora"), txid)

    bob.acknowledge(txid)
    assert not bob.pay(50_000, "dora").earlier
    assert net.wallet("dora").balance("sats") - before == 100_000


def test_a_retry_that_reports_a_lost_call_still_ends_the_rejection_by_a_paid_one(net, bob):
    txid = interrupt_paid(lambda: bob.swap("ONE", "USD", 50_000))
    interrupt_unsent(lambda: bob.swap("TWO", "USD", 40_000, once="lost"))
    net.wallet("alice").swap("TWO", "USD", 1_000)
    net.mine()

    with pytest.raises(Superseded, match=txid):
        bob.retry()
    net.mine()
    assert not bob.use(net.app("JAR").fill(1_000)).earlier
    assert str(bob.swap("ONE", "USD", 50_000).txid) == txid


def test_S18_only_its_users_successful_peg_in_ends_a_deposits_call(net, bob):
    txid = interrupt_paid(lambda: bob.deposit(50_000))
    net.mine()
    [deposit] = bob.deposits()
    for too_early in bob.peg_in, bob.recover:
        with pytest.raises(InvalidInput):
            too_early(deposit)
    assert_stopped(net, lambda: bob.deposit(60_000), txid)

    net.mine(6)
    with net.undo():
        keeper = bob.keep()
        keeper.on_block(lambda: [bob.peg_in(each) for each in bob.deposits()])
        net.mine()
        keeper.stop()
        assert not bob.deposits()
        assert_stopped(net, lambda: bob.deposit(60_000), txid)

    bob.peg_in(deposit)
    assert not bob.deposit(50_000).earlier


def test_a_peg_in_ends_the_call_of_a_deposit_whose_fee_was_raised(net, bob):
    txid = interrupt_paid(lambda: bob.deposit(50_000))
    bob.raise_fee(txid, 20, by="replacement")
    net.mine(7)
    bob.peg_in(*bob.deposits())
    assert not bob.deposit(60_000).earlier


def test_earlier_returns_the_call_that_is_not_acknowledged(bob):
    for amount in range(50_000, 50_003):  # the records are in the order of their random txids
        bob.acknowledge(interrupt_paid(partial(bob.pay, amount, "dora")))
    txid = interrupt_paid(lambda: bob.pay(60_000, "dora"))
    assert str(bob.earlier("payment")[0].txid) == txid


def test_the_txid_of_a_fee_bump_is_named_and_accepted(net, bob):
    first = interrupt_paid(lambda: bob.pay(50_000, "dora"))
    bump = bob.raise_fee(first, 20, by="replacement")
    assert_stopped(net, lambda: bob.pay(60_000, "dora"), str(bump.txid))
    bob.acknowledge(bump)
    bob.pay(60_000, "dora")


def test_another_txid_or_wallet_cannot_be_acknowledged(net, bob):
    txid = interrupt_paid(lambda: bob.pay(50_000, "dora"))
    with pytest.raises(InvalidInput, match=txid):
        bob.acknowledge("00" * 32)
    with pytest.raises(InvalidInput, match=txid):
        net.wallet("alice").acknowledge(txid)
    assert_stopped(net, lambda: bob.pay(60_000, "dora"), txid)


def test_the_api_and_the_page_offer_the_acknowledgement(net, bob):
    txid = interrupt_paid(lambda: bob.pay(50_000, "dora"))
    payment = {"wallet": "bob", "amount": "60000", "to": "dora"}
    with Served(net) as api:
        error = api.post("pay", status=400, **payment)
        assert (error["error_code"], error["details"]) == ("interrupted_call", {"txid": txid})
        assert "POST acknowledge" in error["hint"]
        [call] = api.post("give-up", wallet="bob")["pending"]
        assert (call["state"], call["needs_acknowledgement"]) == ("paid", True)
        assert f"acknowledge-bob-{txid}" in api.http.get(api.url).text

        [call] = api.post("acknowledge", wallet="bob", txid=txid)
        assert not call["needs_acknowledgement"]
        assert f"acknowledge-bob-{txid}" not in api.http.get(api.url).text
        api.post("pay", **payment)


# ---- calls of several transactions


@pytest.fixture
def _small_parts(monkeypatch):
    monkeypatch.setattr(peg_out_parts, "MAX_VAULT_INPUTS", 2)


@pytest.mark.usefixtures("_small_parts")
def test_the_rests_of_two_peg_outs_do_not_stop_each_other(net, bob):
    before = bob.balance(net.zkbtc)
    txid = interrupt_paid(lambda: bob.peg_out(250_000, "dora"))
    assert_stopped(net, lambda: bob.peg_out(260_000, "alice"), txid)
    interrupt_paid(lambda: bob.peg_out(260_000, "alice", once="second"))

    net.mine()
    bob.retry()
    assert before - bob.balance(net.zkbtc) == 510_000


@pytest.mark.usefixtures("_small_parts")
def test_S18_a_peg_out_whose_parts_are_all_paid_is_acknowledged_as_a_whole(net, bob):
    before = bob.balance(net.zkbtc)
    interrupt_paid(lambda: bob.peg_out(250_000), skip=1)
    bob.give_up()
    net.mine(REPEAT_BLOCKS + 1)
    with pytest.raises(InvalidInput) as caught:
        bob.peg_out(250_000)

    bob.acknowledge(caught.value.details["txid"])
    bob.peg_out(250_000)
    assert before - bob.balance(net.zkbtc) == 500_000


@pytest.mark.usefixtures("_small_parts")
def test_S18_giving_up_does_not_end_the_rejection_for_a_paid_part(net, bob):
    before = bob.balance(net.zkbtc)
    txid = interrupt_paid(lambda: bob.peg_out(250_000))
    net.mine()
    bob.give_up()
    assert_stopped(net, lambda: bob.peg_out(240_000), txid)

    bob.peg_out(250_000)
    assert before - bob.balance(net.zkbtc) == 250_000


# ---- calls that are not interrupted


@pytest.mark.parametrize("is_rejected", [False, True])
def test_a_call_that_runs_in_another_thread_stops_nothing(net, bob, is_rejected):
    is_waiting, may_go_on = threading.Event(), threading.Event()
    sign = steps.sign_transaction

    async def wait():
        is_waiting.set()
        await anyio.to_thread.run_sync(may_go_on.wait, 60)

    async def sign_slowly(session, job, step):
        if is_waiting.is_set():
            return await sign(session, job, step)
        if is_rejected:
            raise Refused("OutpointTaken", "another call was faster")
        await wait()
        return await sign(session, job, step)

    async def wait_for_winner(*_):
        await wait()
        return send._Overtaken("another call")

    receipts = []
    first = threading.Thread(target=lambda: receipts.append(bob.swap("ONE", "USD", 50_000)))
    with (
        mock.patch.object(steps, "sign_transaction", sign_slowly),
        mock.patch.object(send, "_find_race_winner", wait_for_winner),
    ):
        first.start()
        try:
            assert is_waiting.wait(60)
            bob.swap("TWO", "USD", 60_000)
            if not is_rejected:
                with pytest.raises(CoinsTaken):
                    bob.acknowledge(next(iter(net.session.outbox.pending)))
        finally:
            may_go_on.set()
            first.join()
    assert len(receipts) == 1


def test_a_psbt_that_its_signer_broadcasts_stops_nothing(net):
    outside = OutsideWallet()
    carol = net.import_wallet("carol", outside.descriptor)
    net.faucet(carol, 10**7)
    txid = broadcast(net, outside.sign(carol.prepare.pay(50_000, "dora").psbt))
    net.mine()

    carol.submit(outside.sign(carol.prepare.pay(60_000, "dora").psbt))
    assert carol.pay(50_000, "dora").txid == txid


def test_S18_an_interrupted_submission_stops_the_next_psbt(net):
    outside = OutsideWallet()
    carol = net.import_wallet("carol", outside.descriptor)
    net.faucet(carol, 10**7)
    net.faucet(carol, 10**7)
    signed = outside.sign(carol.prepare.pay(50_000, "dora").psbt)
    also_signed = outside.sign(carol.prepare.pay(49_000, "dora").psbt)
    txid = interrupt_paid(lambda: carol.submit(signed))

    assert_stopped(net, lambda: carol.submit(also_signed), txid)
    assert_stopped(net, lambda: carol.prepare.pay(60_000, "dora"), txid)
    carol.acknowledge(txid)
    carol.submit(also_signed)


# ---- records of 0.16.0 and older


@pytest.mark.parametrize("name", ["swap", "block", "pool", "transfer", "deposit", "peg-out"])
def test_a_record_without_a_kind_stops_calls_only_within_its_day(net, bob, name):
    txid = interrupt_paid(lambda: CALLS[name](net, bob, 50_000))
    [job] = net.session.outbox.find_pending(bob.script)
    net.session.outbox.pending.save(replace(job, kind=None))

    net.mine(REPEAT_BLOCKS)
    assert_stopped(net, lambda: CALLS[name](net, bob, 60_000), txid)
    bob.pay(60_000, "alice")
    net.mine()
    assert not CALLS[name](net, bob, 50_000).earlier
