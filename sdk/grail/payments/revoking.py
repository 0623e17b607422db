"""Finds the coins and the fee by which a cancellation revokes a watch-only wallet's PSBTs.

Until a block has a rival, a signer can broadcast a PSBT that pays more, and so replace the rival.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.draft.fee_limit import ANY_USUAL
from grail.errors import InsufficientFunds, Unavailable
from grail.payments import hints
from grail.payments.records import CANCELLATION, Outgoing
from grail.payments.send_context import SendContext
from grail.types import Txid
from grail.wallet.coins import Coin

_GIVE_UP_LATER_HINT = f"nothing was revoked: {hints.WAIT_FOR_BLOCK_HINT}. Then give up again"


def list_coins_to_revoke(session: SendContext, script: bytes) -> list[list[Coin]]:
    """Return the wallet's unspent coins in each PSBT that its signer could still get confirmed.

    Raises `Unavailable` if cheaper, unconfirmed transactions have spent all coins of such a PSBT.
    """
    outbox, ledger = session.outbox, session.ledger
    groups = []
    for job in (unsigned.job for unsigned in outbox.prepared.list(script)):
        status = outbox.get_status(job, ledger)
        is_paid = any(map(ledger.is_live, outbox.find_payment_versions([job.txid])))
        rivals = sorted(filter(None, map(ledger.get_spender, job.coins)))
        if is_paid or status.dead or any(_is_safe_from(session, rival, job) for rival in rivals):
            continue
        coins = [c for c in map(ledger.get_coin, job.coins) if c and c.output.script == script]
        if rivals and not coins and not status.rival_depth:
            noun = hints.format_call_noun(job.what)
            raise Unavailable(
                f"the PSBT of the {noun} {job.txid} cannot be revoked yet: {rivals[0]} has "
                "spent its coin, but is unconfirmed, and the PSBT may pay enough to replace it",
                hint=_GIVE_UP_LATER_HINT,
            )
        groups.append(coins)
    return groups


def _is_safe_from(session: SendContext, rival: Txid, job: Outgoing) -> bool:
    """Whether nodes keep `rival`. A replacement needs both a higher fee and a higher rate.

    Nodes rate a transaction together with its unconfirmed parents, so then only its fee is certain.
    """
    if session.ledger.count_confirmations(rival):
        return True
    sent = session.outbox.get(rival)
    if sent is None:
        return False
    has_the_rate = sent.fee >= _estimate_rate(job) * sent.tx.vsize
    return sent.fee >= job.fee or (
        has_the_rate and not session.ledger.find_unconfirmed_ancestors(sent.tx)
    )


def compute_fee_rate(session: SendContext, script: bytes, coins: Sequence[Coin]) -> int | None:
    """Return the highest sat/vB of the PSBTs that spend these coins; None without one."""
    rates = [_estimate_rate(job) for job in _list_psbts_to_outbid(session, script, coins)]
    return min(max(rates), session.configuration.max_fee_rate) if rates else None


def build_outbidding(
    session: SendContext, coins: Sequence[Coin], build: Callable[[Purse], Assembled], funding: Purse
) -> Assembled:
    """Build a cancellation of `coins`. With an unconfirmed parent, it pays each PSBT's whole fee.

    Its rate is not enough then: see `_is_safe_from`. Raises `Unavailable` if that fee is too high.
    """
    cancellation = build(funding)
    jobs = _list_psbts_to_outbid(session, funding.keep_at, coins)
    fee = max((job.fee for job in jobs), default=0)
    if cancellation.fee >= fee or not session.ledger.find_unconfirmed_ancestors(cancellation.tx):
        return cancellation
    with suppress(InsufficientFunds):
        raised = build(replace(funding, below=fee - funding.rate * cancellation.vsize))
        max_fee = session.configuration.max_fee_rate * 99 // 100 * raised.vsize  # as in `at_rate`
        if fee <= raised.fee <= max_fee and ANY_USUAL.allows(raised.fee, raised.vsize):
            return raised
    raise Unavailable(
        f"a PSBT cannot be revoked yet: its cancellation spends an unconfirmed coin, so it needs a "
        f"fee of {format_amount(fee)}, which is above the wallet's funds or fee limit",
        hint=_GIVE_UP_LATER_HINT,
    )


def _list_psbts_to_outbid(
    session: SendContext, script: bytes, coins: Sequence[Coin]
) -> list[Outgoing]:
    """Cancellations are left out, or each repeat of one would cost more than the last."""
    outpoints = {coin.outpoint for coin in coins}
    jobs = (unsigned.job for unsigned in session.outbox.prepared.list(script))
    return [job for job in jobs if job.what != CANCELLATION and job.coins & outpoints]


def _estimate_rate(job: Outgoing) -> int:
    """Return an upper bound of the sat/vB: the size is that without signatures."""
    return -(-job.fee // job.psbt.tx.vsize)
