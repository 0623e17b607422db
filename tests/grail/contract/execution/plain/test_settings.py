"""A deployed simulated app keeps its rules, wherever its constants came from."""

import argparse
import configparser
import os
import sys
from collections import ChainMap
from contextvars import ContextVar
from functools import partial
from os import environ
from types import ModuleType

import pytest

import grail
from grail import SATS, PooledApp, action
from grail.errors import InvalidInput

OPTIONS = argparse.Namespace()
PARSER = configparser.ConfigParser()
SETTINGS = {}
LAYERS = ChainMap({}, SETTINGS)
GET = SETTINGS.get
GET_ITEM = SETTINGS.__getitem__
GET_FEE = partial(dict.get, SETTINGS, "fee")
CURRENT_FEE = ContextVar("fee", default=30)


def read_imported_module():
    import shop_settings

    return shop_settings.FEE


def read_imported_name():
    from shop_settings import FEE

    return FEE


READERS = {
    "argparse": lambda: OPTIONS.fee,
    "configparser": lambda: int(PARSER["shop"]["fee"]),
    "a chain of maps": lambda: LAYERS["fee"],
    "a bound method": lambda: GET("fee"),
    "a bound special method": lambda: GET_ITEM("fee"),
    "a partial": GET_FEE,
    "os.environ": lambda: int(os.environ["SHOP_FEE"]),
    "environ": lambda: int(environ.get("SHOP_FEE", "0")),
    "sys.argv": lambda: int(sys.argv[1]),
    "an import": read_imported_module,
    "an imported name": read_imported_name,
}


def define_shop(read_fee):
    class Shop(PooledApp):
        @action
        def buy(self, tx):
            tx.pay_in(SATS, 10_000 + read_fee())

    return Shop


def measure_fee(wallet, shop):
    return -wallet.use(shop.buy()).gets["sats"] - 10_000


@pytest.mark.parametrize("source", READERS)
def test_each_deploy_keeps_the_setting_of_its_time(source, monkeypatch):
    module = ModuleType("shop_settings")
    monkeypatch.setitem(sys.modules, "shop_settings", module)
    alice = grail.simulate().wallet("alice")
    shop_class = define_shop(READERS[source])
    shops = []
    for fee in 30, 100:
        OPTIONS.fee = SETTINGS["fee"] = module.FEE = fee
        PARSER["shop"] = {"fee": fee}
        monkeypatch.setenv("SHOP_FEE", str(fee))
        monkeypatch.setattr(sys, "argv", ["shop.py", str(fee)])
        shops.append(alice.deploy(shop_class))
    assert [measure_fee(alice, shop) for shop in shops] == [30, 100]


def test_a_call_of_getenv_is_rejected():
    with pytest.raises(InvalidInput, match="getenv"):
        grail.simulate().wallet("alice").deploy(define_shop(lambda: int(os.getenv("FEE", "1"))))


def test_a_setting_that_cannot_be_copied_is_rejected_and_a_constant_works():
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match="CURRENT_FEE"):
        alice.deploy(define_shop(lambda: CURRENT_FEE.get()))
    fee = CURRENT_FEE.get()
    assert measure_fee(alice, alice.deploy(define_shop(lambda: fee))) == 30


def test_a_dump_has_no_variable_of_the_environment(monkeypatch, tmp_path):
    monkeypatch.setenv("SHOP_FEE", "30")
    monkeypatch.setenv("SHOP_PASSWORD", "hunter" * 2)
    sim = grail.simulate()
    sim.wallet("alice").deploy(define_shop(READERS["environ"]))
    grail.dump(sim, tmp_path / "shop.pickle")
    assert b"hunter" * 2 not in (tmp_path / "shop.pickle").read_bytes()
    with pytest.warns(UserWarning, match="environ"):
        grail.load(tmp_path / "shop.pickle")
