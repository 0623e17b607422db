"""Finds the coins and the fee rate by which a cancellation revokes a watch-only wallet's PSBTs.

Until a block has a rival, a signer can broadcast a PSBT that pays more, and so replace the rival.
"""

from __future__ import annotations

from collections.abc import Sequence

from grail.errors import Unavailable
from grail.payments import hints
from grail.payments.records import Outgoing
from grail.payments.send_context import SendContext
from grail.types import Txid
from grail.wallet.coins import Coin


def list_coins_to_revoke(session: SendContext, script: bytes) -> list[list[Coin]]:
    """Return the wallet's unspent coins in each PSBT that its signer could still get confirmed.

    Raises `Unavailable` if cheaper, unconfirmed transactions have spent all coins of such a PSBT.
    """
    outbox, ledger = session.outbox, session.ledger
    groups = []
    for job in (unsigned.job for unsigned in outbox.prepared.list(script)):
        status = outbox.status(job, ledger)
        is_paid = any(map(ledger.is_live, outbox.find_payment_versions([job.txid])))
        rivals = sorted(filter(None, map(ledger.spender, job.coins)))
        if is_paid or status.dead or any(_is_safe_from(session, rival, job) for rival in rivals):
            continue
        coins = [c for c in map(ledger.coin, job.coins) if c and c.output.script == script]
        if rivals and not coins and not status.rival_depth:
            raise Unavailable(
                f"the PSBT of the {job.what} {job.txid} cannot be revoked yet: {rivals[0]} has "
                "spent its coin, but is unconfirmed, and the PSBT may pay enough to replace it",
                hint=f"nothing was revoked: {hints.WAIT_FOR_BLOCK_HINT}. Then give up again",
            )
        groups.append(coins)
    return groups


def _is_safe_from(session: SendContext, rival: Txid, job: Outgoing) -> bool:
    """Whether nodes keep `rival`. A replacement needs both a higher fee and a higher rate."""
    if session.ledger.confirmations(rival):
        return True
    sent = session.outbox.get(rival)
    return sent is not None and sent.fee >= min(job.fee, _estimate_rate(job) * sent.tx.vsize)


def compute_fee_rate(session: SendContext, script: bytes, coins: Sequence[Coin]) -> int | None:
    """Return the sat/vB at which no PSBT replaces a cancellation of these coins; None without one.

    Cancellations are left out, or each repeat of one would cost more than the last.
    """
    outpoints = {coin.outpoint for coin in coins}
    jobs = (unsigned.job for unsigned in session.outbox.prepared.list(script))
    rates = [
        _estimate_rate(j) for j in jobs if j.what != hints.CANCELLATION and j.coins & outpoints
    ]
    return min(max(rates), session.configuration.max_fee_rate) if rates else None


def _estimate_rate(job: Outgoing) -> int:
    """Return an upper bound of the sat/vB: the size is that without signatures."""
    return -(-job.fee // job.psbt.tx.vsize)
