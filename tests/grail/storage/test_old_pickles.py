"""Each row of the table of old names leads to one of today's, for both ways to load a pickle."""

import pickle
import pkgutil
import subprocess
import sys
from collections import OrderedDict
from importlib import import_module

import cloudpickle
import pytest

import grail
from grail.storage import old_pickles, pickles
from grail.storage.old_pickles import MOVED, OldModule, find_name, import_pickled_module
from grail.storage.pickles import unpickle


def split_row(row):
    module, _, name = row.partition(":")
    return module if module.startswith("grail_") else f"grail.{module}", name


def make_old_pickle(module, name):
    """Return a pickle of version 1 that names a global."""
    version = f"c{pickles.__name__}\n_check_version\n(I1\ntR0"
    return f"{version}c{module}\n{name}\n.".encode()


@pytest.fixture
def restore_modules():
    old_pickles.register_old_names.cache_clear()
    yield
    old_pickles.register_old_names.cache_clear()
    for name, module in list(sys.modules.items()):
        if isinstance(module, OldModule):
            del sys.modules[name]


def test_each_row_leads_to_a_name_that_exists():
    for row in MOVED:
        module, name = find_name(*split_row(row))
        pkgutil.resolve_name(f"{module}:{name}")


def test_no_row_hides_one_of_todays_names():
    for row in MOVED:
        module_name, name = split_row(row)
        module = import_pickled_module(module_name)
        if not name:
            assert isinstance(module, OldModule), row
        elif name in vars(module):
            assert vars(module)[name] is pkgutil.resolve_name(
                ":".join(find_name(module_name, name))
            ), row


@pytest.mark.usefixtures("restore_modules")
@pytest.mark.parametrize("loads", [unpickle, pickle.loads])
def test_a_new_row_is_all_that_a_move_needs(loads, monkeypatch):
    rows = {
        "first.home": "second.home",
        "second.home": "errors",
        "errors:OldError": "errors:InvalidInput",
        "deleted:Error": "first.home:OldError",
    }
    monkeypatch.setattr(old_pickles, "MOVED", rows)
    errors = import_module("grail.errors")
    monkeypatch.setattr(errors, "OldError", None, raising=False)  # removes it afterwards
    assert loads(make_old_pickle("grail.first.home", "Refused")) is errors.Refused
    for module in "grail.first.home", "grail.second.home", "grail.errors":
        assert loads(make_old_pickle(module, "OldError")) is errors.InvalidInput
    assert loads(make_old_pickle("grail.deleted", "Error")) is errors.InvalidInput
    assert loads(make_old_pickle("collections", "OrderedDict")) is OrderedDict


def test_a_stand_in_for_a_module_can_be_pickled_again():
    module = pickle.loads(cloudpickle.dumps(import_pickled_module("grail.contract.zkapp")))
    assert module.ZkApp is grail.ZkApp
    assert not hasattr(module, "__file__")
    assert not hasattr(import_pickled_module("grail.contract.audit.wording"), "fill_template")


def test_only_an_old_pickle_under_plain_pickle_registers_old_names():
    program = f"""
import pickle, sys
for optional in "z3", "numpy", "pandas", "matplotlib", "IPython":
    sys.modules[optional] = None
import grail
assert not [name for name in sys.modules if "pickle" in name and name.startswith(("grail", "cloud"))]
from grail.storage.pickles import unpickle
old = {make_old_pickle("grail.contract.zkapp", "ZkApp")!r}
pickle.loads(pickle.dumps(grail.simulate()))
assert unpickle(old) is grail.ZkApp
assert "grail.contract.zkapp" not in sys.modules
finders = list(sys.meta_path)
assert pickle.loads(old) is grail.ZkApp
assert sys.meta_path == finders
"""
    subprocess.run([sys.executable, "-c", program], check=True)
