"""The demo's story on the network in this process: what it shows, and when it says that all held."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

import grail

pytestmark = pytest.mark.docs

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"


@pytest.fixture
def demo(monkeypatch: pytest.MonkeyPatch) -> Iterator[ModuleType]:
    monkeypatch.syspath_prepend(str(EXAMPLES))
    import demo

    yield demo
    del sys.modules["demo"]


def test_the_books_add_up_in_100_columns(
    demo: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    assert demo.main(local=True) == 0
    shown = capsys.readouterr().out
    assert shown.count("refused by 16 of 16") == 2
    assert "class Exchange(PooledApp):" in shown
    assert "difference 0 sat" in shown
    assert max(map(len, shown.splitlines())) <= 100


def test_a_sat_that_is_missing_is_seen(
    demo: ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    paid = grail.Connection.faucet
    monkeypatch.setattr(grail.Connection, "faucet", lambda net, to, sats: paid(net, to, sats - 1))
    with grail.local(1, 1, funds=0, proofs=False) as net:
        assert not demo.run_scenario(net)
    assert "difference 1 sat" in capsys.readouterr().out


def test_one_operator_who_agrees_to_a_theft_is_seen(demo, capsys):
    with grail.local(4, 3, funds=0, proofs=False) as net:
        net.corrupt(1)
        assert not demo.run_scenario(net)
    shown = capsys.readouterr().out
    assert "refused by 3 of 4" in shown
    assert "difference 0 sat" in shown
