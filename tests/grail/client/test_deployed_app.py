"""Using an app of somebody's: races with limits, coins that stay, sats, previews, wrong things."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

import grail
from grail.contract.datatypes.values import U64, OracleKey, Owner, Token, where
from grail.contract.execution.price import Price
from grail.contract.pooled_app import SATS, Guarded, PooledApp, action
from grail.errors import (
    ChainFull,
    InsufficientFunds,
    InvalidInput,
    QuorumNotReached,
    Refused,
    Unsatisfied,
)
from grail.payments import steps
from grail.quorum.pool_queue import Turn

pytestmark = pytest.mark.devnet


class Shop(PooledApp):
    """Sells goods, dearer each time; and keeps bitcoin in boxes."""

    money: Token
    goods: Token
    price: U64 = 10

    class Box(Guarded):
        """Sats that somebody put away."""

        owner: Owner
        uses: U64 = 0

    def start(self, tx, amount: U64):
        """Open with so many goods."""
        tx.pay_in(self.goods, amount)

    @action
    def buy(self, tx, amount: U64):
        """Goods for so much money."""
        tx.pay_in(self.money, amount)
        tx.pay_out(self.goods, amount // self.price)
        self.price += 1

    @action
    def put(self, tx, sats: U64):
        """Put sats into a box."""
        tx.open(self.Box(owner=tx.sender), {SATS: sats})

    @action
    def take(self, tx, box: Box, sats: U64):
        """Take some out; the box stays."""
        tx.require(tx.sender == box.owner, "another's box")
        tx.pay_out(SATS, sats, out_of=box)
        box.uses += 1

    @action
    def share(self, tx, box: Box, sats: U64):
        """Give its owner some of what is in a box, whoever asks."""
        tx.pay_out(SATS, sats, to=box.owner, out_of=box)


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd, tea = alice.issue(1_000_000, "USD").token, alice.issue(1_000_000, "TEA").token
        net.mine()
        alice.transfer(usd, 10_000, bob)
        net.mine()
        shop = alice.deploy(Shop, money=usd, goods="TEA", amount=50_000, name="SHOP")
        net.mine()
        yield SimpleNamespace(net=net, alice=alice, bob=bob, shop=shop, usd=usd, tea=tea)


@pytest.fixture
def w(world: SimpleNamespace) -> Iterator[SimpleNamespace]:
    with world.net.undo():
        yield world


def overtake(w: SimpleNamespace, to: pytest.MonkeyPatch, app: Any, name: str, *given: int) -> None:
    """Have alice use an app between the next one's look at it and his signature.

    Nobody queues: a queue is a hint, never a lock.
    """
    app, session = app.inner, w.net.session
    real, met = steps.prove_transaction, list[bool]()

    async def late(*args: Any, **more: Any) -> Any:
        if not met:
            met.append(True)
            wish = app.reader.read(app.description.get_method(name), given, {})
            await app.use(w.alice.inner, name, wish, fee_limit=None, slippage=0)
        return await real(*args, **more)

    to.setattr(steps, "prove_transaction", late)
    to.setattr(session, "turn", lambda _: nullcontext(Turn()))


@pytest.fixture
def rival(w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch) -> None:
    """Alice buys between bob's look at the shop and his signature."""
    overtake(w, monkeypatch, w.shop, "buy", 500)


@pytest.mark.usefixtures("rival")
def test_others_who_were_faster_may_cost_half_a_percent(w: SimpleNamespace) -> None:
    with pytest.raises(Refused, match="buy now gives 90 TEA in place of 100"):
        w.bob.use(w.shop.buy, 1_000)
    assert w.bob.balance().units(w.usd) == 10_000


@pytest.mark.usefixtures("rival")
def test_others_who_were_faster_may_cost_as_much_as_their_rival_allows(w: SimpleNamespace) -> None:
    assert w.bob.use(w.shop.buy, 1_000, slippage=1_000).gets == {"USD": -1_000, "TEA": 90}


def test_a_price_that_a_stranger_has_just_moved_by_far_is_refused(w: SimpleNamespace) -> None:
    """He would gain by whoever takes it. What wallets of this machine did is known to their owner."""
    moves = [w.alice.use(w.shop.buy, 20) for _ in range(11)]
    with w.net.undo():
        assert w.bob.use(w.shop.buy, 1_000).gets == {"USD": -1_000, "TEA": 47}
    for each in moves:
        w.net.session.outbox.drop(each.txid)  # as if another machine's wallet had sent them
    with pytest.raises(Refused, match="buy now gives 47 TEA in place of 100"):
        w.bob.use(w.shop.buy, 1_000)
    assert w.bob.use(w.shop.buy, 1_000, slippage=6_000).gets == {"USD": -1_000, "TEA": 47}


@pytest.mark.parametrize("sats", [800, 1_000])
def test_an_amount_as_small_as_what_tokens_lie_on_is_told_too(
    w: SimpleNamespace, sats: int
) -> None:
    w.bob.use(w.shop.put, 40_000)
    w.net.mine()
    seen = w.shop.preview(w.bob, w.shop.take, 1, sats)
    assert re.search(f"gets +{sats:,} sats", str(seen))
    assert w.bob.use(seen).gets == {"sats": sats}


def test_money_for_nothing_is_refused(w: SimpleNamespace) -> None:
    with pytest.raises(Unsatisfied, match="nothing would be paid out"):
        w.bob.use(w.shop.buy, 9)


def test_a_coin_that_stays_keeps_its_number(w: SimpleNamespace) -> None:
    w.bob.use(w.shop.put, 40_000)
    w.net.mine()
    [box] = w.shop.positions
    assert (box.owner, box.uses, box.holds) == ("bob", 0, {"sats": 40_000})
    for _ in range(2):
        assert w.bob.use(w.shop.take, box.serial, 10_000).gets == {"sats": 10_000}
        w.net.mine()
    [now] = w.shop.positions
    assert (now.uses, now.holds, now.handle) == (2, {"sats": 20_000}, box.handle)
    with pytest.raises(Unsatisfied, match="another's box"):
        w.alice.use(w.shop.take, now, 1)
    with pytest.raises(Unsatisfied, match=r"more than is there: sats is 50,000 sats, .* 20,000"):
        w.bob.use(w.shop.take, now, 50_000)


def test_a_coin_means_what_it_showed(w: SimpleNamespace) -> None:
    """Somebody changed it since: the user hears what, and nothing is done."""
    w.bob.use(w.shop.put, 40_000)
    w.net.mine()
    [box] = w.shop.positions
    w.alice.use(w.shop.share, box, 10_000)
    said = "SHOP: Box 1 has changed since you looked: sats was 40,000, is 30,000"
    with pytest.raises(InvalidInput, match=said) as refusal:
        w.bob.use(w.shop.take, box, 30_000)
    assert "look at app.positions again" in str(refusal.value.hint)
    assert w.bob.use(w.shop.take, w.shop.positions[0], 30_000).gets == {"sats": 30_000}


def test_a_coin_of_another_app_is_refused(w: SimpleNamespace) -> None:
    """It may have the same class and number, and mean something else."""
    other = w.alice.deploy(Shop, money=w.usd, goods="TEA", amount=10_000, name="OTHER")
    w.net.mine()
    for shop in (w.shop, other):
        w.alice.use(shop.put, 5_000)
        w.net.mine()
    (theirs,) = other.positions
    with pytest.raises(InvalidInput, match="belongs to another app"):
        w.alice.use(w.shop.take, theirs, 1_000)
    w.alice.use(other.take, theirs, 1_000)


def test_a_preview_sends_nothing(w: SimpleNamespace) -> None:
    before = len(w.net.receipts)
    seen = w.shop.preview(w.bob, w.shop.buy, 1_000)
    assert seen.gets == {"USD": -1_000, "TEA": 100}
    assert re.search(f"fee +{seen.fee:,} sats", str(seen))
    assert seen.state.price == 11
    assert w.shop.state.price == 10
    assert len(w.net.receipts) == before


def test_a_preview_says_who_gets_what_and_what_is_opened(w: SimpleNamespace) -> None:
    opened = w.shop.preview(w.bob, w.shop.put, 40_000)
    assert "Box 1" in str(opened)
    assert "owner bob, uses 0, holds 40,000 sats" in str(opened)
    w.bob.use(w.shop.put, 40_000)
    w.net.mine()
    shared = w.shop.preview(w.alice, w.shop.share, 1, 10_000)
    assert shared.paid == {"bob": {"sats": 11_000}}, "with the 1,000 of his new coin"
    assert "bob gets" in str(shared)
    before = w.bob.balance().sats
    w.alice.use(shared)
    assert w.bob.balance().sats - before == 11_000


def test_a_preview_is_carried_out_as_it_was_shown(w: SimpleNamespace) -> None:
    seen = w.shop.preview(w.bob, w.shop.buy, 1_000)
    w.alice.use(w.shop.buy, 500)
    with pytest.raises(Refused, match="buy now gives 90 TEA in place of 100"):
        w.bob.use(seen)
    with pytest.raises(InvalidInput, match="a preview has its arguments"):
        w.bob.use(seen, 1_000)
    assert w.bob.use(seen, slippage=1_000).gets == {"USD": -1_000, "TEA": 90}


class Jars(PooledApp):
    """Its keeper may change what it keeps for itself."""

    money: Token
    keeper: Owner
    toll: U64 = 0
    cut: U64 = 0
    term: U64 = 1_000

    class Jar(Guarded):
        """Savings."""

        owner: Owner
        until: U64

    @action
    def look(self, tx):
        """Look at it, for the toll."""
        tx.pay_in(self.money, self.toll)

    @action
    def save(self, tx, amount: U64):
        """Put money into a jar of your own, less the cut."""
        tx.pay_in(self.money, self.cut)
        tx.open(
            self.Jar(owner=tx.sender, until=tx.height + self.term), {self.money: amount - self.cut}
        )

    @action
    def give(self, tx, to: Owner, amount: U64):
        """Pay somebody, less the cut."""
        tx.pay_in(self.money, amount)
        tx.pay_out(self.money, amount - self.cut, to=to)

    @action
    def tidy(self, tx, jar: Jar):
        """Put what is in a jar into the pool, where it is nobody's."""
        tx.require(tx.sender == jar.owner, "another's jar")
        amount = jar.holds(self.money)
        tx.leave(self.money, 0, jar)
        tx.leave(self.money, self.holds(self.money) + amount)
        tx.close(jar)

    @action
    def change(self, tx, toll: U64, cut: U64, term: U64):
        """Change the terms."""
        tx.require(tx.sender == self.keeper, "only its keeper may")
        self.toll, self.cut, self.term = toll, cut, term


class Gifts(PooledApp):
    """Money that anybody may hand over to whom it is for."""

    money: Token

    class Gift(Guarded):
        """For whom."""

        owner: Owner

    @action
    def wrap(self, tx, amount: U64, to: Owner):
        """Put money away for somebody."""
        tx.open(self.Gift(owner=to), {self.money: amount})

    @action
    def hand_over(self, tx, gift: Gift):
        """Pay it to him."""
        tx.pay_out(self.money, gift.holds(self.money), to=gift.owner, out_of=gift)
        tx.close(gift)


@pytest.fixture
def jars(w: SimpleNamespace) -> Any:
    app = w.alice.deploy(Jars, money=w.usd, keeper=w.alice)
    w.net.mine()
    return app


@pytest.mark.parametrize(
    ("call", "terms", "said"),
    [
        (("look",), (900, 0, 1_000), "look now costs 900 USD in place of 0"),
        (("save", 1_000), (0, 999, 1_000), "save now gives the new Jar 1 USD in place of 1,000"),
        (("save", 1_000), (0, 0, 90_000), r"until of the new Jar was 1,\d+, is 90,\d+"),
        (("give", "alice", 1_000), (0, 999, 1_000), "gives alice 1 USD in place of 1,000"),
    ],
)
def test_a_preview_is_refused_when_anything_that_it_showed_is_worse(
    w: SimpleNamespace, jars: Any, call: Any, terms: Any, said: str
) -> None:
    seen = jars.preview(w.bob, jars.action(call[0]), *call[1:])
    w.alice.use(jars.change, *terms)
    with pytest.raises(Refused, match=said):
        w.bob.use(seen)
    assert w.bob.balance().units(w.usd) == 10_000


def test_an_app_pays_an_address_that_was_never_paid(w: SimpleNamespace, jars: Any) -> None:
    new = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
    assert jars.preview(w.bob, jars.give, new, 1_000).paid == {new: {"USD": 1_000}}
    assert w.bob.use(jars.give, new, 1_000).gets == {"USD": -1_000}


def test_whoever_pays_an_owner_of_whom_the_chain_has_the_hash_is_told_how(
    w: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(w.net, "funds", 0)
    new = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
    app = w.alice.deploy(Gifts, money=w.usd, name="GIFTS")
    w.net.mine()
    for owner in (new, w.net.wallet("nobody-yet")):
        w.alice.use(app.wrap, 100, owner)
        w.net.mine()
    other = w.net.connect()  # another program, to which nobody named the address
    bob, gifts = other.wallet("bob"), other.app("GIFTS")
    first, second = gifts.positions
    bob.use(gifts.hand_over, second)
    w.net.mine()
    with pytest.raises(InvalidInput, match="GIFTS would pay an owner") as refusal:
        bob.use(gifts.hand_over, first)
    assert "pay something to it" in refusal.value.hint
    bob.pay(1_000, new)
    w.net.mine()
    bob.use(gifts.hand_over, first)
    w.net.mine()
    assert gifts.positions == []


def test_who_was_faster_takes_nothing_from_what_is_put_into_a_new_coin(
    w: SimpleNamespace, jars: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Bob pays the same, and his jar would hold 1 USD."""
    overtake(w, monkeypatch, jars, "change", 0, 999, 1_000)
    with pytest.raises(Refused, match="gives the new Jar 1 USD in place of 1,000"):
        w.bob.use(jars.save, 1_000)
    assert w.bob.balance().units(w.usd) == 10_000


def test_a_preview_shows_a_coin_that_ends(w: SimpleNamespace, jars: Any) -> None:
    """Its owner pays and gets nothing, and has 1,000 USD less."""
    w.bob.use(jars.save, 1_000)
    w.net.mine()
    seen = jars.preview(w.bob, jars.tidy, 1)
    assert (seen.gets, seen.coins) == ({}, [])
    assert [coin.holds for coin in seen.ended] == [{"USD": 1_000}]
    assert "ends: owner bob, until" in str(seen)


def test_a_preview_holds_when_only_time_and_others_went_on(w: SimpleNamespace, jars: Any) -> None:
    seen = jars.preview(w.bob, jars.save, 1_000)
    w.alice.use(jars.save, 500)
    w.net.mine(20)
    assert w.bob.use(seen).gets == {"USD": -1_000}


def test_a_receipt_tells_an_app_from_a_wallet_of_its_name(w: SimpleNamespace) -> None:
    app = w.alice.deploy(Jars, money=w.usd, keeper=w.alice, name="bob")
    w.net.mine()
    receipt = str(w.bob.use(app.save, 1_000))
    assert "bob save: bob locked 1,000 USD" in receipt
    assert "output app bob (locked): 1,000 sats, 1,000 USD" in " ".join(receipt.split())


def test_an_app_previews_no_action_of_another(w: SimpleNamespace, jars: Any) -> None:
    """Else the one shows what is harmless, and the other is used."""
    other = w.alice.deploy(Jars, money=w.usd, keeper=w.alice)
    w.net.mine()
    with pytest.raises(
        InvalidInput, match=f"save is an action of another app: Jars {other.contract}"
    ):
        jars.preview(w.bob, other.save, 1_000)


def test_an_app_is_not_called_by_anothers_name(w: SimpleNamespace, jars: Any) -> None:
    """The name of a class is its author's choice, and a stranger may choose one that is known."""
    assert jars.name == "Jars"
    known = w.alice.deploy(Jars, money=w.usd, keeper=w.alice, name="jars")
    assert (known.name, jars.name) == ("jars", "another Jars")
    for look_alike in ("J\u0430rs", "j\u0430rs"):  # its a is Cyrillic
        with pytest.raises(InvalidInput, match=r"no app is called '[Jj]\\u0430rs' here") as refusal:
            w.net.app(look_alike)
        assert refusal.value.hint.startswith("did you mean jars?")
    assert str(jars).startswith("app another Jars")


def test_an_app_of_another_connection_is_used_as_it_is_now(w: SimpleNamespace) -> None:
    """As where a cell that connects ran again, and the wallet is older."""
    with w.net.connect() as other:
        shop = other.app("SHOP")
        w.alice.use(w.shop.buy, 500)  # the other connection does not hear of it
        assert w.bob.use(shop.buy, 1_000).gets["TEA"] == 90


def test_a_wallet_of_this_machine_is_named_where_another_program_pays_it(
    w: SimpleNamespace,
) -> None:
    with w.net.connect() as other:
        receipt = other.wallet("alice").pay(5_000, w.bob.address)
        assert "alice paid bob 5,000 sats" in str(receipt)


def test_what_is_no_action_of_the_app(w: SimpleNamespace) -> None:
    with pytest.raises(InvalidInput, match="expected an action of an app"):
        w.bob.use("buy", 1_000)
    with pytest.raises(AttributeError, match="Shop has no 'steal': it has deploy, buy, put, take"):
        _ = w.shop.steal
    with pytest.raises(InvalidInput, match="take: box: got 'mine'"):
        w.bob.use(w.shop.take, "mine", 5)
    with pytest.raises(InvalidInput, match="expected a class of an app"):
        w.alice.deploy(Shop.Box)
    with pytest.raises(InvalidInput, match="money: got 5"):
        w.alice.deploy(Shop, money=5, goods=w.tea, amount=1)
    with pytest.raises(InvalidInput, match="money and goods are the same token"):
        w.alice.deploy(Shop, money=w.tea, goods="TEA", amount=1)
    with pytest.raises(InvalidInput, match="price has its value in the class"):
        w.alice.deploy(Shop, money=w.usd, goods="TEA", amount=1, price=5)


def test_a_new_app_is_listed_by_the_name_that_it_was_given(w: SimpleNamespace) -> None:
    [deployed] = [str(each) for each in w.net.receipts if each.what == "Shop deploy"]
    assert deployed.startswith("Shop deploy: alice paid SHOP 50,000 TEA and 1,000 sats in token")
    with pytest.warns(RuntimeWarning, match="never sent.*alice.use") as called:
        w.shop.buy(1_000)
    assert called[0].filename == __file__
    for given in ("buy", w.shop, w.shop.state):
        with pytest.raises(InvalidInput, match="expected an action of an app"):
            w.shop.preview(w.bob, given, 1_000)
    with pytest.raises(InvalidInput, match="got 'bob', expected a wallet"):
        w.shop.preview("bob", w.shop.buy, 1_000)
    with pytest.raises(InvalidInput, match="slippage: got -1, expected 0 to 10000"):
        w.bob.use(w.shop.buy, 1_000, slippage=-1)


def test_a_call_that_was_cut_short_is_finished_and_says_what_it_cost(
    w: SimpleNamespace, jars: Any
) -> None:
    operators = w.net.network
    down = ("operator-01/host", "operator-02/host")
    for name in down:
        operators.kill(name)
    with pytest.raises(QuorumNotReached):
        w.bob.use(jars.save, 1_000)
    for call in (w.bob.use, partial(jars.preview, w.bob)):
        with pytest.raises(InsufficientFunds, match="no plain sats") as refusal:
            call(jars.save, 2_000)
        hint = str(refusal.value.hint)
        assert "finish it by wallet.retry()" in hint, "no block frees his coin"
        assert "cancel it by wallet.give_up()" in hint, "he may have stopped it by Ctrl-C"
        assert re.match(r"[\d,]+ sats are reserved .*: .* save, which pays 1,000 USD ", hint)
        assert str(next(iter(w.net.session.outbox.pending))) in hint
    for name in down:
        operators.restart(name)
    assert w.bob.use(jars.save, 1_000).gets == {"USD": -1_000}, "the first call, finished"
    w.net.mine()
    w.bob.use(jars.save, 2_000)


def test_what_no_block_has_is_there_and_waits(w: SimpleNamespace, jars: Any) -> None:
    """Who has a bitcoin is not told that he has none."""
    w.alice.transfer(w.usd, 500, w.bob)
    sats = w.alice.balance().sats
    with pytest.raises(InsufficientFunds, match=f"are available; {sats:,} wait for a block"):
        w.alice.use(jars.save, 100)
    with pytest.raises(InsufficientFunds, match="500 more wait for a block") as refusal:
        w.bob.use(jars.save, 10_400)
    assert "pay() and transfer() use it" in str(refusal.value.hint), "an app does not"


def test_what_was_used_survives_a_reorganisation(w: SimpleNamespace, jars: Any) -> None:
    """An action that looked at the height stands in no block before its own."""
    receipt = w.bob.use(jars.save, 1_000)
    w.net.mine()
    height = w.net.mine()
    assert w.net.reorg(3) == height + 1
    [jar] = jars.positions
    assert (jar.owner, jar.holds) == ("bob", {"USD": 1_000})
    assert "3 of 6 confirmations" in str(receipt)


def test_an_app_that_no_block_has_yet_says_so(w: SimpleNamespace) -> None:
    shop = w.alice.deploy(Shop, money=w.usd, goods=w.tea, amount=5)
    with pytest.raises(ChainFull, match="no block has it yet"):
        w.alice.use(shop.buy, 10)


class TwoPrices(PooledApp):
    """Takes the price of either token, never one for the other."""

    a: Token
    b: Token
    oracle: OracleKey
    last: U64 = 0

    @action
    def note(self, tx, of_a: Price, of_b: Price):  # noqa: ARG002
        """Note what one of each is worth."""
        of_a.require_signed(self.oracle, within=6, of=self.a)
        of_b.require_signed(self.oracle, within=6, of=self.b)
        self.last = of_a.value + of_b.value


def test_a_price_of_one_token_is_none_of_another(w: SimpleNamespace) -> None:
    oracle = grail.Oracle()
    app = w.alice.deploy(TwoPrices, a=w.usd, b=w.tea, oracle=oracle)
    w.net.mine()
    usd, tea = oracle.sign(app, 5, of=w.usd), oracle.sign(app, 7, of=w.tea)
    elsewhere = r"^\S+: a price that was signed for another app, or for another token$"
    with pytest.raises(Unsatisfied, match=elsewhere):
        w.alice.use(app.note, usd, usd)
    with pytest.raises(Unsatisfied, match=elsewhere):
        w.alice.use(app.note, of_a=usd, of_b=oracle.sign(app, 7))
    with pytest.raises(Unsatisfied, match=elsewhere):
        w.alice.use(app.note, usd, oracle.sign(w.shop, 7, of=w.tea))
    with pytest.raises(Unsatisfied, match=r"^\S+: a price of another oracle$"):
        w.alice.use(app.note, usd, grail.Oracle().sign(app, 7, of=w.tea))
    w.alice.use(app.note, usd, tea)
    assert w.shop.state.price == 10
    assert app.state.last == 12


class Tips(PooledApp):
    """Its parameters have Python's own types."""

    money: Token

    @action
    def tip(self, tx, amount: int, twice: bool):
        """Leave some, or twice as much."""
        tx.pay_in(self.money, where(twice, amount * 2, amount))


def test_no_oracle_signs_a_price_of_nothing(w: SimpleNamespace) -> None:
    """At 0, whoever liquidates a loan pays nothing for what secures it."""
    for oracle in (grail.Oracle(), grail.OracleGroup()):
        for value in (0, -5, 1 << 64):
            with pytest.raises(InvalidInput, match="expected 1 to 2") as refusal:
                oracle.sign(w.shop, value)
            assert "10^8 units" in str(refusal.value.hint)
        assert oracle.sign(w.shop, 1).value == 1


def test_parameters_may_have_the_types_of_python(w: SimpleNamespace) -> None:
    app = w.alice.deploy(Tips, money=w.usd)
    w.net.mine()
    for twice, paid in ((True, 200), (False, 100)):
        assert w.alice.use(app.tip, 100, twice).gets == {"USD": -paid}
        w.net.mine()
    with pytest.raises(InvalidInput, match=r"twice: got 1 \(int\), expected True or False"):
        w.alice.use(app.tip, 100, 1)
    with pytest.raises(InvalidInput, match=r"amount: got 2.5 \(float\), expected a whole number"):
        w.alice.use(app.tip, 2.5, True)
    with pytest.raises(InvalidInput, match="twice is missing") as refusal:
        w.alice.use(app.tip, 100)
    assert "amount (a whole number), twice (True or False)" in str(refusal.value.hint)


def test_the_hint_says_that_a_deploy_takes_no_arguments() -> None:
    class Counter(grail.PooledApp):
        count: grail.U64 = 0

        @grail.action
        def add(self, tx):  # noqa: ARG002
            self.count += 1

    with pytest.raises(InvalidInput, match="count has its value in the class") as caught:
        grail.simulate().wallet("alice").deploy(Counter, count=5)
    assert caught.value.hint.startswith("give no arguments. To choose count")
