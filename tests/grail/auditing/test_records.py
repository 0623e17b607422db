"""The audit and `verify` see inside records, tuples, `X | None` and signed messages."""

from enum import Enum, Flag
from typing import NamedTuple

import pytest
from sample_apps.proved_apps import written

import grail
from grail import U64, OracleKey, Owner, PooledApp, Price, Token, action
from grail.auditing import mutants, report, search
from grail.contract.audit.named_values import KEYS
from grail.contract.audit.other_apps import create_chain

TERMS = "class Terms(typing.NamedTuple):\n    amount: U64\n    ends: U64\n"
PERMIT = """key: PublicKey
@dataclasses.dataclass(frozen=True)
class Permit:
    nonce: U64
    span: tuple[U64, U64]
    stage: Stage
    tip: U64 | None
"""


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 6)
    monkeypatch.setattr(search, "CLIMBS", 20)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 5)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 1)


def find_violation(app):
    return next(filter(None, search.Search(app, 1).play()), None)


@pytest.mark.parametrize(
    ("parameter", "deadline"),
    [
        ("x: Terms", "x.ends"),
        ("x: tuple[Owner, U64]", "x[1]"),
        ("x: list[U64]", "x[0]"),
        ("x: U64 | None", "(0 if x is None else x)"),
    ],
)
def test_a_deadline_may_be_inside_an_argument(parameter, deadline):
    app = written(f"assert tx.height <= {deadline}\nself.a += 1", "self.a < 2", TERMS, parameter)
    assert find_violation(app).invariant.name == "promise"


def test_a_signed_record_with_a_deadline_is_audited_and_verified():
    action = "x.require_signed(self.key)\nassert tx.height <= x.span[1] and x.nonce == self.a\nself.a += 1"
    invariant = "not step.action or step.args.x.tip is None"
    app = written(action, invariant, PERMIT, "x: Signed[Permit]")
    audit = app.audit(progress=False)
    assert ([each.name for each in audit.all_broken], audit.doubt) == (["promise"], "")
    counterexample = grail.verify(app).invariants["promise"].counterexample
    assert counterexample.replay(grail.simulate()).state.a == 1


@pytest.mark.parametrize(
    ("parameter", "amount"),
    [("x: U64", "x"), ("x: Terms", "x.amount"), ("x: tuple[bool, Terms]", "x[1].amount")],
)
def test_a_number_in_a_record_is_moved_to_its_boundary(parameter, amount):
    action = f"tx.require({amount} * 7 <= 86_415)\nself.a = {amount}"
    assert find_violation(written(action, "self.a != 12_345", TERMS, parameter))


def test_the_search_waits_for_a_deadline_in_a_record_field():
    fields = f"{TERMS}terms: Terms = Terms(0, 31_337)"
    assert find_violation(written("self.a = n", "step.height != self.terms.ends", fields))


def test_an_oracle_in_a_record_is_trusted():
    fields = "class Feed(typing.NamedTuple):\n    key: OracleKey\n    age: U64\nfeed: Feed"
    action = "price.require_signed(self.feed.key, within=6)\nself.a = price.value"
    app = written(action, "self.a == 0", fields, "price: Price")
    assert [each.name for each in app.audit(progress=False).all_broken] == ["promise"]


@pytest.mark.parametrize(
    "members",
    [
        "gold: Token\ndef start(self, tx, first: Token):\n    assert first == self.gold",
        "def start(self, tx, x: U64, y: U64):\n    tx.require(x * 2 + y == 7_777 * 13)\n    assert y > 9",
    ],
    ids=["a token", "an exact sum"],
)
def test_an_unusual_start_is_deployed(members):
    assert find_violation(written("self.a = n", "self.a == 0", members))


@pytest.mark.parametrize("names", [("State", "State"), ("alice", "App")])
def test_a_counterexample_names_any_enum_and_member(names):
    first = Enum("First", ["SOME", "None"])
    second = Enum("Second", ["OPEN", "ENDED"])
    first.__name__, second.__name__ = names

    class App(PooledApp):
        done: bool = False

        @action
        def go(self, _tx, x: first, y: second):
            self.done = x is not first.SOME and y is second.ENDED

        @grail.invariant
        def stays(self, _step):
            return not self.done

    counterexample = grail.verify(App).invariants["stays"].counterexample
    assert counterexample.replay(grail.simulate()).state.done


class Speed(Flag):
    FAST = 1
    SAFE = 2


class Order(NamedTuple):
    amount: U64
    rate: U64
    speed: Speed
    referrer: Owner | None


class Kiosk(PooledApp):
    usd: Token
    gold: Token

    def start(self, tx):
        tx.pay_in(self.usd, 10**7)

    @action
    def sell(self, tx, order: Order, market: str):
        tx.require(market == "spot")
        tx.pay_in(self.gold, order.amount)
        tx.pay_out(self.usd, order.amount * order.rate)


@pytest.mark.filterwarnings("ignore::UserWarning")  # the wallet warns of the thief's price
def test_a_theft_with_a_record_and_a_string_runs(capsys):
    theft = Kiosk.audit(progress=False).theft
    assert "market='spot'" in theft
    program = theft.replace("grail.local(proofs=False)", "grail.simulate()")
    exec(program, {"grail": grail, "Kiosk": Kiosk})
    assert int(capsys.readouterr().out.split()[-1]) > 10**5


def test_no_token_of_another_app_has_the_number_of_a_key():
    class Watcher(PooledApp):
        kiosk: Kiosk

        @action
        def look(self, tx):
            tx.require(self.kiosk.holds(self.kiosk.usd) > 0)

    [chain] = create_chain(Watcher).others["kiosk"]
    assert len(set(chain.tokens) - set(KEYS)) == 2


@pytest.mark.parametrize("hint", ["tuple[Price]", "typing.Annotated[list[Price], Length(2)]"])
def test_a_counterexample_passes_several_prices_as_one_argument(hint):
    action = (
        "for price in p:\n    price.require_signed(self.key, within=6)\n    self.a = price.value"
    )
    app = written(action, "self.a == 0", "key: OracleKey", f"p: {hint}")
    counterexample = grail.verify(app).invariants["promise"].counterexample
    assert "app.go(p=" in str(counterexample)
    assert counterexample.replay(grail.simulate()).state.a > 0


class PricedKiosk(Kiosk):
    key: OracleKey

    @action
    def sell(self, tx, prices: tuple[Price, Price], amount: U64, rate: U64):
        for price in prices:
            price.require_signed(self.key, within=6)
            tx.require(price.value > 0)
        tx.pay_in(self.gold, amount)
        tx.pay_out(self.usd, amount * rate)


@pytest.mark.filterwarnings("ignore::UserWarning")  # the wallet warns of the thief's price
def test_a_theft_passes_several_prices_as_one_argument(capsys):
    [broken] = [each for each in PricedKiosk.audit(progress=False).all_broken if each.theft]
    program = broken.theft.replace("grail.local(proofs=False)", "grail.simulate()")
    exec(program, {"grail": grail, "PricedKiosk": PricedKiosk})
    assert int(capsys.readouterr().out.split()[-1]) > 0
    assert "sell(prices=(" in broken.theft
    assert "sell(prices=(" in "".join(broken.counterexample)
