"""The v3 pool's circuits: their sizes, their proofs and their quotes. `-s` shows each call's cost."""

import time

import pytest
from reference_models.equal_quotes import check_equal_quotes
from uniswap_v3 import Q96, PoolV3

import grail


def deploy_pool(net):
    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    return alice.deploy(PoolV3(token0=gold, token1=usd, root=Q96, fee=500, spacing=10), name="V3")


def check_calls(calls):
    """Make calls with real proofs and without the class, and return their receipts."""
    sim = grail.simulate()
    simulated = deploy_pool(sim)
    receipts = []
    with grail.local(1, 1, automine=True) as net:
        deploy_pool(net)
        pool = net.app("V3")
        assert pool.inner.description.python is None
        for action, *arguments in calls:
            start = time.process_time()
            receipts.append(receipt := net.wallet("alice").use(pool.action(action)(*arguments)))
            print(
                action, f"{receipt.constraints:,} constraints, {time.process_time() - start:.1f} s"
            )
            assert (
                receipt.gets == sim.wallet("alice").use(simulated.action(action)(*arguments)).gets
            )
        assert pool.position_amounts(1) == simulated.position_amounts(1)
        assert pool.position_fees(1) == simulated.position_fees(1) != (0, 0)
    return receipts


def test_each_action_runs_with_real_proofs_and_a_short_swap_is_small():
    liquidity = [("mint", -600, 600, 10**9), ("increase", 1, 10**9), ("decrease", 1, 10**8)]
    *_, sale, purchase = check_calls([*liquidity, ("sell", "GOLD", 10**6), ("buy", "GOLD", 10**6)])
    assert max(sale.constraints, purchase.constraints) <= 70_000


@pytest.mark.nightly
def test_swaps_across_ticks_run_with_real_proofs():
    liquidity = [("mint", -6_000, 6_000, 10**9), ("mint", -10, 10, 10**9)]
    *_, sale, purchase = check_calls([*liquidity, ("sell", "GOLD", 10**7), ("buy", "GOLD", 10**8)])
    assert min(sale.constraints, purchase.constraints) > 70_000


def test_class_and_circuits_quote_the_same_and_another_machine_can_trade():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        pool = deploy_pool(net)
        alice = net.wallet("alice")
        for width in (10, 100, 6_000):
            alice.use(pool.mint(-width, width, 10**9))
        check_equal_quotes(pool, examples=6)
        gold = net.token("GOLD")
        expected = pool.quote(gold, 10_000).amount_out
        with net.connect() as machine:
            bob = machine.wallet("bob")
            alice.transfer(gold, 10_000, bob.address)
            assert bob.swap(pool.contract, gold, 10_000).amount_out == expected
