"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from pathlib import Path

import grail
from program import Player, begin, go_on, leave, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"


def read(net) -> list:
    """What a user sees without the classes."""
    balances = [net.existing(name).balance().sats for name in ("alice", "bob")]
    orders = grail.OrderDesk(net, net.app("EXCHANGE")).history(net.existing("bob"))
    return [net.height, *balances, [order.state for order in orders]]


def play(net) -> list:
    """Make a play wallet's calls, each of which is made once however often it is repeated."""
    player = Player(net)
    faucet = player.post("faucet")["txid"]
    net.mine()
    payment = player.pay()["txid"]
    net.mine()
    order = player.place_order()["escrow"]
    net.mine()
    return [player.address, faucet, payment, order]


with grail.connect("keep", progress=False) as network:
    match sys.argv[1]:
        case "fill":
            for name in ("alice", "bob", "dora"):
                network.faucet(network.wallet(name), 50_000_000)
            begin(network)
            KEPT.write_text(json.dumps({"player": play(network), "figures": read(network)}))
        case "figures":
            same(read(network), json.loads(KEPT.read_text())["figures"])
        case step:
            same(play(network), json.loads(KEPT.read_text())["player"])
            go_on(network)
            if step == "new":
                leave(network)
            print(f"the {step} operators signed the calls of a desk")
