"""The errors for payments that a payee cannot receive."""

import pytest

import grail
from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import REGTEST
from grail.errors import InvalidInput
from grail.storage.store import MemoryStore
from grail.wallet.payee import script_of

SCRIPT = bytes.fromhex("0014751e76e8199196d454941c45d1b3a323f1433bd6")
ADDRESS = to_address(SCRIPT, REGTEST.hrp)
MISTYPED = [ADDRESS[:-1] + "q", ADDRESS[:-1], ADDRESS[:-1].upper(), ADDRESS.replace("w", "b")]


@pytest.mark.parametrize("address", MISTYPED)
def test_a_mistyped_address_does_not_blame_the_network(address):
    sim = grail.simulate()
    for use_address in (
        lambda: script_of(address, MemoryStore(), REGTEST),
        lambda: sim.wallet(address),
        lambda: sim.wallet("alice").pay(1_000, address),
    ):
        with pytest.raises(InvalidInput, match="mistyped") as caught:
            use_address()
        assert address in str(caught.value)
        assert "network" not in f"{caught.value} {caught.value.hint}"


def test_an_address_of_another_network_names_both_networks():
    with pytest.raises(InvalidInput, match="bcrt1") as caught:
        script_of(to_address(SCRIPT, "bc"), MemoryStore(), REGTEST)
    assert "main network" in caught.value.hint


def test_a_payment_below_the_dust_limit_says_dust():
    with pytest.raises(InvalidInput, match="dust"):
        grail.simulate().wallet("alice").pay(100, ADDRESS)
