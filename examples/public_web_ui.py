"""The gallery's Uniswap in a public web UI, in which visitors trade with play wallets.

`python examples/public_web_ui.py` prints its address, and serves it until you press Enter.
One click gives a visitor a wallet with sats, zkBTC and USD. A keeper fills their limit orders.
"""

from __future__ import annotations

import contextlib
import threading

from apps.uniswap_v2 import Pair

import grail

BLOCK_SECONDS = 60
"""Quicker blocks would expire the PSBTs of visitors who sign with their own wallets."""


def mine_until(net: grail.Connection, stop: threading.Event) -> None:
    """Visitors cannot mine, and a peg-in waits for blocks."""
    while not stop.wait(BLOCK_SECONDS):
        net.mine()


def main() -> None:
    """Deploy the exchange and its order desk, and serve them."""
    with grail.local(1, 1, automine=True) as net:
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "52 BTC", alice)
        usd = alice.issue("3_100_000 USD", "USD", decimals=2).token
        pair = Pair(token0=net.zkbtc, token1=usd, keeper=alice)
        pool = alice.deploy(pair, amount0="50 BTC", amount1="3_000_000 USD", name="POOL")
        desk = grail.OrderDesk.deploy(net, alice, pool)
        desk.serve(net.wallet("dora").keep())
        page = net.public_page(
            play_wallets=True,
            faucet=1_000_000,
            faucet_tokens=["0.002 BTC", "100 USD"],
            faucet_wallet=alice,
        )
        print(page)

        stop = threading.Event()
        miner = threading.Thread(target=mine_until, args=(net, stop))
        miner.start()
        with contextlib.suppress(EOFError, KeyboardInterrupt):
            input("Press Enter to stop.\n")
        stop.set()
        miner.join()


if __name__ == "__main__":
    main()
