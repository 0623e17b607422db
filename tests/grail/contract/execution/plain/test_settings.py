"""A deployed simulated app keeps its rules, wherever its constants came from."""

import argparse
import configparser
import os
import sys
from collections import ChainMap, OrderedDict, UserDict, defaultdict, deque
from collections.abc import Mapping
from contextvars import ContextVar
from enum import Enum, Flag, IntFlag
from fractions import Fraction
from functools import partial
from os import environ
from types import ModuleType, SimpleNamespace
from typing import Protocol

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


class Settings(dict):
    pass


class Steps(list):
    pass


class Layer(Mapping):
    def __init__(self, values):
        self._values = values

    def __getitem__(self, name):
        return self._values[name]

    def __iter__(self):
        return iter(self._values)

    def __len__(self):
        return len(self._values)


class Registered(type):
    def __init__(cls, *args):
        super().__init__(*args)
        REGISTRY.append(cls)


class FeeRule(Protocol):
    def read(self): ...


REGISTRY = []
HOLDERS = {
    "a defaultdict": lambda fees: (defaultdict(list, a=fees), lambda held: held["a"][0]),
    "an OrderedDict": lambda fees: (OrderedDict(a=fees), lambda held: held["a"][0]),
    "a UserDict": lambda fees: (UserDict(a=fees), lambda held: held["a"][0]),
    "a deque": lambda fees: (deque([lambda: fees[0]]), lambda held: held[0]()),
    "a subclass of dict": lambda fees: (Settings(a=fees), lambda held: held["a"][0]),
    "a subclass of list": lambda fees: (Steps([fees]), lambda held: held[0][0]),
    "a Mapping": lambda fees: (Layer({"a": fees}), lambda held: held["a"][0]),
    "a function in argparse": lambda fees: (
        argparse.Namespace(read=lambda: fees[0]),
        lambda held: held.read(),
    ),
    "an enum's value": lambda fees: (Enum("Tier", {"A": fees}), lambda held: held.A.value[0]),
}


@pytest.mark.parametrize("holder", HOLDERS)
def test_a_deploy_copies_the_contents_of_a_container(holder):
    fees = [30]
    held, read = HOLDERS[holder](fees)
    alice = grail.simulate().wallet("alice")
    shop = alice.deploy(define_shop(lambda: read(held)))
    fees[0] = 500
    assert measure_fee(alice, shop) == 30


def test_a_deploy_copies_each_kind_of_class():
    fee = 1

    class Terms(metaclass=Registered):
        def read(self):
            return fee

    class Flat(FeeRule):
        def read(self):
            return fee

    class Level(int):
        def read(self):
            return fee

    class Right(Flag):
        BUY = 1

        def read(self):
            return fee

    rules = Terms(), Flat(), Level(7), Right.BUY
    alice = grail.simulate().wallet("alice")
    shop = alice.deploy(define_shop(lambda: sum(rule.read() for rule in rules)))
    fee = 100
    assert measure_fee(alice, shop) == 4
    assert [Terms] == REGISTRY


def test_a_deploy_copies_the_attributes_of_functions_members_and_modules(monkeypatch):
    def helper():
        return helper.fees[0]

    module = ModuleType("shop_settings")
    monkeypatch.setitem(sys.modules, "shop_settings", module)
    tier = Enum("Tier", "GOLD")
    options = SimpleNamespace()
    helper.fees = module.rates = [1]
    tier.GOLD.fee = 1

    def read_fee():
        rates = getattr(module, "rates", ())
        return helper() + rates[0] + tier.GOLD.fee + getattr(options, "fee", 1)

    alice = grail.simulate().wallet("alice")
    shop = alice.deploy(define_shop(read_fee))
    helper.fees[0] = tier.GOLD.fee = options.fee = 100
    assert measure_fee(alice, shop) == 4


def test_a_flag_with_a_method_is_a_field_and_an_argument():
    fee = 30

    class Right(Flag):
        BUY = 1
        SELL = 2

        def get_fee(self):
            return fee

    class Gate(PooledApp):
        rights: Right = Right.BUY

        @action
        def grant(self, tx, right: Right):
            tx.pay_in(SATS, 10_000 + Right.BUY.get_fee())
            self.rights |= right

    alice = grail.simulate().wallet("alice")
    gate = alice.deploy(Gate)
    fee = 500
    assert alice.use(gate.grant(Right.SELL)).gets["sats"] == -10_030
    assert gate.state.rights is Right.BUY | Right.SELL


def test_rules_that_open_a_file_are_rejected_and_a_constant_works(tmp_path):
    (tmp_path / "fee").write_text("30")
    path = str(tmp_path / "fee")
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match="file"):
        alice.deploy(define_shop(lambda: int(open(path).read())))  # noqa: PTH123, SIM115 -- the mistake
    fee = int((tmp_path / "fee").read_text())
    assert measure_fee(alice, alice.deploy(define_shop(lambda: fee))) == 30


def test_a_load_has_the_command_line_of_the_deploy(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "argv", ["shop.py", "30"])
    alice = grail.simulate().wallet("alice")
    grail.dump((alice, alice.deploy(define_shop(READERS["sys.argv"]))), tmp_path / "shop.pickle")
    sys.argv[1] = "500"
    assert measure_fee(*grail.load(tmp_path / "shop.pickle")) == 30


def test_a_call_of_getenv_is_rejected():
    with pytest.raises(InvalidInput, match="getenv"):
        grail.simulate().wallet("alice").deploy(define_shop(lambda: int(os.getenv("FEE", "1"))))


def test_a_setting_that_cannot_be_copied_is_rejected_and_a_constant_works():
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match="CURRENT_FEE"):
        alice.deploy(define_shop(lambda: CURRENT_FEE.get()))
    fee = CURRENT_FEE.get()
    assert measure_fee(alice, alice.deploy(define_shop(lambda: fee))) == 30


BASE_FEE = 30


class TooCheapError(Exception):
    minimum = 30


class Tier(IntFlag):
    GOLD = 1

    def get_fee(self):
        return BASE_FEE

    def get_points(self):
        return 30


class Named(Enum):
    def get_fee(self):
        return BASE_FEE


class Plan(Named):
    BASIC = "basic"

    def get_fee(self):
        return super().get_fee() + 0


class Rate(Fraction):
    def get_fee(self):
        return BASE_FEE


RATE = Rate(1, 3)


@pytest.mark.parametrize(
    ("read_fee", "member"),
    [
        (lambda: TooCheapError.minimum, "TooCheapError.minimum"),
        (lambda: Tier.GOLD.get_fee(), "Tier.get_fee"),
        (lambda: Plan.BASIC.get_fee(), "Plan.get_fee"),
        (lambda: RATE.get_fee(), "Rate.get_fee"),
    ],
)
def test_a_rule_in_a_class_that_cannot_be_copied_is_rejected(read_fee, member):
    with pytest.raises(InvalidInput, match=member):
        grail.simulate().wallet("alice").deploy(define_shop(read_fee))


def test_such_a_class_may_have_rules_without_constants_and_the_hint_works(monkeypatch):
    def get_fee(_tier):
        return BASE_FEE

    alice = grail.simulate().wallet("alice")
    shop = alice.deploy(define_shop(lambda: get_fee(Tier.GOLD) + Tier.GOLD.get_points()))
    monkeypatch.setitem(globals(), "BASE_FEE", 500)
    assert measure_fee(alice, shop) == 60


def test_a_dump_has_only_the_variables_that_the_code_names(monkeypatch, tmp_path):
    monkeypatch.setenv("SHOP_FEE", "30")
    monkeypatch.setenv("SHOP_PASSWORD", "hunter" * 2)
    sim = grail.simulate()
    sim.wallet("alice").deploy(define_shop(READERS["environ"]), name="SHOP")
    grail.dump(sim, tmp_path / "shop.pickle")
    assert b"hunter" * 2 not in (tmp_path / "shop.pickle").read_bytes()
    monkeypatch.setenv("SHOP_FEE", "500")
    with pytest.warns(UserWarning, match="environ"):
        loaded = grail.load(tmp_path / "shop.pickle")
    assert measure_fee(loaded.wallet("alice"), loaded.app("SHOP")) == 30
