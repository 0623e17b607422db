"""Judges whether a wallet had to cancel a dropped payment, without using its coin selection."""

from collections import Counter
from unittest.mock import patch

from grail.payments import steps
from grail.payments.status import DROPPED

MARGIN = 20_000
"""Sats that cover the further inputs and outputs which other coins would need."""


def report_needless_cancellations(errors: list[str]):
    """Within it, `errors` gets each cancellation that the wallet's free coins could have avoided."""
    reserve = steps.reserve_coins

    def check_and_reserve(session, built, intent, *arguments, **options):
        for script in {spend.coin.output.script for spend in built.spends if not spend.guarded}:
            required = set().union(
                *(job.spends for job in session.outbox.find_pending(script, intent))
            )
            needless = _find_needless(session, built, script, required)
            errors.extend(f"{txid} is cancelled although free coins could pay" for txid in needless)
        return reserve(session, built, intent, *arguments, **options)

    return patch.object(steps, "reserve_coins", check_and_reserve)


def _find_needless(session, built, script, required):
    """A retry may spend the `required` coins, because it must conflict with its first attempt."""
    outbox = session.outbox
    dropped = [
        sent for sent in outbox if outbox.get_status(sent.txid, session.ledger).state == DROPPED
    ]
    inputs = [spend.coin for spend in built.spends if spend.coin.output.script == script]
    spent = {coin.outpoint for coin in inputs}
    cancelled = [
        sent.txid for sent in dropped if spent & sent.spends and not spent & sent.spends & required
    ]
    if not cancelled:
        return []

    taken = outbox.locks.read_locked_coins().union(
        *(each.spends for each in dropped + outbox.find_pending(script))
    )
    confirmed = (coin for coin in session.ledger.list_coins(script) if coin.height is not None)
    free = [coin for coin in confirmed if coin.outpoint not in taken and len(coin.charms) <= 1]
    left = Counter(sats=-MARGIN)
    for coin in free:
        left.update(coin.charms or {"sats": coin.sats})
    for coin in inputs:
        left.subtract({**coin.charms, "sats": coin.sats})
    charms = dict(enumerate(built.spell.outs)) if built.spell else {}
    for index, output in enumerate(built.tx.outputs):
        if output.script == script:
            left.update({**charms.get(index, {}), "sats": output.sats})
    return cancelled if min(left.values()) >= 0 else []
