"""Divides a peg-out that is too large for one transaction into several, its parts.

Each part but the last burns exactly what its vault coins hold, so it leaves no small coin behind.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import accumulate

from grail.apps.zkbtc.peg_out import TOO_SMALL, add_minimum, draft_peg_out, select_vault
from grail.contract.circuits.compiler import CompiledApp
from grail.display import format_amount
from grail.draft.assembled import Assembled, Context
from grail.draft.draft import Purse
from grail.draft.fee_limit import SHARE, FeeLimit, check_worth
from grail.errors import GrailError, InsufficientFunds, InvalidInput
from grail.protocol.charms.app import App
from grail.protocol.charms.vault_rules import MAX_VAULT_INPUTS
from grail.wallet.coins import Coin

MAX_OWN_INPUTS = 500
"""Maximum number of the user's coins in one part, which then has about 31,000 vB."""

LAST_PART_VSIZE = 4_000
"""The last part burns at least the fee of this many vB, so that it can pay its own fee."""


def find_capacity(vault: Sequence[Coin], purse: Purse, token: App) -> int:
    """Return the maximum number of units that one transaction can burn."""
    capacity = sum(_list_largest_sats(vault))
    own_units = [units for coin in purse.coins if (units := coin.units(token))]
    if len(own_units) > MAX_OWN_INPUTS:
        return min(capacity, sum(heapq.nlargest(MAX_OWN_INPUTS, own_units)))
    return capacity


def size_next_part(vault: Sequence[Coin], purse: Purse, token: App, units: int) -> int:
    """Return how many of these units the next transaction burns.

    If no division helps, this returns all of them, and their draft raises the error.
    """
    capacity = find_capacity(vault, purse, token)
    if units <= capacity:
        with suppress(InsufficientFunds):
            select_vault(vault, units)
            return units
    if units > sum(coin.sats for coin in vault):
        return units
    maximum = min(capacity, units - LAST_PART_VSIZE * purse.rate)
    exact_sums = [sats for sats in accumulate(_list_largest_sats(vault)) if sats <= maximum]
    if capacity < sum(_list_largest_sats(vault)):  # the user's coins are the limit
        return max(exact_sums, default=maximum if maximum > 0 else units)
    return max(exact_sums, default=units) if len(vault) > MAX_VAULT_INPUTS else units


def _list_largest_sats(vault: Sequence[Coin]) -> list[int]:
    return heapq.nlargest(MAX_VAULT_INPUTS, (coin.sats for coin in vault))


def draft_parts(
    context: Context,
    app: CompiledApp,
    vault: Sequence[Coin],
    purse: Purse,
    *,
    burn: int,
    pay_to: bytes,
) -> Iterator[Assembled]:
    """Yield the drafts of a whole peg-out, if nobody else uses the vault. See `draft_peg_out`."""
    while True:
        units = size_next_part(vault, purse, context.zkbtc.token, burn)
        part = draft_peg_out(context, app, vault, purse, burn=units, pay_to=pay_to)
        yield part
        burn -= units
        if not burn:
            return
        vault = _apply_draft(vault, part, context.get_guarded_address(context.zkbtc).script_pubkey)
        purse = replace(purse, coins=_apply_draft(purse.coins, part, purse.keep_at), first=())


def _apply_draft(coins: Sequence[Coin], draft: Assembled, script: bytes) -> list[Coin]:
    """Return the coins of a script after a draft."""
    assert draft.spell is not None
    spent = {spend.coin.outpoint for spend in draft.spends}
    outputs = enumerate(zip(draft.tx.outputs, draft.spell.outs, strict=False))
    new_coins = [
        Coin(draft.tx.outpoint(index), output, charms, signed_by_quorum=True)
        for index, (output, charms) in outputs
        if output.script == script
    ]
    return [*(coin for coin in coins if coin.outpoint not in spent), *new_coins]


def check_total_fee(parts: Sequence[Assembled], units: int, fee_limit: int | None) -> None:
    """Raise `InvalidInput` if all parts of a peg-out of `units` together cost too much."""
    fee = sum(part.fee for part in parts)
    check_peg_out_worth(units, fee, fee_limit)
    FeeLimit(fee_limit, units).check(fee, sum(part.vsize for part in parts))


def check_peg_out_worth(units: int, fee: int, fee_limit: int | None) -> None:
    """As `check_worth`, but the error names an amount that is worth this fee."""
    try:
        check_worth("a peg-out", units, fee, fee_limit)
    except InvalidInput as exc:
        add_minimum(exc, SHARE * fee, fee)
        raise


@contextmanager
def verify_advised_minimum(
    context: Context, app: CompiledApp, vault: Sequence[Coin], purse: Purse, pay_to: bytes
) -> Iterator[None]:
    """Raise the minimum in a small peg-out's error until it works.

    A larger peg-out may need more coins, and so a larger fee.
    """

    def find_higher_minimum(units: int) -> int | None:
        try:
            parts = [*draft_parts(context, app, vault, purse, burn=units, pay_to=pay_to)]
            check_total_fee(parts, units, None)
        except GrailError as exc:  # after any other error, such as a shortfall, the estimate stays
            return int(exc.details["minimum"]) if exc.error_code == TOO_SMALL else None
        return None

    try:
        yield
    except InvalidInput as exc:
        if exc.error_code == TOO_SMALL:
            minimum = int(exc.details["minimum"])
            while higher := find_higher_minimum(minimum):
                minimum = higher
            add_minimum(exc, minimum, int(exc.details["fee"]))
        raise


def make_psbt_size_error(
    vault: Sequence[Coin], purse: Purse, token: App, units: int
) -> InvalidInput:
    """Return the error for a watch-only wallet's peg-out that needs several transactions."""
    capacity = find_capacity(vault, purse, token)
    return InvalidInput(
        f"a peg-out of {format_amount(units, 'zkBTC')} needs several transactions, "
        "and one PSBT can take "
        f"at most {capacity:,} now",
        hint=f"peg out {size_next_part(vault, purse, token, units):,} first, and then the rest",
    ).with_code("too_large_for_psbt", maximum=capacity)
