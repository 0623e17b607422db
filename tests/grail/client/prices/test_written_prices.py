"""A number that declares a `PriceOf` is read and shown as a price, wherever users meet it."""

import pickle
from contextlib import nullcontext
from typing import Annotated, NamedTuple

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from scenarios.page_world import Served

import grail
from grail import U64, Map, Owner, PriceOf, Token, action
from grail.errors import InvalidInput

Strike = Annotated[U64, PriceOf("eth", "usd")]

DOLLAR = 10**5
"""1 USD per ETH: 10^8 units of ETH, which has 9 decimals, in units of USD, which has 6."""


class Band(NamedTuple):
    low: Strike
    blocks: U64


class Calls(grail.PooledApp):
    eth: Token
    usd: Token
    key: grail.PublicKey
    cap: Strike
    stops: Map[Owner, Strike]
    last: Strike = 0

    class Option(grail.Guarded):
        owner: Owner
        strike: Strike

    class Order(grail.Escrow):
        stop: Strike

    @action
    def write(self, tx, strike: Strike = 1_500 * DOLLAR):
        tx.require(strike <= self.cap, "too high")
        tx.open(self.Option(owner=tx.sender, strike=strike), {self.eth: 1})

    @action
    def nested(self, _tx, band: Band, stop: Strike | None):
        self.last = band.low + (stop or 0)

    @action
    def ladder(self, _tx, steps: Annotated[list[Strike], grail.Length(1, 2)]):
        self.last = sum(steps)

    @action
    def rows(self, _tx, rows: Annotated[list[tuple[U64, Strike]], grail.Length(1, 1)]):
        self.last = sum(count * price for count, price in rows)

    @action
    def accept(self, _tx, band: grail.Signed[Band]):
        band.require_signed(self.key)
        self.last = band.low

    @action
    def fill(self, _tx, order: Order):
        self.last = order.stop

    @action
    def count(self, _tx, number: U64):
        self.last = number


def set_up(net):
    alice = net.wallet("alice")
    alice.issue("1000 USD", "USD", decimals=6)
    alice.issue("10 ETH", "ETH", decimals=9)
    stops = {"alice": "1200 USD"}
    key = alice.public_key(Calls)
    alice.deploy(Calls, eth="ETH", usd="USD", key=key, cap="3000 USD", stops=stops, name="CALLS")
    return net


@pytest.fixture(scope="module")
def first_sim():
    return set_up(grail.simulate())


@pytest.fixture
def sim(first_sim):
    return first_sim.copy()


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(set_up(net)) as served:
        yield served


def test_each_spelling_stores_the_same_price_also_when_it_is_repeated(sim):
    alice, app = sim.wallet("alice"), sim.app("CALLS")
    spellings = "1900 USD", "1,900.00 USD per ETH", 1_900 * DOLLAR, f"{1_900 * DOLLAR} units"
    strikes = {alice.use(app.write(text)).opened[0].strike for text in spellings * 2}
    assert strikes == {1_900 * DOLLAR}


def test_a_price_is_read_inside_any_value(sim):
    alice, app = sim.wallet("alice"), sim.app("CALLS")
    assert (app.state.cap, app.state.stops[alice]) == (3_000 * DOLLAR, 1_200 * DOLLAR)
    alice.place(app, {"ETH": 1}, stop="6 USD")
    calls = (
        app.nested(Band("1 USD", 5), None),
        app.nested({"low": "1 USD per ETH", "blocks": 5}, "1 USD"),
        app.ladder(["1 USD", "2 USD per ETH"]),
        app.rows([(2, "2 USD")]),
        app.accept(alice.sign(app, Band("5 USD", 1))),
        app.fill(app.positions[0]),
    )
    for dollars, call in enumerate(calls, 1):
        alice.use(call)
        assert app.state.last == dollars * DOLLAR
    sim.set(app, cap="7 USD", stops={alice: "8 USD per ETH"})
    assert (app.state.cap, app.state.stops[alice]) == (7 * DOLLAR, 8 * DOLLAR)


@pytest.mark.parametrize("text", ["0.0005 ETH per USD", "1 ETH", "1,900 USD", "1.000001 USD"])
def test_a_wrong_or_inexact_price_is_rejected(sim, text):
    with pytest.raises(InvalidInput, match="strike"):
        sim.wallet("alice").use(sim.app("CALLS").write(text))


def test_no_price_is_read_as_an_amount_or_by_an_undeclared_number(sim, tmp_path):
    alice, app = sim.wallet("alice"), sim.app("CALLS")
    (file := tmp_path / "steps.csv").write_text("1900 USD\n")
    with pytest.raises(InvalidInput) as caught:
        alice.use(app.ladder(file))
    assert str(1_900 * DOLLAR) in caught.value.hint
    with pytest.raises(InvalidInput) as caught:
        alice.use(app.count("1900 USD per ETH"))
    assert "PriceOf" in caught.value.hint


def test_displays_show_the_price_and_data_stays_raw(sim):
    alice, app = sim.wallet("alice"), sim.app("CALLS")
    receipt = alice.use(app.write("1900 USD"))
    [coin] = app.positions
    for result in receipt, app.positions, pickle.loads(pickle.dumps(coin)), app.metrics(alice):
        assert "1,900.00 USD per ETH" in str(result)
    assert "1,900.00 USD per ETH" in coin._repr_html_()
    assert coin.fields["strike"] == 1_900 * DOLLAR
    with pytest.raises(grail.GrailError, match="too high") as caught:
        alice.use(app.write("3001 USD"))
    assert "3,001.00 USD per ETH" in caught.value.hint
    assert "3,000.00 USD per ETH" in caught.value.hint


def test_the_shell_and_the_web_ui_read_a_price_without_the_class(served, monkeypatch):
    net = served.net.connect()
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    told("app", "use", "CALLS", "write", "1 USD per ETH", "-w", "alice")
    form = {"wallet": "alice", "require_units": True}
    served.post("apps/CALLS/use/write", arguments={"strike": "2 USD per ETH"}, **form)
    served.post("apps/CALLS/use/write", arguments={"strike": "3 USD"}, **form)
    error = served.post("apps/CALLS/use/write", 400, arguments={"strike": "4"}, **form)
    assert '"4 USD per ETH"' in error["message"]
    assert [coin.strike for coin in net.app("CALLS").positions] == [DOLLAR, 2 * DOLLAR, 3 * DOLLAR]
    assert "3.00 USD per ETH" in shell("app", "show", "CALLS").stdout
    page = served.http.get("../apps/CALLS").text
    assert 'value="1,500.00"' in page
    assert '<span class="symbol">USD per ETH</span>' in page


def test_a_field_with_wrong_names_is_rejected(sim):
    class Typo(grail.PooledApp):
        usd: Token
        last: Annotated[U64, PriceOf("eth", "usd")] = 0

        @action
        def touch(self, _tx):
            self.last += 1

    with pytest.raises(InvalidInput, match="PriceOf"):
        sim.wallet("alice").deploy(Typo(usd="USD"))


SharePrice = Annotated[U64, PriceOf("own_token", "usd")]


class Sale(grail.PooledApp):
    usd: Token
    price: SharePrice
    rate: Annotated[U64, PriceOf("sats", "own_token")]
    discounts: Map[Owner, SharePrice]

    @action
    def reprice(self, _tx, price: SharePrice):
        self.price = price


def deploy_sale(net, **changes):
    values = {"usd": "USD", "price": "2 USD", "rate": 1, "discounts": {"alice": "1 USD"}}
    return net.wallet("alice").deploy(Sale, **values | changes)


@pytest.mark.parametrize("decimals", [0, 6, 8])
def test_a_deploy_reads_a_price_of_its_own_token_as_a_later_call_does(sim, decimals):
    alice = sim.wallet("alice")
    sale = deploy_sale(sim, decimals=decimals)
    dollar = 10 ** (6 + 8 - decimals)
    assert (sale.state.price, sale.state.discounts[alice]) == (2 * dollar, dollar)
    alice.use(sale.reprice("3 USD"))
    assert sale.state.price == 3 * dollar


def test_a_deploys_price_may_name_the_new_token_also_when_it_is_repeated(sim, served):
    prices = {"price": "2 USD per SALE", "rate": "5 SALE per BTC"}
    for net in (sim, served.net) * 2:
        state = deploy_sale(net, name="SALE", decimals=8, once="sale", **prices).state
        assert (state.price, state.rate) == (2 * 10**6, 5 * 10**8)


@pytest.mark.parametrize("price", ["2 ETH", "2 USD per ETH"])
def test_a_deploy_rejects_a_price_of_another_pair_and_leaves_its_name_free(sim, price):
    with pytest.raises(InvalidInput, match="USD per SALE"):
        deploy_sale(sim, name="SALE", price=price)
    assert deploy_sale(sim, name="SALE", decimals=8).state.price == 2 * 10**6
