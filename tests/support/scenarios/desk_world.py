"""The built-in pool with an order desk."""

from dataclasses import dataclass
from typing import Any

from drivers.outside_wallet import OutsideWallet

import grail

RESERVE = 10**10


def deploy_pool(wallet, x, y):
    pool = grail.Pool(asset_a=x, asset_b=y, fee=30)
    return wallet.deploy(pool, a=RESERVE, b=RESERVE, name="A-LONG-POOL-NAME")


@dataclass
class DeskScene:
    """Alice has both tokens, Bob only X, and the keeper Dora none."""

    net: Any
    alice: Any
    bob: Any
    dora: Any
    x: Any
    y: Any
    pool: Any
    desk: Any

    @classmethod
    def on(cls, net, deploy=deploy_pool, **options):
        alice, bob, dora = map(net.wallet, ("alice", "bob", "dora"))
        x, y = (alice.issue(10**12, name).token for name in "XY")
        net.mine()
        pool = deploy(alice, x, y)
        net.mine()
        alice.transfer(x, RESERVE, bob)
        desk = grail.OrderDesk.deploy(net, bob, pool, **options)
        net.mine()
        return cls(net, alice, bob, dora, x, y, pool, desk)

    def place(self, units=100_000, **options):
        """Let Bob sell X, and return the order once a block has it."""
        receipt = self.bob.place(self.desk.sell(self.x, units, **options))
        self.net.mine()
        return self.desk.status(receipt).order

    def quote(self, units=100_000):
        return self.net.pool(self.pool).quote(self.x, units).amount_out

    def serve(self):
        """Run one round of Dora's keeper, and return its errors."""
        with self.desk.serve(self.dora.keep()) as keeper:
            keeper.step()
        return keeper.errors

    def states(self, *orders):
        return [self.desk.status(order).state for order in orders]

    def import_carol(self):
        """Return a watch-only wallet that has X, and its signer."""
        keys = OutsideWallet()
        carol = self.net.import_wallet("carol", keys.descriptor)
        self.net.faucet(carol, 100_000)
        self.alice.transfer(self.x, 10**6, carol)
        self.net.mine()
        return carol, keys.sign
