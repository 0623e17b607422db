"""The main job on real proofs and signatures: peg in, transfer, swap, peg out, recover."""

from __future__ import annotations

from dataclasses import replace

import pytest
from drivers.circuits import compiled
from generators.pools import draft_create, draft_swap, draft_use
from reference_models.kernel import SpendInvalid, verify_spend
from tests.grail.apps.zkbtc.story import RATE, Story, account

from grail.apps.pool.quotes import PoolPort
from grail.apps.token.rules import Token
from grail.apps.token.transactions import draft_issue, draft_transfer
from grail.apps.zkbtc.deposit import Deposit
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.apps.zkbtc.rules import ZkBtc
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER, Draft
from grail.draft.escrow import OpenEscrow, draft_take_back
from grail.errors import (
    Incorrect,
    InsufficientFunds,
    InvalidInput,
    SpellIncorrect,
    Unsatisfied,
)
from grail.protocol.charms.app import App

ALICE, BOB, MALLORY = account("alice"), account("bob"), account("mallory")


@pytest.fixture(scope="module")
def story() -> Story:
    return Story()


def deposit_of(story: Story, who: object = ALICE, **terms: int) -> Deposit:
    return Deposit.of(story.context, who.script, who.internal_key, **terms)  # type: ignore[attr-defined]


def pegged_in(story: Story, sats: int = 500_000) -> int:
    deposit = deposit_of(story)
    coin = story.give(deposit.script, sats)
    built = draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, RATE)
    story.publish(built)
    return built.fee


def vault(story: Story) -> list:
    return [
        c
        for c in story.held(story.context.get_guarded_address(story.zkbtc).script_pubkey)
        if not c.charms
    ]


def in_earnest(built: Assembled) -> Assembled:
    """The same with proofs as users make them."""
    acts = (replace(act, app=replace(act.app, simulated=False)) for act in built.acts)
    return replace(built, acts=tuple(acts))


def opened_pool(story: Story) -> tuple[PoolPort, App, App]:
    story.give(ALICE, 200_000)
    pegged_in(story)
    built = draft_issue(story.context, compiled(Token), story.purse(ALICE), 10**9, to=ALICE.script)
    token = next(iter(built.spell.apps))
    story.publish(built, ALICE)
    reserves = [(story.zkbtc.token, 100_000), (token, 400_000_000)]
    built = in_earnest(draft_create(story.context, story.purse(ALICE), reserves))
    tx = story.publish(built, ALICE)
    contract = next(act.contract for act in built.acts)
    port = next(c for c in story.coins.values() if contract.nft in c.charms)
    assert port.outpoint.txid == tx.txid
    return PoolPort.read(contract, port), story.zkbtc.token, token


def test_peg_in_mints_what_the_vault_gains(story: Story) -> None:
    before = (sum(c.sats for c in vault(story)), story.units(ALICE, story.zkbtc.token))
    fee = pegged_in(story)
    minted = 500_000 - CARRIER - fee
    assert sum(c.sats for c in vault(story)) - before[0] == minted
    assert story.units(ALICE, story.zkbtc.token) - before[1] == minted
    assert 0 < fee <= 3_000


def test_S24_deposit_that_does_not_pay_its_service_is_refused(story: Story) -> None:
    deposit = deposit_of(story)
    for sats in (900, 2_000, 2_100):
        coin = story.give(deposit.script, sats)
        with pytest.raises(
            InvalidInput, match=r"too small for a peg-in.* at least 330 that become zkBTC"
        ) as caught:
            draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, RATE)
        assert caught.value.error_code == "deposit_too_small"


def test_S22_fee_beyond_the_owners_bound_is_refused(story: Story) -> None:
    deposit = deposit_of(story, max_fee=100)
    coin = story.give(deposit.script, 500_000)
    with pytest.raises(InvalidInput, match="at most 100 for the fee") as caught:
        draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, RATE)
    enough = deposit_of(story, max_fee=int(caught.value.hint.rpartition("=")[2]))
    coin = story.give(enough.script, 500_000)
    assert draft_peg_in(story.context, compiled(ZkBtc), enough, coin, RATE).fee > 100
    assert "fee_rate" not in caught.value.hint


def test_a_rate_beyond_the_owners_bound_is_refused_with_the_highest_that_fits(story: Story) -> None:
    deposit = deposit_of(story, max_fee=3_000)
    coin = story.give(deposit.script, 500_000)
    with pytest.raises(InvalidInput) as caught:
        draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, 50)
    most = int(caught.value.hint.partition("fee_rate=")[2].split()[0])
    fee = draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, most).fee
    assert fee <= 3_000 < fee // most * (most + 1)


def test_S30_foreign_deposit_address_is_refused(story: Story) -> None:
    deposit = deposit_of(story)
    deposit.check_address(deposit.address)
    with pytest.raises(Incorrect, match="is not yours"):
        deposit.check_address(deposit_of(story, MALLORY).address)


def test_transfer_then_peg_out_then_nothing_is_missing(story: Story) -> None:
    pegged_in(story)
    story.give(ALICE, 100_000)
    token = story.zkbtc.token
    story.publish(
        draft_transfer(story.context, story.purse(ALICE), token, 120_000, to=BOB.script), ALICE
    )
    assert story.units(BOB, token) == 120_000
    before = sum(c.sats for c in vault(story))
    built = draft_peg_out(
        story.context,
        compiled(ZkBtc),
        vault(story),
        story.purse(BOB),
        burn=70_000,
        pay_to=BOB.script,
    )
    story.publish(built, BOB)
    assert story.units(BOB, token) == 50_000
    assert before - sum(c.sats for c in vault(story)) == 70_000
    payout = max(c.sats for c in story.held(BOB) if not c.charms)
    assert payout == 70_000 - built.fee


def test_whole_coin_is_pegged_out_with_its_carrier(story: Story) -> None:
    pegged_in(story)
    story.give(ALICE, 100_000)
    fresh = account("fresh")
    token = story.zkbtc.token
    story.publish(
        draft_transfer(story.context, story.purse(ALICE), token, 50_000, to=fresh.script), ALICE
    )
    built = draft_peg_out(
        story.context,
        compiled(ZkBtc),
        vault(story),
        story.purse(fresh),
        burn=50_000,
        pay_to=fresh.script,
    )
    story.publish(built, fresh)
    (left,) = story.held(fresh)
    assert (left.sats, dict(left.charms)) == (50_000 + CARRIER - built.fee, {})


@pytest.mark.parametrize(
    ("under", "burned"), [(CARRIER, 50_000), (30_000, 50_000), (30_000, 9_000)]
)
def test_a_peg_out_to_somebody_pays_him_nothing_that_lay_under_the_units(
    story: Story, under: int, burned: int
) -> None:
    """An order that was taken back, for one, lies on the sats that were to pay for its filling."""
    pegged_in(story)
    story.give(ALICE, 100_000)
    fresh, token = account(f"holder-{under}-{burned}"), story.zkbtc.token
    given = Draft(story.context)
    given.spend_units(story.purse(ALICE), token, 50_000)
    given.pay(fresh.script, under, {token: 50_000})
    given.keep_rest(ALICE.script, CARRIER)
    given.fund(story.purse(ALICE))
    story.publish(given.assemble(), ALICE)
    purse, bobs = story.purse(fresh), sum(coin.sats for coin in story.held(BOB))
    built = draft_peg_out(
        story.context, compiled(ZkBtc), vault(story), purse, burn=burned, pay_to=BOB.script
    )
    story.publish(built, fresh)
    assert sum(coin.sats for coin in story.held(BOB)) - bobs == burned - built.fee
    assert sum(coin.sats for coin in story.held(fresh)) == under


def test_more_than_one_holds_cannot_be_pegged_out(story: Story) -> None:
    with pytest.raises(InsufficientFunds):
        draft_peg_out(
            story.context,
            compiled(ZkBtc),
            vault(story),
            story.purse(account("nobody")),
            burn=1_000,
            pay_to=BOB.script,
        )


def test_pool_is_created_added_to_swapped_and_left(story: Story) -> None:
    pool, zkbtc, token = opened_pool(story)
    for action, given in (
        ("add", {"shares": 3_000_000}),
        ("swap", {"amount": 10_000, "a_to_b": 1}),
        ("swap", {"amount": 5_000_000, "a_to_b": 0}),
        ("remove", {"shares": 1_000_000}),
    ):
        story.give(ALICE, 50_000)
        before = {a: story.units(ALICE, a) for a in (zkbtc, token, pool.contract.token)}
        built = draft_use(story.context, pool, story.purse(ALICE), action, **given)
        tx = story.publish(in_earnest(built), ALICE)
        port = next(c for c in story.coins.values() if pool.contract.nft in c.charms)
        assert port.outpoint.txid == tx.txid
        after = PoolPort.read(pool.contract, port)
        assert after.state != pool.state
        # what the pool gained is what Alice lost, to the unit
        assert before[zkbtc] - story.units(ALICE, zkbtc) == after.state.a - pool.state.a
        assert before[token] - story.units(ALICE, token) == after.state.b - pool.state.b
        gained = story.units(ALICE, pool.contract.token) - before[pool.contract.token]
        assert gained == after.state.lp - pool.state.lp
        pool = after


def greedy(honest: Assembled, pool: PoolPort, token: App) -> Assembled:
    """The same swap with one unit more for whoever makes it."""
    outs = [dict(charms) for charms in honest.spell.outs]
    for charms in outs:
        if token in charms:
            charms[token] += -1 if pool.contract.nft in charms else 1
    return honest.with_spell(replace(honest.spell, outs=tuple(outs)))


def test_swap_of_one_unit_too_much_has_no_proof(story: Story) -> None:
    pool, zkbtc, token = opened_pool(story)
    honest = in_earnest(draft_swap(story.context, pool, story.purse(ALICE), zkbtc, 10_000))
    with pytest.raises(Unsatisfied, match="the transaction breaks a rule of the app"):
        greedy(honest, pool, token).prove()
    with pytest.raises(SpellIncorrect) as caught:
        greedy(honest.prove(), pool, token).check()
    assert caught.value.rule == "ProofInvalid"


def test_mint_larger_than_the_deposit_is_refused(story: Story) -> None:
    deposit = deposit_of(story)
    coin = story.give(deposit.script, 500_000)
    built = draft_peg_in(story.context, compiled(ZkBtc), deposit, coin, RATE)
    token = story.zkbtc.token
    outs = tuple(
        {app: data + 1 if app == token else data for app, data in charms.items()}
        for charms in built.spell.outs
    )
    forged = built.with_spell(replace(built.spell, outs=outs))
    with pytest.raises(SpellIncorrect) as caught:
        forged.check_unproven()
    assert caught.value.rule == "TurnstileBroken"


def test_deposit_comes_back_after_its_delay_and_not_before(story: Story) -> None:
    deposit = deposit_of(story, delay=144)
    coin = replace(story.give(deposit.script, 60_000), height=story.height)
    early = replace(story.context, height=story.height + 143)
    with pytest.raises(InvalidInput, match="can be taken back from height"):
        draft_take_back(
            early, OpenEscrow(coin, deposit.terms, deposit.output), story.purse(ALICE), ALICE
        )
    ripe = replace(story.context, height=story.height + 144)
    with pytest.raises(InvalidInput, match="does not hold"):
        draft_take_back(
            ripe, OpenEscrow(coin, deposit.terms, deposit.output), story.purse(MALLORY), MALLORY
        )
    built = draft_take_back(
        ripe, OpenEscrow(coin, deposit.terms, deposit.output), story.purse(ALICE), ALICE
    )
    signed = built.signed_by(ALICE)
    verify_spend(signed.serialize(), built.spent_outputs)
    assert signed.vsize == built.vsize
    assert signed.inputs[0].sequence == 144
    # consensus counts the delay: with a shorter one the same witness is invalid
    hasty = replace(signed, inputs=(replace(signed.inputs[0], sequence=143),))
    with pytest.raises(SpendInvalid):
        verify_spend(hasty.serialize(), built.spent_outputs)


def test_C8_tokens_that_were_sent_to_a_deposit_address_come_back(story: Story) -> None:
    deposit, token = deposit_of(story, delay=144), story.zkbtc.token
    story.give(ALICE, 10_000)
    coin = replace(story.give(deposit.script, 1_000), charms={token: 5}, height=story.height)
    ripe = replace(story.context, height=story.height + 144)
    built = draft_take_back(
        ripe, OpenEscrow(coin, deposit.terms, deposit.output), story.purse(ALICE), ALICE
    )
    signed = built.signed_by(ALICE)
    verify_spend(signed.serialize(), built.spent_outputs)
    assert built.spell is not None
    assert built.spell.outs[0][token] == 5
    assert built.tx.outputs[0].script == ALICE.script


def test_books_balance_to_the_sat(story: Story) -> None:
    assert story.paid_in - story.fees == sum(c.sats for c in story.coins.values())
    units = sum(c.units(story.zkbtc.token) for c in story.coins.values() if c.charms)
    assert sum(c.sats for c in vault(story)) == units
