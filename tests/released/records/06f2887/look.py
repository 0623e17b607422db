"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from pathlib import Path

import grail
from program import begin, go_on, repeat_calls, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"
WALLETS = "alice", "bob"


def read(net) -> list:
    """What a user sees without the classes."""
    figures = [net.height, *(net.existing(name).balance().sats for name in WALLETS)]
    for app in map(net.app, ("vUSD", "BALLOT")):
        figures += [sorted(app.state.holds.values()), [[each.action, each.sender] for each in app.history()]]
    return figures


with grail.connect("keep", progress=False) as network:
    match sys.argv[1]:
        case "fill":
            for name in WALLETS:
                network.faucet(network.wallet(name), 3_000_000)
            begin(network)  # its last calls stay in the mempool
            KEPT.write_text(json.dumps(read(network)))
        case "figures":
            same(read(network), json.loads(KEPT.read_text()))
        case step:
            go_on(network)
            repeat_calls(network)
            print(f"the {step} operators signed calls with declared amounts")
