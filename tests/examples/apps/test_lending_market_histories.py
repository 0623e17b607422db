"""The market repeats histories that Aave v3's own contracts ran: see tests/vectors/README.md.

Bob borrows what alice supplies, and zoe liquidates him. Each call has Aave's verdict, its payments,
and bob's deposits and loans after it.
"""

import json

import pytest
from harness.vectors import OWN_VECTORS
from lending_market import ALL, Market

import grail

HISTORIES = json.loads((OWN_VECTORS / "aave_histories.json").read_text())
DECIMALS = {"USD": 6, "ETH": 9, "WBTC": 8}
TOLERANCE = {"USD": 2 * 10**6, "ETH": 10**6, "WBTC": 3_000}
"""Each is about 2 USD. Aave updates only the reserves that a call uses, so interest differs."""


def open_market(net):
    """Return a market, and the accounts of alice and bob."""
    olga = net.wallet("olga")
    tokens = []
    for name, decimals in DECIMALS.items():
        tokens.append(olga.issue(f"3_000_000 {name}", name, decimals=decimals).token)
        for user in ("alice", "bob", "zoe"):
            olga.transfer(tokens[-1], f"1_000_000 {name}", net.wallet(user))
    market = olga.deploy(Market(reserves=tokens, oracle=olga))
    olga.set_price(market, "2000 USD per ETH", "60000 USD per WBTC")
    joins = {name: net.wallet(name).use(market.join()) for name in ("alice", "bob")}
    return market, {name: receipt.opened[0].serial for name, receipt in joins.items()}


def check_call(net, market, accounts, step):
    account = accounts.get(step["wallet"], accounts["bob"])
    amount = ALL if step["amount"] == "all" else step["amount"]
    collateral = [step["collateral"]] if "collateral" in step else []
    call = market.action(step["do"])(account, step["token"], amount, *collateral)
    if step["accepted"]:
        gets = net.wallet(step["wallet"]).use(call).gets
    else:
        gets = {}
        with pytest.raises(grail.Unsatisfied):
            net.wallet(step["wallet"]).use(call)
    for name, tolerance in TOLERANCE.items():
        results = {
            "gets": gets.get(name, 0),
            "deposits": market.deposits(accounts["bob"], name),
            "loans": market.loans(accounts["bob"], name),
        }
        for key, result in results.items():
            expected = step[key].get(name, 0)
            margin = max(tolerance, abs(expected) // 10_000) if expected else 0  # no dust
            assert abs(result - expected) <= margin, (key, name, step)


def replay(net, steps):
    market, accounts = open_market(net)
    for step in steps:
        if step["do"] == "wait":
            net.travel(step["blocks"])
        elif step["do"] == "price":
            net.wallet("olga").set_price(market, f"{step['usd']:.2f} USD per {step['token']}")
        else:
            check_call(net, market, accounts, step)


@pytest.mark.parametrize("number", range(len(HISTORIES)))
def test_a_history_equals_aaves(number):
    replay(grail.simulate(automine=False), HISTORIES[number])


@pytest.mark.nightly
def test_a_history_equals_aaves_with_real_proofs():
    # This history waits only after its debt is gone, so its waits change no result.
    steps = [step for step in HISTORIES[0] if step["do"] != "wait"]
    with grail.local(operators=1, quorum=1, automine=True) as net:
        replay(net, steps)
