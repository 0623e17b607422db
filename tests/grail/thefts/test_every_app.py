"""Every theft of every app of the gallery and of the starter, after each block of the app's story.

Honest operators refuse it by the rule that protects the money. Corrupt ones sign it, and the web UI
then says what was lost.
"""

import html
import importlib
import re
from collections import Counter

import pytest
from gallery import NAMES
from scenarios.page_world import Served

import grail
from grail.client.results.app_table import format_app_id
from grail.errors import InvalidInput
from grail.starter.fund import Fund

RULES = {"": "ProofInvalid", "no proof": "ProofMissing"}

IN_EACH_RUN = ("starter", "htlc")
"""Funds in the main UTXO beside positions, and funds only in positions."""


def tell_starter_story(net):
    alice = net.wallet("alice")
    fund = alice.deploy(Fund(receiver=alice, goal=10**6, deadline=net.height + 100), name="JAR")
    net.mine()
    for sats in (100, 50_000, 7_000):  # the first is below the dust limit
        alice.use(fund.contribute(sats))
        net.mine()


class Robber:
    """Robs each app whenever its funds or its number of positions are new."""

    def __init__(self, net, served):
        self.net = net
        self.served = served
        self.thief = net.wallet("robber")
        self.seen = set()
        self.robbed_count = 0

    def read_view(self, path):
        response = self.served.http.get(self.served.url + path, follow_redirects=True)
        assert response.status_code == 200, response.text
        return response.text

    def read_text(self, path):
        return " ".join(html.unescape(re.sub("<.*?>", " ", self.read_view(path))).split())

    def count_holdings(self):
        report = self.served.get("wallets/robber")
        tokens = {token["name"]: int(token["amount"]) for token in report["tokens"]}
        return {"sats": int(report["sats"]), **tokens}

    def rob_all(self):
        session = self.net.session
        self.net.portal.call(session.refresh)
        for contract in sorted(session.ledger.list_contracts() - {session.zkbtc}):
            if not session.ledger.holders(contract.nft):
                continue
            app = self.net.app(contract)
            holdings = [+Counter(dict(coin.holds)) for coin in (app.state, *app.positions)]
            shape = contract, tuple(sorted(holdings[0])), any(holdings[1:]), len(holdings)
            if shape not in self.seen:
                self.seen.add(shape)
                self.rob(contract, has_funds=any(holdings))

    def rob(self, contract, has_funds):
        path = f"apps/{format_app_id(contract)}"
        assert ('id="steal"' in self.read_view(path)) == has_funds
        if not has_funds:
            with pytest.raises(InvalidInput, match="nothing to steal"):
                self.thief.steal(contract)
            return
        self.robbed_count += 1
        for how, rule in RULES.items():
            refused = self.served.post(f"{path}/steal", wallet="robber", how=how)
            assert (refused["succeeded"], refused["rule"]) == (False, rule), refused
            with self.net.undo():
                self.net.corrupt(1)
                theft = self.thief.steal(contract, how)
                assert theft.succeeded
                self.check_views(contract, path, str(theft.receipt.txid))
        with self.net.undo(), self.net.without("ProofInvalid"):
            before = Counter(self.count_holdings())
            theft = self.thief.steal(contract)
            assert Counter(self.count_holdings()) + Counter(sats=theft.receipt.fee) - before
            assert re.search(r"A theft worked.* lost \d", self.read_text(path))

    def check_views(self, contract, path, txid):
        view = self.read_text(path)
        assert re.search(rf"A theft worked.* lost \d.* {txid[:12]}", view), view
        is_destroyed = not self.net.session.ledger.holders(contract.nft, 0)
        assert ("destroyed this app" in view) == is_destroyed
        for other_path in ("", "apps", "wallets/alice", "wallets/robber", f"transactions/{txid}"):
            assert "not on this network" not in self.read_text(other_path)
        assert "A theft worked" not in self.read_text("apps/zkBTC")
        if is_destroyed:
            with pytest.raises(InvalidInput, match="already destroyed"):
                self.thief.steal(contract)


@pytest.mark.filterwarnings("ignore:fund.py.* this difference is unsigned")
@pytest.mark.filterwarnings("ignore:.*`before` fails now")  # an emptied pool has no price
@pytest.mark.filterwarnings("ignore:.* is opened without its class")
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=() if name in IN_EACH_RUN else pytest.mark.nightly)
        for name in ("starter", *NAMES)
    ],
)
def test_a_theft_is_refused_by_its_rule_and_told_if_it_worked(name, monkeypatch):
    tell_story = tell_starter_story if name == "starter" else importlib.import_module(name).main
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        robber = Robber(net, served)
        mine = type(net).mine

        def mine_and_rob(*args, **options):
            height = mine(*args, **options)
            robber.rob_all()
            return height

        monkeypatch.setattr(type(net), "mine", mine_and_rob)
        tell_story(net)
        net.mine()
    assert robber.robbed_count
