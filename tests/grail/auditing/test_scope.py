"""A report lists a check as done only if it could have failed, and names all others."""

import textwrap

import pytest
from sample_apps.proved_apps import module_of

from grail.auditing import intent_hints, locked_funds, report, search

DEPOSIT = """
@action
def deposit(self, tx, sats: U64):
    tx.pay_in(SATS, sats)
"""

WITHDRAW = """
@action
def withdraw(self, tx, sats: U64):
    assert tx.sender == self.admin
    tx.pay_out(SATS, sats)
"""

HAND_OVER = """
@action
def hand_over(self, tx, admin: Owner):
    assert tx.sender == self.admin
    self.admin = admin
"""

LOCK = """
class Locker(Guarded):
    owner: Owner
@action
def lock(self, tx, sats: U64):
    tx.open(self.Locker(owner=tx.sender), {SATS: sats})
"""

UNLOCK = """
@action
def unlock(self, tx, locker: Locker):
    assert tx.sender == locker.owner
    tx.close(locker)
"""

READ_PRICE = """
last: U64 = 0
@action
def update(self, tx, price: Price):
    price.require_signed(self.oracle, within=1)
    self.last = price.of(100)
"""

COUNT = """
count: U64 = 0
@action
def add(self, tx, n: U64):
    self.count += n * 10**12
"""

SWITCH = """
is_on: bool = False
@action
def switch(self, tx):
    self.is_on = not self.is_on
"""

TWO_TOKENS = """
gold: Token
usd: Token
def start(self, tx):
    tx.pay_in(self.gold, 10**7)
    tx.pay_in(self.usd, 10**7)
"""

SELL = """
@action
def sell(self, tx, token: Token, amount: U64):
    other = self.usd if token == self.gold else self.gold
    tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
    tx.pay_in(token, amount)
"""

ADMIN = "admin: Owner\n"


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 5)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 1)
    monkeypatch.setattr(search, "CLIMBS", 5)
    monkeypatch.setattr(search, "REPEATS", 5)
    monkeypatch.setattr(locked_funds, "STEPS_PER_GAME", 2)


def list_done_checks(body):
    """Return the names under "Checked". Each other built-in check must be under "Not checked"."""
    head = "from grail import *\nclass App(PooledApp):\n"
    audit = module_of(head + textwrap.indent(body, "    ")).App.audit(quick=True, progress=False)

    done = " ".join(audit.checked).replace(",", "").split()
    for name in intent_hints._INTENTS:
        assert (name in done) != (name in " ".join(audit.not_checked)), name
    return done


@pytest.mark.parametrize(
    ("names", "body", "exercising_action"),
    [
        (
            ["strangers_gain_nothing", "payouts_are_recorded", "owners_keep_the_pool"],
            ADMIN + DEPOSIT,
            WITHDRAW,
        ),
        (["owners_keep_their_role"], ADMIN + SWITCH, HAND_OVER),
        (["owners_keep_their_coins"], LOCK, UNLOCK),
        (["prices_are_signed"], "oracle: OracleKey\n" + SWITCH, READ_PRICE),
        (["no_overflow_locks_it"], SWITCH, COUNT),
        (["funds_can_leave"], ADMIN + WITHDRAW, DEPOSIT),
        (["no_price_is_manipulated"], TWO_TOKENS + SWITCH, SELL),
    ],
    ids=["payouts", "a role", "coins", "a signed price", "an overflow", "funds", "a price"],
)
def test_a_check_is_done_only_if_some_call_exercises_it(names, body, exercising_action):
    assert set(names).isdisjoint(list_done_checks(body))
    assert set(names) <= set(list_done_checks(body + exercising_action))


@pytest.mark.filterwarnings("ignore:.*has no action")
@pytest.mark.parametrize(
    ("name", "condition", "is_done"),
    [
        ("it_switches", "step.action != 'switch' or self.is_on != step.before.is_on", True),
        ("it_switches", "step.action != 'swich' or self.is_on != step.before.is_on", False),
        ("strangers_gain_nothing", "True", False),
    ],
    ids=["a real one", "a typo", "an empty override"],
)
def test_an_invariant_that_cannot_fail_is_not_done(name, condition, is_done):
    invariant = f"@invariant\ndef {name}(self, step):\n    return {condition}\n"
    assert (name in list_done_checks(SWITCH + invariant)) == is_done
