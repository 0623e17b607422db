"""Results are data that any serializer takes, as in 0.4.0."""

from __future__ import annotations

import copy
import json
import pickle
from collections.abc import Iterator

import msgspec
import pytest
import yaml
from released_pickles import on_any_network

import grail
from grail import U64, Owner, Token, action


def subclasses(value: object, path: str) -> Iterator[str]:
    """Where a value holds anything but Python's own containers, texts and numbers."""
    if type(value) is dict:
        for key, each in value.items():
            yield from subclasses(key, f"{path}: the key {key}")
            yield from subclasses(each, f"{path}[{key!r}]")
    elif type(value) in {list, tuple}:
        for each in value:
            yield from subclasses(each, f"{path}[..]")
    elif value is not None and type(value) not in {str, int, float, bool}:
        yield f"{path} is a {type(value).__name__}"


def with_dicts(name: str, result: object) -> Iterator[tuple[str, object]]:
    if hasattr(result, "as_dict"):
        yield name, result.as_dict()
    if name.startswith(("history", "positions")):
        yield from ((name, each.as_dict()) for each in result)


@pytest.fixture(params=["simulation", pytest.param("chain", marks=pytest.mark.devnet)])
def any_net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield net


@pytest.mark.filterwarnings("ignore:least=900 is far below")  # the recorded pickles hold this order
def test_as_dict_of_every_result_has_only_builtin_types(any_net) -> None:
    dicts = [each for made in on_any_network(any_net) for each in with_dicts(*made)]
    assert len(dicts) > 25
    assert sorted({each for name, value in dicts for each in subclasses(value, name)}) == []


class Till(grail.PooledApp):
    keeper: Owner
    token: Token

    @action
    def put(self, tx, amount: U64):
        tx.pay_in(self.token, amount)
        tx.pay_out(self.token, 1, to=self.keeper)


def test_names_and_amounts_are_written_as_plain_data_and_still_equal_what_they_name() -> None:
    sim = grail.simulate()
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    gold = alice.issue(1_000, "GOLD").token
    till = alice.deploy(Till(keeper=bob, token=gold))
    receipt, state = alice.use(till.put(100)), till.state
    data = [state.keeper, state.token, receipt.gets, state.holds, receipt.paid, {state.keeper: 1}]
    plain = ["bob", "GOLD", {"GOLD": -100}, {"GOLD": 99}, {"bob": {"GOLD": 1}}, {"bob": 1}]
    for write in (json.dumps, yaml.safe_dump, yaml.dump, msgspec.json.encode):
        assert write(data) == write(plain)
    assert (str(state.keeper), repr(state.keeper), f"{state.keeper:>4}") == ("bob", "'bob'", " bob")
    for keeper, token, gets, *_ in (data, copy.deepcopy(data), pickle.loads(pickle.dumps(data))):
        assert (keeper, keeper, token, gets[gold]) == (bob, bob.address, gold, -100)
