"""How old names are found: on a planted package, and in the real tables."""

from __future__ import annotations

import asyncio
import importlib
import inspect
import subprocess
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

import pytest

from grail.compat.lookup import resolve
from grail.compat.modules import MODULES, SPLIT
from grail.compat.names import ARGUMENTS, MEMBERS, NAMES
from grail.compat.removed import REMOVED
from grail.runtime.old_names import OldMember

TODAY = """
from grail.runtime.old_names import old_arguments, old_members, old_names

LIMIT = 5

@old_arguments
@old_members("size twice of UNIT grant")
class Store:
    def __init__(self, items):
        self.items = items
        self.length = len(items)

    @property
    def broken(self):
        return self.misspelt

    @old_arguments
    async def first(self, count):
        return self.items[:count]

old_names(__name__)
"""
SHIMS = """
UNIT = "sats"
OLD_LIMIT = 4
def twice(store): return store.items * 2
of = classmethod(lambda kind, *items: kind([*items]))
def store(a, b): return {"items": [a, b]}
async def first(store, *, most): return await store.first(most)
"""


@pytest.fixture
def planted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """`grail_x.today:Store` was `grail_x.later:Shelf`, and before that `grail_x.first.shelf`."""
    (tmp_path / "grail_x").mkdir()
    for name, text in {"__init__": "", "today": TODAY, "shims": SHIMS}.items():
        (tmp_path / "grail_x" / f"{name}.py").write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    modules = {
        "grail_x.first.shelf": "grail_x.later",
        "grail_x.later": "grail_x.today",
        "grail_x.plain": "grail_x.today",
    }
    names = {
        "grail_x.today:Shelf": "grail_x.today:Store",
        "grail_x.later:LIMIT": ("grail_x.shims:OLD_LIMIT", "LIMIT - 1"),
    }
    members = {"grail_x.later:Shelf.size": "length"} | {
        f"grail_x.later:Shelf.{name}": (f"grail_x.shims:{name}", "items")
        for name in ("twice", "of", "UNIT")
    }
    arguments = {
        "grail_x.later:Shelf": ("grail_x.shims:store", "Store(items)"),
        "grail_x.later:Shelf.first": ("grail_x.shims:first", "first(count)"),
    }
    removed = dict.fromkeys(
        ["grail_x.grants", "grail_x.today:Grant", "grail_x.later:Shelf.grant"], "sealed records"
    )
    with (
        mock.patch.dict(MODULES, modules),
        mock.patch.dict(SPLIT, {"grail_x.both": ("grail_x.plain", "grail_x.shims")}),
        mock.patch.dict(NAMES, names),
        mock.patch.dict(MEMBERS, members),
        mock.patch.dict(ARGUMENTS, arguments),
        mock.patch.dict(REMOVED, removed),
    ):
        yield
    for name in [name for name in sys.modules if name.startswith("grail_x")]:
        del sys.modules[name]


@contextmanager
def warns_here(new: str) -> Iterator[None]:
    with warnings.catch_warnings(record=True, action="always") as caught:
        yield
    assert any(each.category is DeprecationWarning and new in str(each.message) for each in caught)
    assert {each.filename for each in caught} == {__file__}


@pytest.mark.usefixtures("planted")
class TestPlanted:
    def test_an_old_module_is_the_module_of_today(self) -> None:
        with warns_here("grail_x.today"):
            import grail_x.plain
        assert grail_x.plain is sys.modules["grail_x.today"]

    def test_a_chain_of_moves_and_a_new_class_name(self) -> None:
        with warns_here("grail_x.today"):
            from grail_x.first import shelf
        with warns_here("grail_x.today.Store"):
            assert shelf.Shelf is sys.modules["grail_x.today"].Store

    def test_a_row_of_an_old_module_comes_before_the_name_of_today(self) -> None:
        from grail_x import today

        with warns_here("LIMIT - 1"):
            from grail_x.later import LIMIT
        assert (LIMIT, today.LIMIT) == (4, 5)

    def test_a_split_module_has_the_names_of_its_parts(self) -> None:
        with warns_here("grail_x.shims.UNIT"):
            from grail_x.both import LIMIT, UNIT
        assert (LIMIT, UNIT) == (5, "sats")

    def test_a_patch_of_an_old_module_reaches_the_code_and_is_undone(self) -> None:
        from grail_x import today

        with pytest.warns(DeprecationWarning, match="today"), mock.patch("grail_x.both.LIMIT", 9):
            assert today.LIMIT == 9
        assert today.LIMIT == 5

    def test_old_members(self) -> None:
        from grail_x.today import Store

        with warns_here("Store.length"):
            assert Store([7]).size == 1
        with warns_here("items"):
            assert (Store.of(7).twice(), Store.twice(Store([1]))) == ([7, 7], [1, 1])
        with warns_here("items"):
            assert Store.UNIT == "sats"

    def test_old_arguments(self) -> None:
        from grail_x.today import Store

        with warns_here("Store(items)"):
            store = Store(1, b=2)
        with pytest.warns(DeprecationWarning, match="count"):
            assert asyncio.run(store.first(most=1)) == [1]
        assert asyncio.run(store.first(2)) == [1, 2]
        with pytest.raises(TypeError, match="never"):
            Store([], never=1)
        with pytest.raises(TypeError, match="len"):
            Store(3)

    def test_a_removed_name_says_what_took_its_place(self) -> None:
        from grail_x.today import Store

        with pytest.raises(ImportError, match="sealed records"):
            import grail_x.grants  # noqa: F401
        with pytest.raises(ImportError, match="sealed records"):
            from grail_x.today import Grant  # noqa: F401
        with pytest.raises(AttributeError, match="sealed records"):
            _ = Store([]).grant
        assert not hasattr(Store([]), "grant")

    def test_other_names_are_missing_as_ever(self) -> None:
        from grail_x import today

        assert not hasattr(today, "never")
        assert not hasattr(today.Store([]), "never")
        with pytest.raises(AttributeError, match="misspelt"):
            _ = today.Store([]).broken
        with pytest.raises(ModuleNotFoundError, match="never"):
            importlib.import_module("grail_x.first.never")


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_every_row_leads_somewhere_and_has_its_hook() -> None:
    for module in (*MODULES, *SPLIT):
        importlib.import_module(module)
    for key in NAMES:
        module, name = key.split(":")
        assert getattr(importlib.import_module(module), name) is resolve(key), key
    for key, row in (*MEMBERS.items(), *ARGUMENTS.items()):
        target = row if isinstance(row, str) else row[0]
        assert ":" not in target or resolve(target) is not None, key
    for key in MEMBERS:
        assert isinstance(resolve(key), OldMember), key
    for key in ARGUMENTS:
        new = resolve(key)
        hooked = new.__init__ if inspect.isclass(new) else getattr(new, "__func__", new)
        assert hooked.__code__.co_filename == inspect.getfile(OldMember), key


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_every_removed_name_is_gone_and_says_what_took_its_place() -> None:
    for key, instead in REMOVED.items():
        module, _, path = key.partition(":")
        name, _, member = path.partition(".")
        with pytest.raises((ImportError, AttributeError)) as caught:  # noqa: PT012
            found = getattr(importlib.import_module(module), name)
            resolve(key).__get__(object(), found)
        # Some modules of the protocol have no hook: they explain once they have another name.
        if (
            module in MODULES
            or not path
            or (not member and "__getattr__" in vars(sys.modules[module]))
        ):
            assert instead in str(caught.value), key


def test_only_an_old_name_loads_the_package() -> None:
    code = """
import sys, warnings, grail, grail_enclave.process
from grail import codec
from grail.apps.pool import fairness
with grail.local(1, 1, proofs=False) as net:
    net.wallet("alice").pay(5_000, net.wallet("bob"))
assert "grail.compat" not in sys.modules
warnings.simplefilter("ignore")
import grail.operators.frames
from grail.connection.session import Session
from grail.operators import messages as signed
from grail.apps.pool import Pool
from grail.bridge.deposit import Deposit
from grail.bitcoin.rpc import Rpc
from grail.charms.facts import chain, derive_facts
from grail.contract.declaration import ActionSpec, FieldType, Kind, action
from grail.contract.pooled_app import Held, Layout, PooledApp, fields_of
from grail.display import STYLE, Html, html_table, tag
from grail.zk.field import MODULUS, ONE, Field, inverse
assert Rpc and grail.operators.frames.Frame and Session and signed.Vote and Pool and Deposit
"""
    subprocess.run([sys.executable, "-c", code], check=True)


@pytest.mark.parametrize("old", ["language.fixed_point", "language.any_app", "bytes32.hashing"])
def test_a_moved_module_is_an_attribute_of_its_old_package(old, monkeypatch) -> None:
    name = f"grail.contract.{old}"
    package, _, module = name.rpartition(".")
    monkeypatch.delitem(sys.modules, name, raising=False)
    with warnings.catch_warnings(action="ignore"):  # the package may have moved too
        monkeypatch.delitem(vars(importlib.import_module(package)), module, raising=False)
    new_name = MODULES.get(MODULES[name], MODULES[name])
    with pytest.warns(DeprecationWarning, match=new_name):
        assert getattr(sys.modules[package], module) is importlib.import_module(new_name)
