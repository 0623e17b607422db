"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from pathlib import Path

import grail
from program import Visitor, begin, go_on, same, submit

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"


def read(net) -> list:
    """What a user sees without the classes."""
    balances = [net.existing(name).balance().sats for name in ("alice", "carol")]
    return [net.height, *balances, [[each.action, each.sender] for each in net.app("VAULT").history()]]


with grail.connect("keep", progress=False) as network:
    match sys.argv[1]:
        case "fill":
            network.faucet(network.wallet("alice"), 3_000_000)
            visitor = Visitor(network)
            stored = {"faucet": visitor.post("faucet")["txid"], "carol": begin(network), "visitor": visitor.pay()["psbt"]}
            KEPT.write_text(json.dumps(stored | {"figures": read(network)}))
        case "figures":
            stored = json.loads(KEPT.read_text())
            same(read(network), stored["figures"])
            submit(network, stored["carol"])
            Visitor(network).submit(stored["visitor"])
        case step:
            visitor = Visitor(network)
            same(visitor.post("faucet")["txid"], json.loads(KEPT.read_text())["faucet"])
            same(visitor.pay()["earlier"], True)
            go_on(network)
            print(f"the {step} operators signed the calls of a watch-only wallet")
