"""Which vault coins a peg-out takes: enough, few, and never leaving dust behind."""

from __future__ import annotations

import hashlib

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from grail.apps.zkbtc.peg_out import MANY_VAULT_COINS, MAX_VAULT_INPUTS, select_vault
from grail.apps.zkbtc.peg_out_parts import size_next_part
from grail.draft.draft import Purse
from grail.errors import InsufficientFunds
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.coins import Coin

SCRIPT = b"\x51\x20" + bytes(32)
DUST = 330


def coins(amounts: list[int], height: int | None = 1) -> list[Coin]:
    return [
        Coin(
            OutPoint(Txid(hashlib.sha256(bytes([i % 256, i // 256])).digest()), i),
            TxOut(sats, SCRIPT),
            {},
            height,
        )
        for i, sats in enumerate(amounts)
    ]


@given(st.lists(st.integers(330, 10**8), max_size=30), st.integers(1, 10**9))
def test_what_is_left_is_nothing_or_more_than_dust(amounts: list[int], burn: int) -> None:
    try:
        chosen = select_vault(coins(amounts), burn)
    except InsufficientFunds:
        largest = sorted(amounts, reverse=True)[:MAX_VAULT_INPUTS]
        sums = [sum(largest[: i + 1]) - burn for i in range(len(largest))]
        assert not any(left == 0 or left >= DUST for left in sums)
        return
    left = sum(coin.sats for coin in chosen) - burn
    assert left == 0 or left >= DUST
    assert len(chosen) <= MAX_VAULT_INPUTS


def test_one_coin_is_enough_where_there_are_few() -> None:
    assert len(select_vault(coins([500_000, 400_000]), 100_000)) == 1


def test_many_vault_coins_are_taken_two_at_a_time() -> None:
    many = coins([200_000] * (MANY_VAULT_COINS + 1))
    assert len(select_vault(many, 100_000)) == 2


def test_confirmed_coins_come_first() -> None:
    fresh, old = coins([900_000], None)[0], coins([0, 300_000])[1]
    assert select_vault([fresh, old], 100_000) == [old]


def test_leftover_below_dust_takes_another_coin() -> None:
    assert len(select_vault(coins([100_200, 50_000]), 100_000)) == 2
    with pytest.raises(InsufficientFunds, match="0 or at least 330 must be left"):
        select_vault(coins([100_200]), 100_000)


def test_vault_that_is_too_small_is_named() -> None:
    with pytest.raises(InsufficientFunds, match="0 sats in 0 vault coins"):
        select_vault([], 1)


def test_a_large_unconfirmed_coin_serves_if_the_confirmed_ones_are_too_small():
    small, large = coins([1_000] * 25), coins([0] * 25 + [900_000], None)[-1]
    assert select_vault([*small, large], 500_000) == [large]


@given(st.lists(st.integers(20_000, 10**6), min_size=1, max_size=90), st.floats(0.01, 1))
def test_the_parts_of_a_peg_out_fit_and_add_up(amounts, share):
    vault, units = coins(amounts), int(sum(amounts) * share)
    assume(not 0 < sum(amounts) - units < DUST)
    purse = Purse([], SCRIPT, 2)
    while units:
        burn = size_next_part(vault, purse, None, units)
        taken = select_vault(vault, burn)
        units -= burn
        assert not units or (units >= 8_000 and sum(coin.sats for coin in taken) == burn)
        vault = [coin for coin in vault if coin not in taken]
