"""An amount such as "1.5 USD" pays its own token or nothing, on chains and in simulations."""

import pickle
from contextlib import nullcontext
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from typing import Annotated, NamedTuple

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from hypothesis import given, settings
from hypothesis import strategies as st
from scenarios.page_world import Served

import grail
from grail import U64, AmountOf, Map, Owner, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.display.amounts import BTC, Denomination
from grail.errors import InvalidInput
from grail.wallet.amount_reader import parse_price

Dollars = Annotated[U64, AmountOf("usd")]
Blocks = Annotated[U64, AmountOf(None)]


@dataclass
class Terms:
    token: Token
    amount: Annotated[U64, AmountOf("token")]
    blocks: Blocks


class Cheque(NamedTuple):
    amount: Dollars


def make_desk(dollars=U64, blocks_type=U64, sats_type=U64):
    class Desk(grail.PooledApp):
        usd: Token
        eth: Token
        stock: dollars

        class Order(grail.Escrow):
            floor: dollars

        def start(self, tx):
            tx.pay_in(self.usd, self.stock + 1)

        def double(self, amount: dollars) -> U64:
            return 2 * amount

        @action
        def put(self, tx, amount: dollars, blocks: blocks_type = 1):
            tx.require(blocks > 0)
            tx.pay_in(self.usd, amount + 7)

        @action
        def bid(self, tx, amount: U64):
            tx.pay_in(self.usd, 2 * amount)
            tx.mint(5_000)

        @action
        def tip(self, tx, sats: sats_type):
            tx.pay_in(grail.SATS, sats)

        @action
        def fill(self, tx, order: Order):
            tx.require(order.floor > 0)

    return Desk


Undeclared = make_desk()
Declared = make_desk(Dollars, Blocks, Annotated[U64, AmountOf("sats")])


class Nested(grail.PooledApp):
    usd: Token
    eth: Token
    key: grail.PublicKey
    credit: Map[Owner, Dollars]
    cap: Dollars = 0

    @action
    def offer(self, _tx, terms: Terms, limit: Dollars | None):
        self.cap = terms.amount + (limit or 0)

    @action
    def offers(self, _tx, terms: Annotated[list[Terms], grail.Length(1, 2)]):
        self.cap = sum(item.amount for item in terms)

    @action
    def rows(self, _tx, rows: Annotated[list[tuple[Blocks, Dollars]], grail.Length(1, 2)]):
        self.cap = sum(blocks + amount for blocks, amount in rows)

    @action
    def cash(self, tx, cheque: grail.Signed[Cheque]):
        cheque.require_signed(self.key)
        self.cap = cheque.amount + self.credit[tx.sender]


class Shop(grail.PooledApp):
    usd: Token
    eth: Token
    price: U64
    first_price = "price", "eth", "usd"

    def start(self, tx, supply: Annotated[U64, AmountOf("own_token")]):
        tx.pay_in(self.eth, 10**9)
        tx.mint(supply)

    @action
    def both(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.pay_in(self.eth, amount)

    @action
    def buy(self, tx, dollars: U64):
        tx.pay_in(self.usd, dollars + dollars // 100)
        tx.pay_out(self.eth, dollars // 2)

    @action
    def put(self, tx, token: Token, amount: Annotated[U64, AmountOf("token")]):
        tx.pay_in(token, amount)


def deploy_shop(net, price="2000 USD per ETH"):
    shop = Shop(usd="USD", eth="ETH", price=price)
    return net.wallet("alice").deploy(shop, supply="1.5 SHOP", name="SHOP", decimals=3)


def set_up(net):
    alice = net.wallet("alice")
    net.wallet("bob")
    alice.issue("10_000_000 USD", "USD", decimals=6)
    alice.issue("10_000 ETH", "ETH", decimals=9)
    alice.create_pool("ETH", "100 ETH", "USD", "200_000 USD", name="POOL")
    return net


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(set_up(net)) as served:
        yield served


@pytest.fixture
def chain(served, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(served.net))
    with served.net.undo():
        yield served.net


@pytest.fixture(scope="module")
def first_sim():
    return set_up(grail.simulate())


@pytest.fixture
def sim(first_sim):
    return first_sim.copy()


@pytest.fixture(params=["sim", "chain"])
def net(request):
    return request.getfixturevalue(request.param)


def assert_rejected(wallet, *calls):
    before = wallet.balance().held()
    for call in calls:
        with pytest.raises(InvalidInput):
            call()
    assert wallet.balance().held() == before


def deploy_desk(net, app, stock="2 USD", **options):
    return net.wallet("alice").deploy(
        app(usd="USD", eth="ETH", stock=stock), name="DESK", **options
    )


def test_a_wallets_calls_take_only_their_own_token(net):
    alice = net.wallet("alice")
    alice.transfer("USD", "1_000.5 USD", "bob", once="rent")
    alice.transfer("USD", 1_000_500_000, "bob", once="rent")
    assert net.wallet("bob").balance()["USD"] == 1_000_500_000
    assert alice.swap("POOL", "USD", "100 USD", min_out="0.049 ETH").amount_in == 10**8
    assert net.pool("POOL").quote("USD", buy="0.1 ETH").amount_out >= 10**8
    assert_rejected(
        alice,
        lambda: alice.transfer("USD", "1 ETH", "bob"),
        lambda: alice.pay("50,000 sats of zkBTC", "bob"),
        lambda: alice.deposit("0.01 BTC of zkBTC"),
        lambda: alice.issue("5 USD", "CHF"),
        lambda: alice.swap("POOL", "ETH", "100 USD"),
        lambda: alice.swap("POOL", "USD", "100 USD", min_out="1 USD"),
        lambda: alice.swap("POOL", "USD", "100 USD", min_out="1 sats"),
        lambda: alice.swap("POOL", "USD", buy="0.1 ETH", max_in="1 ETH"),
        lambda: alice.add_liquidity("POOL", "2000 USD", "1 USD"),
        lambda: alice.remove_liquidity("POOL", "100 USD"),
        lambda: alice.use(net.app("POOL").swap("100 USD", True)),
        lambda: alice.together(at_least={"USD": "1 ETH"}),
        lambda: net.route("ETH", "USD", "100 USD"),
    )


@pytest.mark.parametrize("app", [Undeclared, Declared], ids=["undeclared", "declared"])
def test_an_amount_never_pays_another_token(net, app):
    alice = net.wallet("alice")
    desk = deploy_desk(net, app)
    assert alice.use(desk.put("1.5 USD")).gets == {"USD": -1_500_007}
    assert alice.use(desk.tip("0.0001 BTC")).gets == {"sats": -10_000}
    assert_rejected(
        alice,
        lambda: alice.use(desk.put("1 ETH")),
        lambda: desk.preview(alice, desk.put("1 ETH")),
        lambda: alice.use(desk.tip("0.0001 BTC of zkBTC")),
        lambda: deploy_desk(net, app, "2 ETH"),
    )
    with pytest.warns(UserWarning, match="2,000.00 USD"):
        desk.preview(alice, desk.bid("1 ETH"))


def test_a_declaration_checks_what_moves_nothing(net):
    alice = net.wallet("alice")
    desk = deploy_desk(net, Declared)
    assert desk.double("1 USD") == 2 * 10**6
    alice.place(desk, {"ETH": "1 ETH"}, floor="4 USD")
    assert desk.positions[0].floor == 4 * 10**6
    assert_rejected(
        alice,
        lambda: desk.double("1 ETH"),
        lambda: alice.use(desk.put(1, "144 USD")),
        lambda: alice.place(desk, {"ETH": "1 ETH"}, floor="4 ETH"),
        lambda: alice.place(desk, {"ETH": "1 USD"}, floor=1),
    )


def test_a_declaration_keeps_the_id():
    assert describe(Declared).compiled.vk == describe(Undeclared).compiled.vk


def test_a_declaration_must_name_a_token(sim):
    for name in ("usdc", "stock"):
        with pytest.raises(InvalidInput, match=rf"test_written_amounts.py:\d+.*{name}"):
            deploy_desk(sim, make_desk(blocks_type=Annotated[U64, AmountOf(name)]), 1)


def test_declarations_hold_inside_records_lists_maps_and_messages(sim):
    fields = {"usd": "USD", "eth": "ETH", "key": sim.wallet("alice").public_key(Nested)}
    sim.wallet("alice").deploy(Nested(**fields, credit={"alice": "1 USD"}), name="N")
    sim = pickle.loads(pickle.dumps(sim))
    alice, app = sim.wallet("alice"), sim.app("N")
    for call, cap in [
        (app.offer(Terms("ETH", "1 ETH", 3), "1 USD"), 10**9 + 10**6),
        (app.offers([Terms("ETH", "1 ETH", 3), Terms("USD", "2 USD", 3)]), 10**9 + 2 * 10**6),
        (app.rows([(5, "3 USD")]), 3 * 10**6 + 5),
        (app.cash(alice.sign(app, Cheque("4 USD"))), 5 * 10**6),
    ]:
        alice.use(call)
        assert app.state.cap == cap
    assert_rejected(
        alice,
        lambda: alice.use(app.offer(Terms("ETH", "1 USD", 3), None)),
        lambda: alice.use(app.offer(Terms("ETH", 1, "3 ETH"), None)),
        lambda: alice.use(app.offer(Terms("ETH", 1, 3), "1 ETH")),
        lambda: alice.use(app.offers([Terms("ETH", "1 ETH", 3), Terms("USD", "2 ETH", 3)])),
        lambda: alice.use(app.rows([(5, "3 ETH")])),
        lambda: alice.sign(app, Cheque("4 ETH")),
        lambda: sim.set(app, cap="1 ETH"),
        lambda: alice.deploy(Nested(**fields, credit={"alice": "1 ETH", "bob": "1 USD"})),
    )


def test_forms_and_commands_check_declarations_without_the_class(chain, served):
    def preview(status, **arguments):
        form = {"wallet": "alice", "require_units": True, "arguments": arguments}
        return served.post("apps/DESK/preview/put", status, **form)

    deploy_desk(chain, Declared)
    assert preview(200, amount="1 USD", blocks="144")["gets"] == {"USD": "-1000007"}
    preview(400, amount="1 USD", blocks="144 USD")
    assert "ETH" not in preview(400, amount="1")["message"]
    assert shell("app", "use", "DESK", "put", "1 ETH", "-w", "alice").returncode == 2
    with pytest.raises(InvalidInput):
        chain.app("DESK").double("1 ETH")


def test_a_form_or_a_command_never_pays_another_token(chain, served):
    def put(status, amount):
        form = {"wallet": "alice", "require_units": True, "arguments": {"amount": amount}}
        return served.post("apps/DESK/use/put", status, **form)

    deploy_desk(chain, Undeclared)
    assert shell("app", "use", "DESK", "put", "1 ETH", "-w", "alice").returncode == 2
    [units] = put(400, "1 ETH")["hint"].split('"')[1::2]
    assert put(200, units)["gets"] == {"USD": "-1000000007"}


def test_every_amount_of_bitcoin_takes_the_same_forms(chain, served):
    served.post("pay", 400, wallet="alice", to="bob", amount="50,000 sats of zkBTC")
    served.post("deposit", wallet="alice", sats="0.01 BTC")
    told("deposit", "0.02 BTC", "-w", "alice")
    assert sorted(d.sats for d in chain.wallet("alice").deposits()) == [10**6, 2 * 10**6]
    for text in ("0.1", "0.1 zkBTC"):
        hint = served.get("quote", 400, give="zkBTC", get="USD", amount=text)["hint"]
        suggestions = [*map(chain.parse_units, hint.split('"')[1::2])]
        assert suggestions == [10**7] or hint.endswith(f"write {10**7}")


def test_an_amount_of_zkbtc_without_a_unit_is_told_both_units():
    with pytest.raises(InvalidInput, match="two meanings") as caught:
        grail.simulate().parse_units("0.1 zkBTC")
    assert "in BTC or in sats" in caught.value.hint


def test_shares_keep_the_decimals_of_their_deploy(net):
    alice = net.wallet("alice")
    desk = deploy_desk(net, Declared, decimals=2, once="k")
    assert "50.00 DESK" in str(alice.use(desk.bid(1)))
    assert deploy_desk(net, Declared, decimals=2, once="k").contract == desk.contract
    assert_rejected(
        alice,
        lambda: deploy_desk(net, Declared, decimals=3, once="k"),
        lambda: deploy_desk(net, Declared, once="k"),
    )
    assert net.connect().parse_units("2.5 DESK") == 250


def test_an_oracle_signs_the_price_of_a_whole_token(net):
    app, oracle, eth = net.app("POOL"), grail.Oracle(), net.token("ETH")
    assert oracle.sign(app, "2000.5 USD", of=eth) == oracle.sign(app, 200_050_000, of=eth)
    assert oracle.sign(app, "65000 USD per BTC").value == 65_000 * 10**6
    for text, of in (
        ("2 USD/ETH", None),
        ("2 USD", "ETH"),
        ("2000 USD", None),
        ("2 USD per BTC", eth),
        ("2.000001 USD per ETH", None),
    ):
        with pytest.raises(InvalidInput):
            oracle.sign(app, text, of=of)


def test_a_price_names_the_apps_tokens(net):
    alice, oracle, shop = net.wallet("alice"), grail.Oracle(), deploy_shop(net)
    assert (shop.state.price, shop.state.shares) == (2 * 10**8, 1_500)
    assert_rejected(
        alice,
        lambda: deploy_shop(net, "2000 ETH"),
        lambda: oracle.sign(net.app("SHOP"), "0.0005 ETH per USD"),
    )
    with pytest.warns(UserWarning, match="SHOP"):
        oracle.sign(net.app("POOL"), "2000 SHOP per ETH")


def test_a_command_reads_a_first_price_as_python_does(chain, monkeypatch):
    monkeypatch.setattr("grail.commands.app.load_app_class", lambda _: Shop)
    words = "app", "deploy", "Shop", "usd=USD", "eth=ETH", "supply=5", "--name", "S", "-w", "alice"
    assert shell(*words, "price=2000 ETH").returncode == 2
    told(*words, "price=2000 USD per ETH", "--decimals", "2")
    assert (chain.app("S").state.price, chain.decimals("S")) == (2 * 10**8, 2)


def test_a_fee_does_not_hide_that_an_amount_pays_another_token(net):
    alice, shop = net.wallet("alice"), deploy_shop(net)
    with pytest.raises(InvalidInput, match=r"101\.00 USD") as rejected:
        alice.use(shop.buy("0.1 ETH"))
    assert rejected.value.error_code == "wrong_token"
    [units] = rejected.value.hint.split('"')[1::2]
    assert alice.use(shop.buy(units)).gets["USD"] == -101 * 10**6


def test_a_decimal_is_accepted_for_a_number_that_is_not_an_amount(sim):
    alice, desk = sim.wallet("alice"), deploy_desk(sim, Declared)
    assert_rejected(alice, lambda: alice.use(desk.put(Decimal(1), 144)))
    assert alice.use(desk.put(1, Decimal(144))).gets == {"USD": -8}


def test_a_fraction_may_count_whole_tokens_too(net):
    alice, desk = net.wallet("alice"), deploy_desk(net, Declared)
    for call in (
        lambda: alice.transfer("USD", Fraction(100), net.wallet("bob")),
        lambda: alice.use(desk.put(Fraction(100), 144)),
        lambda: alice.issue(Fraction(100), "NEW", decimals=6),
    ):
        with pytest.raises(InvalidInput) as rejected:
            call()
        assert rejected.value.error_code == "ambiguous_amount"
    assert alice.use(desk.put(1, Fraction(144))).gets == {"USD": -8}


def test_a_doubtful_amount_warns(net):
    alice, shop = net.wallet("alice"), deploy_shop(net)
    shop.preview(alice, shop.buy("100 USD"))
    with pytest.warns(UserWarning, match="0.10 ETH"):
        shop.preview(alice, shop.both("100 USD"))


def test_a_form_without_a_label_takes_no_bare_number_of_zkbtc(chain, served):
    deploy_shop(chain)
    form = {"arguments": {"token": "zkBTC", "amount": "2"}, "require_units": True}
    assert '"2 BTC"' in served.post("apps/SHOP/preview/put", 400, wallet="alice", **form)["message"]


def test_a_fork_keeps_the_declarations(chain):
    deploy_desk(chain, Declared)
    with pytest.raises(InvalidInput, match="ETH"):
        grail.simulate(fork=chain).app("DESK").double("1 ETH")


def test_the_hint_for_a_comma_offers_both_readings(first_sim):
    with pytest.raises(InvalidInput) as caught:
        first_sim.parse_units("2,500 USD")
    offers = caught.value.hint.split('"')[1::2]
    assert [first_sim.parse_units(offer) / 10**6 for offer in offers] == [2.5, 2_500]


def test_funds_may_be_written_in_btc():
    assert grail.simulate(funds="2 BTC").wallet("alice").balance().sats == 2 * 10**8


@settings(max_examples=50, derandomize=True)
@given(units=st.integers(1, 2**64 - 1))
def test_amounts_of_zkbtc_and_prices_parse_back_exactly(first_sim, units):
    assert first_sim.parse_units(f"{BTC.format_number(units)} BTC of zkBTC") == units
    assert first_sim.parse_units(f"{units:_} sats of zkBTC") == units
    price = Denomination("USD", 6).format_number(10 * units)
    assert parse_price(first_sim.world.labels, f"{price} USD per ETH", None).value == units


@pytest.mark.parametrize("base", ["100 ETH", "000 ETH", "100 units of ETH"])
def test_a_price_for_several_tokens_is_rejected(first_sim, base):
    """The base was read after a "1", so that "per 100 ETH" meant 1,100 ETH."""
    with pytest.raises(InvalidInput):
        parse_price(first_sim.world.labels, f"2200 USD per {base}", None)


class Sale(grail.PooledApp):
    usd: Token

    @action
    def reserve(self, tx, amount: U64):
        tx.pay_in(self.usd, amount * 20)

    @action
    def reserve_lots(self, tx, amount: U64):
        tx.require(amount > 0 and amount % 10**6 == 0, "not a whole lot")
        tx.pay_in(self.usd, amount * 20)

    @action
    def subscribe(self, tx, monthly: Dollars, months: U64):
        tx.pay_in(self.usd, monthly * months)

    @action
    def top_up(self, tx, target: U64):
        tx.pay_in(self.usd, 3 * (target - 5 * 10**6))


@pytest.mark.parametrize("name", ["reserve", "reserve_lots"])
def test_an_amount_is_rejected_if_far_more_of_its_token_moves(net, name):
    alice = net.wallet("alice")
    sale = alice.deploy(Sale(usd="USD"))
    balance = alice.balance()
    with pytest.raises(InvalidInput, match=r"20\.00 USD") as rejected:
        alice.use(sale.action(name)("1 USD"))
    assert rejected.value.error_code == "wrong_token"
    assert alice.balance() == balance
    [units] = rejected.value.hint.split('"')[1::2]
    assert alice.use(sale.action(name)(units)).gets["USD"] == -20 * 10**6
    assert alice.use(sale.subscribe("1 USD", months=12)).gets["USD"] == -12 * 10**6
    with pytest.warns(UserWarning, match=r"3\.00 USD"):
        assert alice.use(sale.top_up("6 USD")).gets["USD"] == -3 * 10**6
