"""A swap on a chain prints, and has trace lines, as `use` does."""

import enum

import httpx
import pytest

import grail
from grail import U64, Call, Token, action

LINE = "tx.pay_in(token, amount)"


class Size(enum.Enum):
    SMALL = enum.auto()
    LARGE = enum.auto()


class Exchange(grail.PooledApp):
    x: Token
    y: Token
    trades = grail.Trades("x", "y", "sell")

    def start(self, tx: Call):
        tx.pay_in(self.x, 1_000_000)
        tx.pay_in(self.y, 1_000_000)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.y if token == self.x else self.x
        print("selling", amount)
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)
        tx.emit("Sold", size=Size.SMALL)


@pytest.fixture(scope="module")
def net():
    with grail.local(1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        for name in ("GOLD", "IRON", "ZINC"):
            alice.issue(10**8, name)
        alice.deploy(Exchange(x="GOLD", y="IRON"), name="FIRST")
        alice.deploy(Exchange(x="IRON", y="ZINC"), name="SECOND")
        yield net


SWAPS = {
    "name": lambda _, alice: alice.swap("FIRST", "GOLD", 777),
    "exact output": lambda _, alice: alice.swap("FIRST", "GOLD", buy=500),
    "path": lambda _, alice: alice.swap(["FIRST", "SECOND"], "GOLD", 777),
    "quote": lambda net, alice: alice.swap(net.pool("FIRST").quote("GOLD", 777)),
    "route": lambda net, alice: alice.swap(net.route("GOLD", "ZINC", 777)),
}


@pytest.mark.parametrize("form", SWAPS)
def test_each_exchange_of_a_swap_prints_once_and_has_lines(net, capsys, form):
    receipt = SWAPS[form](net, net.wallet("alice"))
    printed = capsys.readouterr().out.splitlines()
    assert printed[0] == f"selling {receipt.amount_in}"
    assert len(printed) == len(receipt.steps)
    assert str(net.trace(receipt)).count(LINE) == len(receipt.steps)


@pytest.mark.parametrize("form", ["name", "path"])
def test_the_class_does_not_change_the_types_in_a_receipt(net, monkeypatch, form):
    def swap_and_read_enum():
        return SWAPS[form](net, net.wallet("alice")).steps[0].events[0].size

    with_class = swap_and_read_enum()
    monkeypatch.setattr(net.session.known_apps, "exchange_classes", {})
    assert with_class is swap_and_read_enum() is Size.SMALL


def test_a_handle_brings_its_class_to_a_connection_that_lacks_it(net, monkeypatch):
    handle = net.app("FIRST", Exchange)
    monkeypatch.setattr(net.session.known_apps, "exchange_classes", {})
    assert LINE in str(net.trace(net.wallet("alice").swap(handle, "GOLD", 777)))


def test_a_swap_in_the_web_ui_runs_no_debug_code(net, capsys, monkeypatch):
    monkeypatch.setattr("webbrowser.open", lambda _: True)
    body = {"wallet": "alice", "pools": ["FIRST"], "give": "GOLD", "amount": "777", "min_out": "1"}
    response = httpx.post(f"{net.page().url}api/swap", json=body, timeout=120, trust_env=False)
    assert response.status_code == 200, response.text
    assert "selling" not in capsys.readouterr().out
