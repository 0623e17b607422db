"""With decimals, each amount that the gallery's apps display parses back to its units."""

import importlib
from contextlib import nullcontext
from itertools import cycle

import pytest
from drivers.shell import grail as shell
from gallery import NAMES
from reference_models.shown_amounts import check_round_trip, render
from scenarios.page_world import Served

import grail
from grail.page import exchanges
from grail.simulation.wallet import SimulatedWallet

IN_EACH_COMMIT = ("airdrop", "staking_rewards", "uniswap_v2")


def run_with_decimals(name, net, wallet_class, monkeypatch):
    issue = wallet_class.issue
    decimals = cycle((6, 2, 8))
    monkeypatch.setattr(wallet_class, "issue", lambda *args: issue(*args, decimals=next(decimals)))
    return importlib.import_module(name).main(net)


@pytest.mark.parametrize(
    "name",
    [n if n in IN_EACH_COMMIT else pytest.param(n, marks=pytest.mark.nightly) for n in NAMES],
)
def test_printed_and_html_amounts_round_trip(name, monkeypatch):
    sim = grail.simulate()
    app = run_with_decimals(name, sim, SimulatedWallet, monkeypatch)

    def show():
        history = app.history()
        return render(app.state, app.positions, history, *history, sim.trace(), *sim.receipts)

    labels = sim.world.labels
    assert check_round_trip(sim, labels, show) or not labels.decimals


@pytest.mark.nightly
@pytest.mark.parametrize("name", NAMES)
def test_amounts_of_the_web_ui_and_the_commands_round_trip(name, monkeypatch):
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        app = run_with_decimals(name, net, grail.Wallet, monkeypatch)
        paths = ["apps", "wallets", f"apps/{str(app.contract).replace('/', ':')}"]
        paths += [f"transactions/{action.txid}" for action in app.history()]

        def show():
            exchanges._SUMMARIES.clear()
            pages = [served.http.get(f"../{path}").raise_for_status().text for path in paths]
            commands = [shell("app", verb, str(app.contract)) for verb in ("show", "history")]
            assert [done.returncode for done in commands] == [0, 0]
            return [*pages, *(done.stdout for done in commands)]

        assert check_round_trip(net, net.labels, show) or not net.labels.decimals
