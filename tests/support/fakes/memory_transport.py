"""Operators in this process, and what goes wrong on the way to them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

import anyio

from grail.errors import Unavailable
from grail.protocol.requests.frames import Frame, Reply


@dataclass(slots=True)
class Fault:
    """What goes wrong on the way to one operator.

    `delay` is in seconds; `tamper` gets the reply's bytes and gives others; `duplicate` delivers
    the frame twice.
    """

    dead: bool = False
    delay: float = 0
    duplicate: bool = False
    tamper: Callable[[Frame, bytes], bytes] | None = None


@dataclass
class MemoryTransport:
    """The operators in this process: each is a function from frame bytes to reply bytes.

    Everything crosses as bytes, as it would on a wire; `faults` says what goes wrong, by operator.
    """

    peers: Sequence[Callable[[bytes], Awaitable[bytes]]]
    faults: dict[int, Fault] = field(default_factory=dict)

    async def ask(self, operator: int, frame: Frame) -> Reply:
        """Hand the frame over, with this operator's fault. Raises as `Transport.ask`."""
        fault = self.faults.get(operator) or Fault()
        if fault.dead:
            raise Unavailable(f"operator {operator}: connection refused")
        await anyio.sleep(fault.delay)
        raw = await self.peers[operator](frame.raw)
        if fault.duplicate:
            raw = await self.peers[operator](frame.raw)
        if fault.tamper is not None:
            raw = fault.tamper(frame, raw)
        return Reply.parse(raw, frame.kind)
