"""Merged branches beside the other features of apps, in a simulation and on a network."""

# ruff: noqa: ARG001, ARG002, RUF012 -- actions take `tx`, and fields are class attributes

import re
import runpy
import subprocess
import sys

import pytest

import grail
from grail import (
    SATS,
    U64,
    Guarded,
    Hash,
    Map,
    Note,
    Owner,
    OwnToken,
    PooledApp,
    Set,
    Token,
    action,
)
from grail.contract.compiled import compression
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.language.running import BRANCH_MESSAGE
from grail.contract.pipeline.pooled_compiler import check_without_keys, describe
from grail.errors import InvalidInput, TooLarge, Unsatisfied
from grail.protocol.charms.fact_list import Name


def steps(n):
    """Four independent branches, so that every method that calls this merges."""
    count = 0
    for bit in range(4):
        if (n >> bit) % 2 == 1:
            count += 1
    return count


def circuits(app, name):
    """Return how many circuits a method has. It must have merged."""
    paths = [way for way in describe(app).methods[name].paths if isinstance(way, ExecutionPath)]
    assert any(claim.message == BRANCH_MESSAGE for path in paths for claim in path.claims)
    return len(paths)


@pytest.fixture(scope="module")
def local():
    with grail.local(1, 1, automine=True, proofs=False) as found:
        yield found


@pytest.fixture(params=["simulated", pytest.param("local", marks=pytest.mark.devnet)])
def net(request):
    return request.getfixturevalue("local") if request.param == "local" else grail.simulate()


def refusal_of(call):
    with pytest.raises(Unsatisfied) as raised:
        call()
    return raised.value


class Lockers(PooledApp):
    moves: U64 = 0

    class Locker(Guarded):
        token: Token

    @action
    def lock(self, tx, token: Token, n: U64):
        tx.open(self.Locker(token=token), {token: n})

    @action
    def move(self, tx, one: Locker, other: Locker, n: U64):
        self.moves += steps(n)
        if n > 10:
            tx.pay_out(one.token, n - 10, out_of=one)
        elif n > 5:
            tx.pay_in(other.token, n, to=other)
        return one.holds(one.token if n > 5 else other.token)


def test_coins_of_any_token(net):
    alice = net.wallet("alice")
    gold, iron = (alice.issue(1_000, name).token for name in ("GOLD", "IRON"))
    app = alice.deploy(Lockers)
    alice.use(app.lock(gold, 100))
    alice.use(app.lock(iron, 50))
    done = [alice.use(app.move(1, 2, n)) for n in (13, 7, 2)]
    assert [(dict(each.gets), each.returned) for each in done] == [
        ({"GOLD": 3}, 97),
        ({"IRON": -7}, 97),
        ({}, 0),
    ]
    refusal_of(lambda: alice.use(app.move(1, 2, 108)))
    assert circuits(Lockers, "move") == 1


class Mixer(PooledApp):
    notes: Set[Hash] = Set(capacity=7)
    spent: Set[Hash] = Set(capacity=7)
    last: Owner = grail.NOBODY

    @action
    def use(self, tx, note: Note, n: U64):
        if grail.hash(note) not in self.notes:
            self.notes.add(grail.hash(note))
            tx.pay_in(SATS, 100_000)
            return 0
        if n == 1:
            self.last = tx.sender
        tx.pay_out(SATS, 20_000)
        return steps(n)


def test_a_private_call_stays_unsigned_and_pays_its_own_fee(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    app, note = alice.deploy(Mixer), grail.Note(5)
    alice.use(app.use(note, 0))
    bob.use(app.use(note, 1))
    net.wallet("carol").use(app.use(note, 3))
    assert [each.sender for each in app.history()][1:] == ["alice", "bob", None]
    assert circuits(Mixer, "use") == 2


class Greeter(Mixer):
    def before(self, tx):
        if self.shares == 1:
            self.last = tx.sender


def test_the_hook_before_does_not_make_a_private_call_signed():
    ways = describe(Greeter).methods["use"].paths
    assert any(Name.SIGNER not in way.reads for way in ways)


def with_actions(count):
    """Return an app whose actions have eight paths each."""

    def make(step):
        def run(self, tx, a: U64):
            for i in range(3):
                if a > i:
                    self.n += step

        return action(run)

    actions = {f"run{i}": make(i + 1) for i in range(count)}
    return type("Many", (PooledApp,), {"__annotations__": {"n": U64}, "n": 0, **actions})


def test_an_app_with_too_many_circuits_merges_all_methods():
    app = with_actions(8)
    assert circuits(app, "run0") == 1
    assert grail.costs(app, timed=False, progress=False).actions["run7"].paths == 1


def test_an_app_with_too_many_bytes_merges_all_methods(monkeypatch):
    assert len(describe(with_actions(1)).methods["run0"].paths) == 8
    monkeypatch.setattr(compression, "MAX_UNPACKED", 6_000_000)
    app = with_actions(2)
    check_without_keys(app)
    assert circuits(app, "run0") == 1
    assert grail.costs(app, timed=False, progress=False).actions["run1"].paths == 1
    monkeypatch.setattr(compression, "MAX_UNPACKED", 100_000)
    with pytest.raises(TooLarge):
        describe(with_actions(3))


class Sale(PooledApp):
    gold: Token
    tips: U64 = 0

    class Order(grail.Escrow):
        wanted: U64

    def start(self, tx):
        tx.pay_in(self.gold, 500)

    @action
    def clear(self, tx, orders: list[Order]):
        self.tips += steps(sum(order.wanted for order in orders))
        for order in orders:
            if order.wanted > 20:
                tx.pay_out(self.gold, order.wanted - 20)
                tx.pay_in(self.gold, order.wanted - 20, to=order)


def test_escrows(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    ore = bob.issue(1_000, "ORE").token
    app = bob.deploy(Sale(gold=ore))
    for n in (23, 3, 25):
        bob.place(app, {ore: 10}, wanted=n)
    net.mine()
    alice.use(app.clear([*app.positions]))
    assert (app.state.tips, app.state.holds["ORE"]) == (2, 492)
    assert circuits(Sale, "clear") == 1


class Bank(PooledApp):
    apps_may_read = True
    rates: list[U64] = [3, 4]
    paid: Map[U64, U64] = Map(capacity=7)

    @action
    def take(self, tx, n: U64):
        if n > 10:
            tx.require(n != 13, "unlucky")
            tx.pay_in(SATS, n - 10)
            self.paid[n] += 1
        return 0 if n == 2 else steps(n)

    def quote(self, n: U64):
        return steps(n)


class Client(PooledApp):
    bank: Bank
    extra: Token = OwnToken()

    def start(self, tx):
        tx.pay_in(SATS, 5_000)

    @action
    def through(self, tx, n: U64):
        return tx.call(self.bank.take(n))

    @action
    def maybe(self, tx, n: U64):
        got = self.bank.quote(n)
        if n < 2:
            got += self.bank.rates[1] + n - 1
        if n > 20:
            got += tx.call(self.bank.take(n))
        return got

    @action
    def reward(self, tx, n: U64):
        if steps(n) > 1:
            tx.mint(n - 2, token=self.extra)


def test_a_callee_and_its_caller(net):
    alice = net.wallet("alice")
    bank = alice.deploy(Bank)
    app = alice.deploy(Client(bank=bank))
    assert [alice.use(app.through(n)).returned for n in (2, 11)] == [0, 3]
    assert "unlucky" in str(refusal_of(lambda: alice.use(app.through(13))))
    assert [alice.use(app.maybe(n)).returned for n in (1, 13, 23)] == [5, 3, 6]
    assert (dict(bank.state.paid), bank.state.holds["sats"]) == ({11: 1, 23: 1}, 14)
    assert [circuits(Client, name) for name in ("through", "maybe")] == [1, 2]
    assert [[*alice.use(app.reward(n)).gets.values()] for n in (1, 7, 0)] == [[], [5], []]


class Shop(PooledApp):
    total: U64 = 0
    seen: Map[U64, U64] = Map(capacity=7)

    @action
    def buy(self, tx, n: U64):
        if n > 10:
            rebate = n - 10
            print("large", rebate)
            assert rebate != 3 or self.total > 99, "no rebate of three"
            self.seen[rebate] += 1
            tx.emit("Large", n=n)
        else:
            print("small")
        self.total += steps(n)

    @grail.invariant
    def is_small(self):
        return self.total < 9


def test_prints_traces_and_refusals_show_only_the_side_that_is_taken(net, capsys):
    alice = net.wallet("alice")
    app = alice.deploy(Shop)
    capsys.readouterr()
    small, large = (str(net.trace(alice.use(app.buy(n)))) for n in (3, 12))
    assert capsys.readouterr().out.splitlines() == ["small", "large 2"]
    for part in ("rebate", "seen[", "Large"):
        assert part not in small
        assert part in large
    refusal = refusal_of(lambda: alice.use(app.buy(13)))
    assert refusal.line == Shop.buy.__code__.co_firstlineno + 5
    assert re.search(r"rebate += 3", str(refusal.explanation))


@pytest.mark.devnet
def test_a_wallet_without_the_class(local):
    alice = local.wallet("alice")
    name = alice.deploy(Shop, name="OTHER").name
    app = local.app(name)
    assert [len(app.preview(alice, app.buy(n)).events) for n in (3, 12)] == [0, 1]
    assert "no rebate of three" in str(refusal_of(lambda: app.preview(alice, app.buy(13))))
    alice.use(app.buy(3))
    assert not dict(app.state.seen)


def test_costs_and_the_audit():
    cost = grail.costs(Shop, timed=False, progress=False).actions["buy"]
    assert cost.paths == 1
    audit = Shop.audit(progress=False)
    assert "small" in audit.broken
    assert not audit.doubt


def test_a_recursion_without_a_known_end_names_its_line():
    def gcd(a, b):
        return a if b == 0 else gcd(b, a % b)

    class Endless(PooledApp):
        @action
        def run(self, tx, a: U64, b: U64):
            return gcd(a, b)

    with pytest.raises(InvalidInput, match=f":{gcd.__code__.co_firstlineno + 1}: ") as raised:
        describe(Endless)
    assert "range" in raised.value.hint


HELPER = """
def capped(n):
    return sum(min(n, i) for i in range(5))
"""
CLASS = """
import grail
class App(grail.PooledApp):
    n: grail.U64 = 0
    @grail.action
    def add(self, tx, n: grail.U64):
        self.n += capped(n) if n > 1 else 7
"""
SHOW_ID = """
from grail.contract.pipeline.pooled_compiler import describe
print(describe(App).compiled.vk.hex())
"""


def test_a_notebooks_class_has_the_id_of_a_file_there_and_in_a_worker(tmp_path):
    (path := tmp_path / "app.py").write_text(HELPER + CLASS)
    app = runpy.run_path(str(path))["App"]
    assert circuits(app, "add") == 1
    worker = "import pickle, sys; App = pickle.load(sys.stdin.buffer)" + SHOW_ID
    send = f"subprocess.run([sys.executable, '-c', {worker!r}], input=cloudpickle.dumps(App))"
    notebook = f"""
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config
shell = InteractiveShell.instance(config=Config(HistoryManager=Config(hist_file=":memory:")))
for cell in {[HELPER, CLASS, SHOW_ID, f"import cloudpickle, subprocess, sys; _ = {send}"]!r}:
    shell.run_cell(cell, store_history=True).raise_error()
"""
    done = subprocess.run([sys.executable, "-c", notebook], capture_output=True, check=False)
    assert done.stdout.decode().split() == [describe(app).compiled.vk.hex()] * 2, done.stderr
