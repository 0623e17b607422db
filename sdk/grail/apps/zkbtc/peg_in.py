"""Peg-in: sats of a deposit move into the vault, and the deposit's owner gets as much zkBTC.

Two amounts are taken from the deposit: the fee, up to the owner's limit, and the sats for the
output that holds the zkBTC. The rest goes into the vault: the coins that back all zkBTC. So anybody
can peg in a deposit without spending a coin of his own.
"""

from __future__ import annotations

from grail.apps.zkbtc.deposit import Deposit
from grail.bitcoin import script
from grail.contract.circuits.compiler import CompiledApp
from grail.display import format_amount
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import CARRIER, Draft
from grail.draft.fee_limit import build_at_rate
from grail.errors import InvalidInput
from grail.wallet.coins import Coin

SETTLE = "settle"

DEPOSIT_TOO_SMALL = "deposit_too_small"
"""The code of the error for a deposit that cannot pay for its peg-in."""


def draft_peg_in(
    context: Context, app: CompiledApp, deposit: Deposit, coin: Coin, rate: int
) -> Assembled:
    """Draft the transaction that pegs in a deposit. `rate` is the fee in sats per virtual byte.

    Raises `InvalidInput` if the deposit is too small to pay for the transaction.
    """
    least = script.dust_limit(context.get_guarded_address(context.zkbtc).script_pubkey)

    def with_fee(fee: int) -> Assembled:
        minted = coin.sats - CARRIER - fee
        if minted < least:
            raise InvalidInput(
                f"deposit of {format_amount(coin.sats)} is too small for a peg-in: "
                "it must cover the fee, "
                f"{CARRIER:,} sats for the output that holds the zkBTC, and at least {least:,} "
                "that become zkBTC",
                hint="wait for lower fee rates, or take the deposit back after its delay",
            ).with_code(DEPOSIT_TOO_SMALL)
        if fee > deposit.max_fee:
            most = deposit.max_fee * rate // fee
            lower = f"pass fee_rate={most} or less; if blocks are too full for that, wait, or "
            raise InvalidInput(
                f"deposit of {format_amount(coin.sats)} with at most {deposit.max_fee:,} "
                "for the fee does "
                f"not pay the {format_amount(fee)} that its peg-in costs",
                hint=f"{lower if most else ''}take the deposit back after its delay; for "
                f"a new deposit, allow more: max_fee={2 * fee}",
            )
        draft = Draft(context)
        draft.pay_guard(context.zkbtc, minted)
        draft.pay(deposit.terms.owner_script, CARRIER, {context.zkbtc.token: minted})
        draft.spend_escrow(context.zkbtc, coin, deposit.terms.row(0, 1))
        draft.act(Act(context.zkbtc, app, SETTLE))
        return draft.assemble()

    return build_at_rate(with_fee, rate)
