"""The audit on an app that it has never seen: no false alarm, all broken promises, and proposals."""

from textwrap import indent

import pytest
from reference_models.two_meanings import app_of

from grail.auditing import report, search
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import CoinRef, StepInput, StepRejected

TIMELOCK = """
    ready: Map[Hash, U64] = Map(capacity=7)
    scheduled: U64 = 0
    executed: U64 = 0
    @action
    def schedule(self, tx, to: Owner, amount: U64, salt: U64, more: U64):
        self.ready[grail.hash(to, amount, salt, more)] = tx.height + 10
        self.scheduled += 1
    @action
    def execute(self, tx, who: Owner, amount: U64, salt: U64, more: U64):
        assert 0 < self.ready[grail.hash(who, amount, salt, more)] <= tx.height
        self.executed += 1
    @invariant
    def each_runs_once(self, step):
        return self.executed <= self.scheduled
    @invariant
    def at_most_two(self, step):
        return self.scheduled <= 2
"""

BANK = """
    usd: Token
    balances: Map[Owner, U64] = Map(capacity=7)
    @action
    def deposit(self, tx, n: U64):
        tx.pay_in(self.usd, n)
        self.balances[tx.sender] += n
    @action
    def withdraw(self, tx, n: U64):
        tx.pay_out(self.usd, n + {more})
        self.balances[tx.sender] -= n
"""

EXCHANGE = """
    usd: Token
    def start(self, tx):
        tx.pay_in(self.usd, 10**6)
        tx.pay_in(SATS, 10**6)
    @action
    def swap(self, tx, n: U64, sells: bool):
        a, b = (self.usd, SATS) if sells else (SATS, self.usd)
        tx.pay_out(b, self.holds(b) * n // (self.holds(a) + n) + {more})
        tx.pay_in(a, n)
"""

FEEDS = """
    class Feed(Guarded):
        oracle: OracleKey
        last: U64 = 0
    @action
    def create(self, tx, oracle: OracleKey):
        tx.open(self.Feed(oracle=oracle))
    @action
    def update(self, tx, feed: Feed, price: Price):
        price.require_signed(feed.oracle, within=6)
        feed.last = price.value
"""

OPENS_LATER = """
    given: U64 = 2**64 - 2
    @action
    def give(self, tx):
        self.given += 1
    @action
    def reset(self, tx):
        assert tx.height >= 1_100
        self.given = 2**64 - 2
"""

LENT_OUT = """
    debt: U64 = 2**62
    def start(self, tx):
        tx.pay_in(SATS, 2)
    @action
    def borrow(self, tx, n: U64):
        self.debt += 4 * n
        tx.pay_out(SATS, n)
"""


@pytest.fixture(autouse=True)
def one_seed(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "CLIMBS", 20)


def audit_of(source):
    return app_of(source).audit(progress=False)


def test_each_broken_promise_is_reported_also_one_behind_a_timelock():
    audit = audit_of(TIMELOCK)
    first, second = audit.all_broken
    assert (first.name, second.name) == ("at_most_two", "each_runs_once")
    assert (audit.broken, audit.counterexample, audit.proposals) == (
        first.says,
        first.counterexample,
        (),
    )
    assert audit.as_dict()["also_broken"][0]["story"] == [*second.counterexample]
    assert second.counterexample[-1].partition(", with")[0] in str(audit)
    assert (audit.counterexample, second.counterexample) == (
        first.counterexample,
        second.counterexample,
    )


@pytest.mark.parametrize(
    ("source", "names"),
    [
        (BANK, {"balances_are_backed"}),
        (EXCHANGE, {"the_product_never_falls", "a_round_trip_gains_nothing"}),
    ],
    ids=["bank", "exchange"],
)
def test_pasted_proposals_find_a_fault_and_hold_without_it(source, names):
    right, faulty = (source.format(more=more) for more in (0, 9))
    pasted = indent("".join(audit_of(faulty).proposals), "    ")
    assert names <= {each.name for each in audit_of(faulty + pasted).all_broken}
    assert audit_of(right + pasted).all_broken == ()


@pytest.mark.parametrize("source", [OPENS_LATER, LENT_OUT], ids=["waiting", "empty"])
def test_an_overflow_that_locks_nothing_is_no_alarm(source):
    assert audit_of(source).all_broken == ()


def test_a_coin_may_name_the_oracle_whose_signature_is_then_needed():
    audit = audit_of(FEEDS)
    [signed] = [each for each in audit.findings if "require_signed" in each.rule.text]
    assert (audit.broken, bool(signed.breaks)) == ("", True)


def test_a_raise_that_no_promise_needs_is_reported_as_an_assert_is():
    guard = "        if n > 10**6:\n            raise ValueError('too much')\n"
    audit = audit_of(BANK.format(more=0) + guard)
    assert "if n > 10 ** 6" in [each.rule.text for each in audit.unnoticed]


def test_one_coin_cannot_be_given_twice():
    more = "    @action\n    def copy(self, tx, a: Feed, b: Feed):\n        a.last = b.last\n"
    chain, state = AuditChain(app_of(FEEDS + more)), None
    for name in ("deploy", "create", "create"):
        state = chain.execute(StepInput(OWNERS[0], name, {"oracle": 1}), state).state
    one, two = CoinRef(1, 1), CoinRef(1, 2)
    assert len(chain.execute(StepInput(OWNERS[0], "copy", {"a": one, "b": two}), state).taken) == 2
    with pytest.raises(StepRejected):
        chain.execute(StepInput(OWNERS[0], "copy", {"a": one, "b": one}), state)
