"""What docs/reference/limits.md says of features that combine is what the compiler does."""

import linecache
from pathlib import Path
from typing import Annotated, NamedTuple

import pytest

import grail
from grail import U64, Note, Owner, PooledApp, Secret, Token, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

PAGE = Path(__file__).resolve().parents[1] / "docs/reference/limits.md"
EXPORTED = (
    *("Bytes32", "Guarded", "Hash", "Map", "MaxBytes", "NOBODY", "OwnToken", "Price"),
    *("PublicKey", "Seal", "Signed"),
)


class Count(NamedTuple):
    n: U64


class Sink(grail.Interface):
    @action
    def put(self, tx, n: U64): ...


class Safe(PooledApp, Sink):
    gold: Token
    total: U64 = 0
    apps_may_read = True

    @action
    def put(self, tx, n: U64):
        tx.pay_in(self.gold, n)
        self.total += n


def app(*members, name="App", base="PooledApp"):
    lines = ["gold: Token"] * (base == "PooledApp") + "\n".join(members).splitlines()
    return f"class {name}({base}):\n" + "".join(f"    {line}\n" for line in lines)


def act(body, parameters=""):
    return f"@action\ndef go(self, tx, {parameters}): {body}"


PAYS, ORDER = act("tx.pay_in(self.gold, 1)"), "class Order(grail.Escrow): least: U64"
FILLS, OWN = "tx.leave(self.gold, 1, order)", "yes: Token = OwnToken()"


SWAP = "tx.swap(self.exchange, self.gold, 1, get=self.usd, min_out=1)"


def hooks(body, *members, names=("start", "before")):
    return [app(*members, PAYS, f"def {name}(self, tx): {body}") for name in names]


def start(body, *members):
    return hooks(body, *members, names=["start"])


def with_orders(body, *members, parameters=""):
    return [app(ORDER, *members, act(f"{FILLS}; {body}", f"order: Order, {parameters}"))]


def passed(type_, use, *members):
    callee = app(*members, act(use, f"x: {type_}"), name="Callee")
    outer = type_.replace("Order", "Callee.Order")
    return [callee + app("other: Callee", act("tx.call(self.other.go(x))", f"x: {outer}"))]


def through_interface(type_):
    open_ = app(act("...", f"x: {type_}"), name="Open", base="grail.Interface")
    box = "class Box(Guarded): owner: Owner\n"
    return [box + open_ + app(act("tx.call(other.go(x))", f"other: Open, x: {type_}"))]


def child(member, given="", more=""):
    deploy = f"tx.deploy(Child(gold=self.gold{given}){more})"
    return [app(member, PAYS, name="Child") + app(act(deploy))]


def coin(field):
    return [app(f"class Box(Guarded): {field}", PAYS)]


CANNOT_PASS, NOT_SINGLE, ESCROWS = "cannot pass to another", "no call through an", "takes escrows"
REFUSED = {
    "`start`": {
        "`tx.sender`": (start("self.who = tx.sender", "who: Owner = NOBODY"), "who deploys"),
        "a coin or an order as a parameter": (
            [
                app(ORDER, "class Box(Guarded): n: U64", PAYS, f"def start(self, tx, x: {t}): pass")
                for t in ("Order", "list[Order]", "Box")
            ],
            "start takes x",
        ),
        "a read of another app": (
            start("self.n = self.safe.total", "safe: Safe", "n: U64 = 0"),
            "cannot read another app",
        ),
        "a write to a map with first entries": (
            start("self.m[1] = 2", "m: Map[U64, U64] = Map(..., capacity=3)"),
            "cannot write it",
        ),
    },
    "`start` and `before`": {
        "`tx.swap`": (hooks(SWAP, "usd: Token", "exchange: grail.Exchange"), "use tx.swap"),
        "`tx.call`": (hooks("tx.call(self.safe.put(1))", "safe: Safe"), "use tx.call"),
        "`tx.deploy`": (hooks("tx.deploy(Safe(gold=self.gold))"), "use tx.deploy"),
        "`tx.collect`": (hooks("tx.collect(self.gold)"), "use tx.collect"),
        "minting an `OwnToken`": (hooks("tx.mint(1, token=self.yes)", OWN), "only the app's"),
    },
    "an action that takes orders": {
        "a guarded coin with a token for which the main UTXO has no field": (
            [
                each.replace("(PooledApp)", "(PooledApp, any_token=True)")
                for each in with_orders(
                    "tx.open(self.Bag(token=token), {token: 1})",
                    "class Bag(Guarded): token: Token",
                    parameters="token: Token",
                )
            ],
            ESCROWS,
        ),
        "a call through an interface": (
            with_orders("tx.call(sink.put(1), pay={self.gold: 1})", parameters="sink: Sink"),
            ESCROWS,
        ),
        "an app value in any field of its main UTXO, even one that it does not use": (
            with_orders("pass", "sink: Sink"),
            ESCROWS,
        ),
    },
    "a guarded coin's class": {
        "a map": (coin("m: Map[U64, U64] = Map()"), "only the app's own class"),
        "an `OwnToken`": (coin(OWN), "only the app's own class"),
    },
    "any call to another app": {
        "orders": (passed("Order", "tx.leave(self.gold, 1, x)", ORDER), CANNOT_PASS),
        "a `Secret`": (passed("Secret", "assert x.opens(self.seal)", "seal: Seal"), CANNOT_PASS),
        "a `Note`": (passed("Note", "self.h = grail.hash(x)", "h: Hash = 0"), CANNOT_PASS),
        "a signed message": (
            passed("Signed[Count]", "x.require_signed(self.key)", "key: PublicKey"),
            CANNOT_PASS,
        ),
    },
    "a call through an interface": {
        "a list": (through_interface("list[U64]"), NOT_SINGLE),
        "a coin": (through_interface("Box"), "not a coin of"),
        "a `Price`": (through_interface("Price"), NOT_SINGLE),
    },
    "an app value": {
        "a read of its fields": ([app(act("return safe.total", "safe: Safe"))], "as a value"),
    },
    "a child": {
        "an `OwnToken`": (child(OWN), "several transactions"),
        "first entries of a map": (child("m: Map[U64, U64]", ", m={1: 2}"), "first entries"),
        "a list for its `start`": (
            child("def start(self, tx, ns: list[U64]): tx.mint(sum(ns))", more=", ns=[1]"),
            "a factory cannot pass",
        ),
    },
    "a signed message": {
        "a string with `MaxBytes`": (
            [
                "class Letter(NamedTuple): text: Annotated[str, MaxBytes(40)]\n"
                + app("key: PublicKey", act("x.require_signed(self.key)", "x: Signed[Letter]"))
            ],
            "a message cannot hold",
        ),
    },
    "a method's return value": {
        "a `Bytes32`, such as a SHA-256 digest": ([app(act("return x", "x: Bytes32"))], "253 bits")
    },
}
PAIRS = [(this, other) for this, row in REFUSED.items() for other in row]


def test_the_page_lists_the_pairs_that_are_tried():
    section = PAGE.read_text().split("## What does not combine")[1].split("\n## ")[0]
    rows = [line[2:-2].split(" | ") for line in section.splitlines() if line.startswith("| ")]
    assert [(this, other) for this, others in rows[1:] for other in others.split("; ")] == PAIRS


@pytest.mark.parametrize(("this", "other"), PAIRS)
def test_the_compiler_refuses_a_pair(this, other):
    sources, cause = REFUSED[this][other]
    for text in sources:
        file, names = f"pair{hash(text)}.py", {n: getattr(grail, n) for n in EXPORTED} | globals()
        linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
        with pytest.raises(InvalidInput, match=cause):  # noqa: PT012 -- some fail in the class
            exec(compile(text, file, "exec"), names)
            describe(names["App"])


class Everything(PooledApp, any_token=True):
    gold: Token
    yes: Token = grail.OwnToken()
    called: Safe
    read: Safe
    key: grail.PublicKey
    oracle: grail.OracleKey
    seal: grail.Seal
    sums: grail.Map[Owner, U64] = grail.Map(capacity=3)

    class Bag(grail.Guarded):
        token: Token

    @action
    def go(  # noqa: PLR0917 -- one parameter of each kind
        self,
        tx,
        token: Token,
        sink: Sink,
        count: grail.Signed[Count],
        price: grail.Price,
        secret: Secret,
        note: Note,
        items: Annotated[list[U64], grail.Length(4)],
    ):
        count.require_signed(self.key)
        price.require_signed(self.oracle, within=6)
        tx.require(secret.opens(self.seal), "another number")
        total = count.n + price.value + secret.number + self.read.total
        for item in items:
            if item > 2:
                total += item
        self.sums[tx.sender] = total
        tx.emit("Noted", note=grail.hash(note))
        tx.open(self.Bag(token=token), {token: 2})
        tx.mint(3, token=self.yes)
        tx.mint(4, to=self)
        tx.pay_in(self.gold, 11)
        tx.call(self.called.put(5))
        tx.call(sink.put(6), pay={self.gold: 6})
        tx.deploy(Safe(gold=self.gold))


def test_one_action_uses_all_other_features_in_a_simulation_and_on_a_chain():
    sim, oracle, secret = grail.simulate(), grail.Oracle(), Secret(7)
    alice = sim.wallet("alice")
    gold, usd = (alice.issue(100, name).token for name in ("GOLD", "USD"))
    called, read, sink = (alice.deploy(Safe(gold=gold)) for _ in range(3))
    keys = {"key": alice.public_key(Everything), "oracle": oracle, "seal": secret}
    app = alice.deploy(Everything(gold=gold, called=called, read=read, **keys), name="ALL")
    signed = alice.sign(app, Count(10)), oracle.sign(app, 100)
    receipt = alice.use(app.go(usd, sink, *signed, secret, alice.note(app, 0), [1, 2, 3, 4]))
    assert receipt.gets.items() >= {"GOLD": -11, "USD": -2, "ALL.yes": 3}.items()
    assert app.state.sums == {"alice": 124}
    with grail.local(1, 1, automine=True, proofs=False) as net:
        assert len(sim.replay(net).receipts) == 1
