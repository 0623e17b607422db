"""A deploy rejects a flawed class before it pays, each hint leads out, and deployed apps open."""

import importlib
import sys
import warnings
from contextlib import contextmanager
from unittest.mock import patch

import pytest
from sample_apps.written_apps import write_app

import grail
from grail.client.guards import stale_reads
from grail.contract.checks import review
from grail.errors import InvalidInput

ABOVE = """
import grail
from typing import Annotated
from grail import Hash, Note, OracleKey, Price, PriceOf, Private, Token

class Paused:
    def before(self, tx):
        assert tx.height < 9_999

class Unpaused(Paused):
    def before(self, tx):
        pass

class Counted:
    def before(self, tx):
        self.total += 1

class Both(Counted):
    def before(self, tx):
        super().before(tx)
        self.total += 2
"""

DEBIT = "def _debit(self, n):\n if self.total < n:\n  return False\n self.total -= n\n return True"
QUOTE = "def _quote(self, n):\n if self.total < n:\n  return n, False\n return 2 * n, True"
CHECK = "def _check(self, n):\n if n > 9:\n  return False, 'too much'\n return True, ''"
INVARIANT = "@grail.invariant\ndef is_quoted(self, step):\n return self._quote(0)[1]"
SECOND_QUOTE = "b, ok = self._quote(1)\nassert ok\nself.total += a + b"
READ = "tx.blocks_since_last"
VOTE = "last: Hash = 0\n@action\ndef vote(self, tx, yes: Private[bool]{}):\n self.last = {}"
ADD = "self.total += n"

# The body and the members of a flawed class, and then those of each way out that its hint names.
CASES = {
    "a writing helper's no": [
        ("self._debit(n)", DEBIT),
        ("assert self._debit(n)", DEBIT),
        ("_ = self._debit(n)", DEBIT),
    ],
    "an unread ok": [
        ("cost, ok = self._quote(n)\nself.total += cost", QUOTE),
        ("cost, ok = self._quote(n)\nassert ok\nself.total += cost", QUOTE),
        ("cost, _ = self._quote(n)\nself.total += cost", QUOTE),
    ],
    "an ok that an index drops": [
        ("self.total += self._quote(n)[0]", QUOTE),
        ("cost, _ = self._quote(n)\nself.total += cost", QUOTE),
        ("self.total += self._quote(n)[0]", f"{QUOTE}\n{INVARIANT}"),
        ("assert self._quote(n)[1]\nself.total += self._quote(n)[0]", QUOTE),
        ("_, ok = self._quote(n)\nassert ok\nself.total += self._quote(n)[0]", QUOTE),
    ],
    "an overwritten answer": [
        ("ok = self._debit(n)\nok = self._debit(1)\nassert ok", DEBIT),
        ("ok = self._debit(n)\nassert ok\nok = self._debit(1)\nassert ok", DEBIT),
        ("ok = self._debit(n)\nok = ok and self._debit(1)\nassert ok", DEBIT),
        ("_ = self._debit(n)\n_ = self._debit(1)", DEBIT),
    ],
    "an overwritten answer with a type": [
        ("ok: bool = self._debit(n)\nok: bool = self._debit(1)\nassert ok", DEBIT),
        ("ok: bool = self._debit(n)\nok: bool\nassert ok\nok = self._debit(1)\nassert ok", DEBIT),
    ],
    "an overwritten ok": [
        (f"a, ok = self._quote(n)\n{SECOND_QUOTE}", QUOTE),
        (f"a, ok = self._quote(n)\nassert ok\n{SECOND_QUOTE}", QUOTE),
    ],
    "a tested tuple": [
        (f"assert self._quote(n)\n{ADD}", QUOTE),
        (f"_, ok = self._quote(n)\nassert ok\n{ADD}", QUOTE),
    ],
    "a tested answer with its reason": [
        (f"answer = self._check(n)\nif not answer:\n raise ValueError('no')\n{ADD}", CHECK),
        (f"ok, _ = self._check(n)\nassert ok\n{ADD}", CHECK),
        (f"if self._find(n):\n {ADD}", "def _find(self, n):\n if Paused:\n  return n, True"),
    ],
    "a comma": [
        (f"assert n > 0, n < 9\n{ADD}", ""),
        (f"assert n > 0 and n < 9\n{ADD}", ""),
    ],
    "an inverted bool": [
        (f"assert ~(n in (1, 2))\n{ADD}", ""),
        (f"assert (not (n in (1, 2)))\n{ADD}", ""),
    ],
    "an action named start": [
        (ADD, "@action\ndef start(self, tx):\n self.total = 1"),
        (ADD, "def start(self, tx):\n self.total = 1"),
        (ADD, "@action\ndef restart(self, tx):\n self.total = 1"),
    ],
    "a skipped read": [
        (f"if self.total:\n self.total += {READ}\n{ADD}", ""),
        (f"blocks = {READ}\nif self.total:\n self.total += blocks\n{ADD}", ""),
    ],
    "a second read": [
        (f"if {READ}:\n self.total += n * {READ}", ""),
        (f"blocks = {READ}\nif blocks:\n self.total += n * blocks", ""),
    ],
    "an unsalted hash": [
        (ADD, VOTE.format("", "grail.hash(yes)")),
        (ADD, VOTE.format(", salt: Note", "grail.hash(yes, salt)")),
        (ADD, VOTE.format("", "grail.reveal(grail.hash(yes))")),
    ],
}


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    return request.getfixturevalue("chain") if request.param == "chain" else grail.simulate()


def write(body, members=""):
    return write_app(body, ABOVE, members)[0]


def assert_rejected(net, app, **values):
    """Deploy twice, since the second deploy has warm caches."""
    alice = net.wallet("alice")
    height = net.height
    for _ in range(2):
        with pytest.raises(InvalidInput) as rejected:
            alice.deploy(app, **values)
        assert rejected.value.hint
    assert net.height == height
    return rejected.value


@contextmanager
def earlier_release():
    with patch.object(review, "raise_flaws"):
        yield


@pytest.mark.filterwarnings("ignore:Bitwise inversion")
@pytest.mark.parametrize("case", CASES)
def test_a_flaw_is_rejected_and_each_way_out_deploys(net, case):
    flawed, *corrected = (write(*parts) for parts in CASES[case])
    assert str(assert_rejected(net, flawed)).startswith("written")
    for app in corrected:
        net.wallet("alice").deploy(app)


CALLEE = """
import grail
from grail import Owner

class Callee(grail.PooledApp):
    apps_may_read = True
    count: grail.U64 = 0

    @grail.action
    def bump(self, tx):
        self.count += 1
"""


@pytest.mark.parametrize(
    ("flawed", "corrected"),
    [
        ("self._is_open", "self._is_open()"),
        ("self._quote(n)", "self._quote(n)[1]"),
        ("tx.sender == self.admin or self.heir", "tx.sender in (self.admin, self.heir)"),
    ],
)
def test_a_simulation_rejects_a_lost_rule_in_a_class_that_uses_another_app(flawed, corrected):
    members = (
        "callee: Callee\nadmin: Owner = grail.NOBODY\nheir: Owner = grail.NOBODY\n"
        "def _is_open(self):\n return self.total < self.callee.count\n"
    )
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for test in flawed, corrected:
        app = write_app(f"assert {test}\n{ADD}", CALLEE, members + QUOTE)[0]
        callee = alice.deploy(app.put.__globals__["Callee"])
        if test == flawed:
            assert_rejected(sim, app, callee=callee)
        else:
            alice.deploy(app, callee=callee)


def test_a_read_that_each_change_of_its_test_resets_only_warns():
    members = f"@action\ndef poke(self, tx):\n if self.total:\n  self.total += {READ}"
    app = write(f"self.total += n + {READ}", members)
    with pytest.warns(UserWarning, match="blocks_since_last"):
        grail.simulate().wallet("alice").deploy(app)


def test_a_hidden_hook_is_rejected_until_the_class_says_what_it_means():
    sim = grail.simulate()
    base = write(ADD)
    mixins = base.put.__globals__

    def derive(*names, **members):
        return type("Derived", (*map(mixins.get, names), base), members)

    own_hook = vars(mixins["Counted"])["before"]
    assert_rejected(sim, derive("Paused", before=own_hook))
    assert_rejected(sim, derive("Counted", "Paused"))
    assert_rejected(sim, derive(put=own_hook))
    alice = sim.wallet("alice")
    alice.deploy(derive("Unpaused", before=own_hook))
    alice.deploy(derive("Both"))


def test_a_skipped_constructor_is_rejected(net):
    app = write(ADD, "fee: U64\ndef __init__(self, fee):\n super().__init__(fee=min(fee, 100))")
    assert_rejected(net, app, fee=5_000)
    assert net.wallet("alice").deploy(app(fee=5_000)).state.fee == 100


def write_factory(child_body):
    child = (
        "class Child(PooledApp):\n total: U64 = 0\n @action\n def add(self, tx, n: U64):\n"
        f"  {child_body}\n  {ADD}"
    )
    return write_app(f"tx.deploy(Child())\n{ADD}", child)[0]


def test_a_childs_flaw_stops_its_factory(net):
    assert_rejected(net, write_factory("assert n > 0, n < 9"))
    net.wallet("alice").deploy(write_factory("assert n > 0 and n < 9"))


DESK = """
eth: Token
btc: Token
usd: Token
oracle: OracleKey
other: OracleKey
@action
def mark_eth(self, tx, price: Annotated[Price, PriceOf("eth", "usd")]):
 price.require_signed({})
 self.total = price.value
@action
def mark_btc(self, tx, price: Annotated[Price, PriceOf("btc", "usd")]):
 price.require_signed({})
 self.total = price.value
"""


def test_prices_that_a_caller_can_exchange_are_rejected(net):
    alice = net.wallet("alice")
    values = {name: alice.issue(100, name.upper()).token for name in ("eth", "btc", "usd")}
    values["oracle"] = values["other"] = grail.Oracle()

    def write_desk(*arguments):
        return write(ADD, DESK.format(*arguments))

    assert_rejected(net, write_desk("self.oracle, 6", "self.oracle, 6"), **values)
    two_oracles = write_desk("self.oracle, 6", "self.other, 6")
    assert_rejected(net, two_oracles, **values)
    alice.deploy(two_oracles, **values | {"other": grail.Oracle()})
    alice.deploy(write_desk("self.oracle, 6, self.eth", "self.oracle, 6, self.btc"), **values)


FILE = """
import grail

class Vault(grail.PooledApp):
    total: grail.U64 = 0

    @grail.action
    def put(self, tx, n: grail.U64):
        self.total = n
"""


def test_only_an_edit_that_the_app_uses_needs_a_reload(net, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    name = f"vault_{tmp_path.name}"
    file = tmp_path / f"{name}.py"
    file.write_text(FILE)
    module = importlib.import_module(name)
    file.write_text(f"# A vault.\n{FILE}\ndef unrelated(): pass\n")
    with warnings.catch_warnings(action="ignore"):
        net.wallet("alice").deploy(module.Vault)
    file.write_text(FILE + "        assert n < 10\n")
    assert_rejected(net, module.Vault)
    vault = net.wallet("alice").deploy(importlib.reload(module).Vault)
    with pytest.raises(grail.errors.Unsatisfied):
        net.wallet("alice").use(vault.put(50))


def test_an_app_that_has_a_flaw_opens_with_its_class(request):
    chain = grail.local(1, 1, automine=True, proofs=False)  # a fork would open other tests' apps
    request.addfinalizer(chain.close)
    alice = chain.wallet("alice")
    app = write(f"assert n > 1, n < 7\n{ADD}")
    with earlier_release():
        deployed = alice.deploy(app, name="OLD", once="old")
    assert_rejected(chain, app)
    with pytest.warns(UserWarning, match="n < 7"):
        opened = chain.app("OLD", app)
    alice.use(opened.put(8))
    assert alice.deploy(app, name="OLD", once="old").contract == deployed.contract
    fork = grail.simulate(fork=chain)
    forked = fork.app("OLD", app)
    fork.wallet("alice").use(forked.put(8))
    assert forked.state.total == 16
    fork.check()


def test_a_simulations_flaw_stops_its_replay_before_any_payment(chain):
    sim = grail.simulate()
    sim.wallet("alice").issue(100, "EARLY")
    with earlier_release():
        sim.wallet("alice").deploy(write(f"assert n > 2, n < 6\n{ADD}"))
    height = chain.height
    with pytest.raises(InvalidInput, match="n < 6"):
        sim.replay(chain)
    assert chain.height == height


def test_a_broken_app_pays_out_but_takes_only_a_previewed_payment(chain, monkeypatch):
    alice = chain.wallet("alice")
    members = "@action\ndef take(self, tx, n: U64):\n tx.pay_out(SATS, n)"
    jar = alice.deploy(write("tx.pay_in(SATS, n)", members))
    alice.use(jar.put(50_000))
    monkeypatch.setattr(stale_reads, "_find_compiler_bugs", lambda _: ["a stale read"])
    with pytest.raises(InvalidInput, match="a stale read"):
        alice.use(jar.put(20_000))
    with pytest.raises(InvalidInput, match="a stale read"), alice.together() as block:
        block.use(jar.put(20_000))
    alice.use(jar.take(10_000))
    with pytest.warns(UserWarning, match="a stale read"):
        alice.use(jar.preview(alice, jar.put(20_000)))
    assert jar.state.holds(grail.SATS) == 60_000
