"""An exchange of zkBTC and USD in a public web UI, in which visitors sign with their own wallets.

`python examples/public_web_ui.py` prints its address, and serves it until you press Enter.
A visitor gets sats from the faucet, pegs them in, and swaps the zkBTC.
"""

from __future__ import annotations

import contextlib
import threading

import grail

BLOCK_SECONDS = 2


def mine_until(net: grail.Connection, stop: threading.Event) -> None:
    """Visitors cannot mine, and a peg-in waits for blocks."""
    while not stop.wait(BLOCK_SECONDS):
        net.mine()


def main() -> None:
    """Deploy the exchange, and serve it."""
    with grail.local(1, 1, automine=True) as net:
        alice = net.wallet("alice")
        net.mint(net.zkbtc, 50_000_000, alice)
        alice.issue("1000000 USD", "USD", decimals=2)
        alice.create_pool(net.zkbtc, 50_000_000, "USD", "30000 USD", name="POOL")
        print(net.public_page(faucet=1_000_000))

        stop = threading.Event()
        miner = threading.Thread(target=mine_until, args=(net, stop))
        miner.start()
        with contextlib.suppress(EOFError, KeyboardInterrupt):
            input("Press Enter to stop.\n")
        stop.set()
        miner.join()


if __name__ == "__main__":
    main()
