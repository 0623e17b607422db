"""The two forms of a call, and an app's names that a wallet also uses."""

from __future__ import annotations

import inspect
import pydoc

import pytest
from page_outputs import run_page

import grail
from grail import U64, Call, Owner, PooledApp, action
from grail.client.app_coins import CoinView
from grail.client.guards import name_clashes
from grail.client.wallet import AsyncWallet
from grail.errors import InvalidInput


class Shop(PooledApp):
    name: str
    total: U64 = 0

    @action
    def add(self, tx: Call, amount: U64, to: Owner, twice: bool = False) -> None:
        """Add to the total."""
        tx.require(amount < 100, "too much at once")
        tx.require(to != tx.sender, "not for oneself")
        self.total += grail.where(twice, 2 * amount, amount)

    @action
    def tune(self, _tx: Call, name: str, *, slippage: U64, fee_limit: U64, once: U64, action: U64):
        self.name = name
        self.total = slippage + fee_limit + once + action

    def above(self, least: U64 = 3):
        """How far the total is above a number."""
        return self.total - least


@pytest.fixture(scope="module")
def played():
    with grail.local(proofs=False, operators=4, quorum=3) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        shop = alice.deploy(Shop(name="Corner shop"), name="SHOP")
        net.mine()
        yield net, shop, alice, bob


def test_both_forms_are_the_same_call(played) -> None:
    net, shop, alice, bob = played
    with net.undo():
        call = shop.add(5, bob, twice=True)
        assert shop.preview(alice, call) == shop.preview(alice, shop.add, 5, bob, twice=True)
        first = alice.use(call, once="key", slippage=0)
        again = alice.use(shop.add, 5, to=bob, twice=True, once="key")
        assert (again.txid, again.earlier, shop.state.total) == (first.txid, True, 10)
        alice.use(call)
        assert shop.state.total == 20


def test_arguments_beside_a_call_are_refused(played) -> None:
    _, shop, alice, bob = played
    with pytest.raises(InvalidInput, match="twice"):
        alice.use(shop.add(5, bob), twice=True)


def test_an_app_may_name_its_parameters_like_the_wallets_options(played) -> None:
    net, shop, alice, _ = played
    named = {"name": "Kiosk", "slippage": 20_000, "fee_limit": 1, "once": 2, "action": 3}
    with net.undo():
        with pytest.raises(InvalidInput, match="fee"):
            alice.use(shop.tune(**named), fee_limit=1)
        alice.use(shop.tune(**named), slippage=0)
        assert (shop.state.name, shop.state.total) == ("Kiosk", 20_006)


def test_a_limit_of_the_wallet_never_goes_to_the_app(played) -> None:
    _, shop, alice, _ = played
    with pytest.raises(InvalidInput, match="slippage is both"):
        alice.use(shop.tune, "Kiosk", slippage=5, fee_limit=9_000, once=2)


def test_a_field_called_name_gets_its_value(played) -> None:
    net, shop, alice, _ = played
    assert (shop.name, shop.state.name) == ("SHOP", "Corner shop")
    with net.undo():
        assert alice.deploy(Shop, name="a name with spaces").state.name == "a name with spaces"
    with pytest.raises(InvalidInput, match="nmae is unknown"):
        alice.deploy(Shop(nmae="Kiosk"))
    with pytest.raises(AttributeError, match=r"app\.state\.total"):
        _ = shop.total


def test_the_names_that_deploy_warns_of_are_those_that_the_sdk_has() -> None:
    of_a_coin = {name for name in (*dir(CoinView), *CoinView.__annotations__) if name[0] != "_"}
    assert of_a_coin - {"holds"} == name_clashes.COIN_ATTRIBUTES
    of_place = inspect.signature(AsyncWallet.place).parameters.keys() - {"wallet", "numbers"}
    assert of_place - {"fee_rate"} == name_clashes.PLACE_PARAMETERS  # a field of that name wins


@pytest.mark.docs
def test_python_of_the_page_about_calls_runs() -> None:
    with run_page("docs/how-to/call-an-app.md") as run:
        run.check_outputs()
        alice, app = run.names["alice"], run.names["app"]
        assert alice.use(app.buy(2), once="order 17").returned == 2
        assert app.state.seller == alice
        assert "four at most" in pydoc.render_doc(app.buy)


def test_help_describes_an_action_and_a_question_without_the_class(played) -> None:
    shop = played[0].app("SHOP")
    told = pydoc.render_doc(shop.add, renderer=pydoc.plaintext)
    for part in ("Add to the total.", "twice: bool = False", "a wallet", "too much at once"):
        assert part in told
    rules = "too much at once\nnot for oneself"
    assert told.split("Refusals:")[1].split("Example:")[0].split() == rules.split()
    assert str(inspect.signature(shop.add)) == "(amount: U64, to: Owner, twice: bool = False)"
    assert "above(least: U64 = 3)" in pydoc.render_doc(shop.above, renderer=pydoc.plaintext)


def test_an_asynchronous_wallet_deploys_and_uses_an_app(played) -> None:
    net, _, alice, bob = played
    for name in ("use", "deploy", "place", "take_back"):
        assert inspect.iscoroutinefunction(getattr(AsyncWallet, name))
    with net.undo():
        shop = net.portal.call(alice.inner.deploy, Shop(name="Kiosk"))
        net.mine()
        net.portal.call(alice.inner.use, shop.action("add")(7, bob))
        assert net.portal.call(shop.state).total == 7


class Bank(PooledApp):
    deposits: grail.Map[Owner, U64] = grail.Map(capacity=7)
    members: grail.Set[Owner] = grail.Set(capacity=7)
    limits: list[U64] = [0] * 2

    @action
    def join(self, tx: Call) -> None:
        self.members.add(tx.sender)
        self.deposits[tx.sender] += self.limits[0]


class FilledBank(Bank):
    deposits: grail.Map[Owner, U64] = grail.Map(..., capacity=7)
    members: grail.Set[Owner] = grail.Set(..., capacity=7)
    limits: list[U64] = [...] * 2


def test_a_deploy_says_how_to_fill_a_collection_that_the_class_has_set() -> None:
    alice = grail.simulate().wallet("alice")
    values = {"deposits": {alice: 5}, "members": [alice], "limits": [1, 2]}
    for name, default in ("deposits", "Map(...)"), ("members", "Set(...)"), ("limits", "[...] * 2"):
        with pytest.raises(InvalidInput, match=f"{name} has its value in the class") as caught:
            alice.deploy(Bank, **{name: values[name]})
        assert default in caught.value.hint

    state = alice.deploy(FilledBank, **values).state
    assert (state.deposits[alice], list(state.limits)) == (5, [1, 2])
    assert alice in state.members
