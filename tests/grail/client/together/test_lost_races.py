"""After a lost race, a block sends nothing that its code would have decided otherwise."""

import inspect
from decimal import Decimal

import numpy as np
import pytest
from sample_apps.ledger_bank import open_bank

import grail
from grail.client.orders.views import OrderCancellation
from grail.client.together.step_order import NO_CREDIT_HINT, NO_ORDER_HINT
from grail.display.frame_numbers import Integer
from grail.errors import InsufficientFunds, InvalidInput, LimitMissed, Unsatisfied


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield open_bank(net)


@pytest.fixture(scope="module")
def simulation():
    return open_bank(grail.simulate())


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    network = request.getfixturevalue(request.param)
    with network.undo():
        yield network


in_simulation = pytest.mark.parametrize("net", ["simulation"], indirect=True)


def make_gold_cheaper(net):
    net.wallet("alice").swap("ONE", "GOLD", 10**5)


def list_credits(net):
    state = net.app("BANK").state
    return {str(state.owners[account]): units for account, units in state.credit.items()}


@pytest.mark.parametrize("number_type", [int, np.int64, Integer])
def test_min_of_a_linked_amount_never_exceeds_its_cap(net, number_type):
    bank, t = net.app("BANK"), net.wallet("bob").together()
    bought = t.swap("ONE", "USD", 10**6).amount_out
    t.use(bank.give(min(bought, number_type(int(bought) + 1))))
    line = inspect.currentframe().f_lineno - 1
    make_gold_cheaper(net)

    for finish in t.preview, t.send:
        with pytest.raises(LimitMissed, match=f"test_lost_races.py:{line} "):
            finish()
    assert not bank.state.holds.get("GOLD")


@in_simulation
@pytest.mark.parametrize(
    "decide",
    [
        lambda gold, seen: gold == seen,
        lambda gold, seen: seen >= gold,
        lambda gold, seen: gold < seen + 0.5,
        lambda gold, seen: gold <= Decimal(seen),
        lambda gold, seen: bool(gold - seen),
        lambda gold, seen: abs(gold - seen - 1),
        lambda gold, seen: gold * 2 > gold + seen,
    ],
)
def test_each_direct_comparison_must_keep_its_outcome(net, decide):
    t = net.wallet("bob").together()
    gold = t.swap("ONE", "USD", 10**6).amount_out
    decide(gold, int(gold))
    make_gold_cheaper(net)
    with pytest.raises(LimitMissed):
        t.send()


def test_an_ordinary_block_survives_a_race(net):
    bank, bob = net.app("BANK"), net.wallet("bob")
    with bob.together() as t:
        bought = t.swap("ONE", "USD", 10**6)
        assert str(bought)
        assert bought.amount_out > 0
        account = t.use(bank.join()).returned
        t.use(bank.fund(account, min(bought.amount_out // 2, 10**9)))
        t.use(bank.give(round(0.1 * bought.amount_out)))
        assert str(t)
        make_gold_cheaper(net)
        net.wallet("alice").use(bank.join())

    gold = t.receipt.steps[0].gets["GOLD"]
    assert gold > bought.amount_out
    assert list_credits(net) == {"bob": gold // 2}


def test_a_converted_id_never_pays_into_another_users_account(net):
    bank, t = net.app("BANK"), net.wallet("bob").together()
    t.use(bank.fund(int(t.use(bank.join()).returned), 700))
    net.wallet("alice").use(bank.join())
    with pytest.raises(LimitMissed, match="step 2"):
        t.send()
    assert not list_credits(net)


def test_an_id_of_a_later_preview_is_guarded_too(net):
    bank, alice, t = net.app("BANK"), net.wallet("alice"), net.wallet("bob").together()
    t.use(bank.join())
    alice.use(bank.join())
    t.use(bank.fund(t.preview().steps[0].returned, 700))
    alice.use(bank.join())
    with pytest.raises(LimitMissed, match="step 2"):
        t.send()
    assert not list_credits(net)


def test_a_step_that_fails_at_the_send_is_named(net):
    bank, t = net.app("BANK"), net.wallet("bob").together()
    for _ in range(4):
        t.use(bank.join())
    for _ in range(2):
        net.wallet("alice").use(bank.join())
    with pytest.raises(Unsatisfied, match=r"^step 3: "):
        t.send()


def test_thousands_of_additions_stay_linked(net):
    with net.wallet("bob").together() as t:
        gold = t.swap("ONE", "USD", 10**6).amount_out // 2
        for _ in range(3_000):
            gold += 1
        t.use(net.app("BANK").give(gold))
        make_gold_cheaper(net)
    bought, given = (step.gets["GOLD"] for step in t.receipt.steps)
    assert -given == bought // 2 + 3_000


def test_a_cycle_of_steps_is_told_that_no_order_works(net):
    def send_round_trip(wallet):
        with pytest.raises(InsufficientFunds) as error, wallet.together() as t:  # noqa: PT012
            t.use(net.app("BANK").sell_gold(100))
            t.use(net.app("BANK").buy_gold(100))
        return error.value.hint

    net.wallet("alice").use(net.app("BANK").stock(1_000))
    zoe = net.wallet("zoe")
    assert send_round_trip(zoe) == NO_ORDER_HINT
    net.wallet("alice").transfer("USD", 100, zoe)
    assert send_round_trip(zoe) == NO_CREDIT_HINT


def test_a_second_collect_takes_the_payments_that_the_first_has_left(net):
    with net.wallet("alice").together() as t:
        for units in range(10, 21):
            t.use(net.app("COURIER").send(units, to=net.app("TILL")))
    with net.wallet("bob").together() as t:
        previews = [t.use(net.app("TILL").sweep()) for _ in range(3)]
    assert [step.returned for step in t.receipt.steps] == [132, 33, 0]
    assert [preview.returned for preview in previews] == [132, 33, 0]


def test_the_cancellation_of_an_order_is_not_a_step(net):
    with pytest.raises(InvalidInput) as error:
        net.wallet("bob").together().use(OrderCancellation(net.app("BANK"), None))
    assert "wallet.use(desk.cancel(order))" in error.value.hint
