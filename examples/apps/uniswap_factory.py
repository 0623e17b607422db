"""Uniswap v2's factory: anybody creates the one pair of two tokens.

The factory's id fixes the pairs' rules and keys, so every app in `pairs` is a true pair. A pair is
created with its first liquidity, and its creator gets the shares. He also sets the first price.
"""

from typing import Annotated

import grail
from grail import U64, Call, Map, Owner, Step, Token, action, invariant

if not __package__:  # a copy of this file uses the pair in its folder
    from uniswap_v2 import Pair
else:
    from grail.examples.apps.uniswap_v2 import Pair  # type: ignore[import-not-found, no-redef]

AmountA = Annotated[U64, grail.AmountOf("a")]
AmountB = Annotated[U64, grail.AmountOf("b")]


class Factory(grail.PooledApp):
    """Creates pairs, and lists them under both orders of their tokens."""

    keeper: Owner  # may switch each pair's protocol fee on
    pairs: Map[tuple[Token, Token], Pair] = Map()

    @action
    def create(self, tx: Call, a: Token, b: Token, amount_a: AmountA, amount_b: AmountB) -> Pair:
        """Create a pair with this liquidity."""
        tx.require((a, b) not in self.pairs, "the pair exists")
        tx.pay_in(a, amount_a)
        tx.pay_in(b, amount_b)
        new = Pair(token0=a, token1=b, keeper=self.keeper)
        pair = tx.deploy(new, amount0=amount_a, amount1=amount_b)
        tx.pay_out(pair.token, self.holds(pair.token))
        self.pairs[a, b] = self.pairs[b, a] = pair
        return pair

    @invariant
    def a_pair_is_never_replaced(self, step: Step) -> bool:
        """Each creation lists a pair for tokens that had none."""
        return len(self.pairs) == len(step.before.pairs) + 2 * (step.action == "create")


def main(net: grail.Connection) -> Factory:
    """Alice creates a pair, and finds it again by its tokens."""
    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    net.mine()
    factory = alice.deploy(Factory(keeper=alice), name="FACTORY")
    net.mine()
    alice.use(factory.create(gold, usd, 10**9, 4 * 10**9))
    net.mine()
    pair = net.app(factory.state.pairs[usd, gold], Pair)
    print("alice sells gold:", alice.use(pair.sell(gold, 1_000)).gets)
    return factory


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
