"""The steps of open.sh that need Python: python look.py fill|figures|old|new"""

import json
import os
import sys
from contextlib import closing
from pathlib import Path

import grail
from networks import after_the_first_part, expect_failure, peg_in_many
from program import begin, go_on, leave, same, serve_steps

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"

PEG_OUT = 2_100_000
"""It needs two transactions."""


def read(net) -> list:
    """What a user sees without the classes."""
    bob = net.existing("bob")
    [position] = bob.liquidity(net.app("CHEAP"))
    with closing(net.public_page(play_wallets=True, share=True, address="127.0.0.1")) as page:
        link = page.url
    return [net.height, bob.balance().sats, dict(position.amounts), count_zkbtc(net), link]


def count_zkbtc(net) -> int:
    return int(net.existing("carol").balance(net.zkbtc))


def fail():
    raise grail.errors.Unavailable("the node is down")


with grail.connect("keep", progress=False) as network:
    match sys.argv[1:]:
        case ["fill"]:
            for name in ("alice", "bob", "carol"):
                network.faucet(network.wallet(name), 50_000_000)
            carol = network.existing("carol")
            peg_in_many(network, carol, 22)
            begin(network)
            same(serve_steps(network, 2), [1, 2])
            with after_the_first_part(fail):
                expect_failure(carol.peg_out, PEG_OUT)
            network.mine()
            KEPT.write_text(json.dumps(read(network)))
        case ["figures"]:
            same(read(network), json.loads(KEPT.read_text()))
        case ["old"]:
            go_on(network)
            same(serve_steps(network, 1), [3])
            print("the old operators signed a swap and a market's step")
        case ["new"]:
            go_on(network)
            same(serve_steps(network, 1), [4])
            leave(network)
            network.existing("carol").peg_out(PEG_OUT)
            same(count_zkbtc(network), 22 * 97_968 - PEG_OUT)
            print("the new operators signed these too, and the rest of a peg-out")
