"""The audit finds losses without invariants, and tells each correct app from its broken twin."""

import json
import re
import textwrap
import tomllib
from pathlib import Path

import pytest
from sample_apps.proved_apps import module_of

from grail.auditing import extreme_samples, mutants, report, search
from grail.auditing.losses import PROFIT, REPEAT, UNPAID
from grail.auditing.sequences import VISIBLE_GAIN
from grail.errors import InvalidInput

POOL = "owners_keep_the_pool"
SHARES = "shares_keep_their_worth"

EXCHANGE = """
btc: Token
usd: Token
trades = Trades("btc", "usd", "sell")
def start(self, tx, stock: U64):
    tx.pay_in(self.btc, stock)
    tx.pay_in(self.usd, stock)
@action
def sell(self, tx, token: Token, amount: U64):
    other = self.usd if token == self.btc else self.btc
    tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
    tx.pay_in(token, amount)
"""

ADMIN = """
admin: Owner
@action
def withdraw(self, tx, token: Token, amount: U64):
    assert tx.sender == self.admin
    tx.pay_out(token, amount)
"""

TAP = """
def start(self, tx, stock: U64):
    tx.pay_in(SATS, stock)
@action
def drip(self, tx):
    tx.pay_out(SATS, 1_000)
"""

TIMELOCK = """
total: U64 = 0
balances: Map[Owner, U64] = Map()
free_at: Map[Owner, U64] = Map()
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(SATS, amount)
    self.balances[tx.sender] += amount
    self.free_at[tx.sender] = tx.height + 10
    self.total += amount
@action
def withdraw(self, tx):
    assert tx.height >= self.free_at[tx.sender]
    amount = self.balances.pop(tx.sender)
    self.total -= amount
    tx.pay_out(SATS, amount)
def start(self, tx):
    tx.pay_in(SATS, 10**9)
"""

STAKING = """
sponsor: Owner
reward: Token
class Stake(Guarded):
    owner: Owner
    since: U64
def start(self, tx):
    tx.pay_in(self.reward, 10**9)
@action
def stake(self, tx):
    tx.open(self.Stake(owner=tx.sender, since=tx.height), {SATS: 5_000})
@action
def leave(self, tx, stake: Stake):
    assert tx.sender == stake.owner
    tx.pay_out(self.reward, (tx.height - stake.since) // 5)
    tx.close(stake)
"""

VAULT_WITH_FEES = """
admin: Owner
fees: U64 = 0
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(SATS, amount + 1_000)
    self.fees += 1_000
    tx.mint(amount)
@action
def redeem(self, tx, shares: U64):
    tx.burn(shares)
    tx.pay_out(SATS, shares)
@action
def collect(self, tx):
    assert tx.sender == self.admin
    tx.pay_out(SATS, self.fees)
    self.fees = 0
"""

FARM = TIMELOCK.replace("self.total -= amount", "tx.mint(amount // 100)")

LEASE = """
tenant: Owner = NOBODY
until: U64 = 0
def before(self, tx):
    if tx.height > self.until:
        self.tenant = NOBODY
@action
def bid(self, tx):
    assert self.tenant == NOBODY
    tx.pay_in(SATS, 1_000)
    self.tenant = tx.sender
    self.until = tx.height + 10
"""

ALLOWANCES = """
asset: Token
balances: Map[Owner, U64] = Map()
allowed: Map[tuple[Owner, Owner], U64] = Map()
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(self.asset, amount)
    self.balances[tx.sender] += amount
@action
def approve(self, tx, spender: Owner, amount: U64):
    self.allowed[tx.sender, spender] = amount
@action
def pull(self, tx, source: Owner, amount: U64):
    self.allowed[source, tx.sender] -= amount
    self.balances[source] -= amount
    self.balances[tx.sender] += amount
@action
def withdraw(self, tx, amount: U64):
    self.balances[tx.sender] -= amount
    tx.pay_out(self.asset, amount)
"""

CROWDFUND = """
creator: Owner
is_over: bool = False
pledged: Map[Owner, U64] = Map()
@action
def pledge(self, tx, amount: U64):
    assert not self.is_over
    tx.pay_in(SATS, amount)
    self.pledged[tx.sender] += amount
@action
def refund(self, tx):
    assert not self.is_over
    tx.pay_out(SATS, self.pledged.pop(tx.sender))
@action
def claim(self, tx):
    self.is_over = True
    tx.pay_out(SATS, self.holds(SATS), to=self.creator)
"""

BOOK = """
base: Token
class Ask(Guarded):
    owner: Owner
@action
def post(self, tx, amount: U64):
    tx.open(self.Ask(owner=tx.sender), {self.base: amount})
@action
def fill(self, tx, ask: Ask, amount: U64):
    tx.pay_in(SATS, amount, to=ask)
    tx.pay_out(self.base, amount, out_of=ask)
@action
def cancel(self, tx, ask: Ask):
    assert tx.sender == ask.owner
    tx.close(ask)
"""

DEPOSITS = """
balances: Map[Owner, U64] = Map()
@action
def deposit(self, tx, amount: U64):
    tx.pay_in(SATS, amount)
    self.balances[tx.sender] += amount
@action
def withdraw(self, tx):
    tx.pay_out(SATS, self.balances.pop(tx.sender))
"""

GIFTS = TAP.replace("SATS", "self.gift") + "gift: Token\n"

SALE = """
fee: U64
weights: tuple[U64, U64]
def start(self, tx):
    tx.require(self.weights[0] >= 10**16)
    assert self.fee <= 1_000
@action
def pay(self, tx, amount: U64):
    tx.pay_in(SATS, amount + self.fee)
"""


@pytest.fixture(autouse=True)
def short_search(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)
    monkeypatch.setattr(search, "GAMES", 10)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 20)
    monkeypatch.setattr(mutants, "REPLAYED", 20)
    monkeypatch.setattr(mutants, "FOLLOW_UP_GAMES", 1)
    monkeypatch.setattr(extreme_samples, "EXTREME_SAMPLES", 100)


def run_audit(body, quick=True, **options):
    head = "import grail\nfrom grail import *\nclass App(PooledApp):\n"
    app = module_of(head + textwrap.indent(body, "    ")).App
    return app.audit(progress=False, quick=quick, **options)


def list_alarms(audit):
    return [*audit.losses, *audit.all_broken]


def test_an_exchange_without_invariants_passes(monkeypatch):
    monkeypatch.setattr(search, "GAMES", 25)
    audit = run_audit(EXCHANGE, quick=False, strict=True)
    assert audit.passed, audit
    assert str(audit).startswith("PASS (built-in checks only)")
    assert len(audit.findings) == 5
    assert max(map(len, str(audit).splitlines())) <= 120


def test_an_unpaid_trade_fails_and_shows_the_loss_first():
    audit = run_audit(EXCHANGE.replace("tx.pay_in(token, amount)", "pass"))
    assert (bool(audit), audit.promise, audit.verdict) == (False, UNPAID, "FAIL")
    for text in (str(audit), re.sub("<[^>]*>", "", audit._repr_html_())):
        assert text.index(PROFIT) < text.index(UNPAID)
        assert text.count("calls deploy") == 1
        assert f"def {PROFIT}" not in text
        assert "tx.pay_in" in text


@pytest.mark.parametrize("options", [{}, {"strict": False}])
def test_a_possible_loss_fails_the_audit_by_default(options):
    audit = run_audit(TAP, **options)
    assert str(audit).startswith("MAY LOSE MONEY")
    assert bool(audit) is audit.passed is bool(options)
    assert (audit.broken, audit.warnings) == ("", ())
    losses = json.loads(json.dumps(audit.as_dict()))["losses"]
    assert [loss["name"] for loss in losses] == [PROFIT, REPEAT]


@pytest.mark.parametrize(
    "body",
    [
        TAP + "admin: Owner\n",
        VAULT_WITH_FEES.replace("SATS, self.fees", "SATS, 5_000"),
        "king: Owner\n@action\ndef seize(self, tx):\n    self.king = tx.sender\n",
    ],
    ids=["a faucet", "an admin who takes deposits", "an open role"],
)
def test_the_printed_declarations_end_the_alarms(body):
    declarations = [alarm.declaration for alarm in list_alarms(run_audit(body))]
    assert declarations
    audit = run_audit("\n".join((body, *declarations)), strict=True)
    assert audit.passed, audit


@pytest.mark.parametrize(
    ("body", "old", "new"),
    [
        (TAP, "1_000", "2_000"),
        (BOOK, "assert tx.sender == ask.owner", "pass"),
        (BOOK, ", to=ask", ""),
        (GIFTS + DEPOSITS, "+= amount", "+= amount + 1"),
    ],
    ids=["a larger gift", "another action", "an unpaid seller", "a gift beside deposits"],
)
def test_a_printed_declaration_hides_no_later_bug(body, old, new):
    declarations = "\n".join(alarm.declaration for alarm in list_alarms(run_audit(body)))
    assert run_audit(body + declarations, strict=True).passed
    broken = run_audit(body.replace(old, new) + declarations).all_broken
    assert any(each.name in declarations for each in broken)


def test_a_printed_declaration_hides_no_second_alarm():
    body = BOOK.replace("assert tx.sender == ask.owner", "pass")
    [first] = run_audit(body).all_broken
    [second] = run_audit(body + first.declaration).all_broken
    assert {*first.actions, *second.actions} == {"fill", "cancel"}


def test_the_proposals_for_a_crowdfund_tell_it_from_its_broken_twin():
    body = CROWDFUND + "".join(run_audit(CROWDFUND).proposals)
    assert run_audit(body).passed
    twin = run_audit(body.replace(".pop(tx.sender)", "[tx.sender]"))
    assert "pledged_follow_payments" in [each.name for each in twin.all_broken]


def test_an_alarm_on_a_correct_deposit_names_the_action_that_overpays():
    overpaying = "tx.pay_out(SATS, shares * self.holds(SATS) // self.shares)\n    tx.burn(shares)"
    body = VAULT_WITH_FEES.replace("tx.burn(shares)\n    tx.pay_out(SATS, shares)", overpaying)
    audit = run_audit(body.partition("@action\ndef collect")[0])
    [alarm] = audit.all_broken
    assert alarm.actions == ("deposit",)
    assert "redeem" in alarm.cause
    assert alarm.cause in " ".join(str(audit).split())


def test_a_theft_whose_calls_must_name_one_victim_is_found():
    assert not run_audit(ALLOWANCES).losses
    swapped = ALLOWANCES.replace("tx.sender, spender", "spender, tx.sender")
    assert [loss.name for loss in run_audit(swapped).losses] == [PROFIT]


def test_a_small_gain_is_enlarged():
    body = EXCHANGE.replace("+ amount))", "+ amount) * 10_001 // 10_000)")
    [loss] = run_audit(body).losses
    gains = re.findall(r"\d+", loss.counterexample[-1].replace(",", ""))
    assert max(map(int, gains)) >= VISIBLE_GAIN
    assert not loss.doubt


@pytest.mark.parametrize(
    "body",
    [EXCHANGE + ADMIN, TIMELOCK, STAKING, VAULT_WITH_FEES, FARM, LEASE],
    ids=["an admin's withdrawal", "a timelock", "rewards", "a protocol fee", "a farm", "a bid"],
)
def test_a_correct_app_raises_no_alarm(body):
    audit = run_audit(body, strict=True)
    assert audit.passed, audit


@pytest.mark.parametrize(
    ("body", "old", "new", "alarm"),
    [
        (EXCHANGE + ADMIN, "assert tx.sender == self.admin", "pass", POOL),
        (EXCHANGE + ADMIN, "+ amount))", "+ amount // 2))", POOL),
        (TIMELOCK, "tx.pay_in(SATS, amount)", "pass", PROFIT),
        (TIMELOCK, ".pop(tx.sender)", "[tx.sender]", REPEAT),
        (STAKING, "since=tx.height", "since=0", POOL),
        (STAKING, "assert tx.sender == stake.owner", "pass", POOL),
        (VAULT_WITH_FEES, "self.fees = 0", "pass", SHARES),
        (VAULT_WITH_FEES, "assert tx.sender == self.admin", "pass", SHARES),
        (VAULT_WITH_FEES, "tx.mint(amount)", "tx.mint(2 * amount)", SHARES),
        (VAULT_WITH_FEES, "tx.burn(shares)", "pass", SHARES),
        (LEASE, "tx.pay_in(SATS, 1_000)", "pass", "owners_keep_their_role"),
        (FARM, "pay_out(SATS, amount)", "pay_out(SATS, 2 * amount)", SHARES),
    ],
    ids=lambda text: text.strip()[:20],
)
def test_its_broken_twin_raises_an_alarm(body, old, new, alarm):
    audit = run_audit(body.replace(old, new))
    assert alarm in [each.name for each in list_alarms(audit)], audit


def test_a_rule_behind_an_unrelated_check_is_not_called_redundant():
    audit = run_audit(SALE, quick=False)
    assert "assert self.fee <= 1000" in [each.rule for each in audit.not_reached]
    assert not audit.redundant


def test_deploy_arguments_let_the_search_reach_that_rule():
    capped = SALE + "@invariant\ndef is_capped(self, step):\n    return self.fee <= 1_000\n"
    audit = run_audit(capped, quick=False, deploy={"fee": 30, "weights": (10**17, 10**17)})
    [cap] = [each for each in audit.findings if "self.fee <=" in each.rule.text]
    assert cap.counterexample
    assert not audit.not_reached


def test_a_loss_keeps_the_given_deploy_arguments():
    body = TAP + "rates: list[U64] = [...] * 2\nboss: Owner | None\ntilt: I64\non: bool\n"
    deploy = {"stock": 12_345, "rates": [71, 83], "boss": "carol", "tilt": -17, "on": True}
    loss = run_audit(body, deploy=deploy).losses[0]
    for value in ("stock=12,345", "71", "83", "boss=carol", "tilt=-17"):
        assert value in loss.counterexample[0]
    assert not loss.doubt


@pytest.mark.parametrize(
    "deploy", [{"stok": 1}, {"stock": -1}, {"btc": "BTC"}, {"admin": "eve"}, {"shares": 5}]
)
def test_an_invalid_deploy_argument_is_named(deploy):
    [name] = deploy
    with pytest.raises(InvalidInput, match=name):
        run_audit(EXCHANGE + ADMIN, deploy=deploy)


@pytest.mark.parametrize("condition", ["not step.action", "False"])
def test_a_counterexample_keeps_the_given_deploy_arguments(condition):
    body = f"{TAP}@invariant\ndef fails(self, step):\n    return {condition}\n"
    assert "stock=23,456" in run_audit(body, deploy={"stock": 23_456}).counterexample[0]


@pytest.mark.parametrize("limit", ["777_777 * self.USD", "3**25", "(1 << 40) + 5"])
def test_a_bug_at_a_computed_limit_is_found(limit):
    body = DEPOSITS.replace("+= amount", f"+= amount + (1 if amount == {limit} else 0)")
    books = run_audit(DEPOSITS).proposals[0]
    assert run_audit(f"USD = 10**6{body}{books}", effort=2).broken


PAR = """
tokens: list[Token] = [...] * 2
admin: Owner
pooled: list[U64] = [0, 0]
@action
def add(self, tx, token: Token, amount: U64):
    self.pooled[self.tokens.index(token)] += amount
    tx.pay_in(token, amount)
    tx.mint(amount)
@action
def remove(self, tx, token: Token, shares: U64):
    self.pooled[self.tokens.index(token)] -= shares
    tx.burn(shares)
    tx.pay_out(token, shares)
@action
def swap(self, tx, sold: Token, bought: Token, amount: U64):
    self.pooled[self.tokens.index(sold)] += amount
    self.pooled[self.tokens.index(bought)] -= amount
    tx.pay_in(sold, amount + 1_000)
    tx.pay_out(bought, amount)
@action
def collect(self, tx, token: Token):
    assert tx.sender == self.admin
    tx.pay_out(token, self.holds(token) - self.pooled[self.tokens.index(token)])
def amounts(self):
    return self.pooled[0], self.pooled[1]
def _amounts(self, tx):
    return self.amounts()
"""


@pytest.mark.parametrize("reserves", [None, "pooled", "amounts", "_amounts"])
def test_fees_beside_the_reserves_are_listed_as_not_checked(reserves):
    body = f"{PAR}trades = Trades('tokens', 'swap', reserves={reserves!r})\n"
    audit = run_audit(body)
    assert audit.passed, audit
    assert ("Trades" if reserves else "worth()") in " ".join(audit.not_checked)


@pytest.mark.parametrize(
    ("old", "new"),
    [(" - self.pooled[self.tokens.index(token)]", ""), ("token, shares)", "token, 2 * shares)")],
)
def test_stated_reserves_hide_no_loss_of_the_shareholders(old, new):
    body = f"{PAR}trades = Trades('tokens', 'swap', reserves='pooled')\n"
    assert run_audit(body.replace(old, new)).promise == SHARES


def test_a_fee_that_accrues_with_time_is_measured_at_the_height_of_the_call():
    published = Path(__file__).parents[3] / "benchmarks/audit_apps/published"
    source = tomllib.loads((published / "basket.toml").read_text())["source"]
    audit = module_of(source).Basket.audit(progress=False, quick=True, effort=3)
    assert audit.passed, audit


def test_a_price_that_buy_moves_and_sell_restores_is_manipulated():
    body = """
gold: Token
usd: Token
x: U64 = 10**6
y: U64 = 10**6
def start(self, tx):
    tx.pay_in(self.gold, self.x)
    tx.pay_in(self.usd, 2 * self.y)
@action
def buy(self, tx, amount: U64):
    out = self.x * amount // (self.y + amount)
    self.x, self.y = self.x - out, self.y + amount
    tx.pay_in(self.usd, amount)
    tx.pay_out(self.gold, out)
@action
def sell(self, tx, amount: U64):
    out = self.y * amount // (self.x + amount)
    self.x, self.y = self.x + amount, self.y - out
    tx.pay_in(self.gold, amount)
    tx.pay_out(self.usd, out)
@action
def pawn(self, tx, pledge: U64, loan: U64):
    assert 2 * loan * self.x <= pledge * self.y
    assert loan <= self.holds(self.usd) - self.y
    tx.pay_in(self.gold, pledge)
    tx.pay_out(self.usd, loan)
"""
    assert run_audit(body).promise == "no_price_is_manipulated"


def test_an_action_follows_a_call_with_which_it_shares_only_a_key(monkeypatch):
    monkeypatch.setattr(search, "CLIMBS", 0)
    monkeypatch.setattr(search, "REPEATS", 10)
    body = """
disputed: Set[Hash] = Set()
@action
def propose(self, tx, a: U64, b: U64, c: U64, price: I64):
    pass
@action
def dispute(self, tx, a: U64, b: U64, c: U64):
    assert min(a, b, c) > 2_000
    self.disputed.add(grail.hash(a, b, c))
@action
def resolve(self, tx, a: U64, b: U64, c: U64, price: I64):
    assert grail.hash(a, b, c) in self.disputed
"""
    assert not run_audit(body).unused
