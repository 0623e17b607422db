"""Finds the calls behind a receipt, a preview or a rejection, and makes their traces."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from grail.calls.tracebacks import find_rejection
from grail.client.chain.app_reader import AppReader
from grail.client.chain.tracing.callees import attach_callees, flatten_call_tree
from grail.client.chain.tracing.from_chain import read_calls_in_stage
from grail.contract.compiled.adapters import looks_like_adapter
from grail.contract.execution.debug.recorded import Recorded
from grail.contract.execution.debug.trace import (
    CallTrace,
    CallTraceBuilder,
    Trace,
    get_rejected_call,
    make_no_trace_error,
)
from grail.display.amounts import Denomination
from grail.errors import InvalidInput
from grail.payments.receipt import resolve_txid
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.types import Txid
from grail.wallet.amount_formatter import AmountFormatter, collect_token_numbers
from grail.wallet.named_values import TokenName
from grail.wallet.tx_stages import list_accepted_stages

FROM_CHAIN_NOTE = "read from the chain, which has no arguments and no lines"


def is_unsent(subject: object) -> bool:
    """Return whether this is a rejection or a preview, which have no transaction."""
    return bool(find_rejection(subject) or _list_previewed_calls(subject))


def _list_previewed_calls(subject: Any) -> list[Recorded]:
    steps = getattr(subject, "steps", None) or [subject]
    calls = (getattr(step, "call", None) for step in steps)
    return [call for call in calls if isinstance(call, Recorded)]


async def build_trace(session: Session, subject: Any = None) -> Trace:
    """Trace a receipt, a txid, a preview or a rejection; by default, the session's last receipt.

    See `Connection.trace`.
    """
    if rejection := find_rejection(subject):
        call = get_rejected_call(rejection)
        return Trace(calls=[*_iter_call_traces(session, call, rejection=str(rejection))])
    if calls := _list_previewed_calls(subject):
        return Trace(calls=[trace for call in calls for trace in _iter_call_traces(session, call)])
    if subject is None and not session.receipts:
        raise InvalidInput("this connection has sent nothing", hint="pass a receipt or a txid")
    txid = session.receipts[-1].txid if subject is None else resolve_txid(subject)
    if not (traces := await trace_transaction(session, txid)):
        raise make_no_trace_error(f"transaction {txid}")
    return Trace(calls=traces)


async def trace_transaction(session: Session, txid: Txid) -> Sequence[CallTrace]:
    """Return a trace for each app's action in a transaction."""
    if calls := session.recorded.get(txid):
        return [trace for call in calls for trace in _iter_call_traces(session, call)]
    await session.refresh()
    tx = session.ledger.get_seen_tx(txid)
    calls = []
    for stage in list_accepted_stages(session.ledger, tx) if tx else ():
        calls += attach_callees(session, stage, await read_calls_in_stage(session, stage))
    return [
        trace
        for call in calls
        for trace in _iter_call_traces(session, call, missing_note=FROM_CHAIN_NOTE)
    ]


def _iter_call_traces(
    session: Session, call: Recorded, rejection: str = "", missing_note: str = ""
) -> Iterator[CallTrace]:
    """Yield the trace of a user's call, and then those of the apps that it called."""
    root, *callees = flatten_call_tree(call)
    yield _make_tracer(session, root).build_trace(root, rejection, missing_note)
    yield from (
        _make_tracer(session, callee).called(callee, root, missing_note)
        for callee in callees
        if not (callee.description and looks_like_adapter(callee.description))
    )


def _make_tracer(session: Session, call: Recorded) -> CallTraceBuilder:
    if call.description is None or not isinstance(call.app, Contract):
        raise InvalidInput("this call was made in a simulation", hint="pass it to sim.trace()")
    app = AppReader(session, call.description, call.app)

    def find_denomination(number: int) -> Denomination | None:
        token = session.ledger.find_token(number)
        return None if token is None else session.labels.get_denomination(token)

    def name_token(number: int) -> TokenName | None:
        token = session.ledger.find_token(number)
        return None if token is None else TokenName(session.labels.format_token(token), token)

    effects = call.effects
    main_utxo = effects.main_utxo_after if effects and effects.after else call.main_utxo
    fields = main_utxo[1] if main_utxo else ()
    numbers = collect_token_numbers(call.description.main_utxo, fields, call.app.token.fe)
    formatter = AmountFormatter.from_state(
        app.reader.amounts.get_declarations(), numbers, name_token, session.labels.denominations
    )
    find_token = partial(formatter.find_stored_token, name_token)
    return CallTraceBuilder(call.description, app.name, app.name_of, find_denomination, find_token)
