"""`LiquidityActions` in a class: wrong ones, inherited ones, and the app's id."""

from dataclasses import replace

import pytest
import uniswap_v2
from sample_apps import liquidity_apps
from sample_apps.liquidity_apps import HONEST, Shelf, Shop

import grail
from grail import U64, Call, LiquidityActions, action
from grail.client.exchanges.declarations import find_fee_declaration
from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

SHOP = {"gold": "zkBTC", "cash": "USD", "other": "DAI", "trick": HONEST}
FUNCTIONS = {"price": float, "to_bound": int, "to_price": float}
SLOTS = {"positions": "slots", "fields": ("holder", "low", "high", "size"), **FUNCTIONS}


@pytest.mark.parametrize(
    "options",
    [
        {"remove": Shop.leave},
        {"remove": "leave", "collect": "leave"},
        {"remove": "leave", "positions": "slots"},
        {"remove": "leave", **FUNCTIONS},
        {"remove": "leave", **SLOTS, "fields": ("holder",)},
    ],
)
def test_an_incomplete_declaration_is_rejected_at_once(options):
    with pytest.raises(InvalidInput):
        LiquidityActions(**options)


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"remove": "laeve"}, "laeve"),
        ({"remove": "join"}, "join"),
        ({"remove": "leave", "add": "sell"}, "sell"),
        ({"remove": "leave", **SLOTS}, "slots"),
    ],
)
def test_a_wrong_declaration_of_shares_fails_the_deploy(alice, options, named):
    class Wrong(Shop):
        liquidity_actions = LiquidityActions(**options)

    before = alice.balance()
    with pytest.raises(InvalidInput, match=named):
        alice.deploy(Wrong(**SHOP))
    assert alice.balance() == before


@pytest.mark.parametrize(
    ("options", "named"),
    [({"add": "take"}, "take"), ({"fields": ("low", "holder", "high", "size")}, "holder")],
)
def test_a_wrong_declaration_of_ranges_fails_the_deploy(alice, options, named):
    class Wrong(Shelf):
        liquidity_actions = LiquidityActions(**{"remove": "take", **SLOTS, **options})

    with pytest.raises(InvalidInput, match=named):
        alice.deploy(Wrong(gold="zkBTC", cash="USD", trick=HONEST), slots={})


def test_an_inherited_declaration_that_does_not_fit_fails_only_the_liquidity_call(alice):
    class Changed(Shop):
        @action
        def leave(self, tx: Call, shares: U64, tip: U64) -> None:
            tx.burn(shares + tip)

    pool = alice.deploy(Changed(**SHOP))
    alice.swap(pool, "USD", "100 USD")
    with pytest.raises(InvalidInput, match="tip"):
        alice.liquidity(pool)


def test_a_pool_with_ranges_gets_its_declaration_from_the_class_that_opens_it(sim, alice):
    def redeclare(**options):
        class Shelf(liquidity_apps.Shelf):
            liquidity_actions = replace(liquidity_apps.Shelf.liquidity_actions, **options)

        return Shelf

    alice.deploy(redeclare(add=None)(gold="zkBTC", cash="USD", trick=HONEST), slots={}, name="OLD")
    amounts, prices = ("1 BTC", "10_000 USD"), ("5_000 USD", "15_000 USD")
    with pytest.raises(InvalidInput):
        alice.add_liquidity("OLD", *amounts, prices=prices)
    alice.add_liquidity(sim.app("OLD", redeclare()), *amounts, prices=prices)
    assert alice.remove_liquidity("OLD", "max").gets["zkBTC"] == 10**8


def test_a_function_that_fails_is_named(alice):
    class Broken(Shelf):
        liquidity_actions = LiquidityActions(add="put", remove="take", **SLOTS)

    pool = alice.deploy(Broken(gold="zkBTC", cash="USD", trick=HONEST), slots={})
    with pytest.raises(InvalidInput, match=r"price\(pool\) raised TypeError"):
        alice.add_liquidity(pool, "1 BTC", prices="full")


def test_a_subclass_may_have_a_field_or_an_action_of_the_declarations_name(alice):
    class WithField(uniswap_v2.Pair):
        liquidity_actions: U64

    class WithAction(uniswap_v2.Pair):
        @action
        def liquidity_actions(self, _: Call) -> None:
            self.fee_on = False

    assert list(get_actions(WithAction))[-1] == "liquidity_actions"  # the order is part of the id
    assert find_fee_declaration(WithAction) is uniswap_v2.Pair.trades
    app = WithField(token0="zkBTC", token1="USD", keeper=alice, liquidity_actions=5)
    pool = alice.deploy(app, amount0="1 BTC", amount1="65_000 USD")
    alice.remove_liquidity(pool, "50%")
    assert pool.state.liquidity_actions == 5


def test_the_declaration_is_not_part_of_the_id():
    def make_class(declaration):
        class Tiny(grail.PooledApp):
            x: grail.Token
            y: grail.Token
            trades = grail.Trades("x", "y", "sell")
            liquidity_actions = declaration

            @action
            def sell(self, tx: Call, amount: U64, is_x: bool) -> None:
                tx.require(is_x, "it only buys x")
                tx.pay_in(self.x, amount)
                tx.pay_out(self.y, amount)

            @action
            def leave(self, tx: Call, shares: U64) -> None:
                tx.burn(shares)

        return Tiny

    classes = map(make_class, (None, LiquidityActions(remove="leave")))
    assert len({describe(app).compiled.vk for app in classes}) == 1
