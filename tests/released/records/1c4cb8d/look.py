"""The steps of open.sh that need Python: python look.py port|fill|figures PORT|old|new"""

import json
import os
import socket
import sys
from pathlib import Path

import grail
from program import begin, go_on, leave, same

KEPT = Path(os.environ["XDG_STATE_HOME"]) / "figures.json"


def read(net) -> list:
    """What a user sees without the classes."""
    bob, exchange = net.existing("bob"), net.app("EXCHANGE")
    orders = grail.OrderDesk(net, exchange).orders(bob)
    [position] = bob.liquidity(exchange)
    prices = [[order.state, order.is_price_inverted] for order in orders]
    return [net.height, bob.balance().sats, dict(position.amounts), prices]


if sys.argv[1] == "port":
    with socket.create_server(("127.0.0.1", 0)) as server:
        print(server.getsockname()[1])
    sys.exit()

with grail.connect("keep", progress=False) as network:
    match sys.argv[1:]:
        case ["fill"]:
            for name in ("alice", "bob"):
                network.faucet(network.wallet(name), 50_000_000)
            begin(network)
            KEPT.write_text(json.dumps(read(network)))
        case ["figures", peer_port]:
            same(read(network), json.loads(KEPT.read_text()))
            socket.create_connection(("127.0.0.1", int(peer_port))).close()
        case [step]:
            go_on(network)
            if step == "new":
                leave(network)
            print(f"the {step} operators signed a swap and a deposit of liquidity")
