"""Gives `events` to the receipts of `submit`, `retry` and `earlier`, which have planned no call."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from grail.client.apps.callees import describe_call_in_tx
from grail.client.apps.past_calls import find_callers
from grail.client.apps.related_apps import load_description
from grail.client.maps.views import Event
from grail.client.tracing.from_chain import list_actions_in_tx
from grail.errors import GrailError
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import Contract


async def attach_events(session: Session, receipts: Iterable[Receipt]) -> None:
    """Read the events of the sender's own calls from each receipt's transaction.

    The calls have paid, so this must not fail: a receipt with unknown events lacks the attribute.
    """
    for receipt in receipts:
        with suppress(GrailError):
            tx = await session.known(receipt.txid)
            tx_spell = spell.readable(tx)
            actions = list_actions_in_tx(session, tx)
            if tx_spell is None or not actions:
                continue
            callees = find_callers(session, tx, tx_spell)
            events: list[Event] = []
            for contract, _ in actions:
                if contract not in callees and _may_emit(session, contract):
                    events += describe_call_in_tx(session, contract, tx).events
            vars(receipt)["events"] = tuple(events)  # as a field, frames would have it


def _may_emit(session: Session, contract: Contract) -> bool:
    description = load_description(session, contract)
    return description is None or bool(description.journal and description.journal.events)
