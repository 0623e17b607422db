"""Converts an enclave's voting state to named values for a key-value store, and back.

    "o" || outpoint    [promised round, promised family, family voted for in round 0, locked family]
    "l" || family      [txid, [outpoint of an input..], [vote..], signing request]
    "f"                the same four fields as "o": the highest promise on any deleted outpoint

A family is all versions of a transaction that differ only in the change output's amount. A value is
written again whenever it changes. The caller encrypts the values. docs/internals/protocol.md,
section 10, explains the voting state.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated

from grail.codec import MAX_BYTES, decode, encode
from grail.errors import DecodeError
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.memory import NO_BALLOT, Memory, OutpointState
from grail.protocol.rounds.messages import MAX_MESSAGE, MAX_OPERATORS, Family, Round, Scope, Votes
from grail.types import OutPoint, Txid
from grail.wire import Max, Serializable

OUTPOINT, LOCK, FORGOTTEN = b"o", b"l", b"f"

MAX_INPUTS = 10_000
"""Maximum number of inputs of a transaction. Real transactions have far fewer."""

MAX_VALUE = MAX_BYTES + MAX_OPERATORS * MAX_MESSAGE
"""Maximum number of bytes of a value: a signing request, with the votes of a decision."""


@dataclass(frozen=True, slots=True)
class _Place(Serializable):
    round: Round
    promised: Family
    voted: Family | None
    lock: Family | None


@dataclass(frozen=True, slots=True)
class _Lock(Serializable):
    txid: Txid
    inputs: Annotated[tuple[OutPoint, ...], Max(MAX_INPUTS)]
    votes: Votes
    body: bytes


def taken(memory: Memory) -> dict[bytes, bytes | None]:
    """Return the values that changed since the last call, by name. None means deleted."""
    values: dict[bytes, bytes | None] = {}
    for outpoint in memory.changed:
        state = memory.outpoints.get(outpoint)
        values[OUTPOINT + outpoint.serialize()] = None if state is None else _encode_state(state)
    for name in memory.relocked:
        lock = memory.locks.get(name)
        values[LOCK + name] = None if lock is None else _encode_lock(lock, memory.known[name])
    if values and memory.forgotten != NO_BALLOT:
        values[FORGOTTEN] = _encode_state(OutpointState(memory.forgotten))
    memory.changed.clear()
    memory.relocked.clear()
    return values


def restored(values: Iterable[tuple[bytes, bytes]], scopes: Sequence[Scope]) -> Memory:
    """Rebuild the voting state from stored values. Raises `DecodeError`."""
    memory = Memory()
    for name, value in values:
        body = decode(value, max_bytes=MAX_VALUE)
        if name[:1] == OUTPOINT:
            stored = _Place.from_fields(body)
            state = OutpointState((stored.round, stored.promised), stored.voted, stored.lock)
            memory.outpoints[OutPoint.parse(name[1:])] = state
        elif name == FORGOTTEN:
            stored = _Place.from_fields(body)
            memory.forgotten = stored.round, stored.promised
        elif name[:1] == LOCK:
            _restore_lock(memory, Family(name[1:]), body, scopes)
        else:
            raise DecodeError("voting state: a stored value is of an unknown kind")
    if any(p.lock is not None and p.lock not in memory.locks for p in memory.outpoints.values()):
        raise DecodeError("voting state: a locked decision is missing")
    return memory


def _encode_state(state: OutpointState) -> bytes:
    return encode(_Place(*state.promised, state.voted, state.lock).fields())


def _encode_lock(lock: Decision, proposal: Proposal) -> bytes:
    return encode(_Lock(proposal.txid, proposal.inputs, lock.votes, proposal.body).fields())


def _restore_lock(memory: Memory, name: Family, body: object, scopes: Sequence[Scope]) -> None:
    stored = _Lock.from_fields(body)
    epochs = {scope.roster: scope.epoch for scope in scopes}
    if not stored.votes or stored.votes[0].head.roster not in epochs:
        raise DecodeError("voting state: a stored decision is of an unknown roster")
    first = stored.votes[0]
    epoch = epochs[first.head.roster]
    memory.locks[name] = Decision(epoch, first.round, name, first.outpoints, stored.votes)
    memory.known[name] = Proposal(name, first.outpoints, stored.txid, stored.body, stored.inputs)
