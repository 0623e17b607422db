"""Calls that look right, and that would hash, mint or store another amount than the user means."""

from typing import ClassVar

import pytest

import grail
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending
from grail.errors import InvalidInput

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


class Riddle(grail.PooledApp):
    @grail.action
    def solve(self, tx: grail.Call, answer: grail.Hash):
        tx.require(answer == grail.hash("500 USD"))


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.mark.parametrize(
    "text",
    [
        "731 USD",
        "0.731BTC",
        "731 sats",
        "731 vUSD",
        "731 USD@ann",
        "731 usd",
        "0.731 btc",
        "731 units",
    ],
)
def test_hashing_a_written_amount_is_rejected_without_quoting_it(text):
    with pytest.raises(InvalidInput, match="parse_units") as rejected:
        grail.hash(text, 7)
    assert "731" not in f"{rejected.value} {rejected.value.hint}"


@pytest.mark.parametrize(
    "text",
    ["3 apples", "4 July", "500", "USD", "12ABC", "7KQ2Z", "2027 Q1", "5 PM", "100 MHz", "1INCH"],
)
def test_other_text_is_hashed(text):
    assert grail.hash(text, 7) != grail.hash(text, 8)


def test_a_subclass_of_str_gets_the_hash_of_a_methods_text(chain):
    class Text(str):
        __slots__ = ()

    answer = grail.hash(Text("500 USD"))
    for net in grail.simulate(), chain:
        alice = net.wallet("alice")
        assert alice.use(alice.deploy(Riddle()).solve(answer)).action == "solve"


def test_a_second_replay_warns_before_it_sends_unless_the_first_was_undone(chain):
    sim = grail.simulate(height=chain.height)
    sim.wallet("bob").issue(1_000, "GOLD")
    with chain.undo():
        sim.replay(chain)
    sim.replay(chain)
    height = chain.height
    with pytest.raises(UserWarning, match="already replayed"):
        sim.replay(chain)
    assert chain.height == height


def test_a_banks_minimum_counts_its_collateral():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    usd = alice.issue("1000 USD", "USD", decimals=6).token
    terms = {
        "price": "60_000 USD per BTC",
        "asset": usd,
        "collateral": sim.zkbtc,
        "oracle": grail.OracleGroup(),
    }
    with pytest.raises(InvalidInput, match="least"):
        alice.deploy(Bank, least="100 USD", **terms)
    bank = alice.deploy(Bank, least="0.01 BTC", **terms)
    assert bank.state.least == 1_000_000
    assert "0.01 BTC" in str(bank.state)


def test_a_subclass_may_replace_a_declared_token_by_sats():
    class BitcoinLending(Lending):
        collateral: ClassVar = grail.SATS

    alice = grail.simulate().wallet("alice")
    usd = alice.issue("1000 USD", "USD", decimals=6).token
    bank = alice.deploy(BitcoinLending, asset=usd, oracle=grail.OracleGroup())
    assert "0 sats" in str(bank.state)
