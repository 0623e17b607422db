"""A devnet's hints name what the user has, and following them works."""

from contextlib import nullcontext
from importlib import import_module
from types import SimpleNamespace

import pytest

import grail
from grail.errors import InsufficientFunds

lifecycle = import_module("grail_devnet.cli.lifecycle")  # the package's attribute is its Typer


@pytest.mark.parametrize("name", ["lesson", "default"])
def test_stop_names_the_command_that_continues_this_network(monkeypatch, capsys, name):
    running = SimpleNamespace(name=name, stop=lambda: None)
    monkeypatch.setattr(lifecycle, "attach_devnet", lambda _: nullcontext(running))
    lifecycle.stop()
    assert f"`grail devnet start --name {name}`" in capsys.readouterr().out


def test_a_faucet_with_too_little_gives_no_advice_for_the_users_wallet():
    with grail.local(1, 1, proofs=False) as net, pytest.raises(InsufficientFunds) as refused:
        net.faucet(net.wallet("alice"), 20_000 * 10**8)
    assert "net.mine" in refused.value.hint
    assert "merge" not in refused.value.hint
