"""The gallery's Uniswap in a public web UI, in which visitors trade with play wallets.

`python examples/public_web_ui.py` prints its address, and serves it until you press Enter.
One click gives a visitor a wallet with sats, zkBTC and USD.
The exchange is Uniswap v2, with limit orders. With `--v3`, it is Uniswap v3, whose providers choose
ranges of prices. Its swaps are too large for an order desk.
With `--market`, random traders and an arbitrageur use that v3 pool in each block, so that visitors
see their positions earn fees.
"""

from __future__ import annotations

import argparse
import contextlib
import threading

import grail
from grail.examples.apps.uniswap_v2 import Pair
from grail.examples.apps.uniswap_v3 import PoolV3, price_to_root

BLOCK_SECONDS = 60
"""Quicker blocks would expire the PSBTs of visitors who sign with their own wallets."""


MARKET_STEPS = 43_200
"""A month of blocks."""


def mine_until(net: grail.Connection, stop: threading.Event) -> None:
    """Visitors cannot mine, and a peg-in waits for blocks. Keepers run after each block."""
    while not stop.wait(BLOCK_SECONDS):
        net.mine()


def deploy_v2(net: grail.Connection, alice: grail.Wallet) -> None:
    """The first reserves set the price. Dora's keeper fills the orders of the pool's desk."""
    pair = Pair(token0=net.zkbtc, token1=net.token("USD"), keeper=alice)
    pool = alice.deploy(pair, amount0="50 BTC", amount1="3_000_000 USD", name="POOL")
    desk = grail.OrderDesk.deploy(net, alice, pool)
    desk.serve(net.wallet("dora").keep())


def deploy_v3(net: grail.Connection, alice: grail.Wallet) -> None:
    """The pool starts empty at its price, and Alice adds a full range and a narrow one."""
    root = price_to_root(60_000, decimals=(8, 2))
    app = PoolV3(token0=net.zkbtc, token1=net.token("USD"), root=root, fee=3_000, spacing=60)
    pool = alice.deploy(app, name="POOL")
    net.mine()
    alice.add_liquidity(pool, "40 BTC", "2_400_000 USD", prices="full")
    alice.add_liquidity(pool, "10 BTC", "600_000 USD", prices=("50_000 USD", "72_000 USD"))


def serve_market(net: grail.Connection, alice: grail.Wallet) -> None:
    """Dora's wallet pays for all trades of the market's agents."""
    dora = net.wallet("dora")
    net.faucet(dora, "1 BTC")
    net.mint(net.zkbtc, "50 BTC", dora)
    alice.transfer("USD", "3_000_000 USD", dora)
    prices = grail.random_walk(MARKET_STEPS, volatility=0.002)
    traders = grail.Traders(per_step=3, tolerance=0.02)
    grail.Market(net.app("POOL", PoolV3), prices, traders=traders).serve(dora.keep())
    net.mine()


def main() -> None:
    """Deploy the exchange, and serve it."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--v3", action="store_true", help="serve Uniswap v3")
    parser.add_argument("--market", action="store_true", help="serve Uniswap v3 with traders")
    options = parser.parse_args()
    deploy = deploy_v3 if options.v3 or options.market else deploy_v2
    # A market plays a step in each block, so visitors' calls must not mine blocks.
    with grail.local(1, 1, automine=not options.market) as net:
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "100 BTC", alice)
        alice.issue("9_000_000 USD", "USD", decimals=2)
        net.mine()
        deploy(net, alice)
        faucet_tokens = ["0.002 BTC", "100 USD"]
        if options.market:
            serve_market(net, alice)
            faucet_tokens = ["0.05 BTC", "3_000 USD"]  # enough to earn whole cents in a block
        page = net.public_page(
            play_wallets=True,
            faucet=1_000_000,
            faucet_tokens=faucet_tokens,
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
