"""A token, a pool, a swap; then a swap that wants too much, and two at once on one pool.

`python examples/swap.py` runs it on a network in this process; with a name, on the devnet
that `grail devnet up` started: `python examples/swap.py default`.
"""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor

import grail
from grail.commands.terminal import errors_in_one_line


def main(network: str | None = None) -> None:
    """Tell the story."""
    with grail.connect(network) if network else grail.local(funds=0) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        for wallet in (alice, bob):
            net.faucet(wallet, 2_000_000)
            deposit = wallet.deposit(1_000_000)
            net.mine(6)
            wallet.peg_in(deposit)
            net.mine()

        token = alice.issue(1_000_000_000).token
        pool = net.app(alice.create_pool(net.zkbtc, 100_000, token, 400_000_000))
        net.mine()
        print(pool.quote(net.zkbtc, 10_000))
        print(bob.swap(pool, net.zkbtc, 10_000))

        # A swap for more than the pool gives is refused before any operator is asked.
        try:
            bob.swap(pool, net.zkbtc, 10_000, min_out=50_000_000)
        except grail.Refused as refusal:
            print("refused:", refusal)

        # Two swaps at once: the pool is one coin, so only one of them can spend it first. The other
        # swap is built again on the pool's new state, as long as its owner gets what he asked for.
        with ThreadPoolExecutor(2) as pair:
            first, second = pair.map(
                lambda wallet: wallet.swap(pool, net.zkbtc, 5_000, min_out=1), (alice, bob)
            )
        print("Alice got", first.amount_out, "and Bob", second.amount_out)
        print("overtaken quotes:", [*first.overtaken, *second.overtaken])
        net.mine()
        print(net.balances(alice, bob))


if __name__ == "__main__":
    with errors_in_one_line():
        main(*sys.argv[1:2])
