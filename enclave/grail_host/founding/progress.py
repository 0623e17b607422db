"""What a founding or a change of the roster still lacks, and from which operators."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from grail.errors import Incorrect, Unavailable
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.frames import ROSTER_EXPECT, ROSTER_VIEW, Frame
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import Seat
from grail.types import XOnlyKey
from grail_host.runtime.enclave_client import EnclaveClient


@dataclass(frozen=True, slots=True)
class FoundingBlocker:
    """Why the next step must wait (`reason`), and the owners for whom it waits.

    `is_stuck` says that waiting will not help. `hint` then says what to do.
    """

    reason: str
    owners: tuple[str, ...]
    hint: str = ""
    is_stuck: bool = False

    def __str__(self) -> str:
        return f"{self.reason}: {', '.join(self.owners)}"


class StatementInvalid(Incorrect):
    """The statements of these `owners` have a wrong message."""

    def __init__(self, owners: Sequence[str], message: str, *, hint: str = "") -> None:
        self.owners = tuple(owners)
        hint = hint or "ask them to start afresh, or replace them with other operators"
        super().__init__(f"{', '.join(owners)}: {message}", hint=hint)


class StartAfresh(Unavailable):
    """Nothing can go on until these `owners` start their enclaves with empty stores."""

    def __init__(self, owners: Sequence[str], message: str, *, hint: str = "") -> None:
        self.owners = tuple(owners)
        super().__init__(f"{message}: {', '.join(owners)}", hint=hint)


def list_owners(statements: Iterable[Statement]) -> tuple[str, ...]:
    """Return the owners of these statements, sorted."""
    return tuple(sorted({statement.seat.owner for statement in statements}))


def reset_if_key_changed(statement: Statement, key: XOnlyKey) -> Statement:
    """Return the statement if it is for this enclave key, or else an empty one for that key."""
    seat = statement.seat
    return (
        statement if seat.key == key else Statement(Seat(key, seat.owner, seat.account, seat.zone))
    )


def find_missing_links(
    statements: Iterable[Statement], seats: Iterable[Seat]
) -> FoundingBlocker | None:
    """Return the links that these operators lack, or None if they lack none."""
    names = {seat.key: seat.owner for seat in seats}
    pairs = {
        tuple(sorted((statement.seat.owner, names[key])))
        for statement in statements
        for key in statement.unlinked
        if key in names
    }
    if not pairs:
        return None
    pairs_text = "; ".join(" and ".join(pair) for pair in sorted(pairs)[:3])
    suffix = f"; and {len(pairs) - 3} more" if len(pairs) > 3 else ""
    owners = tuple(sorted({owner for pair in pairs for owner in pair}))
    hint = "check that their hosts reach each other, and that they run an accepted build"
    return FoundingBlocker(f"attested links are missing ({pairs_text}{suffix})", owners, hint)


async def call_enclave(enclave: EnclaveClient, kind: str, body: Any = None) -> Any:
    """Send the enclave one frame, and return its answer. Raises `Refused` or `Unavailable`."""
    return (await enclave.ask(Frame(kind, body))).unwrap()


async def fetch_link_status(enclave: EnclaveClient) -> dict[XOnlyKey, bool]:
    """Return the members and the expected keys, and whether the enclave has a link to each.

    An enclave forgets the expected keys when it restarts. So an operator without a seat expects
    its own key too, and knows of a restart when this key is missing here.
    """
    view = RosterShown.from_fields(await call_enclave(enclave, ROSTER_VIEW))
    return {sight.key: sight.attested is not None for sight in view.sights}


async def request_links(
    enclave: EnclaveClient,
    own_key: XOnlyKey,
    keys: Collection[XOnlyKey],
    link_status: dict[XOnlyKey, bool],
) -> tuple[XOnlyKey, ...]:
    """Let these keys link with the enclave, and return those without a link.

    `link_status` is the result of `fetch_link_status()`.
    """
    if not link_status.keys() >= set(keys):
        await call_enclave(enclave, ROSTER_EXPECT, [bytes(key) for key in keys])
        link_status = await fetch_link_status(enclave)
    return tuple(key for key in keys if key != own_key and not link_status.get(key))
