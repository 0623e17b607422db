"""`U128` and `I64` as fields and parameters, on a network."""
# ruff: noqa: ARG002 -- every action takes `tx`

from __future__ import annotations

import pytest
from reference_models.two_meanings import Compiled
from sample_apps.wide_apps import E18, RAY, Indexes

import grail
from grail.contract.app_class.layout import Layout
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput, StepRejected
from grail.contract.execution import branches
from grail.errors import InvalidInput, Unsatisfied


@pytest.fixture(scope="module")
def world():
    with grail.local(operators=4, quorum=3) as net:
        alice = net.wallet("alice")
        app = alice.deploy(Indexes, floor=-100, name="IDX")
        net.mine()
        yield net, alice, app


def test_wide_and_signed_fields_are_proven_stored_and_shown(world):
    net, alice, app = world
    assert (app.state.tick, app.state.floor, app.state.net) == (-60, -100, [0, -1])
    [opened] = alice.use(app.move, -5, 3 * RAY // 2).opened
    assert (opened.lower, opened.growth) == (-65, 3 * 2**95)
    net.mine()
    before = app.state.per_token
    net.mine(50)
    theirs = net.app("IDX")
    assert theirs.state.per_token - before == 125 * E18
    assert (theirs.state.liquidity_index, theirs.state.net) == (3 * RAY // 2, [0, 9])
    assert [each.state.tick for each in theirs.history()] == [-60, -65]
    assert "-65" in str(theirs.state)


def test_questions_compute_with_amounts_of_18_decimals(world):
    _, _, app = world
    assert app.amount_out(E18, 1_000 * E18, 1_000 * E18) == 996006981039903216
    assert app.scaled(10**6) == 10**33 // 3


def test_refusals_show_negative_numbers(world):
    _, alice, app = world
    with pytest.raises(Unsatisfied, match="expected at least -100"):
        alice.use(app.move, -1_000, RAY)
    with pytest.raises(Unsatisfied, match="sats = -5"):
        alice.use(app.pay, -5)
    with pytest.raises(Unsatisfied, match="128 bits"):
        alice.use(app.move, 0, 2**128 - 1)


@pytest.mark.parametrize("given", [(2**63, 1), (-(2**63) - 1, 1), (0, 2**128), (0, -1)])
def test_arguments_outside_their_type_are_refused(world, given):
    _, alice, app = world
    with pytest.raises(InvalidInput):
        alice.use(app.move, *given)


@pytest.mark.parametrize(("type_", "number"), [("U64", 2**64), ("U128", 2**128), ("I64", 2**63)])
def test_a_constant_that_cannot_be_stored_is_refused_with_its_line(type_, number):
    source = f"""    x: {type_} = 0
    @action
    def go(self, tx, f: bool):
        self.x = {number} if f else 1
"""
    with pytest.raises(InvalidInput, match=":5: "):
        Compiled(source)


def test_a_quotient_is_rounded_up_even_if_its_product_is_too_large():
    class Rounds(grail.PooledApp):
        keepers: list[grail.Owner] = [...] * 3
        big: grail.U128 = 0

        @grail.action
        def go(self, tx, a: grail.U128, b: grail.I64):
            tx.require(self.keepers.index(tx.sender) == 1)
            tx.require(grail.mul_div(b, 1, 2, round_up=True) == -3)
            self.big = grail.U64(grail.mul_div(a * 2**100, a, a * 2**120 + 1, round_up=True))

    alice, bob, carol, _ = OWNERS
    chain, keepers = AuditChain(Rounds), {"keepers_0": alice, "keepers_1": bob, "keepers_2": bob}
    state = chain.execute(StepInput(alice, "deploy", keepers), None).state
    pool = chain.execute(StepInput(bob, "go", {"a": 2**83, "b": -7}), state).state.main_utxo
    assert pool.fields[chain.names[0].index("big")] == 2**63
    for who, a in [(bob, 2**84), (alice, 2**83), (carol, 2**83)]:
        with pytest.raises(StepRejected):
            chain.execute(StepInput(who, "go", {"a": a, "b": -7}), state)
    assert len(branches.find_execution_paths(Layout(Rounds), "go")) == 1


def test_only_a_comparison_with_a_signed_number_needs_room_for_a_sign():
    class Compares(grail.PooledApp):
        @grail.action
        def unsigned(self, tx, a: grail.U128):
            return (a * 2**124) // 1 > 5

        @grail.action
        def signed(self, tx, a: grail.U128, b: grail.I64):
            return b < a * 2**124

    with grail.local(1, 1, proofs=False, automine=True) as chain:
        for net in grail.simulate(), chain:
            alice = net.wallet("alice")
            app = alice.deploy(Compares)
            assert alice.use(app.unsigned(2**127)).returned
            assert alice.use(app.signed(2**127 - 1, -1)).returned
            with pytest.raises(Unsatisfied):
                alice.use(app.signed(2**127, -1))
