"""Lets an enclave with changed code dial an operator, on any kind of test network."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from grail.errors import Incorrect, Refused
from grail.protocol.requests.frames import LINK_ANSWER, LINK_DIAL, Frame
from grail.protocol.requests.link_frames import Sealed, carry_frame, read_messages
from grail.quorum.transport import Transport

CHANGED = "app/grail_enclave/group/signer.py"
"""The file that is changed by default."""

ADDED_LINE = b"# an impostor\n"


@dataclass(frozen=True, slots=True)
class TurnedAway:
    """An operator's rejection of an impostor.

    `changed` is the changed file, and `pcr0` measures the impostor's image.
    """

    operator: str
    changed: str
    pcr0: bytes
    rule: str
    message: str

    def as_dict(self) -> dict[str, Any]:
        """Return the fields as values for JSON."""
        return {
            "operator": self.operator,
            "changed": self.changed,
            "pcr0": self.pcr0.hex(),
            "rule": self.rule,
            "message": self.message,
        }

    def __str__(self) -> str:
        return (
            f"rejected by {self.operator}: {self.rule}: {self.message}\n  a line was added to "
            f"{self.changed}, so PCR0 is {self.pcr0.hex()[:24]}..."
        )


async def dial_as_impostor(
    enclaves: Transport, operator: str, changed: str, pcr0: bytes
) -> TurnedAway:
    """Let the first enclave dial the second, and return the rejection. Raises `Incorrect`."""
    try:
        await _link_enclaves(enclaves)
    except Refused as exc:
        return TurnedAway(operator, changed, pcr0, exc.rule, exc.detail)
    raise Incorrect(
        f"an impostor was accepted by {operator}",
        hint="report this as a bug: an operator must reject a modified image",
    )


async def _link_enclaves(sockets: Transport) -> None:
    """Link the first enclave with the second one. Raises `Refused` if one of them refuses."""
    dial = Sealed.from_fields((await sockets.ask(0, Frame(LINK_DIAL))).unwrap())
    first_frame = Frame(LINK_ANSWER, dial.messages[0])
    answer = Sealed.from_fields((await sockets.ask(1, first_frame)).unwrap())
    to_dialer = list(answer.messages)
    while to_dialer:
        to_responder: list[bytes] = []
        for message in to_dialer:
            reply = await sockets.ask(0, carry_frame(dial.number, message))
            to_responder += read_messages(reply.unwrap())
        to_dialer = []
        for message in to_responder:
            reply = await sockets.ask(1, carry_frame(answer.number, message))
            to_dialer += read_messages(reply.unwrap())
