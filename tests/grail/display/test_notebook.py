"""A notebook's cells: an error is three lines, and a cell that runs again replaces its network."""

from __future__ import annotations

import pytest

pytestmark = pytest.mark.docs

START = """
import grail

before = globals().get("net")
net = grail.local(proofs=False)
before and before.portal.alive
"""
OTHER = "beside = grail.local(proofs=False)"
LIVES = "beside.mine() - net.height"
FLOAT = "alice = net.wallet('alice')\n\nalice.deposit(1e6)"
FUNCTION = "def gift(to):\n    return alice.pay(20_000, to)\n\n\ngift('alcie')"
FEW = "_ = alice.deposit(2_400)"
TYPO = "alice.balanse()"
LIMIT = """
from grail.client.together.routes import OWN_LIMIT_HINT
raise grail.errors.LimitMissed("StaleTip", "too little", hint=OWN_LIMIT_HINT)
"""
WHOLE = "%xmode Verbose\nalice.deposit(1e6)"


def test_cells_as_people_run_them(monkeypatch: pytest.MonkeyPatch) -> None:
    import nbformat  # it takes seconds to load, and every worker of every tier reads this file
    from nbclient import NotebookClient

    monkeypatch.setenv("PYDEVD_DISABLE_FILE_VALIDATION", "1")
    sources = [START, OTHER, START, LIVES, FLOAT, FUNCTION, FEW, TYPO, LIMIT, WHOLE]
    book = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(each) for each in sources])
    NotebookClient(book, timeout=120, allow_errors=True, kernel_name="python3").execute()
    first, _, again, lives, number, function, few, typo, limit, whole = (
        cell.outputs for cell in book.cells
    )

    assert first == []
    assert again[0].data["text/plain"] == "False"  # the first network has ended
    assert lives[0].data["text/plain"] == "1"  # that of another cell has not

    note, error = number
    assert note.text == "alice is a new wallet, with 100,000,000 sats\n"
    assert error.traceback == [
        "InvalidInput in cell 5, line 3",
        "got 1000000.0, expected whole sats, digits only",
        "hint: write 1000000",
    ]
    assert function[0].traceback == [
        "InvalidInput in cell 6, line 2",
        "no wallet is called 'alcie' here",
        "hint: did you mean alice? known wallets: alice; or give an address",
    ]
    assert few[0].text.startswith("warning: of 2,400 sats only")  # in its own cell
    assert len("\n".join(whole[-1].traceback).splitlines()) > 20
    assert typo[-1].text == "hint: did you mean balance?\n"
    _, message, hint = limit[0].traceback
    assert (message, "min_out=" in hint, "--" in hint) == ("too little", True, False)
