"""Pools, paths and blocks follow the same rules in a simulation and on a chain."""

import pickle
import warnings
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
from grail import SATS, U64, Map, PooledApp, Token, action
from grail.apps.batch.rules import Exchange
from grail.client.exchanges.paths import build_hops, quote_path
from grail.client.exchanges.swap_order import Order
from grail.client.together.checks import OWN_OUTPUT_HINT
from grail.errors import GrailError, InsufficientFunds, InvalidInput, Refused
from grail.simulation.reading import markets


class Treasury(PooledApp):
    usd: Token
    fee: U64 = 30
    apps_may_read = True

    @action
    def pay(self, tx):
        tx.pay_in(self.usd, 100)

    @action
    def change(self, _tx, fee: U64):
        self.fee = fee


class Curve(PooledApp):
    coin: Token
    usd: Token
    trades = grail.Trades("coin", "usd", "sell")

    def start(self, tx):
        tx.pay_in(self.coin, 10**9)
        tx.pay_in(self.usd, 10**9)

    def trade(self, tx, token, amount, fee):
        other = self.usd if token == self.coin else self.coin
        kept = amount * (10_000 - fee)
        tx.pay_out(other, kept * self.holds(other) // (self.holds(token) * 10_000 + kept))
        tx.pay_in(token, amount)


class Paying(Curve):
    treasury: Treasury

    @action
    def sell(self, tx, token: Token, amount: U64):
        self.trade(tx, token, amount, 0)
        tx.call(self.treasury.pay())


class Reading(Curve):
    treasury: Treasury

    @action
    def sell(self, tx, token: Token, amount: U64):
        self.trade(tx, token, amount, self.treasury.fee)


class Bonus(Curve):
    extra: Map[U64, U64]

    @action
    def put(self, _tx, key: U64, value: U64):
        self.extra[key] = value

    @action
    def sell(self, tx, token: Token, amount: U64):
        self.trade(tx, token, amount, self.extra[1] + self.extra[2] if token == self.coin else 0)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    found = grail.simulate() if request.param == "simulation" else request.getfixturevalue("chain")
    with found.undo():
        yield found


def rich(net, *names):
    alice = net.wallet("alice")
    return alice, *(alice.issue(10**12, name).token for name in names)


def test_a_path_whose_pools_call_one_app_is_refused_and_loses_no_tokens():
    sim = grail.simulate()
    alice, gold, usd, oil = rich(sim, "GOLD", "USD", "OIL")
    treasury = alice.deploy(Treasury(usd=usd))
    pairs = [alice.deploy(Paying(coin=c, usd=usd, treasury=treasury)) for c in (gold, oil)]
    with pytest.raises(InvalidInput):
        alice.swap(pairs, gold, 10**6)
    alice.swap(pairs[0], gold, 10**6)
    held = sum(app.state.holds["USD"] for app in (treasury, *pairs))
    assert (treasury.state.holds, alice.balance().units(usd) + held) == ({"USD": 100}, 10**12)


def outcomes(net):
    alice, a, b = rich(net, "A", "B")
    bob = net.wallet("bob")
    calls = [
        lambda: alice.create_pool(a, 10**6, a, 10**6),
        lambda: alice.create_pool(a, 10, b, 10),
        lambda: alice.create_pool(a, 10**6, b, 10**6, fee=0),
        lambda: alice.create_pool(a, 10**13, b, 10**6),
        lambda: alice.create_pool(a, 2_000, b, 2_000, name="SMALL").pool.name,
        lambda: alice.create_pool(a, 10**9, b, 4 * 10**9, name="P", once="p").what,
        lambda: alice.create_pool(a, 10**9, b, 4 * 10**9, name="P", once="p").earlier,
        lambda: alice.add_liquidity("P", 10**6, 10**7).gets,
        lambda: alice.add_liquidity("P", 10**6, 10**7, min_out=5).what,
        lambda: alice.add_liquidity("P", 10**6, 10**7, min_out=10**7),
        lambda: alice.add_liquidity("P", 10**6, 10**7, deadline=5),
        lambda: alice.add_liquidity("P", 0, 0),
        lambda: alice.add_liquidity("A", 10**6, 10**6),
        lambda: alice.add_liquidity("SMALL", 10**6, 10**8),
        lambda: bob.add_liquidity("P", 10**6, 10**7),
        lambda: alice.remove_liquidity("P", 10**5).gets,
        lambda: alice.remove_liquidity("P", 10**5, min_out=(10**6, 1)),
        lambda: alice.remove_liquidity("P", 10**12),
        lambda: bob.remove_liquidity("P", 10**5),
        lambda: alice.swap("P", a, 10**6).pool_fee,
        lambda: alice.swap("P", b, 1),
        lambda: alice.swap("P", a, 10**6, deadline=5),
        lambda: alice.swap("P", a, 2 * 10**8).amount_out,
        lambda: alice.swap("SMALL", a, 10**6),
        lambda: alice.swap(["P", "P"], a, 10**6),
        lambda: [step.as_dict()["action"] for step in alice.swap("P", b, buy=500).steps],
        lambda: [net.pool("P").as_dict()[key] for key in ("shares", "price", "fee_basis_points")],
    ]
    found = []
    for call in calls:
        with warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always", UserWarning)
            try:
                result = call()
            except GrailError as error:
                result = type(error)
        found.append((result, len(warned), alice.balance().units(a), net.height))
    return found


def test_each_call_has_the_outcome_that_it_has_on_a_chain(chain):
    with chain.undo():
        assert outcomes(grail.simulate()) == outcomes(chain)


def test_an_own_order_funds_no_other_step_and_the_refusal_says_so(net):
    alice, usd, eur, gbp = rich(net, "USD", "EUR", "GBP")
    bob = net.wallet("bob")
    alice.transfer(usd, 10_000, to=bob)
    market = alice.deploy(Exchange(asset_a=usd, asset_b=eur, fee=30), a=10**7, b=10**7)
    pool = net.app(alice.create_pool(eur, 10**7, gbp, 10**7).pool)
    bob.place(market, {usd: 10_000, SATS: 500}, least=9_500)

    def passed_on():
        with bob.together() as t:
            filled = t.use(market.clear(list(market.positions)))
            t.use(pool.swap(filled.gets["EUR"], a_to_b=True))

    with pytest.raises(InsufficientFunds) as refused:
        passed_on()
    assert refused.value.hint == OWN_OUTPUT_HINT
    alice.transfer(eur, 10_000, to=bob)
    passed_on()
    assert bob.balance().units(eur) == 10_000


def test_a_view_keeps_the_apps_that_its_exchange_reads():
    sim = grail.simulate()
    alice, gold, usd = rich(sim, "GOLD", "USD")
    treasury = alice.deploy(Treasury(usd=usd))
    pair = alice.deploy(Reading(coin=gold, usd=usd, treasury=treasury))
    view, before = sim.pool(pair), sim.pool(pair).quote(gold, 10**6).amount_out
    alice.use(treasury.change(1_000))
    assert (
        view.quote(gold, 10**6).amount_out == before > sim.pool(pair).quote(gold, 10**6).amount_out
    )


@given(st.lists(st.tuples(st.integers(1, 3), st.integers(0, 900)), max_size=6), st.integers(1, 8))
def test_the_last_prices_are_those_that_the_pool_had(puts, last):
    sim = grail.simulate()
    alice, gold, usd = rich(sim, "GOLD", "USD")
    pair = alice.deploy(Bonus(coin=gold, usd=usd, extra={2: 50}))
    seen = [sim.pool(pair).price]
    for put in puts:
        alice.use(pair.put(*put))
        seen.append(sim.pool(pair).price)
    assert [each.price for each in sim.prices(pair, last=last)] == seen[-last:]
    assert sim.pool(pair).price == seen[-1]


def test_a_forks_prices_start_from_the_maps_of_its_network(chain):
    with chain.undo():
        alice, gold, usd = rich(chain, "GOLD", "USD")
        alice.deploy(Bonus(coin=gold, usd=usd, extra={2: 50}), name="PAIR")
        sim = grail.simulate(fork=chain)
    assert not sim.prices("PAIR")
    prices = []
    for key in 1, 2:
        sim.wallet("alice").use(sim.app("PAIR").put(key, 300))
        prices.append(sim.pool("PAIR").price)
    assert [point.price for point in sim.prices("PAIR")] == prices


def test_the_last_price_reads_one_row(monkeypatch):
    sim = grail.simulate()
    alice, gold, usd = rich(sim, "GOLD", "USD")
    pair, read, logged = (
        alice.deploy(Bonus(coin=gold, usd=usd, extra={2: 50})),
        [],
        markets.read_logged_call,
    )
    for key in range(20):
        alice.use(pair.put(key, 1))
    monkeypatch.setattr(markets, "read_logged_call", lambda s, at: read.append(at) or logged(s, at))
    sim.prices(pair, last=1)
    assert read == [20]


def judged(check):
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always", UserWarning)
        try:
            quote = check()
        except (Refused, InvalidInput) as error:
            return type(error)
    return quote.paid, quote.taken, len(warned)


SIZES = st.integers(1, 9).flatmap(lambda digits: st.integers(1, 10**digits))


@pytest.mark.filterwarnings("ignore:.*stay in this pool")
@given(SIZES, SIZES, SIZES, st.sampled_from([1, 30, 240, 1_000]))
def test_the_quick_check_of_a_swap_decides_as_measuring_the_price_does(a, b, units, fee):
    sim = grail.simulate()
    alice, gold, usd = rich(sim, "GOLD", "USD")
    pool = alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=fee), a=a + 10**7, b=b)
    market = markets.build_market(sim.world, sim.world.apps[pool.contract.identity])
    order = Order([pool.contract], gold, units, buying=False, bound=None)

    def measured():
        quote = quote_path(build_hops([market], gold), units)
        order.check_price(replace(quote, has_cheap_round_trip=False))
        return quote

    assert judged(lambda: order.quote([market], sim.height)) == judged(measured)


def test_a_swaps_receipt_keeps_its_values_in_a_pickle_and_a_repeat():
    sim = grail.simulate()
    alice, gold, usd = rich(sim, "GOLD", "USD")
    pool = alice.create_pool(gold, 10**9, usd, 10**9).pool
    first, again = (alice.swap(pool, gold, 10**6, once="key") for _ in range(2))
    alice.swap(pool, usd, 10**7)
    for each in (again, first, pickle.loads(pickle.dumps(first))):
        assert (each.gets, each.pool_fee) == ({"GOLD": -(10**6), "USD": 996_006}, 3_000)
        assert "996,006" in each._repr_html_()
        assert each.steps[0].earlier == each.earlier == (each is again)
