"""In a notebook, notes avoid stderr: nbgrader gives no points to a cell that writes there."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

import grail
from grail import SATS, U64, Call, action
from grail.display import notebook
from grail.payments import hints


class Toll(grail.PooledApp):
    @action
    def cross(self, tx: Call, value: U64):
        fee = value * 3 // 100
        rates = iter([1, 2])
        print(fee)
        print(int("three"))
        print(list(rates))
        tx.pay_in(SATS, fee)


@pytest.fixture(params=["notebook", "script"])
def read_notes(request, monkeypatch, capsys):
    """A function that returns the text of the stream to which notes belong."""
    shell = SimpleNamespace() if request.param == "notebook" else None
    monkeypatch.setattr(notebook, "get_ipython_shell", lambda: shell)

    def read():
        out, err = capsys.readouterr()
        if shell is None:
            return err
        assert err == ""
        return out

    return read


@pytest.mark.filterwarnings("ignore")
def test_notes_about_prints(read_notes):
    with grail.simulate() as sim:
        alice = sim.wallet("alice")
        alice.use(alice.deploy(Toll()).cross(123_456))
    notes = read_notes()
    assert "3,704" in notes
    assert "ValueError" in notes
    assert "`rates`" in notes


def test_a_payments_note_without_configured_logging(read_notes, monkeypatch):
    monkeypatch.setattr(hints.LOGGER, "propagate", False)
    hints.notify_call_resumed("payment", SimpleNamespace(txid="0a1b"))
    assert read_notes().count("0a1b") == 1


def test_only_one_module_outside_of_the_commands_writes_to_stderr():
    root = Path(grail.__file__).parent
    writers = {
        path.relative_to(root).as_posix()
        for path in root.rglob("*.py")
        if path.parent.name != "commands"
        and re.search(r"stderr\.write|file=sys\.stderr", path.read_text("utf-8"))
    }
    assert writers == {"display/notebook.py"}
