"""Payouts to addresses that are guarded, or that somebody hopes will be: nobody raises an alarm."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, BOB, RATE, ask, prove, vote
from scenarios.rosters_world import Rosters

from grail.apps.zkbtc.deposit import Deposit
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.bitcoin import addresses
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import SpellIncorrect
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Status
from grail.protocol.requests.full_history import ancestors, parts

Make = Callable[[Rosters, bytes], Assembled]


@pytest.fixture(scope="module")
def begun() -> Rosters:
    return Rosters()


@pytest.fixture
def world(begun: Rosters) -> Rosters:
    return begun.later()


def guarded(world: Rosters, **changes: object) -> bytes:
    """The vault's address under the next roster, or under one that a user made up."""
    roster = replace(world._next(1, world.replaced()), **changes)
    return addresses.guard(roster, world.zkbtc.gid(world.network)).script_pubkey


def peg_out(world: Rosters, rest_to: bytes) -> Assembled:
    """A part of what a holder has is burned; the rest goes to a script of his choice."""
    tx, minted = world.served()
    world.confirm(tx)
    vault, held = world.coin(tx, 0), world.coin(tx, 1, {world.zkbtc.token: minted})
    purse = Purse([held], rest_to, RATE)
    return draft_peg_out(
        world.context, world.app, [vault], purse, burn=100_000, pay_to=ALICE.script
    )


def peg_in(world: Rosters, owner: bytes) -> Assembled:
    """Whoever serves a deposit pays its owner, whom its address names."""
    deposit = Deposit.of(world.context, owner, ALICE.internal_key)
    coin = world.give(deposit.script, 400_000)
    world.chain.mine_many(world.network.k - 1)
    return draft_peg_in(world.context, world.app, deposit, coin, RATE)


@pytest.mark.parametrize("make", [peg_out, peg_in])
def test_G13_the_next_rosters_vault_is_the_vault_of_now(world: Rosters, make: Make) -> None:
    """Units of a user's do not get there: refused when it is built, and so before it is signed."""
    with pytest.raises(SpellIncorrect, match="GuardUndeclaredCharm"):
        prove(make(world, guarded(world)))


@pytest.mark.parametrize("make", [peg_out, peg_in])
def test_G13_what_was_correct_when_it_was_signed_stays_so(world: Rosters, make: Make) -> None:
    """An address of nobody's roster is ordinary for good, whatever rosters follow."""
    built = prove(make(world, guarded(world, internal_key=BOB.internal_key)))
    tx = world.collected(built, ALICE).tx
    world.confirm(tx)
    world.named(world.replaced())
    world.pass_on()
    other = world.request(world.peg_in(*world.paid()))
    shown = list(
        parts(ancestors([tx.txid], world.known), world.known, [world.app.bundle.serialize()])
    )
    for enclave in world.of():
        for part in shown:
            ask(enclave, frames.HISTORY, part.fields()).unwrap()
        assert Status.from_fields(ask(enclave, frames.STATUS).unwrap()).alarm is None
        vote(enclave, other).unwrap()
