"""Programs that import by the names of earlier versions go on."""

from __future__ import annotations

import importlib
import subprocess
import sys

import pytest

from grail.moved import EMPTY, MOVED


@pytest.mark.parametrize("old", [*MOVED])
def test_an_old_name_is_the_module_of_today(old: str) -> None:
    assert importlib.import_module(old) is importlib.import_module(MOVED[old])


def test_every_way_to_import_works_in_a_new_program() -> None:
    code = """
import grail.operators.frames
from grail.connection.session import Session
from grail.operators import messages as signed
from grail.apps.pool import Pool
from grail.bridge.deposit import Deposit
from grail.bitcoin.rpc import Rpc
from grail.charms.facts import chain, derive_facts
from grail.contract.declaration import ActionSpec, FieldType, Kind, action
from grail.contract.guarded import Held, Layout, PooledApp, fields_of
from grail.display import STYLE, Html, html_table, tag
from grail.zk.field import MODULUS, ONE, Field, inverse
assert Rpc and grail.operators.frames.Frame and Session and signed.Vote and Pool and Deposit
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_a_name_that_never_was_is_not_found() -> None:
    for package in EMPTY:
        with pytest.raises(ModuleNotFoundError, match="no_such"):
            importlib.import_module(f"{package}.no_such")
