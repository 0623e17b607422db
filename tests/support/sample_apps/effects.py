"""Every effect that an action can have, as one call each: the rows of the table of pairs.

    stage = Stage.begun(net)
    for effect in EFFECTS:
        with net.undo():
            receipt = stage.alice.use(stage.call(effect))
            assert receipt.gets == effect.gets

This module makes only public calls, so it runs on every kind of network. A new feature of the
language gets an action here, and a row in `EFFECTS`.
"""

# ruff: noqa: ARG002 -- every action takes `tx`

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Annotated, NamedTuple

import grail
from grail import I64, SATS, U64, Guarded, Hash, Map, Note, Owner, PooledApp, Set, Token, action
from grail.apps.batch.rules import Exchange


class Money(PooledApp):
    """Moves sats, a token, its own token and guarded coins."""

    token: Token
    seen: U64 = 0

    class Box(Guarded):
        owner: Owner

    def start(self, tx):
        tx.pay_in(SATS, 500_000)
        tx.pay_in(self.token, 5_000)

    @action
    def sats_in(self, tx, n: U64):
        tx.pay_in(SATS, n)

    @action
    def sats_out(self, tx, n: U64):
        tx.pay_out(SATS, n)

    @action
    def sats_to(self, tx, to: Owner):
        tx.pay_out(SATS, 5_000, to=to)

    @action
    def token_in(self, tx, n: U64):
        tx.pay_in(self.token, n)

    @action
    def token_out(self, tx):
        tx.pay_out(self.token, 70)

    @action
    def token_to(self, tx, to: Owner):
        tx.pay_out(self.token, 70, to=to)

    @action
    def token_to_each(self, tx, payments: Annotated[list[tuple[Owner, U64]], grail.Length(2)]):
        for to, amount in payments:
            tx.pay_out(self.token, amount, to=to)

    @action
    def sell(self, tx):
        tx.pay_in(self.token, 940)
        tx.pay_in(SATS, 1_000)
        tx.mint(40)

    @action
    def mint(self, tx):
        tx.mint(40)

    @action
    def mint_to(self, tx, to: Owner):
        tx.mint(40, to=to)

    @action
    def burn(self, tx):
        tx.burn(40)

    @action
    def open(self, tx, sats: U64):
        tx.open(self.Box(owner=tx.sender), {self.token: 30, SATS: sats})

    @action
    def close(self, tx, box: Box):
        tx.close(box)

    @action
    def give(self, tx, box: Box, to: Owner):
        tx.require(tx.sender == box.owner, "only its owner may")
        tx.give(box, owner=to)

    @action
    def look(self, tx):
        self.seen = tx.height


class Cheque(NamedTuple):
    to: Owner
    sats: U64


class Words(PooledApp):
    """Writes maps, emits events and returns values."""

    token: Token
    points: Map[Owner, U64] = Map(capacity=7)
    notes: Set[Hash] = Set(capacity=7)
    spent: Set[Hash] = Set(capacity=7)
    calls: U64 = 0

    @action
    def write(self, tx):
        self.points[tx.sender] += 3

    @action
    def hide(self, tx, note: Note):
        self.notes.add(grail.hash(note))
        tx.pay_in(SATS, 10_000)

    @action
    def unhide(self, tx, note: Note):
        tx.require(grail.hash(note) in self.notes, "no such deposit")
        tx.require(grail.hash(note, 1) not in self.spent, "spent already")
        self.spent.add(grail.hash(note, 1))
        tx.pay_out(SATS, 10_000)

    @action
    def cash(self, tx, key: grail.PublicKey, cheque: grail.Signed[Cheque]):
        cheque.require_signed(key)
        tx.pay_out(SATS, cheque.sats, to=cheque.to)

    @action
    def emit(self, tx, n: I64):
        tx.emit("Said", who=tx.sender, n=n, text="hello")

    @action
    def show(self, tx, word: grail.Bytes32, label: str):
        tx.emit("Shown", word=word, letters=len(label))

    @action
    def number(self, tx):
        self.calls += 1
        return self.calls + 2**60

    @action
    def yes(self, tx):
        self.calls += 1
        return self.calls > 0

    @action
    def owner(self, tx):
        self.calls += 1
        return tx.sender

    @action
    def asset(self, tx):
        self.calls += 1
        return self.token

    @action
    def digest(self, tx):
        self.calls += 1
        return grail.hash(self.calls)


class Offers(PooledApp):
    """Has coins of any token."""

    class Offer(Guarded):
        maker: Owner
        sells: Token
        wants: Token

    @action
    def offer(self, tx, sells: Token, wants: Token):
        tx.open(self.Offer(maker=tx.sender, sells=sells, wants=wants), {sells: 30})

    @action
    def take(self, tx, offer: Offer):
        tx.pay_in(offer.wants, 70)
        tx.pay_out(offer.wants, 70, to=offer.maker)
        tx.pay_out(offer.sells, 10, out_of=offer)


class Other(PooledApp):
    """A second step for `together`, which moves nothing."""

    calls: U64 = 0

    @action
    def count(self, tx):
        self.calls += 1


class Caller(PooledApp):
    """Calls and reads the app M, and collects what that pays it."""

    gold: Token
    money: Money

    @action
    def pass_on(self, tx):
        tx.call(self.money.token_out())
        tx.pay_out(self.gold, 70)
        return self.money.holds(self.gold)

    @action
    def pay(self, tx, to: Owner):
        tx.call(self.money.token_to(to))

    @action
    def close(self, tx, box: Money.Box):
        tx.call(self.money.close(box))

    @action
    def read(self, tx):
        tx.pay_in(self.gold, self.money.opened)

    @action
    def collect(self, tx):
        return tx.collect(self.gold)


class Passer(PooledApp, any_token=True):
    """Passes any token to and from the app A. It is an owner, and holds its own token."""

    offers: Offers
    keeper: Owner = grail.NOBODY

    def start(self, tx):
        tx.mint(100, to=self)

    @action
    def offer(self, tx, sells: Token, wants: Token):
        tx.pay_in(sells, 30)
        tx.call(self.offers.offer(sells, wants))

    @action
    def take(self, tx, offer: Offers.Offer):
        tx.pay_in(offer.wants, 70)
        tx.call(self.offers.take(offer))
        tx.pay_out(offer.sells, self.holds(offer.sells))

    @action
    def own_out(self, tx):
        tx.pay_out(self.token, 40)

    @action
    def keep(self, tx):
        tx.mint(5, to=self)
        self.keeper = self
        return self


class Sink(grail.Interface):
    @action
    def put(self, tx, n: U64) -> U64: ...


class Safe(PooledApp, Sink):
    """Is called through an interface, and is deployed by an app."""

    gold: Token

    def start(self, tx, n: U64):
        tx.pay_in(self.gold, n)

    @action
    def put(self, tx, n: U64) -> U64:
        tx.pay_in(self.gold, n)
        tx.mint(n // 2)
        return n // 2


class Founder(PooledApp):
    """Calls the app S through an interface, and deploys others of its class."""

    gold: Token
    sink: Sink

    @action
    def save(self, tx):
        return self.save_at(tx, self.sink)

    @action
    def save_at(self, tx, sink: Sink):
        tx.pay_in(self.gold, 70)
        got = tx.call(sink.put(70), pay={self.gold: 70}, get={sink.token: 1})
        tx.pay_out(sink.token, got)
        tx.emit("Saved", sink=sink)
        return got

    @action
    def found(self, tx) -> Safe:
        tx.pay_in(self.gold, 70)
        return tx.deploy(Safe(gold=self.gold), n=70)


@dataclass(frozen=True)
class NoteOf:
    """An argument: the caller's note with this number."""

    number: int


@dataclass(frozen=True)
class ByBob:
    """An argument: bob's key; or with `sats`, a cheque for alice that he has signed."""

    sats: int = 0


@dataclass(frozen=True)
class OrderOf:
    """An argument: the open order of this wallet. With `listed`, a list of that one order."""

    owner: str
    listed: bool = True


@dataclass(frozen=True)
class Effect:
    """A call by alice, and what she gets by it. `to` is a wallet's name, `box` a serial number.

    `closes` is 1 or -1 if she also gets or pays the 1,000 sats of a coin, which `gets` leaves out.
    """

    name: str
    app: str
    action: str
    arguments: dict[str, object] = field(default_factory=dict)
    gets: dict[str, int] = field(default_factory=dict)
    closes: int = 0

    def __str__(self):
        return self.name


EFFECTS = [
    Effect("pay_in sats", "M", "sats_in", {"n": 20_000}, {"sats": -20_000}),
    Effect("pay_in 1,000 sats", "M", "sats_in", {"n": 1_000}, {"sats": -1_000}),
    Effect("pay_out sats", "M", "sats_out", {"n": 20_000}, {"sats": 20_000}),
    Effect("pay_out 1,000 sats", "M", "sats_out", {"n": 1_000}, {"sats": 1_000}),
    Effect("sats to=bob", "M", "sats_to", {"to": "bob"}, {"sats": -1_000}),
    Effect("sats to=sender", "M", "sats_to", {"to": "alice"}, {"sats": 5_000}),
    Effect("pay_in token", "M", "token_in", {"n": 70}, {"GOLD": -70}),
    Effect("pay_in all units", "M", "token_in", {"n": 940}, {"GOLD": -940}),
    Effect("pay_out token", "M", "token_out", {}, {"GOLD": 70}),
    Effect("token to=bob", "M", "token_to", {"to": "bob"}, closes=-1),
    Effect("token to=sender", "M", "token_to", {"to": "alice"}, {"GOLD": 70}),
    Effect(
        "a list of payments",
        "M",
        "token_to_each",
        {"payments": [("bob", 30), ("alice", 70)]},
        {"GOLD": 70},
        closes=-1,
    ),
    Effect("all units and sats", "M", "sell", {}, {"GOLD": -940, "M": 40, "sats": -1_000}),
    Effect("mint", "M", "mint", {}, {"M": 40}),
    Effect("mint to=bob", "M", "mint_to", {"to": "bob"}, closes=-1),
    Effect("burn", "M", "burn", {}, {"M": -40}),
    Effect("open", "M", "open", {"sats": 0}, {"GOLD": -30}, closes=-1),
    Effect("open with sats", "M", "open", {"sats": 5_000}, {"GOLD": -30, "sats": -6_000}),
    Effect("close", "M", "close", {"box": 1}, {"GOLD": 30}, closes=1),
    Effect("close with sats", "M", "close", {"box": 2}, {"GOLD": 30, "sats": 6_000}),
    Effect("give", "M", "give", {"box": 1, "to": "bob"}),
    Effect("height", "M", "look"),
    Effect("call", "C", "pass_on", {}, {"GOLD": 70}),
    Effect("callee pays to=sender", "C", "pay", {"to": "alice"}, {"GOLD": 70}),
    Effect("callee takes a coin", "C", "close", {"box": 1}, closes=1),
    Effect("read", "C", "read", {}, {"GOLD": -2}),
    Effect("token to=an app", "M", "token_to", {"to": "C"}, closes=-1),
    Effect("collect", "C", "collect", closes=1),
    Effect("map write", "W", "write"),
    Effect("set, note in", "W", "hide", {"note": NoteOf(1)}, {"sats": -10_000}),
    Effect("note out", "W", "unhide", {"note": NoteOf(0)}, {"sats": 10_000}),
    Effect("emit", "W", "emit", {"n": -5}),
    Effect("32 bytes, a length", "W", "show", {"word": b"\xff" + bytes(31), "label": "né"}),
    Effect("returns number", "W", "number"),
    Effect("returns bool", "W", "yes"),
    Effect("returns owner", "W", "owner"),
    Effect("returns token", "W", "asset"),
    Effect("returns hash", "W", "digest"),
    Effect("open any token", "A", "offer", {"sells": "GOLD", "wants": "EUR"}, {"GOLD": -30}, -1),
    Effect("pay any token", "A", "take", {"offer": 1}, {"EUR": 10, "GOLD": -70}, closes=-1),
    Effect("any token in", "P", "offer", {"sells": "GOLD", "wants": "EUR"}, {"GOLD": -30}, -1),
    Effect("any token through", "P", "take", {"offer": 1}, {"EUR": 10, "GOLD": -70}, closes=-1),
    Effect("pay_out own token", "P", "own_out", {}, {"P": 40}),
    Effect("self as an owner", "P", "keep"),
    Effect("fill an order", "X", "clear", {"orders": OrderOf("bob")}, {"sats": 3_000}),
    Effect(
        "fill own order", "X", "clear", {"orders": OrderOf("alice")}, {"EUR": 996, "sats": 4_000}
    ),
    Effect(
        "cancel own order",
        "X",
        "cancel",
        {"order": OrderOf("alice", listed=False)},
        {"USD": 1_000, "sats": 4_000},
    ),
    Effect("signed message", "W", "cash", {"key": ByBob(), "cheque": ByBob(900)}, {"sats": 900}),
    Effect("interface call", "F", "save", {}, {"GOLD": -70, "S": 35}),
    Effect("an app as a parameter", "F", "save_at", {"sink": "S"}, {"GOLD": -70, "S": 35}),
    Effect("deploy a child", "F", "found", {}, {"GOLD": -70}, closes=-1),
]

TOKENS, APPS = ("GOLD", "USD", "EUR"), ("M", "W", "X", "O", "A", "C", "P", "S", "F")


@dataclass
class Stage:
    """The apps on one network. Alice has 940 GOLD, 40 M, boxes 1 and 2, a note and an order."""

    net: grail.Connection
    alice: grail.Wallet
    bob: grail.Wallet

    @classmethod
    def begun(cls, net):
        alice, bob = net.wallet("alice"), net.wallet("bob")
        gold, usd, eur = (bob.issue(10**8, name).token for name in TOKENS)
        bob.transfer(gold, 1_000, alice)
        bob.transfer(usd, 1_000, alice)
        net.mine()
        money = bob.deploy(Money(token=gold), name="M")
        words = bob.deploy(Words(token=gold), name="W")
        market = bob.deploy(Exchange(asset_a=usd, asset_b=eur, fee=30), a=10**7, b=10**7, name="X")
        bob.deploy(Other, name="O")
        offers = bob.deploy(Offers, name="A")
        caller = bob.deploy(Caller(gold=gold, money=money), name="C")
        bob.deploy(Passer(offers=offers), name="P")
        bob.deploy(Founder(gold=gold, sink=bob.deploy(Safe(gold=gold), n=0, name="S")), name="F")
        net.mine()
        bob.use(money.token_to(caller))
        bob.use(offers.offer(eur, gold))
        for call in money.open(0), money.open(5_000), money.mint():
            alice.use(call)
        alice.use(words.hide(alice.note(words, 0)))
        for wallet in (bob, alice):
            wallet.place(market, {usd: 1_000, SATS: 3_000}, least=900)
            net.mine()
        return cls(net, alice, bob)

    def call(self, effect, net=None, wallet=None):
        """The action with its arguments; for another connection with `net` and its `wallet`."""
        app = (net or self.net).app(self.net.contract(effect.app))

        def value(name, given):
            if isinstance(given, NoteOf):
                return (wallet or self.alice).note(app, given.number)
            if isinstance(given, ByBob):
                return self.by_bob(given)
            if isinstance(given, OrderOf):
                order = self.order(given, app)
                return [order] if given.listed else order
            if name in ("sells", "wants"):  # a restored wallet knows no names
                return self.net.token(given)
            if name == "payments":
                return [(self.net.wallet(to), amount) for to, amount in given]
            if name in ("to", "sink") and given in APPS:
                return (net or self.net).app(self.net.contract(given))
            return self.net.wallet(given) if name == "to" else given

        return app.action(effect.action)(**{n: value(n, v) for n, v in effect.arguments.items()})

    def by_bob(self, wanted):
        """The text that a `ByBob` stands for."""
        app = self.net.app("W")
        cheque = Cheque(self.alice, wanted.sats)
        return self.bob.sign(app, cheque) if wanted.sats else self.bob.public_key(app)

    def order(self, wanted, app=None):
        """The open order that an `OrderOf` stands for."""
        owner = self.net.wallet(wanted.owner)
        return next(each for each in (app or self.net.app("X")).positions if each.owner == owner)

    def held(self):
        """Alice's units by name, and all her sats, with those that carry tokens."""
        balance = self.alice.balance()
        units = {name: balance.units(self.net.token(name)) for name in (*TOKENS, *APPS)}
        return {**units, "sats": balance.sats + balance.as_dict().get("carriers", 0)}
