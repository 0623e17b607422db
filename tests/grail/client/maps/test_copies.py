"""A copied or pickled state finds the same keys as its original."""

import copy
import json
import pickle
from dataclasses import dataclass

import msgspec
import pytest
import yaml

import grail
from grail import U64, Map, Owner, Set, Token, action


@dataclass(frozen=True)
class Account:
    who: Owner
    token: Token


class Ledger(grail.PooledApp):
    balances: Map[Owner, U64] = Map(capacity=3)
    allowed: Map[Owner, Map[Token, U64]] = Map(capacity=3)
    accounts: Map[Account, U64] = Map(capacity=3)
    listed: Set[Token] = Set(capacity=3)

    @action
    def credit(self, _tx, who: Owner, token: Token):
        self.balances[who] = 500
        self.allowed[who][token] = 7

    @action
    def register(self, tx, token: Token):
        self.accounts[Account(tx.sender, token)] = 9
        self.listed.add(token)

    @action
    def sweep(self, tx):
        """Only an app that collects payments can be an owner."""
        tx.collect(grail.SATS)


@pytest.fixture(scope="module", params=["simulation", "chain"])
def stage(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        gold = alice.issue(10, "GOLD").token
        app = alice.deploy(Ledger, name="LEDGER")
        alice.use(app.credit(alice, gold))
        alice.use(app.credit(app, gold))
        alice.use(app.register(gold))
        yield app, alice, net.wallet("bob"), gold


def unpickle(value):
    return pickle.loads(pickle.dumps(value))


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, unpickle])
def test_a_copy_finds_wallets_addresses_apps_and_tokens(stage, duplicate):
    app, alice, bob, gold = stage
    state = duplicate(duplicate(app.state))
    for owner in (alice, "alice", alice.address, app):
        assert state.balances.get(owner, 0) == 500
        assert state.allowed.get((owner, gold), 0) == 7
        assert state.allowed.get(owner, {}).get(gold, 0) == 7
        assert duplicate(app.state.allowed.nested())[owner][gold] == 7
    assert state.accounts.get(Account(alice, gold), 0) == 9
    assert gold in state.listed
    assert {gold} <= state.listed
    assert app.token not in state.listed
    assert bob not in state.balances
    assert bob not in state.allowed


def test_plain_dicts_and_sets_find_a_wallet(stage):
    app, alice, bob, _ = stage
    assert dict(app.state.balances)[alice] == 500
    assert dict(app.state.allowed)[alice, "GOLD"] == 7
    assert set(app.state.balances) & {alice, bob} == {alice}


def test_writing_to_a_copy_adds_no_second_spelling_of_a_key(stage):
    app, alice, _, gold = stage
    state = copy.deepcopy(app.state)
    state.balances[alice.address] += 1
    state.balances.update({app: 2})
    assert state.balances == {"alice": 501, "LEDGER": 2}
    assert state.balances.copy().pop(app) == state.balances.setdefault(app, 0) == 2
    state.listed.add(gold)
    assert repr(state.listed) == "{'GOLD'}"
    state.listed.remove(gold)
    assert state.listed == set()


def test_a_copy_is_still_plain_data(stage):
    state = unpickle(stage[0].state)
    for dump in (json.dumps, yaml.safe_dump, msgspec.json.encode):
        assert dump(state.balances) == dump(dict(state.balances))
    for dump in (yaml.safe_dump, msgspec.json.encode):
        assert dump(state.listed) == dump({"GOLD"})


def test_as_dict_of_a_copy_has_builtin_types(stage):
    app, *_ = stage
    values = unpickle(app.state).as_dict()
    assert (type(values["balances"]), type(values["listed"])) == (dict, set)
