"""A `Private` argument reaches the chain only through `grail.hash` or `grail.reveal`."""

import dataclasses
import sys

import private_methods
import pytest
from generators.written_modules import import_source
from harness.scale import scale_parts
from sample_apps.private_actions import MAP, SET, find_marked_place, make_app

import grail
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.language.private import PrivacyError
from grail.contract.pipeline.pooled_compiler import check_class, describe, trace_trials
from grail.errors import InvalidInput

N = "n: Private[U64]"
N_AND_PUBLIC = "n: Private[U64], a: U64"
BOX = "class Box(Guarded):\n    size: U64"
TOKEN_BOX = "class Box(Guarded):\n    token: Token"
ORDER = "coin: Token\nclass Order(Escrow):\n    limit: U64"
REGISTRY = "registry: Registry"

LEAKS = {
    "field": ("self.total = n + 1  # here",),
    "field in a helper": ("self._set(n)", N, "def _set(self, x):\n    self.total = x  # here"),
    "field under a branch": ("if n > 5:  # here\n    self.total += 1",),
    "where": ("self.total = grail.where(n > 5, 1, 0)  # here",),
    "index": ("self.sizes[n] = 1  # here", N, "sizes: list[U64] = [0, 0]"),
    "table": ("self.total = (4, 5, 6)[n]  # here",),
    "record": ("self.last = Terms(n, self.kept)  # here", N, "last: Terms"),
    "loop": ("for i in range(3):\n    if i == n:  # here\n        break\n    self.total += 1",),
    "payment": ("tx.pay_in(SATS, n)  # here",),
    "rounding": ("tx.pay_in(SATS, a // n)  # here", N_AND_PUBLIC),
    "payee": ("tx.pay_out(SATS, 2_000, to=n)  # here", "n: Private[Owner]"),
    "fork": ("if n > 5:\n    tx.pay_out(SATS, 2_000, to=self.boss)  # here",),
    "signature": ("if n > 5:\n    assert tx.sender == self.boss  # here", f"{N}, note: Note"),
    "mint": ("tx.mint(n)  # here",),
    "burn": ("tx.burn(n)  # here",),
    "own token": ("tx.mint(n, token=self.gold)", N, "gold: Token = grail.OwnToken()"),
    "token": ("tx.pay_in(n, 5)", "n: Private[Token]", "x: Token\ny: Token"),
    "any token": ("tx.pay_in(n, 5, to=box)", "n: Private[Token], box: Box", TOKEN_BOX),
    "new coin": ("tx.open(self.Box(size=n))  # here", N, BOX),
    "choice of coins": ("(p if n > 5 else q).size = 1  # here", f"{N}, p: Box, q: Box", BOX),
    "escrow": ("tx.pay_in(self.coin, n, to=order)  # here", f"{N}, order: Order", ORDER),
    "event": ("tx.emit('Seen', n=n)  # here",),
    "early return": ("if n > 5:  # here\n    return\ntx.emit('Low')",),
    "key": ("self.scores[n] = 1  # here", N, MAP),
    "deleted key": ("del self.scores[n]  # here", N, MAP),
    "write of the old value": ("if n > 5:  # here\n    self.scores[1] += 0", N, MAP),
    "lookup": ("self.total = self.scores[n]  # here", N, MAP),
    "lookup of a lookup": ("self.scores[1] = self.scores[self.scores[n]]  # here", N, MAP),
    "next key": ("self.total = self.scores.after(n, 0)  # here", N, MAP),
    "membership": ("if grail.hash(n) in self.seen:  # here\n    self.total += 1", N, SET),
    "write if absent": (
        "h = grail.hash(n)\nif h not in self.seen:  # here\n    self.seen.add(h)",
        N,
        SET,
    ),
    "lookup of a key that only some calls write": (
        "h = grail.hash(n)\ntx.emit('Has', has=self.seen.has(h))  # here\nif a: self.seen.add(h)",
        N_AND_PUBLIC,
        SET,
    ),
    "test of a hash": ("if grail.hash(n) == self.kept:  # here\n    self.total += 1",),
    "choice of hashes": ("self.kept = grail.hash(n) if n > 5 else self.kept  # here",),
    "sha256": ("tx.emit('Locked', lock=grail.sha256(n))  # here", "n: Private[Bytes32]"),
    "string's length": ("self.total = len(n)  # here", "n: Private[str]"),
    "long string": ("tx.emit('E', n=n)  # here", "n: Private[Annotated[str, MaxBytes(60)]]"),
    "enum": ("if n is Side.BUY:  # here\n    self.total += 1", "n: Private[Side]"),
    "part of a record": ("self.total = n.size  # here", "n: Private[Terms]"),
    "item": ("self.total = n[1]  # here", "n: Annotated[list[Private[U64]], Length(2)]"),
    "quoted annotation": ("self.total = n  # here", "n: 'grail.Private[U64]'"),
    "secret": (
        "assert n.opens(self.seal)\nself.total = n.number  # here",
        "n: Private[Secret]",
        "seal: Seal",
    ),
    "signed message": (
        "n.require_signed(self.key)\nself.total = n.size  # here",
        "n: Private[Signed[Terms]]",
        "key: PublicKey",
    ),
    "use beside a reveal": ("self.total = reveal(n) + n  # here",),
    "reveal under a branch": ("if n > 5:  # here\n    self.total = reveal(n)",),
    "branch beside a raise": (
        "if n > 5:  # here\n    if a: raise ValueError\n    self.total = 1",
        N_AND_PUBLIC,
    ),
    "length": ("assert sum(n) < 9", "n: Private[Annotated[list[U64], Length(1, 2)]]"),
    "None": ("assert n is None or n < 9", "n: Private[U64 | None]"),
    "coin": ("assert n.size > 1", "n: Private[Box]", BOX),
    "start": ("pass", "", f"def start(self, tx, {N}):\n    self.total = n  # here"),
    "call": ("tx.call(self.registry.add(n))  # here", N, REGISTRY),
    "other app's map": ("self.total = self.registry.scores[n]  # here", N, REGISTRY),
    "other app's view": ("self.total = self.registry.score(n)  # here", N, REGISTRY),
    "called app's map": (
        "tx.call(self.registry.add(1))\nself.total = self.registry.scores[n]  # here",
        N,
        REGISTRY,
    ),
    "child": ("tx.deploy(Child(fee=n))  # here",),
    "interface's argument": ("tx.call(hook.run(n))  # here", f"{N}, hook: Hook"),
    "interface's app": ("tx.call(n.run(1))  # here", "n: Private[Hook]"),
    "external action": ("assert n > 5", N, "", "PooledApp, Hook"),
}

SAFE = {
    "rules": (1, "assert n in (1, 2, 3) or min(n, 50) > 20\nif n == 2: raise ValueError"),
    "result": (1, "return n + self.total"),
    "lookup in a rule": (1, "assert self.scores[n] > 5", N, MAP),
    "lookup in another app": (1, "assert self.registry.score(n) > 5", N, REGISTRY),
    "hash of a choice": (1, "self.kept = grail.hash(n if n > 5 else 0)"),
    "hash in a record": (1, "self.last = Terms(1, grail.hash(n))", N, "last: Terms"),
    "counter by hash": (1, "self.uses[grail.hash(n)] += 1", N, "uses: Map[Hash, U64] = {}"),
    "revealed key": (1, "self.total = self.scores[reveal(n)]", N, MAP),
    "revealed choice of hashes": (1, "self.kept = reveal(grail.hash(n) if n else self.kept)"),
    "revealed argument": (1, "tx.call(self.registry.add(reveal(n % 2)))", N, REGISTRY),
    "revealed fork": (2, "if reveal(n > 5):\n    tx.pay_out(SATS, 2_000, to=self.boss)"),
    "nullifier in a public branch": (
        1,
        "if a:\n    assert grail.hash(n) not in self.seen\n    self.seen.add(grail.hash(n))",
        N_AND_PUBLIC,
        SET,
    ),
    "raise in a public branch": (
        2,
        "if a:\n    if n > 5: raise ValueError\n    tx.pay_out(SATS, a, to=self.boss)",
        N_AND_PUBLIC,
    ),
    "public list": (2, "assert n in a", f"{N}, a: Annotated[list[U64], Length(1, 2)]"),
}


def simulate_deploy(app):
    alice = grail.simulate().wallet("alice")
    return alice.deploy(app, boss=alice)


@pytest.mark.parametrize("name", LEAKS)
def test_a_leak_is_rejected_at_its_line(name):
    app = make_app(*LEAKS[name])
    with pytest.raises(PrivacyError) as error:
        trace_trials(app)
    assert "n is private" in str(error.value)
    assert find_marked_place(app) in str(error.value)


@pytest.mark.parametrize("name", SAFE)
def test_only_public_conditions_choose_a_circuit(name):
    circuits, *parts = SAFE[name]
    assert len(trace_trials(make_app(*parts)).runs["run"]) == circuits


@pytest.mark.parametrize(
    "member",
    [
        "secret: Private[U64] = 0",
        "secret: Map[U64, Private[U64]] = {}",
        "secret: list[Private[U64]] = [0, 0]",
        "class Box(Guarded):\n    secret: Private[U64]",
        "class Row(NamedTuple):\n    secret: Private[U64]\nrow: Row",
        "class Row(NamedTuple):\n    secret: Private[U64]\nrows: Map[U64, Row] = {}",
    ],
)
def test_a_field_cannot_be_private(member):
    with pytest.raises(InvalidInput, match="secret is Private"):
        trace_trials(make_app("self.total = a", "a: U64", member))


@pytest.mark.parametrize("type_", ["Row", "Annotated[list[Row], Length(1)]", "Signed[Row]"])
def test_a_part_of_an_argument_cannot_be_private(type_):
    record = "class Row(NamedTuple):\n    secret: Private[U64]"
    with pytest.raises(InvalidInput, match="secret is Private"):
        trace_trials(make_app("pass", f"row: {type_}", record))


@pytest.mark.parametrize(
    ("type_", "advice"), [("Private", "Private[U64]"), ("Private[U64] | None", "bool")]
)
def test_a_wrong_declaration_has_a_hint_for_it(type_, advice):
    with pytest.raises(InvalidInput) as error:
        trace_trials(make_app("assert n != 5", f"n: {type_}"))
    assert advice in error.value.hint


def test_one_error_has_the_leaks_of_all_actions():
    app = make_app("tx.mint(n)", N, "@action\ndef pay(self, tx, m: Private[U64]):\n    tx.burn(m)")
    for deploy in (describe, simulate_deploy):
        with pytest.raises(PrivacyError) as error:
            deploy(app)
        assert "n is private" in str(error.value)
        assert "m is private" in str(error.value)


@pytest.mark.parametrize("check", [describe, check_class, simulate_deploy, grail.disclosures])
def test_no_cache_skips_the_check(check):
    check(make_app("self.total = n", "n: U64"))  # it has the same circuit as the leak
    app = make_app("assert n > 0\nif IS_DEBUG: self.total = n")
    module = sys.modules[app.__module__]
    module.IS_DEBUG = False
    check(app)
    module.IS_DEBUG = True
    for leaking_app in (app, app, make_app("self.total = n")):
        with pytest.raises(PrivacyError):
            check(leaking_app)


def test_a_simulated_deploy_checks_a_class_beyond_its_budget(monkeypatch):
    monkeypatch.setattr("grail.simulation.compiling.BUDGET", 1)
    with pytest.raises(PrivacyError):
        simulate_deploy(make_app("self.total = n"))


def test_a_simulated_deploy_checks_the_children_of_a_factory():
    module = import_source("""
class Child(PooledApp):
    @action
    def buy(self, tx, n: grail.Private[U64]):
        tx.mint(n)
class Factory(PooledApp):
    @action
    def create(self, tx):
        tx.deploy(Child())
""")
    with pytest.raises(PrivacyError):
        grail.simulate().wallet("alice").deploy(module.Factory)


def test_a_new_part_of_an_execution_path_must_be_classified():
    """If a transaction shows the new part, add it to `checks/privacy/outputs.py`."""
    public = {"answers", "action", "coins", "payments", "payouts", "minted", "burned", "links"}
    equal_for_all_calls = {
        "inputs",
        "own",
        "branch_constraints",
        "claims",
        "reads",
        "raw",
        "answer_type",
    }
    only_in_the_wallet = {"answer", "more_answers", "accesses"}
    parts = {field.name for field in dataclasses.fields(ExecutionPath)}
    assert parts == public | equal_for_all_calls | only_in_the_wallet


@pytest.mark.parametrize(
    ("first", "count"),
    [
        (0, 48),
        *(
            pytest.param(48 + offset, max(count, 48), marks=pytest.mark.nightly)
            for offset, count in scale_parts(6_000, 500)
        ),
    ],
)
def test_a_random_method_is_rejected_or_shows_nothing_private(first, count):
    counts = private_methods.run_campaign(range(first, first + count))
    assert counts["accepted, and compared"] > count / 4, counts
    assert counts["rejected, and seen to leak"] > count / 8, counts
