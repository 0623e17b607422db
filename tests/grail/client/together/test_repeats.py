"""A block that repeats a paid one reads its steps from that transaction, and never pays."""

from unittest import mock

import pytest
from sample_apps.ledger_bank import open_bank
from scenarios.page_world import Served

import grail
from grail.client.chain.together import step_results
from grail.client.chain.together import steps as block_steps
from grail.errors import InvalidInput, LimitMissed, Unsatisfied
from grail.examples.apps.uniswap_v3 import PoolV3
from grail.payments import hints, steps
from grail.payments.outbox import KEEPER_OBSERVER, OutboxObserver

pays_besides = pytest.mark.filterwarnings("ignore:.*it was paid anyway")


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield open_bank(net)


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


@pytest.fixture
def bob(net):
    return net.wallet("bob")


def interrupt(call):
    """Stop a call right after its broadcast, and return its txid."""
    broadcast = steps.broadcast_transaction
    txids = []

    async def broadcast_and_stop(session, tx, *args, **kwargs):
        await broadcast(session, tx, *args, **kwargs)
        txids.append(str(tx.txid))
        raise MemoryError

    stopping = mock.patch.object(steps, "broadcast_transaction", broadcast_and_stop)
    with stopping, pytest.raises(MemoryError):
        call()
    return txids[0]


def buy_and_sell(bob, sold=1_000, **options):
    t = bob.together(**options)
    t.swap("ONE", "USD", 10**6)
    if sold:
        t.swap("TWO", "GOLD", sold)
    return t


def count_spent(bob):
    return 10**9 - bob.balance("USD")


@pytest.mark.parametrize("once", [None, "monday"])
def test_a_repeat_plans_nothing_and_shows_what_was_paid(net, bob, once):
    bank = net.app("BANK")

    def run():
        with bob.together(once=once) as t:
            bought = t.use(net.app("ROUTER").buy(10**7, 9_850_000))  # a second run would fail
            exact = t.swap("TWO", "USD", buy=bought.returned // 3)
            joined = t.use(bank.join())
            funded = t.use(bank.fund(joined.returned, exact.amount_out))
            made = t.use(bank.make())
            deposit = t.add_liquidity("TWO", bought.gets["GOLD"])
        return t.receipt, [bought, *exact.steps, joined, funded, made, deposit]

    txid = interrupt(run)
    spent = count_spent(bob)
    net.wallet("alice").use(bank.join())
    with mock.patch.object(block_steps, "draft_app_calls", side_effect=AssertionError):
        receipt, previews = run()

    assert (receipt.earlier, str(receipt.txid), count_spent(bob)) == (True, txid, spent)
    assert [(p.what, p.returned) for p in previews] == [
        (s.action, s.returned) for s in receipt.steps
    ]
    assert [p.gets.get("GOLD") for p in previews] == [s.gets.get("GOLD") for s in receipt.steps]
    assert (previews[2].returned, list(previews[2].state.owners)) == (1, [1])
    assert previews[4].opened[0].worth == receipt.steps[4].opened[0].worth == 7 + 1


def test_the_repeat_of_a_single_call_has_the_views_of_its_new_coins(net, bob):
    receipts = [bob.use(net.app("BANK").make(), once="box") for _ in range(2)]
    assert [receipt.opened[0].worth for receipt in receipts] == [7, 7]


def test_a_repeats_preview_and_errors_name_its_payment(bob):
    txid = interrupt(buy_and_sell(bob).send)
    t = buy_and_sell(bob)
    preview = t.preview()
    assert (preview.earlier, str(preview.txid), preview.as_dict()["txid"]) == (True, txid, txid)
    assert txid in str(preview)
    assert txid in str(t)

    for fail in t.cancel, lambda: t.receipt, lambda: t.swap("ONE", "USD", "max"):
        with pytest.raises(InvalidInput, match=txid):
            fail()
    with pytest.raises(KeyError, match=txid), buy_and_sell(bob):
        raise KeyError
    assert t.send().gets == preview.gets


def test_a_repeat_that_misses_a_new_limit_keeps_its_results_for_the_next_run(net, bob):
    def run(**limits):
        with bob.together(**limits) as t:
            t.use(net.app("BANK").fund(t.use(net.app("BANK").join()).returned, 700))
        return t.receipt

    txid = interrupt(run)
    with pytest.raises(LimitMissed, match=txid):
        run(at_least={"GOLD": -699})
    assert run().steps[0].returned == 1


@pays_besides
@pytest.mark.parametrize("is_acknowledged", [False, True])
@pytest.mark.parametrize("sold", [0, 1_001])
def test_a_block_that_only_begins_like_a_paid_one_needs_a_key(bob, sold, is_acknowledged):
    txid = interrupt(buy_and_sell(bob).send)
    spent = count_spent(bob)
    if is_acknowledged:
        bob.acknowledge(txid)

    with pytest.raises(InvalidInput) as error:
        buy_and_sell(bob, sold).send()
    assert (error.value.error_code, error.value.details["txid"]) == ("interrupted_call", txid)
    assert "once=" in error.value.hint
    assert count_spent(bob) == spent

    assert not buy_and_sell(bob, sold, once="another").send().earlier
    assert str(buy_and_sell(bob).send().txid) == txid


def test_the_errors_of_a_different_block_name_the_interrupted_one(net, bob):
    txid = interrupt(buy_and_sell(bob).send)
    with pytest.raises(Unsatisfied, match=txid):
        bob.together().use(net.app("ROUTER").buy(10**6, 10**6))

    bob.acknowledge(txid)
    with pytest.raises(Unsatisfied) as error:
        bob.together().use(net.app("ROUTER").buy(10**6, 10**6))
    assert txid not in str(error.value)


def test_an_old_equal_block_is_a_new_payment_once_the_first_is_acknowledged(net, bob, monkeypatch):
    monkeypatch.setattr(hints, "REPEAT_BLOCKS", 2)
    txid = interrupt(buy_and_sell(bob).send)
    net.mine(3)
    assert not buy_and_sell(bob).preview().earlier
    with pytest.raises(InvalidInput, match=txid):
        buy_and_sell(bob).send()

    bob.acknowledge(txid)
    assert not buy_and_sell(bob).send().earlier


def test_a_repeat_builds_nothing_if_somebody_fetches_its_receipt_meanwhile(bob):
    txid = interrupt(buy_and_sell(bob).send)
    spent = count_spent(bob)
    repeat = buy_and_sell(bob)
    assert bob.earlier("together")
    with pytest.raises(InvalidInput, match=txid):
        repeat.send()
    assert count_spent(bob) == spent


def test_an_equal_block_is_not_the_repeat_of_one_that_is_still_running(bob):
    broadcast = steps.broadcast_transaction
    previews = []

    async def broadcast_and_preview(*args, **kwargs):
        await broadcast(*args, **kwargs)
        other = bob.inner.together()
        await other.swap("ONE", "USD", 10**6)
        previews.append(other._repeated_payment)

    with mock.patch.object(steps, "broadcast_transaction", broadcast_and_preview):
        buy_and_sell(bob).send()
    assert previews == [""]


@pays_besides
def test_a_keepers_block_is_not_the_repeat_of_its_owners(bob):
    interrupt(buy_and_sell(bob).send)
    token = KEEPER_OBSERVER.set(OutboxObserver(lambda _: None, lambda *_: None, lambda _: False))
    try:
        assert not buy_and_sell(bob, 1_001).send().earlier
        assert not buy_and_sell(bob).send().earlier
    finally:
        KEEPER_OBSERVER.reset(token)


@pays_besides
@pytest.mark.parametrize("has_ranges", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_max_is_not_a_repeat_after_the_wallet_has_gained_liquidity(net, bob, has_ranges):
    pool, terms = "ONE", {}
    if has_ranges:
        gold, usd = net.token("GOLD"), net.token("USD")
        pool = bob.deploy(PoolV3(token0=gold, token1=usd, root=2**96, fee=500, spacing=10))
        net.wallet("alice").use(pool.mint(-600, 600, 10**9))
        terms = {"prices": ("0.99 USD", "1.01 USD")}

    def deposit(key):
        bob.add_liquidity(pool, "900000 GOLD", once=key, **terms)

    def leave(**options):
        t = bob.together(**options)
        t.remove_liquidity(pool, "max")
        return t

    deposit("first")
    txid = interrupt(leave().send)
    assert leave().preview().earlier
    deposit("second")
    with pytest.raises(InvalidInput, match=txid):
        leave()
    leave(once="again").send()
    assert not bob.liquidity(pool)


def test_a_keyed_block_of_0_16_gets_its_results_and_invents_none(net, bob):
    def run(units=700):
        with bob.together(once="old") as t:
            account = t.use(net.app("BANK").join()).returned
            t.use(net.app("BANK").fund(account, units))
            bought = t.use(net.app("ROUTER").buy(10**6, 1)).returned
        return account, bought, t.receipt

    def open_as_then(sender, index):
        apps = sender._list_apps_up_to(index)
        return step_results.open_results_by_identity(sender.wallet, sender.identity, apps)

    with mock.patch.object(block_steps.StepSender, "_open_return_values", open_as_then):
        first = run()
    net.wallet("alice").use(net.app("BANK").join())

    repeat = run()
    assert repeat[:2] == first[:2]
    assert [step.returned for step in repeat[2].steps] == [1, None, first[1]]
    with pytest.raises(InvalidInput, match=str(first[2].txid)) as error:
        run(701)
    assert error.value.error_code == "key_reused"


def test_the_api_names_the_payment_of_a_repeat(net, bob):
    swap = {"do": "swap", "pool": "ONE", "give": "USD", "amount": 10**6}
    sale = {"do": "swap", "pool": "TWO", "give": "GOLD", "amount": "step1.EUR"}
    txid = interrupt(buy_and_sell(bob, 0).send)
    with Served(net) as api:
        preview = api.post("together/preview", wallet="bob", steps=[swap])
        assert (preview["earlier"], preview["txid"]) == (True, txid)
        receipt = api.post("together", wallet="bob", steps=[swap], preview=preview["id"])
        assert (receipt["earlier"], receipt["txid"]) == (True, txid)

        txid = api.post("together", key="k", wallet="bob", steps=[swap])["txid"]
        limit = {"at_least": {"GOLD": str(10**7)}}
        assert api.post("together", 409, key="k", wallet="bob", steps=[swap], **limit)["paid"] == [
            txid
        ]
        assert api.post("together", 400, key="k", wallet="bob", steps=[swap, sale])["paid"] == [
            txid
        ]
