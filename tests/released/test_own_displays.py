"""Cards and the palette leave alone what a program of 0.10.0 displays or tabulates itself."""

import sys
from types import SimpleNamespace

import pandas as pd

from grail import U64, PooledApp
from grail.display.frames import plot_columns
from grail.types import Txid
from grail.views.proof_facts import ProofView


class OwnDisplay:
    def __repr__(self):
        return "mine"

    def _repr_html_(self):
        return "<b>mine</b>"


class Counter(PooledApp):
    count: U64


def test_a_mixin_after_the_app_class_keeps_its_displays():
    class Mixed(Counter, OwnDisplay):
        pass

    assert repr(Mixed(count=1)) == "mine"
    assert Mixed(count=1)._repr_html_() == "<b>mine</b>"
    assert repr(Counter(count=1)) == "Counter(count=1)"
    assert "not deployed" in Counter(count=1)._repr_html_()
    assert "app class" in Counter._repr_html_()


def test_the_frame_of_a_proof_has_only_its_facts():
    facts = {"Counter: count": (1, 3)}
    proof = ProofView(Txid(bytes(32)), "Counter add", facts, 0, (), b"", b"", "add (the only one)")
    table = proof.to_frame()
    assert list(table["after"] - table["before"]) == [2]
    assert proof.circuit in str(proof)


def test_another_plotting_backend_gets_no_palette(monkeypatch):
    backend = SimpleNamespace(__name__="own_backend", plot=lambda _data, **options: options)
    monkeypatch.setitem(sys.modules, "own_backend", backend)
    table = pd.DataFrame({"count": [1, 2]})
    assert "color" not in plot_columns(table, ["count"], backend="own_backend")
    with pd.option_context("plotting.backend", "own_backend"):
        assert "color" not in plot_columns(table, ["count"])
