"""The figures are those of test/swap.ts in github.com/saddle-finance/saddle-contract.

Saddle is a port of Curve's pool to Solidity. Its tests have A = 50, and a fee of 0.1 %.
"""

from random import Random

import pytest
from drivers.app_drivers import REFUSED
from stable_swap import LOPSIDED, StableSwap, depth, exact_depth

E18 = 10**18


def test_a_sale_brings_what_saddle_pays(deploy):
    gets = deploy(StableSwap, amount=E18).use("alice", "sell", "token0", E18 // 10)
    assert gets == {"token0": -E18 // 10, "token1": 99702611562565289}


@pytest.mark.parametrize(
    ("amounts", "shares"),
    [((E18, 3 * E18), 3991672211258372957), ((2 * E18, E18 // 100), 1996275270169644725)],
)
def test_an_uneven_deposit_brings_saddles_shares(deploy, amounts, shares):
    assert deploy(StableSwap, amount=E18).use("alice", "add", *amounts)["shares"] == shares


def test_a_pool_never_gets_too_lopsided_for_its_rounds(deploy):
    pool = deploy(StableSwap, amount=10**6)
    for action, *given in [("sell", "token0", 10**9), ("add", 0, 10**11)]:
        with pytest.raises(REFUSED, match="lopsided"):
            pool.use("alice", action, *given)


def test_the_rounds_suffice_in_the_whole_range():
    random = Random(1)
    for _ in range(300):
        x = random.randrange(1, 2 ** random.randint(1, 50))
        y = random.choice((x * LOPSIDED, random.randint(x, x * LOPSIDED)))
        assert 0 <= depth(x, y).element.value - exact_depth(x, y) <= 1, (x, y)
