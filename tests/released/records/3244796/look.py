"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
import webbrowser
from pathlib import Path

import httpx

import grail
from program import BID, begin, check_past_prices, go_on, rejection, repeat_calls, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"
WALLETS = "alice", "bob"
PAYMENT = {"wallet": "alice", "to": "bob", "amount": "12345"}
KEY = "page-1-2-3-4"

webbrowser.open = lambda *_, **__: False


def read(net) -> list:
    """What a user sees without the classes."""
    figures = [net.height, *(net.existing(name).balance().sats for name in WALLETS)]
    for app in map(net.app, ("LENDER", "MARKET", "AUCTION")):
        figures += [sorted(app.state.holds.values()), [[each.action, each.sender] for each in app.history()]]
    return [*figures, [net.app(name).metrics()["price ETH"] for name in ("LENDER", "MARKET")]]


def pay_in_web_ui(net) -> tuple[str, bool]:
    """Return what had become of the call with KEY, and whether sending it is a repeat."""
    with httpx.Client(base_url=net.page().url + "api/", timeout=120, trust_env=False) as api:
        outcome = api.get("outcome", params={"wallet": "alice", "key": KEY}).json()
        return outcome["state"], api.post("pay", json=PAYMENT, headers={"Idempotency-Key": KEY}).json()["earlier"]


with grail.connect("keep", progress=False) as network:
    match sys.argv[1]:
        case "fill":
            for name in WALLETS:
                network.faucet(network.wallet(name), 3_000_000)
            begin(network)  # its last calls stay in the mempool
            same(pay_in_web_ui(network), ("unpaid", False))
            KEPT.write_text(json.dumps(read(network)))
        case "figures":
            same(read(network), json.loads(KEPT.read_text()))
        case step:
            same(pay_in_web_ui(network), ("paid", True))
            go_on(network)
            check_past_prices(network)
            repeat_calls(network)
            # The wallet has stored a keyed hash of each private argument, and compares it.
            rejection(network.existing("alice").use, network.app("AUCTION").commit(BID[0], [5, 7], BID[2]), once="commit")
            print(f"the {step} operators signed calls with standing prices and private arguments")
