"""The audit finds locked funds, and proposes the invariant that an app's books balance."""

import json
import textwrap

import pytest
from sample_apps.proved_apps import module_of

from grail.auditing import extreme_samples, mutants, report, search

LEDGER = """
admin: Owner
fees: U64 = 0
balances: Map[Owner, U64] = Map()
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(SATS, amount)
    self.balances[tx.sender] += amount - amount // 10
    self.fees += amount // 10
@action
def withdraw(self, tx, amount: U64):
    self.balances[tx.sender] -= amount
    tx.pay_out(SATS, amount)
@action
def collect(self, tx):
    tx.pay_out(SATS, self.fees, to=self.admin)
    self.fees = 0
"""

ROUNDING_LEDGER = LEDGER.replace("amount - amount // 10", "amount * 9 // 10")

RECEIPTS = """
class Receipt(Guarded):
    owner: Owner
    amount: U64
    due: U64
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(SATS, amount)
    tx.open(self.Receipt(owner=tx.sender, amount=amount, due=tx.height + 200_000))
@action
def redeem(self, tx, receipt: Receipt):
    assert tx.height >= receipt.due
    tx.pay_out(SATS, receipt.amount, to=receipt.owner)
    tx.close(receipt)
"""

JOBS = """
jobs: Map[tuple[str, U64], Job] = Map()
@action
def post(self, tx, topic: str, number: U64, pay: U64):
    assert self.jobs[topic, number].stage == 0
    tx.pay_in(SATS, pay)
    self.jobs[topic, number] = Job(pay, 1)
@action
def take(self, tx, topic: str, number: U64):
    job = self.jobs[topic, number]
    assert job.stage == 1
    tx.pay_in(SATS, 777)
    self.jobs[topic, number] = Job(job.funds + 777, 2)
@action
def finish(self, tx, topic: str, number: U64):
    job = self.jobs[topic, number]
    assert job.stage == 2
    tx.pay_out(SATS, job.funds)
    self.jobs[topic, number] = Job(0, 3)
"""

EXCHANGE = """
btc: Token
usd: Token
def start(self, tx, stock: U64):
    tx.pay_in(self.btc, stock)
    tx.pay_in(self.usd, stock)
    tx.mint(stock)
@action
def sell(self, tx, token: Token, amount: U64):
    other = self.usd if token == self.btc else self.btc
    tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
    tx.pay_in(token, amount)
"""

USD_PAYOUT = "tx.pay_out(self.usd, self.holds(self.usd) * shares // self.shares)"

POOL = f"""{EXCHANGE}
@action
def remove(self, tx, shares: U64):
    tx.pay_out(self.btc, self.holds(self.btc) * shares // self.shares)
    {USD_PAYOUT}
    tx.burn(shares)
"""

ADD = """
@action
def add(self, tx, shares: U64):
    for token in (self.btc, self.usd):
        tx.pay_in(token, ceil_div(self.holds(token) * shares, self.shares))
    tx.mint(shares)
"""

HEAD = """\
import grail, typing
from grail import *
class Job(typing.NamedTuple):
    funds: U64
    stage: U64
class App(PooledApp):
"""


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "CLIMBS", 20)
    monkeypatch.setattr(search, "REPEATS", 20)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 5)
    monkeypatch.setattr(mutants, "REPLAYED", 20)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 1)
    monkeypatch.setattr(extreme_samples, "EXTREME_SAMPLES", 50)
    monkeypatch.setattr(report, "_find_theft_plan", lambda *_: None)


def run_audit(body, quick=True):
    app = module_of(HEAD + textwrap.indent(body, "    ")).App
    return app.audit(progress=False, quick=quick, strict=True)


@pytest.mark.parametrize(
    "body",
    [
        ROUNDING_LEDGER,
        RECEIPTS,
        JOBS,
        EXCHANGE,
        LEDGER.replace("-= amount", "-= amount\n    assert amount <= 1_000"),
    ],
    ids=["dust", "a long wait", "a bond", "a curve's stock", "a limit for each call"],
)
def test_funds_with_a_way_out_are_not_locked(body):
    audit = run_audit(body)
    assert not audit.locks, audit


@pytest.mark.parametrize(
    ("body", "old", "new"),
    [
        (LEDGER, "[tx.sender] += amount", "[tx.sender] = amount"),
        (RECEIPTS, "tx.height >= receipt.due", "tx.height < receipt.due - 199_900"),
        (JOBS, "assert self.jobs[topic, number].stage == 0", "pass"),
        (POOL, USD_PAYOUT, "pass"),
    ],
    ids=["a second deposit", "a missed deadline", "a reused key", "an unpaid reserve"],
)
def test_a_lock_is_reported_in_the_first_line(body, old, new):
    audit = run_audit(body.replace(old, new))
    assert [lock.name for lock in audit.locks] == ["funds_can_leave"]
    assert "MAY LOCK FUNDS" in str(audit).splitlines()[0]


def test_a_lock_fails_no_audit_and_has_an_override():
    body = LEDGER.replace("self.fees += amount // 10", "pass")
    audit = run_audit(body)
    [lock] = audit.locks
    assert (audit.passed, audit.verdict, lock.actions) == (True, "PASS", ("deposit",))
    assert json.loads(json.dumps(audit.as_dict()))["locks"][0]["story"] == [*lock.counterexample]
    overridden = run_audit(body + lock.declaration)
    assert (overridden.locks, overridden.warnings) == ((), ())
    assert str(overridden).startswith("PASS (built-in checks only)")


def test_the_payout_of_a_reserve_counts_as_covered():
    audit = run_audit(POOL, quick=False)
    assert USD_PAYOUT in [finding.rule.text for finding in audit.findings if finding.noticed]
    assert not audit.locks


@pytest.mark.parametrize(
    ("body", "old", "new", "action"),
    [
        (LEDGER, "self.fees += amount // 10", "self.fees += amount // 20", "deposit"),
        (ROUNDING_LEDGER, "self.fees = 0", "self.fees //= 2", "collect"),
        (RECEIPTS.replace("200_000", "2"), "SATS, amount)", "SATS, amount + 9)", "deposit"),
        (JOBS, "job.funds + 777", "job.funds", "take"),
        (POOL + ADD, "tx.mint(shares)", "tx.mint(shares // 2)", "add"),
    ],
    ids=["a map and a field", "rounding", "coins", "records", "shares"],
)
def test_the_proposed_equality_holds_and_names_the_action_that_breaks_it(body, old, new, action):
    twin = body.replace(old, new)
    proposal = run_audit(twin).proposals[0]
    assert f"calls {action}(" in proposal
    correct = run_audit(body + proposal)
    assert (correct.all_broken, correct.warnings) == ((), ())
    assert run_audit(twin + proposal).all_broken[0].actions == (action,)
