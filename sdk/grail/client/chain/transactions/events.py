"""Gives `events` to receipts without a plan: of `submit`, `retry`, `earlier`, `net.receipts`."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from grail.calls.sync_calls import read_only
from grail.client.chain.apps.callees import describe_call_in_stage
from grail.client.chain.apps.past_calls import find_callers
from grail.client.chain.apps.related_apps import load_description
from grail.client.chain.tracing.from_chain import list_actions_in_stage
from grail.client.maps.views import Event
from grail.errors import GrailError, Unavailable
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage
from grail.wallet.tx_stages import list_stages


@read_only
async def attach_events(session: Session, receipts: Iterable[Receipt]) -> None:
    """Read the events of the sender's own calls from each receipt's transaction.

    The calls have paid, so this must not fail: a receipt with unknown events lacks the attribute.
    """
    for receipt in receipts:
        with suppress(GrailError):
            tx = await session.fetch_transaction(receipt.txid)
            stages = list_stages(session.ledger, tx)
            events = tuple(event for stage in stages for event in _read_events(session, stage))
            vars(receipt)["events"] = events  # as a field, frames would have it


def _read_events(session: Session, stage: TxStage) -> tuple[Event, ...]:
    for contract in stage.actions:
        if session.ledger.bundles.get(contract.vk) is None:
            raise Unavailable(f"this machine does not have the description of {contract}")
    emitters = [app for app, _ in list_actions_in_stage(session, stage) if _may_emit(session, app)]
    # A spell sorts its proofs by app id. Its outputs are in the order of the steps.
    charms = [charm for output in stage.spell.outs for charm in output]
    emitters.sort(key=lambda app: charms.index(app.nft))
    callees = find_callers(session, stage) if emitters else ()
    calls = (describe_call_in_stage(session, app, stage) for app in emitters if app not in callees)
    return tuple(event for call in calls for event in call.events)


def _may_emit(session: Session, contract: Contract) -> bool:
    description = load_description(session, contract)
    return description is None or bool(description.journal and description.journal.events)
