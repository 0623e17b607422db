"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from pathlib import Path

import grail
from program import begin, go_on, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"


def read(net) -> list:
    """What a user sees without the classes."""
    balance = net.existing("alice").balance()
    figures = [net.height, balance.sats, balance.units(net.token("SHOW.ticket"))]
    for app in map(net.app, ("FACTORY", "BOARD", "SHOW", "SAVER")):
        figures += [sorted(app.state.holds.values()), [[each.action, each.sender] for each in app.history()]]
    return figures


with grail.connect("keep", progress=False) as network:
    match sys.argv[1]:
        case "fill":
            network.faucet(network.wallet("alice"), 3_000_000)
            begin(network)  # its last calls stay in the mempool
            KEPT.write_text(json.dumps(read(network)))
        case "figures":
            same(read(network), json.loads(KEPT.read_text()))
        case step:
            go_on(network, {"old": "GOLD", "new": "OIL"}[step])
            print(f"the {step} operators signed an interface's call, a child, an own token and a removal")
