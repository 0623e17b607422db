"""`grail.local(seed=...)` repeats addresses, ids and txids, and changes nothing else."""

from unittest import mock

import pytest

import grail
from grail import U64, PooledApp, Token, action
from grail.errors import InvalidInput, Unsatisfied
from grail.zk import groth16

pytest_plugins = ["pytester"]


class Jar(PooledApp):
    coin: Token

    def start(self, tx, amount: U64):
        tx.pay_in(self.coin, amount)

    @action
    def take(self, tx, amount: U64):
        assert amount <= 100
        tx.pay_out(self.coin, amount)


def run_calls(net):
    """Return the addresses, ids and txids of calls with each kind of key and proof."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold = alice.issue(1_000_000, "GOLD").token
    net.mint(net.zkbtc, 500_000, alice)
    jar = alice.deploy(Jar(coin=gold), amount=1_000, name="JAR")
    net.mine()
    bob.use(jar.take(7))
    with pytest.raises(Unsatisfied):
        bob.use(jar.take(101))
    net.reorg(1)
    net.mine(110)  # the faucet can now spend the rewards of blocks that had transactions
    net.wallet("carol")
    ids = [alice.address, bob.address, str(gold), str(net.zkbtc), str(net.contract("JAR"))]
    return [*ids, *(str(receipt.txid) for receipt in net.receipts)]


def list_nonces(net):
    inputs = (txin for receipt in net.receipts for txin in net.raw(receipt).tx.inputs)
    return {txin.witness[0][:32] for txin in inputs}


def test_a_seed_repeats_every_id_with_real_proofs_but_no_signing_nonce():
    with (
        grail.local(seed=1) as first,
        grail.local(seed=1) as second,
        mock.patch.object(groth16.Simulator, "prove", side_effect=AssertionError),
    ):
        assert run_calls(first) == run_calls(second)
        assert list_nonces(first).isdisjoint(list_nonces(second))


def issue_twice(net):
    alice = net.wallet("alice")
    txids = []
    for _ in range(2):
        with net.undo():
            txids.append(alice.issue(5, "GOLD").txid)
    return txids


def test_Z21_a_seed_reaches_no_other_network_of_the_process():
    with (
        grail.local(1, 1, proofs=False, seed=1) as seeded,
        grail.local(1, 1, proofs=False, seed=2) as other,
        grail.local(1, 1, proofs=False) as unseeded,
    ):
        assert len({*issue_twice(seeded)}) == 1
        assert len({*issue_twice(unseeded)}) == 2
        assert len({net.wallet("alice").address for net in (seeded, other, unseeded)}) == 3


@pytest.mark.parametrize(
    "seed", ["1", 1.0, True, 10**5000], ids=["string", "float", "bool", "huge"]
)
def test_a_seed_is_an_integer(seed):
    with pytest.raises(InvalidInput, match="seed"):
        grail.local(seed=seed)


def test_the_marker_gives_the_same_addresses_in_any_order_and_skips_a_simulation(pytester):
    with grail.local(1, 1, proofs=False, seed=7) as net:
        net.wallet("alice")
        address = net.wallet("bob").address
    pytester.makepyfile(f"""
        import pytest

        @pytest.mark.grail_network(seed=7)
        def test_address(net):
            assert net.wallet("bob").address == {address!r}
    """)
    plugin = "-p", "grail_devnet.pytest_plugin"
    pytester.runpytest_inprocess(*plugin, "--grail-network=quick").assert_outcomes(passed=1)
    pytester.runpytest_inprocess(*plugin, "--grail-network=simulate").assert_outcomes(skipped=1)
