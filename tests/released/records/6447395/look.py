"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from pathlib import Path

import grail
from calls import send_staged_block, swap
from program import begin, go_on, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"


def read(net) -> list:
    """What a user sees without the classes."""
    carol = net.existing("carol")
    actions = [str(row.action) for row in net.app("POOL").history()]
    return [net.height, carol.balance().sats, count_dollars(carol), actions]


def count_dollars(wallet) -> int:
    return int(wallet.balance("USD"))


def fill(net) -> None:
    """Leave Carol's staged block paid and Alice's swap unsent, both without a receipt."""
    from networks import interrupt, kill_after

    for name in ("alice", "bob", "carol"):
        net.faucet(net.wallet(name), 50_000_000)
    begin(net)
    interrupt(kill_after("broadcast_transaction"), send_staged_block, net, net.existing("carol"))
    net.mine()
    interrupt(kill_after("store_pending"), swap, net, net.existing("alice"))
    KEPT.write_text(json.dumps(read(net)))


with grail.connect("keep", progress=False) as network:
    match sys.argv[1:]:
        case ["fill"]:
            fill(network)
        case ["figures"]:
            same(read(network), json.loads(KEPT.read_text()))
        case ["old"]:
            alice = network.existing("alice")
            dollars = count_dollars(alice)
            same(swap(network, alice).earlier, True)
            network.mine()
            same(count_dollars(alice), dollars - 10**6)
            go_on(network)
            print("the old operators signed a stored swap, a trade through an adapter, and stages")
        case ["new"]:
            carol = network.existing("carol")
            dollars = count_dollars(carol)
            same(send_staged_block(network, carol).earlier, True)
            same(count_dollars(carol), dollars)
            go_on(network)
            print("the new operators signed these too, and the repeat of a block paid nothing")
