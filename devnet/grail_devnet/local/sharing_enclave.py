"""A local enclave. To save time, it accepts headers and histories that another one has checked.

In a real network, each operator checks everything on its own machine.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass
from typing import Self

from grail.bitcoin.spv import Checked
from grail.protocol.charms.roster_record import Record
from grail.protocol.requests.evidence import HistoryPart
from grail.protocol.requests.frames import HEADERS, HISTORY, Frame, Reply, Request
from grail.protocol.rounds.memory import Memory
from grail.protocol.rounds.messages import Message
from grail.runtime.copying import copied
from grail.runtime.lru import Bounded
from grail.types import BlockHash, Txid
from grail_enclave.enclave import Enclave
from grail_enclave.rules.rule import RequestRule
from grail_enclave.state.caches import Verdict

KEPT = 128
"""Maximum number of frames (messages to an enclave) whose headers are kept. That is enough for the
most blocks that one `travel()` can mine."""

_NO_HEADERS = Frame(HEADERS, []).raw
_SHOWING = _NO_HEADERS[:-1]
"""The first bytes of every frame with headers."""

_AUDITING = Frame(HISTORY, []).raw[:-1]
"""The first bytes of every frame with a part of a history."""

KEPT_PARTS = 2_048
"""Maximum number of parts whose verdicts are kept. That is twice the queue of a host's auditor."""


class ShownHeaders(Bounded[tuple[BlockHash, bytes], Checked]):
    """Checked headers, by the enclave's previous tip and the bytes of the frame."""

    def __init__(self) -> None:
        super().__init__(KEPT)


@dataclass(frozen=True, slots=True)
class _Audited:
    """A part's transactions with their blocks, verdicts and sizes, and the rosters of the check."""

    record: Record
    verdicts: tuple[tuple[Txid, BlockHash, Verdict, int], ...]
    reply: Reply


class AuditedParts(Bounded[bytes, _Audited]):
    """Parts of histories that passed a full check without an alarm, by the hash of the frame."""

    def __init__(self) -> None:
        super().__init__(KEPT_PARTS)


class SharingEnclave(Enclave):
    """An enclave that shares its rules, headers and audited histories with the other enclaves."""

    audited: AuditedParts
    """The histories that the network's enclaves have checked. All enclaves share this object."""

    shown: ShownHeaders
    """The headers that the network's enclaves have checked. All enclaves share this object."""

    lies = False
    """Whether this enclave votes for every transaction, even if two spend the same coin."""

    def copy(self, *shared: object) -> Self:
        """Do the same as `Enclave.copy()`. The copy uses the same `shown` and `audited`."""
        return super().copy(self.shown, self.audited, *shared)

    def share(self, rules: tuple[RequestRule, ...], *, lies: bool = False) -> None:
        """Check requests by these rules. Enclaves with the same rules share cached results."""
        self._rules, self.lies = rules, lies

    def _vote(self, raw: Request) -> Message:
        """Do the same as `Enclave._vote()`, but a lying operator forgets its votes and locks."""
        if not self.lies:
            return super()._vote(raw)
        admitted = self._admitted_or_begun(raw)
        forgetful = copied(admitted.acceptor, memory=Memory())
        return self._reply_unless_blocked(admitted, forgetful.vote(admitted.proposal, self._best()))

    def reply(self, raw: bytes) -> Reply:
        """Do the same as `Enclave.reply()`, but reuse what another enclave has checked.

        An attested enclave checks all headers itself, because it compares their times with its
        clock.
        """
        if raw.startswith(_AUDITING) and self._audit.alarm is None:
            return self._audit_once(raw)
        if self._peers is not None or not raw.startswith(_SHOWING):
            return super().reply(raw)
        tip = self._headers.tip.hash
        frame = tip, raw
        if (known := self.shown.get(frame)) is not None:
            self._headers.add(known)
            return super().reply(_NO_HEADERS)
        reply = super().reply(raw)
        if checked := self._headers.above(tip):
            self.shown.put(frame, checked)
        return reply

    def _audit_once(self, raw: bytes) -> Reply:
        """Check a part of a history, unless an enclave with the same rosters and blocks has.

        Refusals and alarms are never shared: each enclave finds them itself.
        """
        name, record = hashlib.sha256(raw).digest(), self._members.record
        known, height_of = self.audited.get(name), self._headers.height_of
        if known is not None and known.record == record and self._agrees(known):
            for each in known.verdicts:
                self._verdicts.keep(*each)
            return known.reply
        reply = super().reply(raw)
        if reply.refusal is not None or self._audit.alarm is not None:
            return reply
        verdicts = []
        for item in HistoryPart.from_fields(Frame.parse(raw).body).evidence:
            if item.inclusion is not None:
                if (verdict := self._verdicts.known(item.tx.txid, height_of)) is None:
                    return reply
                verdicts.append((item.tx.txid, item.inclusion.block, verdict, len(item.raw)))
        self.audited.put(name, _Audited(record, tuple(verdicts), reply))
        return reply

    def _agrees(self, audited: _Audited) -> bool:
        """Whether this enclave has these blocks, and has taken no other verdict on trust."""
        height_of = self._headers.height_of
        return all(
            height_of(block) is not None
            and (self._verdicts.known(txid, height_of) or verdict).charms == verdict.charms
            for txid, block, verdict, _ in audited.verdicts
        )
