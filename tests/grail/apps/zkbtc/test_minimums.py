"""The minimum that an error states for a deposit or a peg-out works, on a chain and simulated."""

import re

import pytest

import grail
from grail.errors import InvalidInput


@pytest.fixture(scope="module", params=["local", "simulated"])
def net(request):
    with grail.local(1, 1, proofs=False) if request.param == "local" else grail.simulate() as net:
        net.mint(net.zkbtc, 500_000, net.wallet("alice"))
        net.mine()
        yield net


def read_minimum(call):
    with pytest.raises(InvalidInput) as rejection:
        call()
    minimum = int(rejection.value.details["minimum"])
    assert f"{minimum:,}" in rejection.value.hint
    return minimum


@pytest.mark.parametrize("units", [1, 330, 1_500, 2_000])
def test_a_small_peg_out_names_the_least_amount_that_works(net, units):
    alice = net.wallet("alice")
    with net.undo():
        minimum = read_minimum(lambda: alice.peg_out(units))
        assert read_minimum(lambda: alice.peg_out(minimum - 1)) == minimum
        alice.peg_out(minimum)


def test_a_small_peg_out_offers_a_fee_limit_only_if_one_allows_it(net):
    alice = net.wallet("alice")
    with net.undo():
        with pytest.raises(InvalidInput) as hopeless:
            alice.peg_out(1)
        assert "fee_limit=" not in hopeless.value.hint
        units = int(hopeless.value.details["minimum"]) - 1
        with pytest.raises(InvalidInput) as costly:
            alice.peg_out(units)
        [limit] = re.findall(r"fee_limit=(\d+)", costly.value.hint)
        alice.peg_out(units, fee_limit=int(limit))


def test_the_minimum_of_a_peg_out_pays_for_the_further_coins_that_it_needs(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    with net.undo():
        for _ in range(6):
            alice.transfer(net.zkbtc, 1_000, bob)
            net.mine()
        bob.peg_out(read_minimum(lambda: bob.peg_out(100)))


def test_a_deposit_has_one_minimum_whose_zkbtc_can_be_pegged_out(net):
    carol = net.wallet("carol")
    with net.undo():
        minimum = read_minimum(lambda: carol.deposit(1_000))
        with net.undo(), pytest.warns(UserWarning, match=re.escape(f"{minimum:,} sats or more")):
            carol.deposit(minimum - 1)
        deposit = carol.deposit(minimum)
        net.mine(6)
        carol.peg_in(deposit)
        net.mine()
        carol.peg_out("max")
