"""The bound on price impact holds for the trades that an app makes with its user's money."""

import ast
import re
from contextlib import nullcontext
from typing import NamedTuple

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from scenarios.page_world import Served

import grail
from grail import U64, Call, Owner, Token, action
from grail.errors import Refused

pytestmark = pytest.mark.devnet

DEPTH = 10**9
THIN = 10**5
SMALL = 10**6
MEDIUM = 7 * 10**7
"""It loses between 6 and 7 % at each pool."""
LARGE = 10**9
"""It loses half."""


class Deposit(NamedTuple):
    owner: Owner
    units: U64


class Router(grail.PooledApp):
    """Sells A for B at `first`, and B for C at `second`."""

    a: Token
    b: Token
    c: Token
    first: grail.Exchange
    second: grail.Pool
    deposits: grail.Map[U64, Deposit] = grail.Map(capacity=3, removes=True)
    members: grail.Set[Owner] = grail.Set(capacity=3, removes=True)

    class Box(grail.Guarded):
        owner: Owner

    def _sell(self, tx: Call, amount: U64) -> U64:
        return tx.swap(self.first, self.a, amount, get=self.b, min_out=1)

    @action
    def sell(self, tx: Call, amount: U64):
        tx.pay_in(self.a, amount)
        tx.pay_out(self.b, self._sell(tx, amount))

    @action
    def sell_on(self, tx: Call, amount: U64):
        tx.pay_in(self.a, amount)
        tx.call(self.second.swap(self._sell(tx, amount), a_to_b=True))
        tx.leave(self.c, 0)

    @action
    def buy(self, tx: Call, wanted: U64):
        cost = wanted * DEPTH // (DEPTH - wanted) * 101 // 100
        tx.pay_in(self.a, cost)
        self._sell(tx, cost)
        tx.pay_out(self.b, wanted)

    @action
    def save(self, tx: Call, amount: U64):
        tx.pay_in(self.a, amount)
        tx.open(self.Box(owner=tx.sender), {self.b: self._sell(tx, amount)})

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.a, amount)
        self.deposits[1] = Deposit(tx.sender, amount)

    @action
    def close_deposit(self, tx: Call):
        """Its owner leaves, or anybody else liquidates it."""
        tx.pay_out(self.b, self._sell(tx, self.deposits[1].units))
        del self.deposits[1]

    @action
    def join(self, tx: Call):
        tx.pay_in(self.a, LARGE)
        self.members.add(tx.sender)

    @action
    def resign(self, tx: Call, member: Owner):
        """A member leaves, or anybody else removes them."""
        self.members.remove(member)
        tx.pay_out(self.b, self._sell(tx, LARGE))

    @action
    def buy_shares(self, tx: Call, shares: U64, budget: U64):
        tx.pay_in(self.a, budget)
        tx.pay_out(self.b, self._sell(tx, budget) - shares)
        tx.mint(shares)

    @action
    def repay(self, tx: Call, box: Box):
        """Its owner, or a liquidator, gets the box for a debt."""
        tx.pay_in(self.c, SMALL)
        tx.close(box)

    @action
    def close_box(self, tx: Call, box: Box):
        """Its owner leaves, or anybody else liquidates it."""
        tx.call(self.second.swap(box.holds(self.b), a_to_b=True))
        tx.close(box)
        tx.leave(self.c, 0)


def open_router(net):
    alice = net.wallet("alice")
    net.wallet("bob")
    for name in "ABC":
        alice.issue(10**12, name)
    for name in "AB", "BC":
        alice.create_pool(name[0], DEPTH, name[1], DEPTH, name=name)
    router = Router(a="A", b="B", c="C", first=net.app("AB"), second=net.app("BC"))
    return alice.deploy(router, name="ROUTER")


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net, open_router(net)


@pytest.fixture
def chain(started):
    net, _ = started
    with net.undo():
        yield net


@pytest.fixture
def router(started):
    return started[1]


@pytest.fixture
def alice(chain):
    return chain.wallet("alice")


def reject(wallet, send, *args, **options):
    """Return the error of a call that has paid nothing."""
    before = wallet.balance().held()
    with pytest.raises(Refused) as caught:
        send(*args, **options)
    assert caught.value.error_code == "unfair_price"
    assert wallet.balance().held() == before
    return caught.value


def read_slippage(hint):
    return int(re.search(r"slippage\W+(\d+)", hint)[1])


def read_minimums(hint):
    return ast.literal_eval(re.search(r"{.*}", hint)[0])


def use_in_block(wallet, *calls, **limits):
    with wallet.together(**limits) as t:
        for call in calls:
            t.use(call)
    return t.receipt


def follow_both_hints(net, app, make_call):
    """Check that a call is rejected, and that its preview and its hint's slippage send it."""
    alice = net.wallet("alice")
    error = reject(alice, alice.use, make_call())
    slippage = read_slippage(error.hint)
    reject(alice, alice.use, make_call(), slippage=slippage - 1)
    with net.undo():
        assert alice.use(make_call(), slippage=slippage).called
    preview = app.preview(alice, make_call())
    assert f"{slippage / 100:.2f} %" in preview.warning
    assert alice.use(preview).called
    return error


@pytest.mark.parametrize("name", ["sell", "save"])
@pytest.mark.parametrize("has_class", [True, False])
def test_a_trade_through_an_app_has_the_bound_of_the_same_trade_at_its_pool(
    chain, router, alice, name, has_class
):
    app = router if has_class else chain.app(router.contract)
    direct = reject(alice, alice.use, chain.app("AB").swap(LARGE, a_to_b=True))
    with chain.undo():
        alice.use(app.action(name)(MEDIUM))
    error = follow_both_hints(chain, app, lambda: app.action(name)(LARGE))
    assert error.details == direct.details


def test_the_hops_of_one_call_have_one_bound(chain, router, alice):
    with chain.undo():
        alice.use(router.sell_on(MEDIUM // 2))
    error = follow_both_hints(chain, router, lambda: router.sell_on(MEDIUM))
    assert error.details["token_out"] == "C"


@pytest.mark.parametrize("position", ["coin", "entry", "member"])
def test_an_exit_has_the_bound_but_a_liquidation_does_not(chain, router, alice, position):
    if position == "coin":
        [box] = alice.use(router.save(LARGE), slippage="60%").opened
        name, arguments = "close_box", [box]
    elif position == "member":
        alice.use(router.join())
        name, arguments = "resign", [alice]
    else:
        alice.use(router.deposit(LARGE))
        name, arguments = "close_deposit", []

    with chain.undo():
        assert chain.wallet("bob").use(router.action(name)(*arguments)).called
    follow_both_hints(chain, router, lambda: router.action(name)(*arguments))


def test_a_keeper_is_exempt_only_in_its_rounds(router, alice):
    receipts = []
    with alice.keep() as keeper:
        reject(alice, alice.use, router.sell(LARGE))

        @keeper.on_block
        def sell():
            if not receipts:
                receipts.append(alice.use(router.sell(LARGE)))

        keeper.step()
    assert receipts[0].gets["A"] == -LARGE


@pytest.mark.parametrize(("name", "limits"), [("save", {}), ("sell", {"at_least": {"B": 1}})])
def test_a_step_through_an_app_has_the_bound(chain, router, alice, name, limits):
    call = router.action(name)
    error = reject(alice, use_in_block, alice, call(LARGE), **limits)
    ways_out = [{"slippage": read_slippage(error.hint)}]
    if name == "sell":
        ways_out.append({"at_least": read_minimums(error.hint)})
    else:  # no limit can count what goes into a coin
        assert "at_least" not in error.hint
    for way_out in ways_out:
        with chain.undo():
            assert use_in_block(alice, call(LARGE), **way_out).gets["A"] == -LARGE
    assert use_in_block(alice, router.preview(alice, call(LARGE))).gets["A"] == -LARGE


def test_splitting_a_trade_into_steps_does_not_evade_the_bound(router, alice):
    reject(alice, use_in_block, alice, router.save(MEDIUM), router.save(MEDIUM))
    assert use_in_block(alice, router.save(MEDIUM // 2), router.save(MEDIUM // 2))


def test_a_maximum_payment_covers_a_purchase_through_an_app_but_no_sale(router, alice):
    maximum = {"A": -LARGE * 11 // 10}
    reject(alice, use_in_block, alice, router.sell(LARGE), at_least=maximum)
    reject(alice, use_in_block, alice, router.buy(DEPTH // 2), at_least={"B": DEPTH // 2})
    assert use_in_block(alice, router.buy(DEPTH // 2), at_least=maximum).gets["B"] == DEPTH // 2


def test_a_minimum_of_one_output_does_not_cover_a_steps_other_outputs(router, alice):
    call = router.buy_shares(SMALL, budget=LARGE)
    error = reject(alice, use_in_block, alice, call, at_least={"ROUTER": SMALL})
    assert use_in_block(alice, call, at_least=read_minimums(error.hint)).gets["A"] == -LARGE


@pytest.mark.parametrize("is_simulated", [True, False])
def test_selling_ones_own_collateral_is_no_arbitrage_but_a_liquidation_is(
    chain, router, is_simulated
):
    net = grail.simulate() if is_simulated else chain
    app = open_router(net) if is_simulated else router
    alice = net.wallet("alice")
    [box] = alice.use(app.save(LARGE), slippage="60%").opened

    def repay_from_collateral(wallet, minimums):
        with wallet.together(at_least=minimums) as t:
            t.swap("BC", "B", t.use(app.repay(box)).gets["B"])
        return t.receipt.gets["C"]

    with net.undo():
        profit = repay_from_collateral(net.wallet("bob"), {"C": 0})
    error = reject(alice, repay_from_collateral, alice, {"C": 0})
    assert repay_from_collateral(alice, read_minimums(error.hint)) == profit


def test_the_shell_has_both_ways_out(chain, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(chain))
    words = "app", "use", "ROUTER", "save", str(LARGE), "-w", "alice"
    rejected = shell(*words)
    assert rejected.returncode == 3
    with chain.undo():
        assert told(*words, "--slippage", str(read_slippage(rejected.stderr)))["txid"]
    assert shell(*words, "--preview", "--yes").returncode == 0
    assert len(chain.app("ROUTER").positions) == 1


def test_the_api_takes_the_hints_slippage_and_a_card_asks_for_consent(chain):
    wish = {"wallet": "alice", "arguments": {"amount": str(LARGE)}}
    path = "apps/ROUTER/use/save"
    with Served(chain) as served:
        error = served.post(path, 409, **wish)
        assert error["error_code"] == "unfair_price"
        with chain.undo():
            assert served.post(path, **wish, slippage=read_slippage(error["hint"]))["txid"]
        card = served.post(f"card/{path}", **wish)
        assert "loss" in card["consent"]
        assert served.post(path, **wish | card["terms"])["txid"]


def test_a_simulation_warns_of_the_same_loss_and_sends_the_call(router, alice):
    sim = grail.simulate()
    simulated = open_router(sim)
    sender = sim.wallet("alice")
    for name, amount in ("sell", LARGE), ("save", LARGE), ("sell_on", MEDIUM):
        slippage = read_slippage(reject(alice, alice.use, router.action(name)(amount)).hint)
        call = simulated.action(name)
        for send in sender.use, lambda step, **limits: use_in_block(sender, step, **limits):
            with sim.undo():
                with pytest.warns(UserWarning, match=f"{slippage / 100:.2f} %") as caught:
                    assert send(call(amount)).gets["A"] == -amount
                assert len(caught) == 1
            with sim.undo():
                send(call(amount), slippage=slippage)


def test_a_simulation_does_not_warn_a_liquidator_or_a_keeper():
    sim = grail.simulate()
    router = open_router(sim)
    alice = sim.wallet("alice")
    alice.use(router.deposit(LARGE))
    with sim.undo():
        assert sim.wallet("bob").use(router.close_deposit()).gets["B"] > 0

    with alice.keep() as keeper:
        with sim.undo(), pytest.warns(UserWarning, match="this trade is large"):
            alice.use(router.close_deposit())
        keeper.on_block(lambda: router.state.deposits and alice.use(router.close_deposit()))
        keeper.step()
    assert not router.state.deposits


class Ledge(grail.PooledApp):
    """Pays one for one for the first `THIN` units of a trade, and half of that behind them."""

    a: Token
    b: Token
    sales: grail.Map[U64, U64] = grail.Map(capacity=3)
    trades = grail.Trades("a", "b", "sell_a", "sell_b")

    def start(self, tx: Call, depth: U64):
        tx.pay_in(self.a, depth)
        tx.pay_in(self.b, depth)

    def _sell(self, tx, sold, bought, amount):
        self.sales[0] += 1
        tx.pay_in(sold, amount)
        tx.pay_out(bought, (amount + min(amount, THIN)) // 2)

    @action
    def sell_a(self, tx: Call, amount: U64):
        self._sell(tx, self.a, self.b, amount)

    @action
    def sell_b(self, tx: Call, amount: U64):
        self._sell(tx, self.b, self.a, amount)


def test_a_gap_behind_thin_liquidity_does_not_hide_the_loss(alice):
    ledge = alice.deploy(Ledge(a="A", b="B"), depth=DEPTH)
    assert alice.use(ledge.sell_a(THIN)).gets["B"] == THIN

    error = reject(alice, alice.use, ledge.sell_a(DEPTH))
    assert alice.use(ledge.sell_a(DEPTH), slippage=read_slippage(error.hint))
