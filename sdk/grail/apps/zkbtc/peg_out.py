"""Peg-out: units of zkBTC are burned, and the vault pays out as many sats.

The vault is the guarded bitcoin that backs zkBTC. The owner of the units pays the fee: payout =
burned amount - fee. The vault shrinks by the burned amount. The owner keeps the sats that were in
the same outputs as the units.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from grail.apps.zkbtc.peg_in import SETTLE
from grail.bitcoin import script
from grail.contract.circuits.compiler import CompiledApp
from grail.display import format_amount
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import CARRIER, Draft, Payment, Purse
from grail.draft.fee_limit import SHARE, build_at_rate, set_fee_advice
from grail.errors import InsufficientFunds, InvalidInput
from grail.protocol.charms.vault_rules import MAX_VAULT_INPUTS, VAULT_OUTPUT
from grail.wallet.coins import INPUT_VSIZE, Coin

TOO_SMALL = "peg_out_too_small"
"""The code of the error for a peg-out that is not worth its fee."""

MANY_VAULT_COINS = 200
"""If the vault has more coins than this, each peg-out spends at least two, to merge them."""


def select_vault(vault: Sequence[Coin], burn: int) -> list[Coin]:
    """Choose vault coins that hold `burn` sats exactly, or leave a rest that is not dust.

    Confirmed coins come first, and then the largest coins. Raises `InsufficientFunds`.
    """
    largest_first = sorted(vault, key=lambda coin: (-coin.sats, coin.outpoint))
    confirmed_first = sorted(largest_first, key=lambda coin: coin.height is None)
    fewest = 2 if len(vault) > MANY_VAULT_COINS else 1
    dust = script.dust_limit(vault[0].output.script) if vault else 0
    for ordered in (confirmed_first, largest_first):
        chosen: list[Coin] = []
        have = 0
        for coin in ordered[:MAX_VAULT_INPUTS]:
            chosen.append(coin)
            have += coin.sats
            left = have - burn
            if left == 0 or (left >= dust and len(chosen) >= fewest):
                return chosen
    have = sum(coin.sats for coin in vault)
    hint = "burn less, or wait for a block: other transactions may be spending vault coins"
    if have > burn:
        hint = f"burn exactly {have:,}, or at most {max(have - dust, 0):,}"
    raise InsufficientFunds(
        f"{format_amount(have)} in {len(vault):,} vault coins: after a payout of {burn:,}, "
        "0 or at least "
        f"{dust:,} must be left",
        hint=hint,
    )


def draft_peg_out(
    context: Context,
    app: CompiledApp,
    vault: Sequence[Coin],
    purse: Purse,
    *,
    burn: int,
    pay_to: bytes,
    should_divide: Callable[[Sequence[Coin]], bool] = lambda _: False,
) -> Assembled:
    """Draft the transaction that burns `burn` units, and pays the sats to `pay_to`.

    The other tokens and sats on the user's spent coins go back to the user. If these sats are too
    few for an output of their own, they are added to the payout. Raises `InsufficientFunds`, and
    `InvalidInput` if the payout would be dust.

    `should_divide` gets the spent vault coins, and says whether their rest should become two coins.
    """
    if burn <= 0:
        raise InvalidInput(f"burn of {format_amount(burn, 'zkBTC')}, expected more than 0")
    token = context.zkbtc.token
    chosen = Draft(context)
    chosen.spend_units(purse, token, burn)
    chosen.check_room({token})
    mine = [spent.coin for spent in chosen.spends]
    taken = select_vault(vault, burn)
    left = sum(coin.sats for coin in taken) - burn
    vault_outputs = [left] if left else []
    if left >= 2 * VAULT_OUTPUT and should_divide(taken):
        vault_outputs = [left // 2, left - left // 2]
    worth = max(script.dust_limit(purse.keep_at), 2 * INPUT_VSIZE * purse.rate)
    dust = script.dust_limit(pay_to)

    def build(fee: int) -> Assembled:
        draft = Draft(context)
        draft.spend_guarded(context.zkbtc, *taken)
        draft.spend(*mine)
        for sats in vault_outputs:
            draft.pay_guard(context.zkbtc, sats)
        kept = draft.keep_rest(purse.keep_at, CARRIER, {token: -burn})
        own = sum(coin.sats for coin in mine) - (0 if kept is None else CARRIER)
        if pay_to != purse.keep_at and own > worth:
            draft.change, own = Payment(purse.keep_at, own), 0
        # A payout that is too small is rejected below, when the real fee is known.
        draft.pay(pay_to, max(burn + own - fee, dust))
        draft.act(Act(context.zkbtc, app, SETTLE))
        return draft.assemble()

    assembled = build_at_rate(build, purse.rate, purse.below)
    if (missing := purse.missing(assembled)) > 0:
        fee = assembled.fee + missing
        error = InvalidInput(
            f"burning {format_amount(burn, 'zkBTC')} pays {format_amount(max(dust - missing, 0))}, "
            f"expected at least {dust:,} after the fee of {fee:,}"
        )
        raise add_minimum(error, max(burn + missing, SHARE * fee), fee)
    return assembled


def add_minimum(error: InvalidInput, minimum: int, fee: int) -> InvalidInput:
    """Mark the error of a peg-out that is too small, and advise an amount that is not."""
    advice = f"peg out {format_amount(minimum, 'zkBTC')} or more, or wait for lower fee rates"
    set_fee_advice(error, advice)
    return error.with_code(TOO_SMALL, minimum=minimum, fee=fee)
