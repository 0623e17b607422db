"""Drafts the transaction that writes the next roster (list of operators) into the Grail NFT.

The next roster takes over once this transaction is final (docs/internals/protocol.md, section 11).
The coins that the operators guard need not move, because their common key stays the same.
"""

from __future__ import annotations

from grail.apps.zkbtc.rules import MAX_QUORUM
from grail.bitcoin.addresses import Roster
from grail.contract.circuits.compiler import CompiledApp
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import Draft, Purse
from grail.errors import InvalidInput
from grail.protocol.charms.roster_record import read_state, roster_state
from grail.wallet.coins import Coin

ROSTER = "roster"


def check_provable(operators: int, quorum: int) -> None:
    """Raise `InvalidInput` if the quorum is, or would have to be, too large for zkBTC's rules."""
    least = 2 * operators // 3 + 1
    if least > MAX_QUORUM:
        most = (3 * MAX_QUORUM - 1) // 2
        raise InvalidInput(
            f"operators: got {operators}, expected at most {most}",
            hint=f"choose fewer: over two thirds must sign, and zkBTC's largest quorum is "
            f"{MAX_QUORUM}",
        )
    if MAX_QUORUM < quorum <= operators:
        raise InvalidInput(
            f"quorum: got {quorum}, expected at most {MAX_QUORUM}, the limit of zkBTC's rules",
            hint=f"choose a quorum from {least} to {MAX_QUORUM}",
        )


def draft_roster(
    context: Context, app: CompiledApp, nft: Coin, roster: Roster, purse: Purse
) -> Assembled:
    """Draft the transaction that writes the next roster into the Grail NFT.

    `nft` is the coin that holds the Grail NFT. Raises `InsufficientFunds`, and `InvalidInput` if
    `roster` is not of the next epoch.
    """
    before = read_state(nft.charms[context.zkbtc.nft])
    if roster.epoch != before.epoch + 1:
        raise InvalidInput(f"roster of epoch {roster.epoch}, expected {before.epoch + 1}")
    draft = Draft(context)
    draft.spend_guarded(context.zkbtc, nft)
    draft.pay_guard(context.zkbtc, nft.sats, {context.zkbtc.nft: roster_state(roster)})
    draft.act(Act(context.zkbtc, app, ROSTER))
    draft.fund(purse)
    return draft.assemble()
