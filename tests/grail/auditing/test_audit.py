"""What an audit says of apps that keep their promises, and of apps that lack a rule."""

from __future__ import annotations

import linecache
import re
from dataclasses import replace

import planted
import pytest
from harness.scale import scale_cases

import grail
from grail import (
    SATS,
    U64,
    Call,
    Escrow,
    Guarded,
    Owner,
    PooledApp,
    Price,
    Step,
    Token,
    action,
    invariant,
)
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending
from grail.apps.pool.rules import Pool
from grail.auditing import report, search
from grail.auditing.search import Search
from grail.contract.app_class.utxo_classes import get_actions, get_view_methods
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.steps import CoinRef, StepInput, StepRejected
from grail.contract.datatypes.values import ceil_div
from grail.errors import InvalidInput
from grail.starter import fund as starter


@pytest.fixture
def one_seed(monkeypatch: pytest.MonkeyPatch) -> None:
    """What an audit says of these small apps is the same after the games of one seed of six.

    tests/grail/commands/test_audit.py has all six.
    """
    monkeypatch.setattr(report, "SEEDS", 1)


class Jar(grail.PooledApp):
    """Two owners save together, and take a little at a time."""

    coin: Token
    first: Owner
    second: Owner
    limit: U64

    @action
    def put(self, tx: Call, amount: U64) -> None:
        """Save some."""
        tx.pay_in(self.coin, amount)

    @action
    def take(self, tx: Call, amount: U64) -> None:
        """Take some."""
        is_owner = (tx.sender == self.first) | (tx.sender == self.second)
        tx.require(is_owner, "the jar is not yours")
        tx.require(amount <= self.limit, "more than the limit")
        tx.pay_out(self.coin, amount)


@pytest.mark.parametrize("app", [Bank, Lending, Pool, starter.Fund], ids=lambda app: app.__name__)
def test_a_shipped_app_keeps_its_promises_before_anybody_uses_it(app) -> None:
    assert next(Search(app, 1).play()) is None


@pytest.mark.nightly  # by day the pool's rules are looked at in the same way
def test_nearly_every_rule_of_the_lending_app_is_noticed() -> None:
    class Town(Lending):
        """A bank that begins at any price: in most games of others no price is near the first."""

        least: U64 = 1_000
        supply = Bank.supply
        nobody_buys_a_loss = Bank.nobody_buys_a_loss

    audit = Town.audit(progress=False)
    assert not audit.broken, audit
    # Few games have a lost loan. So the audit overlooks that nobody supplies while one is for sale, and
    # that its owner cannot change it. tests/grail/apps/lending/test_losses.py has a test of each.
    assert len(audit.unnoticed) <= 3, audit
    assert len(audit.findings) > 20


@pytest.mark.usefixtures("one_seed")
def test_a_rule_without_an_invariant_is_named_with_its_line() -> None:
    audit = Jar.audit(progress=False)
    assert not audit.passed
    [limit] = audit.unnoticed
    assert "amount <= self.limit" in linecache.getline(__file__, limit.rule.line)
    assert f"no invariant covers line {limit.rule.line}" in str(audit)


@pytest.mark.usefixtures("one_seed")
def test_the_missing_invariant_makes_it_pass() -> None:
    class Limited(Jar):
        @invariant
        def little_at_a_time(self, step: Step) -> bool:
            """Nobody takes more than the limit at a time."""
            return step.gets(step.sender, self.coin) <= self.limit

    audit = Limited.audit(progress=False)
    assert audit.passed, audit
    [limit] = [each for each in audit.findings if "self.limit" in each.rule.text]
    assert limit.breaks == "Nobody takes more than the limit at a time"
    assert "calls take(amount=" in limit.counterexample[-1]


class Joint(PooledApp):
    """A purse of two owners."""

    first: Owner
    second: Owner
    coin: Token

    def start(self, tx: Call, stock: U64) -> None:
        tx.require(self.first != self.second, "one owner twice")
        tx.pay_in(self.coin, stock)

    @action
    def take(self, tx: Call, amount: U64) -> None:
        tx.require(tx.sender in (self.first, self.second), "not yours")
        tx.pay_out(self.coin, amount)

    @invariant
    def two_owners(self, _: Step) -> bool:
        """It belongs to two."""
        return self.first != self.second


@pytest.mark.usefixtures("one_seed")
def test_the_rules_of_start_are_judged() -> None:
    audit = Joint.audit(progress=False)
    assert audit.passed, audit
    twice, stock, *_ = audit.findings
    assert (twice.without, twice.breaks) == ("at deployment, before any call", "It belongs to two")
    assert stock.without == "take rejects valid calls"


def test_a_start_that_breaks_a_promise_is_found_at_once() -> None:
    class Anybody(Joint):
        def start(self, tx: Call, stock: U64) -> None:
            tx.pay_in(self.coin, stock)

    audit = Anybody.audit(progress=False)
    assert audit.broken == "It belongs to two"
    assert "@invariant" not in str(audit)
    assert [line.partition("(")[0] for line in audit.counterexample] == [
        "alice calls deploy",
        "at deployment, before any call",
    ]


def test_a_breach_that_needs_no_missing_rule_is_the_apps_own(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """At random nobody came so near; the search without a rule goes to the next one."""

    class Loose(PooledApp):
        coin: Token
        limit: U64

        def start(self, tx: Call, stock: U64) -> None:
            tx.pay_in(self.coin, stock)

        @action
        def take(self, tx: Call, amount: U64) -> None:
            tx.require(amount <= self.limit + 57, "far too much")
            tx.require(amount <= self.limit + 40, "too much")
            tx.pay_out(self.coin, amount)

        @invariant
        def little_at_a_time(self, step: Step) -> bool:
            """Nobody takes much more than the limit."""
            return step.gets(step.sender, self.coin) <= self.limit + 20

    monkeypatch.setattr(search, "BOUNDARY_RATE", 0)
    monkeypatch.setattr(search, "GAMES", 2)
    assert Loose.audit(progress=False).broken == "Nobody takes much more than the limit"
    assert not any(Search(Loose, seed=1).play())


class Stand(PooledApp):
    """Changes coins for notes, as orders ask."""

    coin: Token
    note: Token

    class Order(Escrow):
        least: U64

    def start(self, tx: Call, stock: U64) -> None:
        tx.pay_in(self.note, stock)

    @action
    def fill(self, tx: Call, orders: list[Order]) -> None:
        for order in orders:
            got = order.holds(self.coin) // 2
            tx.require(got >= order.least, "too little for this order")
            tx.pay_out(self.note, got)
            tx.leave(self.note, got, order)
            tx.leave(self.coin, 0, order)

    @invariant
    def orders_get_what_they_ask(self, step: Step) -> bool:
        """An order gets what it asks for."""
        return all(each.gets(self.note) >= each.least for each in getattr(step.args, "orders", ()))


@pytest.mark.usefixtures("one_seed")
def test_orders_are_left_and_judged() -> None:
    audit = Stand.audit(progress=False)
    limit = next(each for each in audit.findings if "order.least" in each.rule.text)
    assert limit.breaks == "An order gets what it asks for"
    assert re.search(r"calls fill\(orders=\(\(\w+: [\d,]+ coin", limit.counterexample[-1])
    assert not audit.broken


def test_the_same_seed_says_the_same() -> None:
    first, again, other = (shares_for_nothing().audit(progress=False, seed=s) for s in (3, 3, 4))
    assert first.counterexample == again.counterexample != other.counterexample


class Faulty(grail.PooledApp):
    """One action that forgets something; each test has its own."""

    coin: Token


def steal_from_a_coin() -> type[grail.PooledApp]:
    class Lockers(Faulty):
        class Locker(grail.Guarded):
            owner: Owner

        @action
        def rent(self, tx: Call, amount: U64) -> None:
            tx.open(self.Locker(owner=tx.sender), {self.coin: amount})

        @action
        def clear(self, tx: Call, locker: Locker) -> None:
            tx.close(locker)

    return Lockers


class Cloakroom(PooledApp):
    """Coats are given back while the cloakroom is open."""

    coin: Token
    closes: U64

    class Coat(grail.Guarded):
        owner: Owner

    def start(self, tx: Call, stock: U64) -> None:
        tx.pay_in(self.coin, stock)

    @action
    def leave(self, tx: Call, amount: U64) -> None:
        tx.require(tx.height < self.closes, "it is closed")
        tx.open(self.Coat(owner=tx.sender), {self.coin: amount})

    @action
    def fetch(self, tx: Call, coat: Coat) -> None:
        tx.require(tx.sender == coat.owner, "another's coat")
        tx.require(tx.height < self.closes, "it is closed")
        tx.close(coat)

    @invariant
    def nobody_loses_a_coat(self, step: Step) -> bool:
        """Whoever left a coat can have it back at any time."""
        return all(step.allows(c.owner, "fetch", coat=c) for c in step.coins(self.Coat))


def test_a_promise_may_ask_whether_an_owner_can_have_a_coin_back() -> None:
    audit = Cloakroom.audit(progress=False)
    assert audit.broken == "Whoever left a coat can have it back at any time"
    assert "blocks pass" in str(audit)


def give_anothers_coin() -> type[grail.PooledApp]:
    class Seats(Faulty):
        class Seat(grail.Guarded):
            owner: Owner

        @action
        def rent(self, tx: Call, amount: U64) -> None:
            tx.open(self.Seat(owner=tx.sender), {self.coin: amount})

        @action
        def pass_on(self, tx: Call, seat: Seat, to: Owner) -> None:
            tx.give(seat, owner=to)

    return Seats


def shares_for_nothing() -> type[grail.PooledApp]:
    class Fund(Faulty):
        @action
        def join(self, tx: Call, amount: U64) -> None:
            tx.mint_share(amount * 2, of=self.holds(self.coin))
            tx.pay_in(self.coin, amount)

        @action
        def leave(self, tx: Call, shares: U64) -> None:
            tx.pay_out(self.coin, tx.burn_share(shares, of=self.holds(self.coin)))

    return Fund


def any_price() -> type[grail.PooledApp]:
    class Shop(Faulty):
        @action
        def buy(self, tx: Call, amount: U64, price: Price) -> None:
            tx.pay_in(SATS, price.of(amount))

    return Shop


@pytest.mark.parametrize(
    ("faulty", "broken"),
    [
        (steal_from_a_coin, "Nobody takes funds from another user's coin"),
        (give_anothers_coin, "Nobody takes funds from another user's coin"),
        (shares_for_nothing, "The value of a share does not fall"),
        (any_price, "A price comes from an oracle that the app names"),
    ],
)
def test_what_every_app_promises_needs_no_invariant(faulty, broken: str) -> None:
    audit = faulty().audit(progress=False)
    assert not audit.passed
    assert audit.broken.startswith(broken)
    assert bool(audit.doubt) == (faulty is any_price)  # the compiler refuses an unsigned price
    assert f"write an @invariant {audit.promise}" in str(audit)
    assert 2 <= len(audit.counterexample) <= 4
    assert audit.counterexample[0].startswith("alice calls deploy(")


def test_a_story_leaves_out_coins_that_it_does_not_need() -> None:
    looking = Search(steal_from_a_coin(), seed=1)
    rents = [StepInput(who, "rent", {"amount": 5}) for who in OWNERS[1:3]]
    theft = StepInput(OWNERS[3], "clear", {"locker": CoinRef(1, 2)})
    found = looking.checker.find_violation(
        looking.chain, [looking.generator.choose_deployment(), *rents, theft]
    )
    assert found
    _, rent, theft = looking.checker.shrink_violation(looking.chain, list(found.steps), found).steps
    assert rent.sender == OWNERS[2]
    assert theft.args == {"locker": CoinRef(1, 1)}


@pytest.mark.parametrize(("part", "safe"), [(1, True), (2, False)])
def test_what_moves_on_into_another_coin_of_its_owner_is_not_lost(part: int, safe: bool) -> None:
    class Deals(Faulty):
        class Offer(grail.Guarded):
            owner: Owner

        class Deal(grail.Guarded):
            first: Owner
            second: Owner

        @action
        def offer(self, tx: Call, amount: U64) -> None:
            tx.open(self.Offer(owner=tx.sender), {self.coin: amount})

        @action
        def accept(self, tx: Call, offer: Offer) -> None:
            deal = self.Deal(first=offer.owner, second=tx.sender)
            tx.open(deal, {self.coin: offer.holds(self.coin) // part})
            tx.close(offer)

    assert any(Search(Deals, seed=1).play()) != safe


class Fund(Faulty):
    """Honest: shares by the SDK's own reckoning, and gifts that make them dearer."""

    @action
    def join(self, tx: Call, amount: U64) -> None:
        tx.mint_share(amount, of=self.holds(self.coin))
        tx.pay_in(self.coin, amount)

    @action
    def give(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.coin, amount)

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.pay_out(self.coin, tx.burn_share(shares, of=self.holds(self.coin)))


class LockedFund(Faulty):
    """Honest: a hundred shares count from the start and belong to nobody."""

    locked_shares = 100

    def start(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.coin, amount)
        tx.mint(amount - 100)

    @action
    def join(self, tx: Call, shares: U64) -> None:
        tx.pay_in(self.coin, ceil_div(shares * self.holds(self.coin), self.shares + 100))
        tx.mint(shares)

    @action
    def give(self, tx: Call, amount: U64) -> None:
        tx.pay_in(self.coin, amount)

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.pay_out(self.coin, shares * self.holds(self.coin) // (self.shares + 100))
        tx.burn(shares)


@pytest.mark.parametrize("honest", [Fund, LockedFund])
def test_shares_that_nobody_has_are_no_loss_to_those_who_have_some(honest) -> None:
    search = Search(honest, seed=1)
    assert not any(search.play())
    assert not search.list_unused_actions()


def test_a_height_that_is_three_blocks_old_is_tried() -> None:
    """Both ways of a test of `tx.height` can hold in one block."""

    class Sale(Faulty):
        until: U64
        over: U64 = 0

        @action
        def put(self, tx: Call, amount: U64) -> None:
            tx.require(tx.height <= self.until, "it is over")
            tx.pay_in(self.coin, amount)

        @action
        def empty(self, tx: Call) -> None:
            tx.require(tx.height > self.until, "it is not over yet")
            tx.pay_out(self.coin, self.holds(self.coin))
            self.over = 1

        @invariant
        def nobody_comes_too_late(self, _: Step) -> bool:
            """Once it is emptied, nobody pays."""
            return not self.over or not self.holds(self.coin)

    audit = Sale.audit(progress=False)
    assert audit.broken == "Once it is emptied, nobody pays"
    assert "with tx.height 3 blocks behind the chain; " in audit.counterexample[-1]


@pytest.mark.usefixtures("one_seed")
def test_an_action_that_refuses_everybody_is_named() -> None:
    class Closed(Jar):
        @action
        def never(self, tx: Call, amount: U64) -> None:
            tx.require(amount > 2**63 and amount < 10, "come back later")

    audit = Closed.audit(progress=False)
    assert not audit.passed
    assert audit.unused == ("every call of never was rejected: come back later",)


def test_an_action_whose_coins_nobody_can_open_is_named() -> None:
    class Lockers(Faulty):
        class Locker(grail.Guarded):
            owner: Owner

        @action
        def rent(self, tx: Call, amount: U64) -> None:
            tx.require(amount > 2**63 and amount < 10, "all are taken")
            tx.open(self.Locker(owner=tx.sender), {self.coin: amount})

        @action
        def clear(self, tx: Call, locker: Locker) -> None:
            tx.require(tx.sender == locker.owner, "another's locker")
            tx.close(locker)

    search = Search(Lockers, seed=1)
    assert not any(search.play())
    assert search.list_unused_actions() == [
        "every call of rent was rejected: all are taken",
        "clear was never called: no call opened the Locker that it takes",
    ]


def test_an_invariant_that_fails_itself_counts_as_broken_with_the_steps() -> None:
    class Odd(Jar):
        @invariant
        def even(self, _: Step) -> bool:
            """What somebody gets can be divided."""
            return 10 // (self.limit - self.limit) >= 0

    audit = Odd.audit(progress=False)
    assert re.match(r"test_audit.py:\d+: the invariant even raises Zero", audit.broken)
    assert audit.counterexample[0].startswith("alice calls deploy(")

    class Short(Jar):
        @invariant
        def alone(self) -> bool:
            """The parameter `step` is missing."""
            return True

    audit = Short.audit(progress=False)
    assert re.match(r"test_audit.py:\d+: the invariant alone raises Type", audit.broken)


@pytest.mark.usefixtures("one_seed")
def test_the_report_says_how_often_each_action_succeeded() -> None:
    audit = Jar.audit(progress=False)
    [(put, done, _), (take, taken, refused)] = audit.actions
    assert (put, take) == ("put", "take")
    assert min(done, taken, refused) > 50
    assert re.search(rf"action +accepted +rejected\n.*\nput +{done:,} ", str(audit))
    assert audit.as_dict()["actions"]["take"] == {"done": taken, "refused": refused}


@pytest.mark.parametrize(("app", "fault"), [("auction", 3), ("campaign", 2), ("bazaar", 4)])
def test_planted_faults_are_found(app: str, fault: int) -> None:
    assert any(Search(planted.load(app, fault), seed=7).play())


@pytest.mark.nightly
@pytest.mark.parametrize("seed", [1, 100, 200])
def test_the_default_audit_finds_at_least_52_of_60_planted_faults(seed: int) -> None:
    cases = [(app, fault) for app, faults in planted.FAULTS.items() for fault in range(len(faults))]
    sample = scale_cases(cases, minimum=3)
    missed = [
        (app, fault)
        for app, fault in sample
        if not planted.load(app, fault).audit(seed=seed, progress=False).broken
    ]
    assert len(missed) <= 8, missed
    assert missed != sample


def test_a_bet_on_what_is_known_already_is_found() -> None:
    """The height that an app is told may be three blocks old: then the market is still open."""
    text = '        tx.require(not self.settled, "the result is known")\n'
    audit = planted.load("bets", (text, "")).audit(progress=False)
    assert audit.broken == "The pot covers each bet that has won"
    assert any("behind the chain" in line for line in audit.counterexample)


def test_numbers_of_the_source_are_tried() -> None:
    """Python 3.14 keeps small ones in the instructions, where no list of constants has them."""

    class Door(Faulty):
        @action
        def take(self, tx: Call, code: U64) -> None:
            tx.require((code == 137) | (tx.height < 5), "another code")
            tx.pay_out(self.coin, 7)

    assert {137, 5, 7} <= set(Search(Door, seed=1).generator.constants)


def test_an_audit_refuses_what_would_lose_its_meaning() -> None:
    class Safe(Jar):
        @action
        def empty(self, tx: Call, amount: U64) -> None:
            match self.limit > 5:
                case True:
                    tx.require(tx.sender == self.first, "locked")
            tx.pay_out(self.coin, amount)

    with pytest.raises(InvalidInput, match=r"test_audit.py:\d+: `case True`"):
        Safe.audit(progress=False)


def test_invariants_are_no_part_of_the_circuits() -> None:
    assert "debts_add_up" not in {**get_view_methods(Bank), **get_actions(Bank)}


def test_nobody_pays_in_more_units_than_a_token_can_have() -> None:
    """Its supply ends at 2^64 - 1: a sum that would not fit is no fault of the app."""

    class Two(PooledApp):
        coin: Token

        class Box(Guarded):
            pass

        @action
        def put(self, tx: Call, amount: U64) -> None:
            tx.open(self.Box(), {self.coin: amount})

    search = Search(Two, seed=1)
    first = StepInput(OWNERS[0], "deploy", {"coin": search.chain.tokens[0]})
    state = search.chain.execute(first, None).state
    most = StepInput(OWNERS[0], "put", {"amount": (1 << 64) - 1})
    state = search.chain.execute(most, state).state
    with pytest.raises(StepRejected, match="no token has so many units"):
        search.chain.execute(replace(most, args={"amount": 1}), state)
