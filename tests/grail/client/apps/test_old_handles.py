"""A handle says that its class was defined again or edited, or that its name has gone."""

from __future__ import annotations

import sys

import pytest

import grail
from grail import U64, PooledApp, action
from grail.display import notebook
from grail.errors import InvalidInput


class Till(PooledApp):
    FEE = 1
    total: U64 = 0

    @action
    def add(self, tx, amount: U64):
        tx.require(amount > 0, "nothing")
        self.total += amount + self.FEE


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as found:
        found.wallet("alice")
        yield found


@pytest.fixture
def notes(monkeypatch):
    monkeypatch.setattr(notebook, "show_note", (said := []).append)
    return said


@pytest.mark.parametrize("edit", ["again", "attribute", "code"])
def test_a_handle_says_once_that_its_class_has_changed(net, notes, monkeypatch, edit):
    alice = net.wallet("alice")
    till = alice.deploy(Till)
    alice.use(till.add(5))
    before = str(till)
    assert notes == []
    if edit == "again":
        monkeypatch.setattr(sys.modules[__name__], "Till", type("Till", (PooledApp,), {}))
    elif edit == "attribute":
        monkeypatch.setattr(Till, "FEE", 100)
    else:
        monkeypatch.setattr(Till.add, "__code__", Till.add.__code__.replace(co_name="other"))
    alice.use(till.add(5))
    assert till.state.total == 12
    assert len(notes) == 1
    assert "old" in str(till)
    monkeypatch.undo()
    assert str(till) == before


def test_a_handle_says_that_its_name_has_gone_but_only_to_a_deployed_app(net, notes):
    alice = net.wallet("alice")
    alice.deploy(Till, name="TILL")
    first = net.app("TILL")
    with pytest.raises(InvalidInput):
        alice.deploy(Till, name="TILL", unknown=1)
    assert (first.name, first.state.total, notes) == ("TILL", 0, [])
    second = alice.deploy(Till, name="TILL")
    assert (second.state.total, notes) == (0, [])
    assert first.state.total == 0
    [note] = notes
    assert "TILL.1" in note
    assert "'TILL'" in note
