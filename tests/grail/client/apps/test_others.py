"""Apps that call, read, pay and own other apps, on a network with one operator."""

import calling_apps
import pytest
from calling_apps import Box, Governor, Saver, Vault

import grail
from grail.errors import InvalidInput, LimitMissed, Unsatisfied
from grail.payments import block_state


@pytest.fixture(scope="module")
def deployed():
    with grail.local(1, 1, proofs=False) as net:
        w = calling_apps.world(net)
        w.box = w.alice.deploy(Box(), name="BOX")
        w.saver = w.alice.deploy(Saver(usd="USD", gold="GOLD", box=w.box, vault=w.vault))
        net.mine()
        yield w


@pytest.fixture
def w(deployed):
    with deployed.net.undo():
        yield deployed


def test_the_caller_pays_its_callee_and_gets_the_result(w):
    receipt = w.bob.use(w.vault.buy(10**6))
    assert not receipt.gets
    assert w.vault.state.holds == {"USD": 9 * 10**6, "GOLD": receipt.returned}
    assert w.pool.state.holds == {"USD": 2 * 10**9 + 10**6, "GOLD": 10**9 - receipt.returned}
    swap, buy = w.pool.history()[-1], w.vault.history()[-1]
    assert (swap.sender, swap.gets) == (w.vault, {"GOLD": receipt.returned, "USD": -(10**6)})
    assert (buy.sender, buy.gets) == (w.bob, {})


def test_a_call_under_an_if_mints_shares_for_the_caller(w):
    w.bob.use(w.vault.buy(10**6))
    w.bob.use(w.vault.invest(100_000))
    count = len(w.pool.history())
    w.bob.use(w.vault.invest(100_000))
    assert (w.vault.state.holds["POOL"], len(w.pool.history())) == (100_000, count)


def test_a_caller_cannot_pay_more_than_it_holds(w):
    with pytest.raises(Unsatisfied) as refused:
        w.bob.use(w.vault.buy(10**7 + 1))
    assert refused.value.values == {"left": grail.native.R - 1}


def test_a_callees_refusal_has_the_line_of_each_app(w):
    other = w.alice.deploy(Governor(usd="USD", treasury=w.treasury, to=w.bob))
    w.net.mine()
    with pytest.raises(Unsatisfied) as refused:
        w.alice.use(other.execute())
    assert refused.value.line == calling_apps.Treasury.grant.__code__.co_firstlineno + 2
    assert f"calling_apps.py:{Governor.execute.__code__.co_firstlineno + 2}" in str(refused.value)


def test_a_read_leaves_the_other_app_as_it_was(w):
    state, count = w.pool.state, len(w.pool.history())
    assert w.lender.worth(10**6) == 2 * 10**6
    assert w.alice.use(w.lender.borrow(10**6)).gets["USD"] == 10**6
    assert (w.pool.state, len(w.pool.history())) == (state, count)


def test_a_swap_in_the_same_transaction_does_not_move_a_read(w):
    with w.alice.together() as t:
        t.use(w.pool.swap(10**8, True))
        t.use(w.lender.borrow(10**6))
    assert t.receipt.steps[1].gets["USD"] == 10**6


def test_a_callee_cannot_also_be_a_step(w):
    with pytest.raises(InvalidInput), w.alice.together() as t:  # noqa: PT012
        t.use(w.pool.swap(1_000, True))
        t.use(w.vault.buy(1_000))


def test_slippage_covers_a_price_that_an_app_reads_or_gets(w, monkeypatch):
    in_block = block_state.in_block  # alice's swaps count as those of another machine
    monkeypatch.setattr(block_state, "in_block", lambda *given, **_: in_block(*given))
    w.alice.transfer("GOLD", 10**6, w.bob)
    w.net.mine()
    buy = w.vault.preview(w.bob, w.vault.buy(10**6))
    with pytest.warns(UserWarning, match="price"):
        w.alice.use(w.pool.swap(10**9, False))
    with pytest.raises(LimitMissed):  # the pool has just moved, and the lender has not
        w.bob.use(w.lender.borrow(10**6))
    with pytest.warns(UserWarning, match="price"):
        w.alice.use(w.pool.swap(3 * 10**9, True))
    with pytest.raises(LimitMissed):
        w.bob.use(buy)


def test_three_apps_deep_the_last_one_pays_a_person(w):
    assert w.treasury.state.owner == w.governor
    assert w.board.preview(w.alice, w.board.execute()).paid == {"bob": {"USD": 700}}
    assert w.bob.use(w.board.execute()).gets == {"USD": 700}
    assert (w.board.state.seen, w.governor.state.last) == (701, 701)


def test_a_middle_app_keeps_what_its_callee_pays_and_a_coin_is_passed_on(w):
    w.bob.use(w.saver.save_and_buy(20_000, 10_000))
    gold = 10**9 - w.pool.state.holds["GOLD"]
    assert w.saver.state.holds == {"GOLD": gold // 2, "sats": 30_000}
    assert w.vault.state.holds == {"USD": 10**7, "GOLD": gold - gold // 2}
    [locker] = w.box.positions
    assert (locker.owner, locker.holds) == (w.saver, {"sats": 20_000})
    with pytest.raises(Unsatisfied):
        w.bob.use(w.box.unlock(locker))
    assert w.bob.use(w.saver.unlock(locker)).returned == 1
    assert (w.saver.state.holds["sats"], w.box.positions) == (50_000, [])


def test_a_callee_writes_its_map_and_the_caller_reads_it(w):
    assert w.bob.use(w.saver.visit(w.saver)).returned == 5
    w.bob.use(w.box.visit([1]))
    assert w.bob.use(w.saver.visit(w.saver)).returned == 510
    assert (w.box.state.visits[w.saver], w.saver.visits_of(w.bob)) == (10, 3)


def test_a_payment_to_an_app_waits_until_it_is_collected(w):
    w.alice.use(w.governor.name_payee(w.governor))
    w.alice.use(w.governor.execute())  # the callee pays its own caller
    w.alice.use(w.governor.execute())
    w.alice.use(w.treasury.tip(w.governor))
    assert (w.governor.waiting, w.governor.state.holds) == ({"USD": 1_400, "sats": 5_000}, {})
    receipt = w.bob.use(w.governor.collect())
    assert (receipt.returned, w.governor.waiting) == (1_400, {"sats": 5_000})
    assert w.bob.use(w.governor.collect_sats()).returned == 5_000
    assert w.bob.use(w.governor.collect()).returned == 0
    assert (w.governor.waiting, w.governor.state.holds) == ({}, {"USD": 1_400, "sats": 5_000})


def test_an_app_that_can_use_nothing_is_no_owner(w):
    with pytest.raises(InvalidInput):
        w.alice.use(w.treasury.tip(w.pool))


@pytest.mark.parametrize("other", ["TREASURY", "USD"])
def test_an_app_field_takes_only_an_app_of_its_class(w, other):
    with pytest.raises(InvalidInput):
        w.alice.deploy(Vault(usd="GOLD", gold=w.net.zkbtc, pool=other), amount=1)


def test_descriptions_are_enough_for_calls_at_any_depth(w):
    saver = w.net.app(w.saver.contract)
    w.bob.use(saver.save_and_buy(20_000, 10_000))
    assert w.bob.use(saver.unlock(1)).returned == 1
    assert w.bob.use(saver.visit(saver)).returned == 5
