"""A user's own attribute may have the name of any call, also of one that a release adds."""

import inspect

import pytest

import grail
from grail.errors import NotOnThisNetwork


def list_calls(class_):
    return [name for name, _ in inspect.getmembers(class_, inspect.isfunction) if name[0] != "_"]


def test_an_attribute_may_hide_each_call_of_a_wallet_or_a_network():
    assert {"history", "liquidity", "collect_fees"} <= {*list_calls(grail.Wallet)}
    for name in list_calls(grail.Wallet):
        wallet = grail.simulate().wallet("alice")
        setattr(wallet, name, own := [])
        assert getattr(wallet, name) is own
    for name in list_calls(grail.Connection):
        sim = grail.simulate()
        setattr(sim, name, own := [])
        assert getattr(sim, name) is own


def test_other_calls_work_beside_such_attributes():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.history = alice.liquidity = alice.collect_fees = []
    alice.quote_add_liquidity = alice.quote_remove_liquidity = []
    alice.issue(10**9, "A")
    alice.issue(10**9, "B")
    alice.create_pool("A", 10**6, "B", 10**6, name="AB")
    alice.add_liquidity("AB", "1_000 A")
    alice.remove_liquidity("AB", "50%")
    assert alice.balance("AB") == 500_000
    with pytest.raises(NotOnThisNetwork):
        sim.wallet("bob").history()
