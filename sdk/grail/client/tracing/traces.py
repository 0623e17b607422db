"""Finds the calls behind a receipt, a preview or a refusal, and makes their traces."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from grail.client.app_reader import AppReader
from grail.client.tracing.callees import flattened, with_callees
from grail.client.tracing.from_chain import calls_in
from grail.contract.debug.recorded import Recorded
from grail.contract.debug.trace import CallTrace, Trace, Tracer, no_call, refused_call
from grail.errors import InvalidInput, Unsatisfied
from grail.payments.receipt import txid_of
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.types import Txid

FROM_CHAIN = "read from the chain, which has no arguments and no lines"


def is_unsent(which: object) -> bool:
    """Return whether this is a refusal or a preview, which have no transaction."""
    return isinstance(which, Unsatisfied) or bool(_previewed(which))


def _previewed(which: Any) -> list[Recorded]:
    steps = getattr(which, "steps", None) or [which]
    calls = (getattr(each, "call", None) for each in steps)
    return [each for each in calls if isinstance(each, Recorded)]


async def trace_of(session: Session, which: Any = None) -> Trace:
    """See `Connection.trace`."""
    if isinstance(which, Unsatisfied):
        return Trace(calls=[*_traced(session, refused_call(which), refusal=str(which))])
    if calls := _previewed(which):
        return Trace(calls=[each for call in calls for each in _traced(session, call)])
    if which is None and not session.receipts:
        raise InvalidInput("this connection has sent nothing", hint="give a receipt or a txid")
    txid = session.receipts[-1].txid if which is None else txid_of(which)
    if not (traces := await traces_in(session, txid)):
        raise no_call(f"transaction {txid}")
    return Trace(calls=traces)


async def traces_in(session: Session, txid: Txid) -> Sequence[CallTrace]:
    """Return a trace for each app's action in a transaction."""
    if calls := session.recorded.get(txid):
        return [each for call in calls for each in _traced(session, call)]
    calls = with_callees(session, txid, await calls_in(session, txid))
    return [each for call in calls for each in _traced(session, call, lacks=FROM_CHAIN)]


def _traced(
    session: Session, call: Recorded, refusal: str = "", lacks: str = ""
) -> Iterator[CallTrace]:
    """Yield the trace of a user's call, and then those of the apps that it called."""
    own, *called = flattened(call)
    yield _tracer(session, own).trace(own, refusal, lacks)
    yield from (_tracer(session, each).called(each, own, lacks) for each in called)


def _tracer(session: Session, call: Recorded) -> Tracer:
    if call.description is None or not isinstance(call.app, Contract):
        raise InvalidInput("got a call of a simulation", hint="give it to sim.trace()")
    app = AppReader(session, call.description, call.app)
    return Tracer(call.description, app.name, app.name_of)
