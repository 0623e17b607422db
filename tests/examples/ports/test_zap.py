"""A zap: pay one token, and get the pair's shares, in one action that uses two others."""

import pytest
from scenarios.ports import Pair, funded, run, with_and_without_proofs

from grail import U64, action


class ZappingPair(Pair):
    @action
    def zap(self, tx, amount: U64, least: U64) -> tuple[U64, U64]:
        bought = self.sell(tx, self.token0, amount // 2)
        shares = self.add(tx, amount - amount // 2, bought)
        tx.require(shares >= least, "too few shares")
        return bought, shares


def story(net):
    alice, bob, gold, usd = funded(net, "GOLD", "USD")
    pair = alice.deploy(
        ZappingPair(token0=gold, token1=usd), amount0=10**9, amount1=10**9, name="LP"
    )
    receipt = bob.use(pair.zap(2_000, least=990))
    assert (receipt.returned, receipt.gets) == ((996, 996), {"GOLD": -2_000, "LP": 996})


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    with pytest.warns(UserWarning, match="gives this payment back"):  # which is a zap's purpose
        run(story, proofs=proofs)
