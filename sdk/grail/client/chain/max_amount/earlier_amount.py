"""Finds the number that "max" stood for in the earlier attempts of a call."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from grail.bitcoin.tx import Tx
from grail.payments.block_state import get_output_charms
from grail.payments.operation import get_idempotency_key
from grail.payments.recovery import list_retryable
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.payments.status import find_output
from grail.protocol.charms import spell
from grail.protocol.charms.app import NFT, App, units
from grail.types import OutPoint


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
        own_inputs = [at for at in job.spends if _is_own_token_coin(session, at, script, token)]
        # Without a key, the user has ended that call by spending its tokens, and this one is new.
        if once is None and not all(map(ledger.get_coin, own_inputs)):
            continue
        if given := _count_given_units(session, job.psbt.tx, own_inputs, script, token):
            amounts.append(given)
    return min(amounts, default=None)


def _is_own_token_coin(session: Session, at: OutPoint, script: bytes, token: App) -> bool:
    output = find_output(at, session.ledger)
    return (
        output is not None and output.script == script and token in get_output_charms(session, at)
    )


def _count_given_units(
    session: Session, tx: Tx, own_inputs: Sequence[OutPoint], script: bytes, token: App
) -> int:
    """Return the units that a transaction takes from the wallet, not counting what it buys back."""
    if (tx_spell := spell.readable(tx)) is None:
        return 0
    spent = sum(units(get_output_charms(session, at), token) for at in own_inputs)
    outputs = zip(tx.outputs, tx_spell.outs, strict=False)
    change = sum(units(charms, token) for output, charms in outputs if output.script == script)
    # A circular swap pays its proceeds like change, so only its first pool shows what it has sold.
    gains = Counter[frozenset[App]]()
    for created in tx_spell.outs:
        gains[_get_nfts(created)] += units(created, token)
    for txin in tx.inputs:
        charms = get_output_charms(session, txin.outpoint)
        gains[_get_nfts(charms)] -= units(charms, token)
    largest_gain = max((gain for nfts, gain in gains.items() if nfts), default=0)
    return max(spent - change, largest_gain, 0)


def _get_nfts(charms: Mapping[App, Any]) -> frozenset[App]:
    """Return what identifies an app's coin before and after a call."""
    return frozenset(app for app in charms if app.tag == NFT)
