"""Lists of owners and tokens, owners that change, shares for others, and the height in questions."""

# ruff: noqa: ARG002 -- actions have fixed parameters, and list fields are class attributes

from __future__ import annotations

import inspect
from random import Random

import pytest
from reference_models.two_meanings import Compiled

import grail
from grail import I64, NOBODY, U64, Guarded, Owner, PooledApp, Token, action
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import Search
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput, StepRejected
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail.page.api import arguments


class Treasury(PooledApp):
    """Signers pay out of several reserves. Anybody deposits, and gets shares for it."""

    signers: list[Owner] = [...] * 2
    reserves: list[Token] = [...] * 2
    heir: Owner = NOBODY
    until: U64 = 0

    class Note(Guarded):
        holders: list[Owner] = [...] * 2
        token: Token

    @action
    def deposit(self, tx, i: U64, amount: U64, receiver: Owner):
        tx.pay_in(self.reserves[i], amount)
        tx.mint(amount, to=receiver)
        self.until = tx.height + 10

    @action
    def spend(self, tx, token: Token, amount: U64, to: Owner):
        tx.require(tx.sender in self.signers, "only a signer may")
        tx.pay_out(token, amount, to=to)

    @action
    def replace(self, tx, new: Owner = NOBODY, i: I64 = -1):
        tx.require(tx.sender == self.signers[i], "only he himself may")
        self.signers[i], self.heir = new, tx.sender

    @action
    def note(self, tx, token: Token, amount: U64):
        tx.open(note := self.Note(holders=[tx.sender, self.heir], token=token))
        tx.pay_in(note.token, amount, to=note)

    @action
    def pass_on(self, tx, note: Note, to: Owner):
        tx.require(tx.sender == note.holders[0], "only the first holder may")
        tx.give(note, holders=[to, note.holders[0]])

    def left(self):
        return I64(self.until) - self.height

    def worth_of(self, note: Note):
        return note.holds(note.token)


@pytest.fixture(scope="module")
def deployed():
    with grail.local(operators=4, quorum=3, proofs=False) as net:
        alice, bob, carol = map(net.wallet, ("alice", "bob", "carol"))
        for name in ("GOLD", "USD", "TIN"):
            alice.issue(10_000, name)
            net.mine()
        app = alice.deploy(Treasury, signers=[alice, bob], reserves=["GOLD", "USD"], name="TRE")
        net.mine()
        alice.use(app.deposit(1, 700, carol))
        net.mine()
        yield net, net.app("TRE"), alice, bob, carol


@pytest.fixture
def world(deployed):
    with deployed[0].undo():
        yield deployed


def test_lists_of_owners_and_tokens_are_shown_by_name(world):
    _, app, *_ = world
    assert (app.state.signers, app.state.reserves) == (["alice", "bob"], ["GOLD", "USD"])
    assert (app.state.heir, app.state.holds) == ("nobody", {"USD": 700})


def test_shares_go_to_the_receiver_and_not_to_the_sender(world):
    _, app, alice, _, carol = world
    assert (carol.balance().units(app.token), app.state.shares) == (700, 700)
    seen = app.preview(alice, app.deposit(0, 5, carol))
    assert (seen.paid, "TRE" in seen.gets) == ({"carol": {"TRE": 5}}, False)


def test_a_call_chooses_one_of_the_apps_tokens(world):
    _, app, alice, bob, carol = world
    assert app.preview(bob, app.spend("USD", 300, carol)).paid == {"carol": {"USD": 300}}
    for who, call in [
        (bob, app.spend("GOLD", 1, carol)),
        (bob, app.spend("TIN", 1, carol)),
        (carol, app.spend("USD", 1, carol)),
        (alice, app.deposit(2, 1, carol)),
    ]:
        with pytest.raises(Unsatisfied):
            who.use(call)
    bob.use(app.spend("USD", 300, carol))
    assert app.state.holds == {"USD": 400}


def test_an_owner_of_the_pool_changes(world):
    _, app, _, bob, carol = world
    bob.use(app.replace(carol))
    assert (app.state.signers, app.state.heir) == (["alice", "carol"], "bob")
    assert inspect.signature(app.replace).parameters["i"].default == -1
    with pytest.raises(Unsatisfied):
        bob.use(app.spend("USD", 1, bob))


def test_an_owner_that_is_left_out_may_default_to_nobody(world):
    _, app, _, bob, _ = world
    assert app.preview(bob, app.replace()).state.signers == ["alice", NOBODY]
    assert (app.state.heir == NOBODY, app.state.signers[0] != NOBODY) == (True, True)
    assert "new: Owner = NOBODY" in str(inspect.signature(app.replace))
    method = app.replace.method
    assert arguments.describe_parameters(app.inner, method)[0].default == ""
    assert (
        arguments.parse_json_arguments(app.inner, method, {"new": ""}) == {}
    )  # an empty field of a form


def test_nobody_can_be_named_but_not_paid(world):
    _, app, _, bob, _ = world
    assert app.preview(bob, app.replace(NOBODY)).state.signers == ["alice", "nobody"]
    with pytest.raises(InvalidInput):
        bob.use(app.spend("USD", 1, NOBODY))
    chain = AuditChain(Treasury)
    state = chain.execute(StepGenerator(chain, Random(1)).choose_deployment(), None).state
    with pytest.raises(StepRejected):
        chain.execute(StepInput(OWNERS[0], "deposit", {"i": 0, "amount": 5, "receiver": 0}), state)
    chain.execute(
        StepInput(OWNERS[0], "deposit", {"i": 0, "amount": 5, "receiver": OWNERS[1]}), state
    )


def test_a_coin_names_its_token_and_is_given_to_other_holders(world):
    _, app, alice, bob, _ = world
    [note] = alice.use(app.note("GOLD", 40)).opened
    assert (note.holders, note.worth_of) == (["alice", "nobody"], 40)
    alice.use(app.preview(alice, app.pass_on(note, bob)))
    assert app.positions[0].holders == ["bob", "alice"]


def test_a_question_uses_the_height(world):
    net, app, *_ = world
    before = app.left()
    net.mine(20)
    assert app.left() == before - 20 < 0


@pytest.mark.parametrize(
    "given",
    [
        {"signers": "alice", "reserves": "GOLD,USD"},
        {"signers": "alice,bob", "reserves": ["GOLD", "GOLD"]},
        {"reserves": ["GOLD", "USD"]},
    ],
)
def test_a_deploy_with_a_wrong_list_is_refused(world, given):
    with pytest.raises(InvalidInput):
        world[2].deploy(Treasury, **given)


FIXED = """    coins: list[Token] = [...] * 2
    class Box(Guarded):
        owners: list[Owner] = [...] * 2
    @action
    def go(self, tx, box: Box, i: U64):
        """


@pytest.mark.parametrize(
    "line",
    [
        "self.coins[0] = self.coins[1]",
        "self.coins[i] = self.coins[1]",
        "self.coins = self.coins[::-1]",
        "self.coins.reverse()",
        "self.coins_0 = self.coins_1",
        "box.owners[0] = tx.sender",
        "mine = [*box.owners]; box.owners = mine; mine[0] = tx.sender",
    ],
)
def test_tokens_and_the_owners_of_a_coin_cannot_be_assigned_through_a_list(line):
    with pytest.raises(InvalidInput, match=r":7: .* is fixed"):
        Compiled(FIXED + line + "\n")


def test_the_audit_finds_that_anybody_can_become_the_keeper():
    class Open(PooledApp):
        keepers: list[Owner] = [...] * 5
        coins: list[Token] = [...] * 2

        @action
        def put(self, tx, coin: Token, amount: U64, to: Owner):
            tx.pay_in(coin, amount)
            tx.mint(amount, to=to)

        @action
        def appoint(self, tx, new: Owner):
            self.keepers[0] = new

        @grail.invariant
        def shares_keep_their_worth(self, step):
            return self.shares == sum(map(self.holds, self.coins)) and self.height == step.height

    search = Search(Open, 1)
    assert next(filter(None, search.play())).invariant.name == "owners_keep_their_role"


def test_a_refused_class_leaves_nothing_of_its_run_behind():
    class Wrong(PooledApp):
        count: U64 = 0

        @action
        def add(self, tx, amount: float):
            self.count += tx.height + amount

    with pytest.raises(InvalidInput):
        describe(Wrong)
    assert NOBODY == "nobody"
