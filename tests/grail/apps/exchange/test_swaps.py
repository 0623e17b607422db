"""`tx.swap`: what it guarantees on any exchange, and what its results say."""

import inspect
import pickle

import pytest
from sample_apps.swap_apps import DEPTH, Buyer, Native, PartialBuyer, RareRebate, Shop, open_shop

import grail
from grail import U64, Call, Token, action
from grail.apps.batch.rules import Exchange as BatchExchange
from grail.apps.exchange.adapter import make_adapter_class
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.swaps import EXTRA_PAYMENT, GIVES_LESS, TAKES_LESS, TAKES_MORE
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Refused, Unsatisfied


def deploy_buyer(wallet, exchange, **options):
    return wallet.deploy(Buyer(usd="USD", gold="GOLD", exchange=exchange), **options)


def test_a_swap_returns_the_gain_and_its_adapter_keeps_nothing(either):
    alice = either.wallet("alice")
    shop = open_shop(alice)
    buyer = alice.deploy(PartialBuyer(usd="USD", gold="GOLD", exchange="SHOP"))
    receipt = alice.use(buyer.buy(8_000))  # the shop takes only 5,000
    assert receipt.returned == 5_000
    assert buyer.state.holds == {"USD": 10**6 - 5_000, "GOLD": 5_000}
    adapter = alice.adapt(shop).state
    assert not any(adapter.holds.values())
    assert adapter.fields.keys() - {"last_block", "shares", "opened"} == {"exchange"}  # no owner
    with pytest.raises(Unsatisfied, match=GIVES_LESS):
        alice.use(buyer.buy(8_000, min_out=5_001))


def test_a_swap_sells_the_whole_amount_or_fails(either):
    alice = either.wallet("alice")
    buyer = deploy_buyer(alice, open_shop(alice))
    with pytest.raises(Unsatisfied, match=TAKES_LESS) as error:
        alice.use(buyer.buy(5_001))  # the shop takes only 5,000
    assert "5,000" in str(error.value)
    assert "partial=True" in error.value.hint
    assert buyer.state.holds["USD"] == 10**6

    assert alice.use(buyer.buy(5_000)).returned == 5_000


def test_the_rule_of_a_swap_is_no_argument_of_the_call(sim):
    class Undecided(Buyer):
        @action
        def buy(self, tx: Call, is_partial: bool):
            tx.swap(self.exchange, self.usd, 9, get=self.gold, min_out=1, partial=is_partial)

    with pytest.raises(InvalidInput, match="partial"):
        describe(Undecided)
    alice = sim.wallet("alice")
    with pytest.raises(InvalidInput, match="partial"):  # noqa: PT012 -- either line may raise
        app = alice.deploy(Undecided(usd="USD", gold="GOLD", exchange=open_shop(alice)))
        alice.use(app.buy(is_partial=True))


def test_the_result_of_create_pool_is_an_exchange(either):
    alice = either.wallet("alice")
    pool = alice.create_pool("USD", 10**6, "GOLD", 10**6, name="FRESH")
    buyer = deploy_buyer(alice, pool)
    expected = either.pool("FRESH").quote("USD", 8_000).amount_out
    assert alice.use(buyer.buy(8_000)).returned == expected


def test_results_name_the_exchange_and_the_app_that_trades(either):
    alice = either.wallet("alice")
    shop = open_shop(alice)
    buyer = deploy_buyer(alice, shop, name="BUYER")
    stored = buyer.state.exchange
    assert str(stored) == "SHOP, through an adapter"
    assert stored == shop
    assert stored == "SHOP"
    assert stored != buyer
    assert either.app(stored).contract == shop.contract
    assert pickle.loads(pickle.dumps(stored)) == shop
    assert [callee.app for callee in alice.use(buyer.buy(100)).called] == ["SHOP"]
    assert "adapter.py" not in str(either.trace())
    _deploy, trade = shop.history()
    assert (trade.sender, trade.gets) == ("BUYER", {"GOLD": 100, "USD": -100})
    assert len(either.prices(shop)) == 2


def test_an_exchange_cannot_take_more_or_pay_less(either):
    alice = either.wallet("alice")
    native = alice.deploy(Native(usd="USD", gold="GOLD"))
    count = len(either.apps())
    buyer = deploy_buyer(alice, native)
    assert len(either.apps()) == count + 1  # no adapter
    assert alice.adapt(native).contract == native.contract
    with pytest.raises(Unsatisfied, match=TAKES_MORE):
        alice.use(buyer.buy(13))
    with pytest.raises(Unsatisfied, match=GIVES_LESS):
        alice.use(buyer.buy(14, min_out=14))
    assert alice.use(buyer.buy(14)).returned == 1


def test_an_adapter_rejects_a_trade_that_would_leave_it_sats(either):
    alice = either.wallet("alice")
    buyer = deploy_buyer(alice, open_shop(alice, shop=RareRebate))
    assert alice.use(buyer.buy(8)).returned == 8
    with pytest.raises(Unsatisfied, match=EXTRA_PAYMENT):
        alice.use(buyer.buy(7))


class PaysItsLastSender(Shop):
    last: grail.Owner = grail.NOBODY

    def _trade(self, tx, give, amount, get):
        super()._trade(tx, give, amount, get)
        if amount == 7:
            tx.pay_out(get, 900, to=self.last)
        self.last = tx.sender


def test_a_payment_to_an_adapter_needs_a_preview(either):
    alice = either.wallet("alice")
    buyer = deploy_buyer(alice, open_shop(alice, shop=PaysItsLastSender))
    alice.use(buyer.buy(8))
    with pytest.raises(InvalidInput, match="900 GOLD") as error:
        alice.use(buyer.buy(7))
    assert error.value.error_code == "funds_at_risk"
    with pytest.warns(UserWarning, match="900 GOLD"):
        assert alice.use(buyer.preview(alice, buyer.buy(7))).returned == 7


def test_errors_name_the_exchange_and_its_tokens(either):
    alice = either.wallet("alice")
    buyer = deploy_buyer(alice, open_shop(alice, "OIL"))  # an action can switch it
    with pytest.raises(Unsatisfied, match="SHOP trades USD and OIL") as error:
        alice.use(buyer.buy(100))
    assert "swap_apps.py" in str(error.value)
    assert "tx.swap" in error.value.hint
    assert "adapter.py" not in f"{error.value} {either.trace(error.value)}"


def test_a_chain_names_the_exchange_whose_rule_rejects_a_swap(net):
    class Small(Shop):
        def _trade(self, tx, give, amount, get):
            tx.require(amount != 7, "not this amount")
            super()._trade(tx, give, amount, get)

    alice = net.wallet("alice")
    buyer = deploy_buyer(alice, open_shop(alice, shop=Small))
    with pytest.raises(Unsatisfied, match=r"not this amount.*SHOP\.sell"):
        alice.use(buyer.buy(7))


class ManyTokens(grail.PooledApp):
    tokens: list[Token] = [...] * 3
    trades = grail.Trades("tokens", "exchange")

    def start(self, tx: Call):
        for token in self.tokens:
            tx.pay_in(token, DEPTH)

    @action
    def exchange(self, tx: Call, sold: Token, bought: Token, units: U64):
        tx.require(sold != bought)
        tx.pay_in(sold, units)
        tx.pay_out(bought, units)


class TwiceBuyer(Buyer):
    @action
    def buy_twice(self, tx: Call):
        self.buy(tx, 100)
        self.buy(tx, 200)


def test_one_exchange_twice_is_named(either):
    alice = either.wallet("alice")
    buyer = alice.deploy(TwiceBuyer(usd="USD", gold="GOLD", exchange=open_shop(alice)))
    with pytest.raises(InvalidInput, match=r"^SHOP would"):
        alice.use(buyer.buy_twice())


class TwoActions(grail.PooledApp):
    left: Token
    right: Token
    trades = grail.Trades("left", "right", "sell_left", "sell_right")
    apps_may_read = True

    def start(self, tx: Call):
        tx.pay_in(self.left, DEPTH)
        tx.pay_in(self.right, DEPTH)

    @action
    def sell_left(self, tx: Call, amount: U64):
        tx.pay_in(self.left, amount)
        tx.pay_out(self.right, 2 * amount)

    @action
    def sell_right(self, tx: Call, units: U64):
        tx.pay_in(self.right, units)
        tx.pay_out(self.left, units // 2)


class Curve(grail.PooledApp):
    usd: Token
    trades = grail.Trades("usd", "own_token", "enter", "exit")

    @action
    def enter(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.mint(amount)

    @action
    def exit(self, tx: Call, amount: U64):
        tx.burn(amount)
        tx.pay_out(self.usd, amount)


class Router(grail.PooledApp):
    """It has no token field, and any sender chooses the exchange."""

    @action
    def route(self, tx: Call, exchange: grail.Exchange, give: Token, amount: U64, get: Token):
        tx.pay_in(give, amount)
        tx.pay_out(get, tx.swap(exchange, give, amount, get=get, min_out=1))


def test_an_output_that_a_router_can_never_collect_needs_a_preview(either):
    class PaysMostLate(Native):
        @action
        def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
            tx.pay_in(give, amount)
            tx.pay_out(get, 1)
            tx.pay_out(self.gold, amount - 1, to=tx.sender)

    alice = either.wallet("alice")
    exchange = alice.deploy(PaysMostLate(usd="USD", gold="GOLD"))
    router = alice.deploy(Router)
    with pytest.raises(InvalidInput, match="99 GOLD too little") as error:
        alice.use(router.route(exchange, "USD", 100, "GOLD"))
    assert error.value.error_code == "funds_at_risk"


def test_an_event_and_a_result_name_the_exchange(either):
    class Announcer(Buyer):
        @action
        def announce(self, tx: Call) -> grail.Exchange:
            tx.emit("Uses", exchange=self.exchange)
            return self.exchange

    alice = either.wallet("alice")
    shop = open_shop(alice)
    receipt = alice.use(alice.deploy(Announcer(usd="USD", gold="GOLD", exchange=shop)).announce())
    assert receipt.returned == receipt.events[0].exchange == shop


def test_each_form_of_trades_gives_its_quote_in_both_directions(sim):
    alice = sim.wallet("alice")
    router = alice.deploy(Router)
    curve = alice.deploy(Curve(usd="USD"), name="CURVE")
    for exchange, other in [
        (open_shop(alice), "GOLD"),
        (alice.deploy(grail.Pool(asset_a="GOLD", asset_b="USD", fee=30), a=10**6, b=10**7), "GOLD"),
        (alice.deploy(TwoActions(left="GOLD", right="USD")), "GOLD"),
        (alice.deploy(ManyTokens(tokens=["GOLD", "USD", "OIL"])), "OIL"),
        (curve, "CURVE"),
    ]:
        alice.adapt(exchange)
        for give, get in ("USD", other), (other, "USD"):
            with sim.undo():
                expected = alice.swap([exchange], give, 1_000, get=get).gets[get]
            assert alice.use(router.route(exchange, give, 1_000, get)).gets[get] == expected


def test_a_large_loss_in_tokens_without_fields_gets_a_warning(sim):
    alice = sim.wallet("alice")
    pool = alice.deploy(grail.Pool(asset_a="GOLD", asset_b="USD", fee=30), a=DEPTH, b=DEPTH)
    call = alice.deploy(Router).route(alice.adapt(pool), "USD", DEPTH, "GOLD")
    with pytest.warns(UserWarning, match="price impact"):
        alice.use(call)


@pytest.mark.nightly
def test_the_audit_does_not_blame_an_app_for_a_generous_exchange():
    class Zap(grail.PooledApp):
        usd: Token
        gold: Token
        exchange: grail.Exchange

        @action
        def enter(self, tx: Call, amount: U64, min_out: U64):
            tx.pay_in(self.gold, amount)
            tx.mint(tx.swap(self.exchange, self.gold, amount, get=self.usd, min_out=min_out))
            tx.leave(self.gold, 0)

        @action
        def leave(self, tx: Call, shares: U64):
            tx.burn(shares)
            tx.pay_out(self.usd, shares)

    assert Zap.audit(quick=True, progress=False)


def test_an_app_burns_what_it_has_bought_back_without_a_warning(sim):
    class Buyback(grail.PooledApp):
        usd: Token

        def start(self, tx: Call):
            tx.pay_in(self.usd, 100)
            tx.mint(2 * DEPTH)

        @action
        def buy_back(self, tx: Call, exchange: grail.Exchange):
            bought = tx.swap(exchange, self.usd, 100, get=self.token, min_out=1)
            tx.pay_out(self.token, bought)
            tx.burn(bought)

    alice = sim.wallet("alice")
    app = alice.deploy(Buyback(usd="USD"), name="GOV")
    assert not alice.use(app.buy_back(alice.adapt(open_shop(alice, "GOV")))).gets
    assert app.state.shares == 2 * DEPTH - 100


def test_a_read_of_the_same_exchange_suggests_tx_call(sim):
    class Reader(Buyer):
        pair: TwoActions

        @action
        def look(self, tx: Call):
            self.buy(tx, 100, self.pair.holds(self.gold) // DEPTH)

    alice = sim.wallet("alice")
    pair = alice.deploy(TwoActions(left="USD", right="GOLD"))
    reader = alice.deploy(Reader(usd="USD", gold="GOLD", exchange=pair, pair=pair))
    with pytest.raises(InvalidInput) as error:
        alice.use(reader.look())
    assert "tx.call" in error.value.hint


def test_a_swap_has_no_default_limit():
    assert inspect.signature(Call.swap).parameters["min_out"].default is inspect.Parameter.empty


def test_a_swap_takes_only_a_grail_exchange(sim):
    class Fixed(grail.PooledApp):
        usd: Token
        gold: Token
        shop: Shop

        @action
        def buy(self, tx: Call):
            tx.swap(self.shop, self.usd, 1, get=self.gold, min_out=1)

    alice = sim.wallet("alice")
    with pytest.raises(InvalidInput, match=r"grail\.Exchange"):
        alice.use(alice.deploy(Fixed(usd="USD", gold="GOLD", shop=open_shop(alice))).buy())


def test_the_batch_exchange_is_not_taken_for_the_interface_of_its_name():
    class Confused(Buyer):
        @action
        def take(self, _tx: Call, batch: BatchExchange):
            self.exchange = batch

    with pytest.raises(InvalidInput, match="expected one of Exchange"):
        describe(Confused)


def test_the_name_swap_changes_no_class_without_an_exchange():
    class Older(grail.PooledApp):
        @action
        def swap(self, tx: Call):
            tx.mint(1)

        @action
        def again(self, tx: Call):
            self.swap(tx)

    layout = Layout(Older)
    assert (layout.has_swaps, layout.any_token, layout.can_own) == (False, False, False)
    assert Layout(Router).any_token


@pytest.mark.parametrize(
    ("exchange", "vk"),
    [
        (Shop, "9278d2a7e6d70735"),
        pytest.param(grail.Pool, "b4bc8329f42edd53", marks=pytest.mark.nightly),
        pytest.param(TwoActions, "2663bcd6db408026", marks=pytest.mark.nightly),
        pytest.param(ManyTokens, "c17086eb698cc6d1", marks=pytest.mark.nightly),
        pytest.param(Curve, "ff10346f512ca222", marks=pytest.mark.nightly),
    ],
)
def test_an_adapter_keeps_its_id(exchange, vk):
    """Wallets find an adapter by its id. Each form of `Trades` has other code."""
    assert describe(make_adapter_class(exchange)).compiled.vk.hex()[:16] == vk


def test_a_market_counts_a_funds_trade_once(sim):
    alice = sim.wallet("alice")
    pool = alice.deploy(grail.Pool(asset_a="GOLD", asset_b="USD", fee=30), a=DEPTH, b=DEPTH)
    buyer = deploy_buyer(alice, pool, name="BUYER")
    market = grail.Market({"pool": pool}, [1.0, 1.0], traders=None, fee_rate=0)
    market.on_step(lambda step: step.number == 1 and alice.use(buyer.buy(1_000)))
    result = market.run()
    assert [(trade.wallet, trade.exchange) for trade in result.trades] == [("BUYER", "pool")]
    assert result.exchanges["pool"]["volume"] == 1_000


def test_a_large_loss_does_not_cite_holdings_that_are_no_reserves(sim):
    class Front(grail.PooledApp):
        usd: Token
        gold: Token
        pool: grail.Pool
        trades = grail.Trades("usd", "gold", "sell")

        @action
        def sell(self, tx: Call, is_usd: bool, amount: U64):
            give, get = (self.usd, self.gold) if is_usd else (self.gold, self.usd)
            tx.pay_in(give, amount)
            tx.call(self.pool.swap(amount, a_to_b=is_usd))
            tx.pay_out(get, self.holds(get))

    alice = sim.wallet("alice")
    pool = alice.deploy(grail.Pool(asset_a="USD", asset_b="GOLD", fee=30), a=DEPTH, b=DEPTH)
    front = alice.deploy(Front(usd="USD", gold="GOLD", pool=pool))
    for exchange, has_reserves in (front, False), (pool, True):
        with pytest.raises(Refused) as error:
            alice.swap(exchange, "USD", DEPTH // 2)
        assert ("holds" in str(error.value)) == has_reserves
