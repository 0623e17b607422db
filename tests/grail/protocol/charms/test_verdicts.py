"""A verdict is a function of the transaction, what it spends and the operators' key: of nothing else."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import replace
from functools import cache

import model_drafts
import pytest
from generators import spellbook as book
from generators.spellbook import NETWORK, POOL, ROSTERS, ZKBTC, Draft

from grail.bitcoin import addresses
from grail.protocol.charms.app import Contract
from grail.protocol.charms.history import Coin, Validated, Validator
from grail.protocol.charms.roster_record import Record, roster_state

JUDGE = Validator(NETWORK, book.RULES, book.yes)


@cache
def spells() -> tuple[Draft, ...]:
    """Every transaction of the spellbook, and every one that a case of the rules' tests spoiled."""
    made = {make.__name__: make for make in (*model_drafts.GOOD, *model_drafts.broken())}
    return tuple(make() for make in made.values())


def judged(draft: Draft, record: Record, height: int) -> Validated:
    """The verdict of an index or enclave that has this record, in a block of this height."""
    coins = [Coin(held.sats, held.script, held.charms, None) for _, held in draft.inputs]
    return JUDGE.judge(draft.tx(), coins, draft.bundles, record, height)


def verdict(found: Validated) -> object:
    """What it says of charms, of who signs, and why not."""
    signed = found.checked and found.checked.quorum_inputs
    return found.charms, signed, found.refusal and (found.refusal.rule, str(found.refusal))


def later(dice: random.Random, height: int) -> Record:
    """The record of some later day: so many rosters, each from some height on."""
    record = book.FIRST
    for roster in (*ROSTERS[1:], *(replace(ROSTERS[1], epoch=e) for e in range(3, 9))):
        if dice.random() < 0.2:
            break
        height += dice.randrange(400)
        record = record.extended(roster, height, NETWORK)
    return record


@cache
def first_verdicts() -> tuple[object, ...]:
    return tuple(verdict(judged(draft, book.FIRST, 150)) for draft in spells())


@pytest.mark.parametrize("seed", range(8))
def test_verdict_never_changes(seed: int) -> None:
    """At any height, in any order, whichever rosters came before or after."""
    dice = random.Random(seed)
    order = list(range(len(spells())))
    dice.shuffle(order)
    record, height = later(dice, dice.randrange(1_000)), dice.randrange(10**6)
    for number in order:
        found = judged(spells()[number], record, height)
        assert verdict(found) == first_verdicts()[number], spells()[number]
        record, height = found.record, height + dice.randrange(3)


def test_the_property_speaks_of_correct_and_incorrect_ones() -> None:
    refused = [found for found in first_verdicts() if found[2] is not None]  # type: ignore[index]
    assert len(first_verdicts()) - len(refused) >= len(model_drafts.GOOD)
    assert len({found[2][0] for found in refused}) > 20  # type: ignore[index]


@pytest.mark.parametrize("make", [book.new_roster, book.swap, book.peg_in])
def test_a_roster_spell_beside_it_changes_no_verdict(make: Callable[[], Draft]) -> None:
    """Both in one block, in either order: the same charms, and the same record in the end."""
    drafts = book.new_roster(), make()
    alone = [verdict(judged(draft, book.FIRST, 406)) for draft in drafts]
    for order in ((0, 1), (1, 0)):
        record = book.FIRST
        for at in order:
            found = judged(drafts[at], record, 406)
            assert found.refusal is None
            assert verdict(found) == alone[at]
            record = found.record
        assert record == book.SECOND


# What once meant one thing when it was signed and another once it was in a block.


NEVER = (101, 150, 411, 412, 1_420, 10**6)
"""Heights from the deploy on: before, at and long after each limit that there was."""


def always(draft: Draft) -> Validated:
    """Its verdict, once it is the same with every record at every height."""
    found = [judged(draft, record, h) for record in (book.FIRST, book.SECOND) for h in NEVER]
    assert len({str(verdict(each)) for each in found}) == 1
    return found[0]


def next_guard(contract: Contract) -> bytes:
    """Where a roster that somebody made up for himself would guard a contract."""
    mine = replace(ROSTERS[1], internal_key=book.key("mallory"))
    return addresses.guard(mine, contract.gid(NETWORK)).script_pubkey


@pytest.mark.parametrize("contract", [ZKBTC, POOL])
def test_a_payout_to_an_address_that_no_roster_has_yet(contract: Contract) -> None:
    """Nobody's roster makes it a guarded one later: such a roster is refused."""
    draft = book.swap()
    draft.outs[1] = (1_000, next_guard(contract), draft.outs[1][2])
    found = always(draft)
    assert found.refusal is None
    assert all(found.charms[:2])
    named = book.new_roster()
    state = roster_state(replace(ROSTERS[1], internal_key=book.key("mallory")))
    named.outs[0] = (10_000, next_guard(ZKBTC), {ZKBTC.nft: state})
    after = always(named)
    assert after.refusal is not None
    assert after.refusal.rule == "RosterInvalid"
    assert after.record == book.FIRST


def test_a_payout_to_a_guarded_address_is_refused_before_it_is_signed() -> None:
    """The pool's port is no poorer for it, and no index says otherwise later."""
    draft = book.swap()
    draft.outs[1] = (1_000, book.guard(ZKBTC), draft.outs[1][2])
    found = always(draft)
    assert found.refusal is not None
    assert found.refusal.rule == "GuardUndeclaredCharm"


@pytest.mark.parametrize("make", [book.peg_in, book.swap, book.pay, book.peg_out])
def test_what_was_signed_in_time_counts_however_late_it_confirms(make: Callable[[], Draft]) -> None:
    """A deposit to an address of long ago, a swap at a low fee, an action with a signer."""
    assert always(make()).refusal is None


def test_units_never_go_over_to_another_contract() -> None:
    """Nobody can name one, so no reign that ends can take the right away."""
    draft = book.new_roster()
    state = [*roster_state(ROSTERS[1])[:5], POOL.gid(NETWORK), 3_000]
    draft.outs[0] = (10_000, book.guard(ZKBTC), {ZKBTC.nft: state})
    found = always(draft)
    assert found.refusal is not None
    assert found.refusal.rule == "RosterInvalid"
