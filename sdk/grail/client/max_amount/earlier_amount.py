"""Finds the number that "max" stood for in the earlier attempts of a call."""

from __future__ import annotations

from grail.payments.block_state import charms_at
from grail.payments.operation import get_idempotency_key
from grail.payments.recovery import list_retryable
from grail.payments.send import Payer
from grail.protocol.charms import spell
from grail.protocol.charms.app import App, units


def find_earlier_amount(
    wallet: Payer, token: App, intent: bytes, *, with_psbts: bool
) -> int | None:
    """Return the fewest units that a stored attempt of this call gives, or None without one.

    With `with_psbts`, a PSBT that was never submitted counts as an attempt too.
    """
    session = wallet.session
    ledger = session.ledger
    script = wallet.account.script
    once = get_idempotency_key(intent)
    jobs = [job for job in list_retryable(session, script, once) if job.made_by(script, intent)]
    if with_psbts:
        jobs += (unsigned.job for unsigned in session.outbox.prepared.list(script, intent))
    amounts = []
    for job in jobs:
        tx = job.psbt.tx
        inputs = [outpoint for outpoint in job.coins if token in charms_at(session, outpoint)]
        # Without a key, the user has ended that call by spending its tokens, and this one is new.
        if once is None and not all(map(ledger.coin, inputs)):
            continue
        if (tx_spell := spell.readable(tx)) is None:
            continue
        spent = sum(units(charms_at(session, outpoint), token) for outpoint in inputs)
        outputs = zip(tx.outputs, tx_spell.outs, strict=False)
        change = sum(units(charms, token) for output, charms in outputs if output.script == script)
        if spent > change:
            amounts.append(spent - change)
    return min(amounts, default=None)
