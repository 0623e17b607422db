"""What the stories of `tests/examples/ports` share: a pair, funded wallets, and how they run."""

import pytest

import grail
from grail import U64, PooledApp, Token, action, isqrt


class Pair(PooledApp):
    token0: Token
    token1: Token
    trades = grail.Trades("token0", "token1", "sell")

    def start(self, tx, amount0: U64, amount1: U64):
        tx.pay_in(self.token0, amount0)
        tx.pay_in(self.token1, amount1)
        tx.mint(isqrt(amount0 * amount1))

    @action
    def sell(self, tx, token: Token, amount: U64) -> U64:
        other = self.token1 if token == self.token0 else self.token0
        out = amount * 997 * self.holds(other) // (self.holds(token) * 1_000 + amount * 997)
        tx.pay_in(token, amount)
        tx.pay_out(other, out)
        return out

    @action
    def add(self, tx, amount0: U64, amount1: U64) -> U64:
        x, y = self.holds(self.token0), self.holds(self.token1)
        shares = min(amount0 * self.shares // x, amount1 * self.shares // y)
        tx.pay_in(self.token0, amount0)
        tx.pay_in(self.token1, amount1)
        tx.mint(shares)
        return shares


def funded(net, *names):
    """Return two wallets, then the tokens with these names. Both wallets hold each token."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    tokens = [alice.issue(10**14, name).token for name in names]
    for token in tokens:
        alice.transfer(token, 10**13, bob)
    return alice, bob, *tokens


def run(story, *, proofs=False):
    """Simulate a story, compile its apps, and replay it on a local network."""
    story(sim := grail.simulate())
    sim.check()
    with grail.local(1, 1, automine=True, proofs=proofs) as net:
        sim.replay(net)


with_and_without_proofs = pytest.mark.parametrize(
    "proofs", [False, pytest.param(True, marks=pytest.mark.nightly)]
)
