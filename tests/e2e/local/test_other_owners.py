"""Owners whose keys are on another machine: addresses and classmates."""

import pytest

import grail
from grail.client.app_coins import CoinView, Positions
from grail.client.app_results import ActionResult
from grail.client.arguments.app_arguments import CoinHandle
from grail.errors import InvalidInput
from grail.wallet.named_values import ByOwner, Gets, OwnerName

ADDRESS = "bcrt1pd37acxawrjw9sv76ennelals5e3aznapvj7szfl8wmcluea03a8qwt6np5"
ANN = OwnerName(ADDRESS, 7, ADDRESS, _label="@ann")


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield net


def test_balances_takes_an_address(net):
    alice = net.wallet("alice")
    alice.pay(54_321, ADDRESS)
    alice.transfer(alice.issue(100, "GOLD").token, 30, ADDRESS)
    other, own = net.balances(ADDRESS, alice.address)
    assert (other.name, other.sats, other["GOLD"], own["GOLD"]) == (ADDRESS, 54_321, 30, 70)
    assert [wallet.name for wallet in net.wallets()] == ["alice"]


def test_a_mistyped_address_is_not_called_seed_words(net):
    with pytest.raises(InvalidInput, match="address"):
        net.balances(ADDRESS[:-1] + "q")


def test_a_classmate_equals_their_name_and_their_address():
    assert [text for text in ("@ann", ADDRESS, "@bob", "") if text == ANN] == ["@ann", ADDRESS]
    assert ByOwner({ANN: 5})["@ann"] == 5


def test_displays_name_a_classmate_and_data_has_the_address():
    coin = CoinView("Slip", {"serial": 1, "owner": ANN}, Gets(), CoinHandle(1, 1))
    result = ActionResult(paid=ByOwner({ANN: Gets({"sats": 5})}), opened=[coin], returned=ANN)
    for text in str(Positions([coin])), str(result.details):
        assert "@ann" in text
        assert ADDRESS not in text
    assert coin.as_dict()["owner"] == ADDRESS
