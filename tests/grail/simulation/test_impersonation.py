"""`sim.wallet(address)` acts as an owner without the key."""

import copy
import pickle

import pytest
from sample_apps.forked_apps import ADDRESS, Notary, Savings

import grail
from grail.errors import InvalidInput, Unsatisfied


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    bank = alice.deploy(Savings(usd=alice.issue(100, "USD").token), name="BANK")
    alice.use(bank.put(60, ADDRESS))
    return sim


def test_an_address_takes_its_own_credit_and_no_more(sim):
    height = sim.height
    owner = sim.wallet(ADDRESS)
    assert (owner.address, owner.balance().sats, sim.height) == (ADDRESS, 0, height)
    assert owner.use(sim.app("BANK").take(60)).gets == {"USD": 60}
    with pytest.raises(Unsatisfied):
        owner.use(sim.app("BANK").take(1))
    assert owner in sim.wallets()
    assert sim.balances().table()[ADDRESS]["USD"] == 60


def test_each_form_of_an_address_gives_the_same_wallet(sim):
    forms = *sim.app("BANK").state.credit, ADDRESS.upper(), f" {ADDRESS}\n", f"bitcoin:{ADDRESS}"
    assert set(map(sim.wallet, forms)) == {sim.wallet(ADDRESS)}
    assert sim.wallet(sim.wallet("alice").address) == sim.wallet("alice")


@pytest.mark.parametrize("clone", [copy.deepcopy, lambda x: pickle.loads(pickle.dumps(x))])
def test_a_copied_wallet_keeps_its_address(sim, clone):
    other, owner = clone((sim, sim.wallet(ADDRESS)))
    assert owner.address == ADDRESS
    assert owner.use(other.app("BANK").take(5)).gets == {"USD": 5}


def test_notes_and_messages_need_the_key(sim):
    with pytest.raises(InvalidInput, match=ADDRESS):
        sim.wallet(ADDRESS).note(sim.app("BANK"), 0)
    with pytest.raises(InvalidInput, match=ADDRESS):
        sim.wallet(ADDRESS).public_key(Notary)


def test_a_wrong_address_gets_its_cause(sim):
    with pytest.raises(InvalidInput, match="mainnet") as caught:
        sim.wallet("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4")
    assert ADDRESS in caught.value.hint
    with pytest.raises(InvalidInput, match=ADDRESS[:-1]):
        sim.wallet(ADDRESS[:-1] + "q")
    assert len(sim.wallets()) == 1


def test_seed_words_are_not_quoted(sim):
    with pytest.raises(InvalidInput) as caught:
        sim.wallet("abandon " * 11 + "about")
    assert "abandon" not in str(caught.value)


def test_a_replay_sends_nothing_even_after_an_undo(sim):
    with sim.undo():
        owner = sim.wallet(ADDRESS)
    owner.use(sim.app("BANK").take(1))
    with grail.local(1, 1, proofs=False) as net:
        with pytest.raises(InvalidInput):
            sim.replay(net)
        assert not net.wallets()
