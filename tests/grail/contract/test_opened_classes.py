"""A large app opens again without a compilation, and the caches never change a result."""

import functools
import importlib.util
import sys
import warnings
from fractions import Fraction
from pathlib import Path

import pytest

import grail
from grail.contract import shipped_cache
from grail.contract.checks import review
from grail.contract.circuits.key_cache import Cache
from grail.contract.compiled import app_bytes, cache_entry, parsed_cache
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput, Unsatisfied

pytestmark = pytest.mark.devnet

OTHER_CLASS = "is not the class"

HELPERS = """\
import enum

LIMITS = {"most": 5_000}


class Size(enum.IntEnum):
    SMALL = 1
    LARGE = 2


def make_scale(factor):
    return lambda sats: sats * factor


scale = make_scale(2)


def charge(sats, fee=7):
    return scale(sats) + fee


class Rules:
    LEAST = 10
"""

APP = """\
import grail
from grail import SATS, U64, Map, Owner, action

import opened_helpers as helpers


class Jar(helpers.Rules, grail.PooledApp):
    owner: Owner
    tips: Map[U64, U64] = Map()

    def first_key(self) -> U64:
        return self.tips.after(0, 99)

    def boss(self) -> Owner:
        return self.owner

    @action
    def tip(self, tx, sats: U64, key: U64 = 3):
        "Leave a tip."
        tx.require(self.LEAST <= sats <= helpers.LIMITS["most"], "an odd tip")
        tx.pay_in(SATS, helpers.charge(sats))
        self.tips[key] = sats + helpers.Size.LARGE.value

    @action
    def forget(self, tx, key: U64):
        tx.require(tx.sender == self.owner, "not the owner")
        del self.tips[key]
"""

EDITS = {
    "a helper": ("+ fee", "- fee"),
    "an enum": ("LARGE = 2", "LARGE = 3"),
    "a docstring": ("Leave a tip", "Leave a coin"),
}

CHANGES = {
    "a global's item": lambda _, helpers: helpers.LIMITS.update(most=5_001),
    "a closure": lambda _, helpers: setattr(helpers.scale.__closure__[0], "cell_contents", 3),
    "a helper's default": lambda _, helpers: setattr(helpers.charge, "__defaults__", (8,)),
    "a base class": lambda _, helpers: setattr(helpers.Rules, "LEAST", 11),
    "a parameter's default": lambda app, _: setattr(app.tip, "__defaults__", (4,)),
    "the class's name": lambda app, _: setattr(app, "__name__", "Pot"),
}
"""They leave the text of each file as it is."""


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.fixture(autouse=True)
def folder(monkeypatch, tmp_path):
    """Every app counts as large, and the entries go into an empty folder."""
    monkeypatch.setattr(parsed_cache, "MIN_PACKED", 0)
    monkeypatch.setattr(cache_entry, "Cache", lambda: Cache(tmp_path / "entries"))
    return tmp_path / "entries"


@pytest.fixture
def load(monkeypatch, tmp_path):
    """Define the class from new files, as a new kernel does, perhaps with one edit."""

    def load(old="", new="", app=APP):
        assert old in HELPERS + app
        for name, text in (("opened_helpers", HELPERS), ("opened_app", app)):
            file = tmp_path / f"cell{len(list(tmp_path.iterdir()))}.py"
            file.write_text(text.replace(old, new), encoding="utf-8")
            spec = importlib.util.spec_from_file_location(name, file)
            module = importlib.util.module_from_spec(spec)
            monkeypatch.setitem(sys.modules, name, module)
            spec.loader.exec_module(module)
        shipped_cache.clear_cache()
        return module.Jar

    return load


@pytest.fixture
def work(monkeypatch):
    """Lists each compilation and each check of a description."""
    work = []

    def count(module, name, label):
        function = getattr(module, name)
        monkeypatch.setattr(module, name, lambda *args: work.append(label) or function(*args))

    count(pooled_compiler, "_compile_cached", "compile")
    count(app_bytes, "parse_with_value", "check")
    return work


def deploy(net, app):
    alice = net.wallet("alice")
    return alice.deploy(app(owner=alice)).contract


@pytest.fixture
def jar(net, load):
    """A deployed app that has been opened with its class once."""
    app = load()
    net.app(contract := deploy(net, app), app)
    return contract


def test_a_second_opening_neither_compiles_nor_checks_and_works_alike(net, load, jar, work):
    app = load()
    opened = net.app(jar, app)
    assert work == []
    alice = net.wallet("alice")
    alice.use(opened.tip(100))
    assert (opened.first_key(), opened.state.tips[3]) == (3, 102)
    assert opened.boss() == alice
    with pytest.raises(Unsatisfied) as rejection:
        alice.use(opened.tip(1))
    assert rejection.value.stated == ("an odd tip", app.tip.__code__.co_filename, 20)
    description = opened.inner.description
    assert [each.shape for each in description.python.maps] == list(description.maps)
    assert description.maps[0].removes
    compiled = pooled_compiler.describe(app)
    assert (description.methods, description.journal) == (compiled.methods, compiled.journal)
    assert description.compiled.report() == compiled.compiled.report()


def test_a_call_before_the_first_opening_does_not_prevent_the_entry(net, load, work):
    app = load()
    alice = net.wallet("alice")
    deployed = alice.deploy(app(owner=alice))
    alice.use(deployed.tip(100))
    net.app(deployed.contract, app)
    work.clear()
    net.app(deployed.contract, load())
    assert work == []


@pytest.mark.parametrize("edit", EDITS)
def test_an_edited_class_does_not_open_the_old_app(net, load, jar, edit):
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(jar, load(*EDITS[edit]))


@pytest.mark.parametrize("change", CHANGES)
def test_a_class_that_changes_in_memory_does_not_open_the_old_app(net, load, jar, change):
    app = load()
    net.app(jar, app)
    CHANGES[change](app, sys.modules["opened_helpers"])
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(jar, app)


def test_an_edited_callee_is_noticed(net, load, work):
    text = f"""{APP}
Callee = Jar
Callee.apps_may_read = True

class Jar(grail.PooledApp):
    other: Callee
    seen: Owner = grail.NOBODY

    @action
    def look(self, tx):
        self.seen = self.other.boss()
"""
    app = load(app=text)
    callee = net.app(deploy(net, sys.modules["opened_app"].Callee))
    contract = net.wallet("alice").deploy(app(other=callee)).contract
    net.app(contract, app)
    work.clear()
    net.app(contract, app := load(app=text))
    assert "compile" not in work
    sys.modules["opened_helpers"].LIMITS["most"] += 1
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(contract, app)


def test_a_class_that_reads_its_environment_always_compiles(net, load, monkeypatch):
    text = "import os\n" + APP.replace('helpers.LIMITS["most"]', 'int(os.environ["MOST"])')
    monkeypatch.setenv("MOST", "500")
    app = load(app=text)
    net.app(contract := deploy(net, app), app)
    monkeypatch.setenv("MOST", "501")
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(contract, app)


@pytest.mark.parametrize(
    ("owner", "expression"),
    [
        (grail, "grail.MOST"),
        (grail, "helpers.sdk.MOST"),
        (grail.PooledApp, "self.MOST"),
        (grail.errors, "grail.errors.MOST"),
        (grail.I64, "grail.I64.MOST"),
        (grail.action, "action.MOST"),
        (Fraction, "helpers.Fraction.MOST"),
    ],
    ids=["module", "alias", "base class", "submodule", "class", "function", "Python's class"],
)
def test_a_constant_that_is_set_on_the_sdk_counts(net, load, monkeypatch, owner, expression):
    monkeypatch.setattr(owner, "MOST", 500, raising=False)
    app = load('helpers.LIMITS["most"]', expression)
    vars(sys.modules["opened_helpers"]).update(sdk=grail, Fraction=Fraction)
    net.app(contract := deploy(net, app), app)
    monkeypatch.setattr(owner, "MOST", 501)
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(contract, app)


@pytest.mark.parametrize(
    "wrap",
    [
        lambda most: functools.partial(min, most),
        lambda most: staticmethod(functools.partial(min, most)),
        lambda most: functools.cache(lambda _: most),
    ],
    ids=["partial", "staticmethod", "cache"],
)
def test_a_wrapped_function_that_is_set_on_the_sdk_counts(net, load, monkeypatch, wrap):
    monkeypatch.setattr(grail.I64, "limit", wrap(500), raising=False)
    app = load('helpers.LIMITS["most"]', "grail.I64.limit(900)")
    net.app(contract := deploy(net, app), app)
    monkeypatch.setattr(grail.I64, "limit", wrap(501))
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(contract, app)


def test_a_class_that_reads_a_file_through_the_sdk_always_compiles(net, load, tmp_path):
    file = tmp_path / "most.pickle"
    grail.dump(500, file)
    app = load('helpers.LIMITS["most"]', f"grail.load({str(file)!r})")
    net.app(contract := deploy(net, app), app)
    grail.dump(501, file)
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        net.app(contract, app)


ALIASED_APP = """\
from __future__ import annotations

import grail
from grail import U64, Owner, action

import opened_helpers as helpers


class Jar(grail.PooledApp):
    owner: Owner
    total: U64 = 0

    @action
    def bid(self, tx, sats: "helpers.Bid"):
        assert sats > self.total

    @action
    def take(self, tx, sats: U64):
        rest: helpers.Rest = self.total - sats
        self.total = rest
"""


@pytest.fixture
def open_with_aliases(net, load):
    """Deploy and open `ALIASED_APP`. Returns a function that opens it with other aliases."""

    def load_with(**aliases):
        app = load(app=ALIASED_APP)
        vars(sys.modules["opened_helpers"]).update({"Bid": grail.U64, "Rest": grail.U64} | aliases)
        return app

    net.app(contract := deploy(net, app := load_with()), app)
    return lambda **aliases: net.app(contract, load_with(**aliases))


def test_a_quoted_alias_that_has_become_private_does_not_open_the_old_app(open_with_aliases):
    with pytest.raises(InvalidInput, match=OTHER_CLASS):
        open_with_aliases(Bid=grail.Private[grail.U64])


def test_an_alias_of_a_local_variable_gets_its_new_warning(open_with_aliases):
    with pytest.warns(UserWarning, match="is used as an I64"):
        open_with_aliases(Rest=grail.I64)


def test_an_entry_does_not_depend_on_which_parts_of_the_sdk_are_loaded(
    net, load, work, monkeypatch
):
    importlib.import_module("grail.keeper")
    text = APP.replace("helpers.charge(sats)", "grail.isqrt(sats) + self.keeper")
    app = load("    owner: Owner\n", "    owner: Owner\n    keeper: U64 = 1\n", text)
    net.app(contract := deploy(net, app), app)
    work.clear()
    for name in ("isqrt", "keeper"):
        monkeypatch.delitem(vars(grail), name)
    net.app(contract, app)
    assert "compile" not in work


def test_a_warning_that_was_given_or_ignored_before_appears_for_each_new_process(net, load):
    edit = "return self.tips.after(0, 99)", "return self.tips[0]"  # `del` now keeps the key
    with warnings.catch_warnings(action="ignore"):
        app = load(*edit)
        net.app(contract := deploy(net, app), app)
    for _ in range(2):
        with pytest.warns(UserWarning, match="only empties"):
            net.app(contract, load(*edit))


def test_a_flaw_that_was_reported_before_is_reported_to_each_new_process(net, load, monkeypatch):
    edit = 'tx.require(tx.sender == self.owner, "not the owner")', "assert key > 1, key < 7"
    monkeypatch.setattr(review, "raise_flaws", lambda _: None)  # an earlier release deployed it
    with warnings.catch_warnings(action="ignore"):
        contract = deploy(net, app := load(*edit))
        pooled_compiler.describe(app)
        net.app(contract, app)
    for _ in range(2):
        with pytest.warns(UserWarning, match="key < 7"):
            net.app(contract, load(*edit))


def test_a_file_that_was_edited_without_a_reload_gets_its_warning(net, load, jar):
    app = load()
    file = Path(app.tip.__code__.co_filename)
    file.write_text(APP.replace("an odd tip", "a very odd tip"), encoding="utf-8")
    with pytest.warns(UserWarning, match="was edited"):
        net.app(jar, app)


def test_a_deploy_and_a_verification_compile_after_an_opening(net, load, jar, work):
    app = load()
    net.app(jar, app)
    net.verify_app(jar, app)
    assert "compile" in work
    work.clear()
    deploy(net, app)
    assert "compile" in work


@pytest.mark.parametrize("damage", ["flipped", "truncated", "swapped", "unwritable"])
def test_an_unusable_cache_only_costs_time(net, load, jar, work, *, folder, damage):
    files = sorted(folder.iterdir())
    assert {file.suffix for file in files} == {".opened", ".parsed"}
    contents = [file.read_bytes() for file in files]
    for file, own, other in zip(files, contents, contents[1:] + contents[:1], strict=True):
        if damage == "unwritable":
            file.unlink()
            file.mkdir()
        else:
            flipped = own[:-1] + bytes([own[-1] ^ 1])
            file.write_bytes({"flipped": flipped, "truncated": own[:-9], "swapped": other}[damage])
    assert net.app(jar, load()).boss() == net.wallet("alice")
    assert {*work} == {"compile", "check"}
    work.clear()
    net.app(jar, load())
    assert bool(work) == (damage == "unwritable")


def test_an_exchange_keeps_the_options_of_its_trades(net, work):
    from grail.examples.apps.uniswap_v2 import Pair

    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    pair = alice.deploy(Pair(token0=gold, token1=usd, keeper=alice), amount0=10**9, amount1=10**9)
    net.app(pair.contract, Pair)
    shipped_cache.clear_cache()
    work.clear()
    opened = net.app(pair.contract, Pair)
    assert work == []
    assert vars(opened.inner.description.trades) == vars(Pair.trades)
    assert str(opened.quote(gold, 10**6)) == str(pair.quote(gold, 10**6))
