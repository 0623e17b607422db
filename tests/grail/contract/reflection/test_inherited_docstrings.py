"""An id covers inherited docstrings, which Python finds only for a module's newest class."""

import importlib
import sys

import pytest

import grail
from grail.errors import InvalidInput

SOURCE = """
import grail

class Meter(grail.PooledApp):
    total: grail.U64 = 0

    def start(self, tx: grail.Call):
        self.total = 5

    @grail.action
    def add(self, tx: grail.Call):
        self.total += 1
"""


@pytest.fixture
def module(tmp_path, monkeypatch):
    (tmp_path / "reloaded_meter.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("reloaded_meter")
    del sys.modules["reloaded_meter"]


@pytest.fixture
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.mark.parametrize("deploys_replaced", [True, False])
def test_across_a_reload_an_app_opens_without_its_class(module, net, deploys_replaced):
    replaced = module.Meter
    newest = importlib.reload(module).Meter
    deployed, other = (replaced, newest) if deploys_replaced else (newest, replaced)
    alice = net.wallet("alice")
    alice.deploy(deployed, name="METER")
    assert net.app("METER", deployed).name == "METER"
    with pytest.raises(InvalidInput) as caught:
        net.app("METER", other)
    assert 'net.app("METER")' in caught.value.hint
    meter = net.app("METER")
    alice.use(meter.add())
    assert meter.state.total == 6


def test_a_reloaded_class_with_other_rules_does_not_open_the_app(module, net, tmp_path):
    replaced = module.Meter
    importlib.reload(module)
    net.wallet("alice").deploy(replaced, name="METER")
    (tmp_path / "reloaded_meter.py").write_text(SOURCE.replace("+= 1", "+= 20"))
    with pytest.raises(InvalidInput):
        net.app("METER", importlib.reload(module).Meter)
