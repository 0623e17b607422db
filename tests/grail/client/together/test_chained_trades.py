"""Steps that pay each other's output have one bound, and a minimum covers only those before it."""

import ast
import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail.errors import Refused
from grail.payments import steps

pytestmark = pytest.mark.devnet

LARGE = 10**8
"""It loses 9 % at each of AB, BC and CD."""

POOLS = {
    "AB": ("A", 10**9, "B", 10**9),
    "BC": ("B", 91 * 10**7, "C", 91 * 10**7),
    "CD": ("C", 83 * 10**7, "D", 83 * 10**7),
    "CA": ("C", 10**10, "A", 2 * 10**10),
    "DEAR": ("B", 10**9, "A", 3 * 10**9),
}


def open_pools(net):
    alice = net.wallet("alice")
    for name in "ABCD":
        alice.issue(10**12, name)
    for name, reserves in POOLS.items():
        alice.create_pool(*reserves, name=name)
    return net


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield open_pools(net)


@pytest.fixture
def chain(started):
    with started.undo():
        yield started


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    is_simulated = request.param == "simulation"
    return open_pools(grail.simulate()) if is_simulated else request.getfixturevalue("chain")


@pytest.fixture
def sim():
    return open_pools(grail.simulate())


def send(net, add_steps, **limits):
    with net.wallet("alice").together(**limits) as t:
        add_steps(t)
    return t.receipt.gets


def reject(net, add_steps, **limits):
    """Return the error of a block that pays nothing, and that each limit in its hint lets pass."""
    before = net.wallet("alice").balance().held()
    with pytest.raises(Refused) as caught:
        send(net, add_steps, **limits)
    assert caught.value.error_code == "unfair_price"
    assert net.wallet("alice").balance().held() == before
    hint = caught.value.hint
    minimums = ast.literal_eval(re.search(r"at_least=({.*})", hint)[1])
    slippage = int(re.search(r"slippage=(\d+)", hint)[1])
    for way_out in {"at_least": limits.get("at_least", {}) | minimums}, {"slippage": slippage}:
        with net.undo():
            assert send(net, add_steps, **limits | way_out)
    return caught.value


def swap_in_steps(t, amount=LARGE, pools=("AB", "BC", "CD")):
    for pool in pools:
        amount = t.swap(pool, pool[0], amount).amount_out
    return amount


def test_chained_swaps_have_one_bound(net):
    assert reject(net, swap_in_steps).details["token_out"] == "D"
    assert send(net, lambda t: swap_in_steps(t, LARGE // 10))["D"] > 0


@settings(max_examples=15, derandomize=True, deadline=None)
@given(st.integers(10**6, LARGE))
def test_steps_lose_what_their_path_loses(amount):
    sim = open_pools(grail.simulate())
    loss = 10_000 * sim.route("A", "D", amount, among=["AB", "BC", "CD"]).price_impact
    if loss < 999:
        assert send(sim, lambda t: swap_in_steps(t, amount))
    elif loss > 1_001:
        error = reject(sim, lambda t: swap_in_steps(t, amount))
        assert int(error.details["loss_bps"]) == pytest.approx(loss, abs=1.1)


def test_tokens_chain_the_steps_in_any_order_and_without_links(sim):
    def buy_backwards(t):
        cost = t.swap("BC", "B", buy=8 * 10**7).amount_in
        t.swap("AB", "A", buy=int(cost))

    reject(sim, buy_backwards)


def test_a_loss_counts_only_for_the_part_that_is_passed_on(sim):
    def add_steps(t):
        t.swap("AB", "A", LARGE // 100)
        t.swap("BC", "B", LARGE)

    assert send(sim, add_steps)["C"] > 0


def test_the_minimum_of_the_last_swap_covers_the_steps_before_it(sim):
    def add_steps(t):
        t.swap("CD", "C", swap_in_steps(t, pools=("AB", "BC")), min_out=7 * 10**7)

    assert send(sim, add_steps)["D"] > 7 * 10**7


def test_a_cycle_of_steps_that_gains_needs_no_limit(net):
    assert send(net, lambda t: swap_in_steps(t, pools=("AB", "BC", "CA")))["A"] > 0


def test_a_path_that_gains_is_sent_whatever_its_price_impact(net):
    route = net.route("A", "A", 2 * LARGE, among=["AB", "DEAR"])
    assert route.price_impact > 0.1
    assert not route.warning
    with net.undo():
        assert send(net, lambda t: t.swap(route)) == route.gets
    assert net.wallet("alice").swap(route).amount_out > route.amount_in


def test_the_hint_for_a_large_step_of_a_profitable_block_names_at_least(sim):
    def add_steps(t):
        t.swap("DEAR", "B", t.swap("AB", "A", 2 * LARGE).amount_out)

    with pytest.raises(Refused) as caught:
        send(sim, add_steps)
    assert "at_least=" in caught.value.hint
    assert send(sim, add_steps, at_least={"A": 1})["A"] > 0


def test_a_minimum_does_not_cover_an_unrelated_swap(net):
    def add_steps(t):
        t.swap("AB", "A", 1_000)
        t.swap("CD", "C", 10 * LARGE)

    assert reject(net, add_steps, at_least={"B": 990}).details["token_out"] == "D"


def test_a_minimum_does_not_cover_a_swap_that_spends_its_token(sim):
    def add_steps(t):
        t.swap("CD", "C", t.swap("CA", "A", 10 * LARGE).amount_out - 1)

    reject(sim, add_steps, at_least={"C": 1})


def test_a_minimum_covers_a_swap_only_if_its_output_is_passed_on(sim):
    def swap_twice(t, divisor):
        t.swap("BC", "B", t.swap("AB", "A", 10 * LARGE).amount_out // divisor)

    reject(sim, lambda t: swap_twice(t, 1_000), at_least={"C": 490_000})
    assert send(sim, lambda t: swap_twice(t, 2), at_least={"C": 19 * 10**7})


def sell(t):
    """Pay 10**9 A for 499,248,873 B."""
    t.swap("AB", "A", 10 * LARGE)


@pytest.mark.parametrize("minimum", [0, 1, 249 * 10**6])
def test_a_minimum_below_half_of_the_result_keeps_the_bound(net, minimum):
    reject(net, sell, at_least={"B": minimum})
    assert send(net, sell, at_least={"B": 250 * 10**6})


def test_a_minimum_that_a_small_swap_meets_alone_keeps_the_bound(sim):
    def add_steps(t):
        t.swap("BC", "C", 1_000)
        sell(t)

    reject(sim, add_steps, at_least={"B": 990})


def test_a_minimum_of_a_token_that_only_passes_keeps_the_bound(sim):
    reject(sim, swap_in_steps, at_least={"B": 0, "C": 0})


def test_a_maximum_payment_does_not_cover_a_sale(net):
    with pytest.raises(Refused) as caught:
        send(net, sell, at_least={"A": -10 * LARGE})
    assert caught.value.error_code == "unfair_price"
    minimum = int(re.search(r"min_out=(\d+)", caught.value.hint)[1])
    assert send(net, lambda t: t.swap("AB", "A", 10 * LARGE, min_out=minimum))


def test_only_a_close_maximum_covers_a_purchase(net):
    def buy(t):
        t.swap("AB", "A", buy=5 * LARGE)  # for a little over 10**9

    for silent_limit in {"B": 5 * LARGE}, {"A": -21 * LARGE}:
        reject(net, buy, at_least=silent_limit)
    assert send(net, buy, at_least={"A": -20 * LARGE})


def test_a_maximum_covers_the_purchases_that_it_pays_for(sim):
    def buy_backwards(t):
        cost = t.swap("BC", "B", buy=2 * LARGE).amount_in
        t.swap("AB", "A", buy=int(cost))

    reject(sim, buy_backwards, at_least={"C": 2 * LARGE})
    assert send(sim, buy_backwards, at_least={"A": -4 * LARGE})


def test_a_limit_covers_a_path_that_loses_only_if_it_asks_for_half_of_the_output(sim):
    def swap_in_cycle(t):
        t.swap(["DEAR", "AB"], "A", LARGE)  # it gets 31 % back

    with pytest.raises(Refused) as caught:
        send(sim, swap_in_cycle, at_least={"A": -LARGE})
    assert caught.value.error_code == "unfair_price"
    assert send(sim, swap_in_cycle, at_least={"A": -LARGE * 7 // 10})


def test_any_minimum_covers_a_block_that_costs_nothing(sim):
    def sell_profit(t):
        proceeds = t.swap("DEAR", "B", t.swap("AB", "A", 2 * LARGE).amount_out).amount_out
        t.swap("AB", "A", proceeds - 2 * LARGE)

    assert send(sim, sell_profit, at_least={"B": 1}).keys() == {"B"}


class Locker(grail.PooledApp):
    token: grail.Token

    def start(self, tx, amount: grail.U64):
        tx.pay_in(self.token, amount)

    @grail.action
    def withdraw(self, tx):
        tx.leave(self.token, 0)


def test_a_block_that_sells_a_withdrawal_does_not_cost_nothing(sim):
    locker = sim.wallet("alice").deploy(Locker(token="A"), amount=10 * LARGE)
    reject(sim, lambda t: t.swap("AB", "A", t.use(locker.withdraw()).gets["A"]), at_least={"B": 1})


def test_quotes_below_the_bound_count_in_the_sum(net):
    first = net.app("AB").quote("A", LARGE)
    second = net.app("BC").quote("B", first.amount_out)
    reject(net, lambda t: [t.swap(first), t.swap(second)])
    assert send(net, lambda t: t.swap(net.app("AB").quote("A", 10 * LARGE)))


def test_previews_below_the_bound_count_in_the_sum(chain):
    alice, ab, bc = chain.wallet("alice"), chain.app("AB"), chain.app("BC")
    first = ab.preview(alice, ab.swap(LARGE, a_to_b=True))
    second = bc.preview(alice, bc.swap(first.gets["B"], a_to_b=True))
    reject(chain, lambda t: [t.use(first), t.use(second)])
    assert send(chain, lambda t: t.use(ab.preview(alice, ab.swap(10 * LARGE, a_to_b=True))))


def use_in_steps(net, t):
    amount = LARGE
    for pool in "AB", "BC", "CD":
        amount = t.use(net.app(pool).swap(amount, a_to_b=True)).gets[pool[1]]


def use_unrelated(net, t):
    t.use(net.app("AB").swap(1_000, a_to_b=True))
    t.use(net.app("CD").swap(10 * LARGE, a_to_b=True))


USES = [(use_in_steps, {}), (use_unrelated, {"at_least": {"B": 990}})]


@pytest.mark.parametrize(("use", "limits"), USES)
def test_the_actions_of_exchanges_have_the_same_bound_and_only_warn_in_a_simulation(
    chain, sim, use, limits
):
    reject(chain, lambda t: use(chain, t), **limits)
    with pytest.warns(UserWarning, match="price impact") as caught:
        assert send(sim, lambda t: use(sim, t), **limits)["D"] > 0
    assert len(caught) == 1


def test_an_interrupted_block_finishes_although_a_new_one_would_be_rejected(chain, monkeypatch):
    broadcast = steps.broadcast_transaction

    async def stop_after_broadcast(*args, **kwargs):
        await broadcast(*args, **kwargs)
        raise MemoryError

    alice = chain.wallet("alice")
    before = alice.balance("A")
    with monkeypatch.context() as patch:
        patch.setattr(steps, "broadcast_transaction", stop_after_broadcast)
        with pytest.raises(MemoryError):
            send(chain, swap_in_steps, slippage="30%")
    assert send(chain, swap_in_steps)["A"] == alice.balance("A") - before == -LARGE
