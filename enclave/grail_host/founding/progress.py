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
class Missing:
    """The next thing that is needed (`what`), and the owners from whom it is needed.

    `stuck` says that waiting will not help. `hint` then says what to do.
    """

    what: str
    owners: tuple[str, ...]
    hint: str = ""
    stuck: bool = False

    def __str__(self) -> str:
        return f"{self.what}: {', '.join(self.owners)}"


class StatementInvalid(Incorrect):
    """The statements of these `owners` have a wrong message."""

    def __init__(self, owners: Sequence[str], message: str, *, hint: str = "") -> None:
        self.owners = tuple(owners)
        hint = hint or "ask them to start afresh, or go on with other operators in their place"
        super().__init__(f"{', '.join(owners)}: {message}", hint=hint)


class StartAfresh(Unavailable):
    """Nothing can go on until these `owners` start their enclaves with empty stores."""

    def __init__(self, owners: Sequence[str], message: str, *, hint: str = "") -> None:
        self.owners = tuple(owners)
        super().__init__(f"{message}: {', '.join(owners)}", hint=hint)


def owners_of(statements: Iterable[Statement]) -> tuple[str, ...]:
    """Return the owners of these statements, sorted."""
    return tuple(sorted({each.seat.owner for each in statements}))


def for_key(own: Statement, key: XOnlyKey) -> Statement:
    """Return the statement of the enclave that has this key now. A new key has said nothing."""
    seat = own.seat
    return own if seat.key == key else Statement(Seat(key, seat.owner, seat.account, seat.zone))


def without_link(statements: Iterable[Statement], known: Iterable[Seat]) -> Missing | None:
    """Return the links that these operators lack, or None if they lack none."""
    names = {seat.key: seat.owner for seat in known}
    pairs = {
        tuple(sorted((each.seat.owner, names[key])))
        for each in statements
        for key in each.unlinked
        if key in names
    }
    if not pairs:
        return None
    shown = "; ".join(" and ".join(pair) for pair in sorted(pairs)[:3])
    more = f"; and {len(pairs) - 3} more" if len(pairs) > 3 else ""
    owners = tuple(sorted({owner for pair in pairs for owner in pair}))
    hint = "check that their hosts reach each other, and that they run an accepted build"
    return Missing(f"attested links are missing ({shown}{more})", owners, hint)


async def ask(enclave: EnclaveClient, kind: str, body: Any = None) -> Any:
    """Send the enclave one frame, and return its answer. Raises `Refused` or `Unavailable`."""
    return (await enclave.ask(Frame(kind, body))).unwrap()


async def sights(enclave: EnclaveClient) -> dict[XOnlyKey, bool]:
    """Return the members and the expected keys, and whether the enclave has a link to each.

    An enclave forgets the expected keys when it restarts. So an operator without a seat expects
    its own key too, and knows of a restart when this key is missing here.
    """
    shown = RosterShown.from_fields(await ask(enclave, ROSTER_VIEW))
    return {sight.key: sight.attested is not None for sight in shown.sights}


async def unlinked(
    enclave: EnclaveClient, own: XOnlyKey, keys: Collection[XOnlyKey], seen: dict[XOnlyKey, bool]
) -> tuple[XOnlyKey, ...]:
    """Let these keys link with the enclave, and return those without a link.

    `seen` is the result of `sights()`.
    """
    if not seen.keys() >= set(keys):
        await ask(enclave, ROSTER_EXPECT, [bytes(key) for key in keys])
        seen = await sights(enclave)
    return tuple(key for key in keys if key != own and not seen.get(key))
