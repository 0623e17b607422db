"""Drafts: no charm is lost unasked, fees fit the real size, spends are valid by consensus."""

from __future__ import annotations

import hashlib

import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st
from reference_models.kernel import verify_spend

from grail.apps.token.transactions import draft_transfer
from grail.bitcoin.network import REGTEST, Network
from grail.crypto.schnorr import KeyPair
from grail.draft.assembled import Context
from grail.draft.draft import CARRIER, Draft, Purse
from grail.errors import InsufficientFunds, InvalidInput, WouldBurn
from grail.protocol.charms import spell as spells
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.roster_record import Record
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.account import Account
from grail.wallet.coins import Coin

ALICE = Account("alice", KeyPair(b"\x01" * 32), REGTEST)
BOB = Account("bob", KeyPair(b"\x02" * 32), REGTEST)
NETWORK = Network(REGTEST, OutPoint(Txid(bytes(32)), 0))
ZKBTC = Contract(b"\x11" * 32, b"\x22" * 32)
CONTEXT = Context(NETWORK, Record(ZKBTC), 200)
TOKENS = [Contract(bytes([i]) * 32, b"\x33" * 32).token for i in range(3)]
STATES = [Contract(bytes([i]) * 32, b"\x44" * 32).nft for i in range(2)]


def coin(number: int, sats: int, charms: dict[App, object] | None = None) -> Coin:
    txid = Txid(hashlib.sha256(number.to_bytes(8, "big")).digest())
    return Coin(OutPoint(txid, number), TxOut(sats, ALICE.script), charms or {}, height=1)


held = st.one_of(
    st.just({}),
    st.dictionaries(st.sampled_from(TOKENS), st.integers(1, 2**50), min_size=1, max_size=3),
    st.sampled_from(STATES).map(lambda app: {app: [0, 7]}),
)
wallets = st.lists(st.tuples(st.integers(330, 10**7), held), min_size=1, max_size=12).map(
    lambda pieces: [coin(i, sats, charms) for i, (sats, charms) in enumerate(pieces)]
)


def totals(places: list[dict[App, object]]) -> dict[App, object]:
    found: dict[App, object] = {}
    for charms in places:
        for app, data in charms.items():
            if app.tag == "t":
                found[app] = found.get(app, 0) + data  # type: ignore[operator]
            else:
                found[app] = [*found.get(app, []), data]  # type: ignore[misc]
    return found


@settings(max_examples=sample_size(150), deadline=None)
@given(wallets, st.data())
def test_C8_random_wallets_never_lose_charms_unasked(
    coins: list[Coin], data: st.DataObject
) -> None:
    """Whatever is spent, paid and kept: either the charms are all there again, or it is refused."""
    draft = Draft(CONTEXT)
    chosen = data.draw(st.lists(st.sampled_from(coins), unique_by=lambda c: c.outpoint))
    draft.spend(*chosen)
    app = data.draw(st.sampled_from(TOKENS))
    amount = data.draw(st.integers(0, 2**51))
    draft.pay(BOB.script, CARRIER, {app: amount} if amount else {})
    try:
        if data.draw(st.booleans()):
            draft.keep_rest(ALICE.script, CARRIER)
        draft.fund(Purse(coins, ALICE.script, 2))
        built = draft.assemble()
    except (WouldBurn, InvalidInput):
        return
    parsed = spells.parse(built.tx)
    before = totals([dict(s.coin.charms) for s in built.spends])
    after = totals([dict(charms) for charms in parsed.outs] if parsed else [])
    assert before == after
    assert built.fee >= 2 * built.vsize


@given(st.integers(330, 10**7))
def test_C8_charmed_coin_without_a_spell_needs_a_word(sats: int) -> None:
    charmed = coin(1, sats, {TOKENS[0]: 5})
    draft = Draft(CONTEXT)
    draft.spend(charmed)
    draft.pay(BOB.script, 330)
    with pytest.raises(WouldBurn):
        draft.assemble()
    draft.burn = True
    assert spells.parse(draft.assemble().tx) is None


def test_C9_listed_app_with_no_output_is_refused() -> None:
    draft = Draft(CONTEXT)
    draft.spend(coin(1, 5_000, {TOKENS[0]: 5, TOKENS[1]: 6}))
    draft.pay(BOB.script, CARRIER, {TOKENS[0]: 5})
    with pytest.raises(WouldBurn, match="6 units"):
        draft.assemble()


def test_more_units_out_than_in_are_refused() -> None:
    draft = Draft(CONTEXT)
    draft.spend(coin(1, 5_000, {TOKENS[0]: 5}))
    draft.pay(BOB.script, CARRIER, {TOKENS[0]: 6})
    with pytest.raises(InvalidInput, match="1 units"):
        draft.assemble()


@settings(max_examples=sample_size(60), deadline=None)
@given(wallets, st.integers(1, 50))
def test_S22_fee_is_the_rate_times_the_real_size(coins: list[Coin], rate: int) -> None:
    draft = Draft(CONTEXT)
    draft.pay(BOB.script, 20_000)
    try:
        draft.fund(Purse(coins, ALICE.script, rate))
    except InsufficientFunds:
        return
    built = draft.assemble()
    signed = built.signed_by(ALICE)
    assert signed.vsize == built.vsize
    # with change the fee is exact; without it less than a change output is given away
    slack = 0 if draft.change else 330 + rate * 43
    assert rate * signed.vsize <= built.fee <= rate * signed.vsize + slack
    verify_spend(signed.serialize(), built.spent_outputs)


def test_transfer_keeps_the_rest_and_is_correct() -> None:
    coins = [coin(1, 1_000, {TOKENS[0]: 100, TOKENS[1]: 7}), coin(2, 50_000)]
    built = draft_transfer(CONTEXT, Purse(coins, ALICE.script, 2), TOKENS[0], 40, to=BOB.script)
    checked = built.check()
    assert [dict(charms) for charms in checked.charms[:3]] == [
        {TOKENS[0]: 40},
        {TOKENS[1]: 7},
        {TOKENS[0]: 60},
    ]
    assert not checked.quorum_inputs
    signed = built.signed_by(ALICE)
    verify_spend(signed.serialize(), built.spent_outputs)
    assert built.fee == 2 * signed.vsize


def test_dust_is_refused() -> None:
    draft = Draft(CONTEXT)
    with pytest.raises(InvalidInput, match="at least 330"):
        draft.pay(BOB.script, 329)


def test_missing_sats_are_named() -> None:
    draft = Draft(CONTEXT)
    draft.pay(BOB.script, 20_000)
    with pytest.raises(InsufficientFunds, match="15,222 more plain sats are needed"):
        draft.fund(Purse([coin(1, 5_000)], ALICE.script, 2))  # the fee included


def test_missing_sats_of_an_empty_wallet_are_named() -> None:
    draft = Draft(CONTEXT)
    draft.pay(BOB.script, 20_000)
    with pytest.raises(InsufficientFunds, match="20,000 more plain sats are needed"):
        draft.fund(Purse([], ALICE.script, 2))


def test_transfer_tells_of_units_that_wait_for_a_block() -> None:
    purse = Purse([coin(1, 50_000)], ALICE.script, 2, [coin(2, 1_000, {TOKENS[0]: 40})])
    with pytest.raises(InsufficientFunds, match="40 more wait for a block"):
        draft_transfer(CONTEXT, purse, TOKENS[0], 40, to=BOB.script)


def test_who_lacks_the_fee_is_told_to_pay_less_only_where_he_pays_sats() -> None:
    paying, moving = Draft(CONTEXT), Draft(CONTEXT)
    paying.pay(BOB.script, 20_000)
    with pytest.raises(InsufficientFunds) as short:
        paying.fund(Purse([coin(1, 20_000)], ALICE.script, 2))
    assert "sats less, or " in short.value.hint
    token = coin(2, CARRIER, {TOKENS[0]: 5})
    moving.spend(token)
    moving.keep_rest(ALICE.script, CARRIER)
    with pytest.raises(InsufficientFunds) as short:
        moving.fund(Purse([token], ALICE.script, 2))
    assert "less" not in short.value.hint


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_what_is_received_comes_before_the_change_whatever_the_ids(order) -> None:
    sold, bought = (TOKENS[at] for at in order)
    draft = Draft(CONTEXT)
    draft.spend(coin(0, 1_000, {sold: 50}))
    draft.pay(BOB.script, CARRIER, {sold: 20})
    draft.keep_apart(ALICE.script, {each: 70 * (each == bought) for each in TOKENS})
    assert [dict(each.charms) for each in draft.payments[1:]] == [{bought: 70}, {sold: 30}]
