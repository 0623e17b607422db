"""What an execution path does with other apps, as data for wallets, and its bytes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.maps.journal_bytes import MAX_TERMS, write_accesses
from grail.contract.maps.witness import MAX_ACCESSES, Access
from grail.errors import DecodeError

Terms = tuple[tuple[int, int], ...]

MAX_USES = 64
"""Maximum number of calls and reads on one execution path, at all depths."""


@dataclass(frozen=True, slots=True)
class Use:
    """A call or a read of another app.

    - `route`: the numbers of the app fields that lead to the app. Each but the last is a call.
    - `method`: the action that is called. Empty for a read.
    - `arguments`: the callee's private inputs by name, except those of its maps.
    - `coins`: the caller's parameters with the coins that the callee takes, in its order.
    - `accesses`: the reads and writes of the other app's maps.
    """

    route: tuple[int, ...]
    method: str = ""
    arguments: tuple[tuple[str, Terms], ...] = ()
    coins: tuple[str, ...] = ()
    accesses: tuple[Access, ...] = ()

    @property
    def prefix(self) -> str:
        """The start of the names of the private inputs for `accesses`."""
        *above, last = self.route
        return "".join(prefix(at, called=True) for at in above) + prefix(last, bool(self.method))


def prefix(field: int, called: bool) -> str:
    """Return what a caller puts before the name of a private input of another app."""
    return f"#{field}{'!' if called else '?'}"


@dataclass(frozen=True, slots=True)
class Links:
    """The `uses` of an execution path at all depths.

    `spans` has the range of the constraints of each call and each question. The first constraint
    of a range does nothing but record the caller's line.
    """

    uses: tuple[Use, ...] = ()
    spans: tuple[tuple[int, int], ...] = ()

    @property
    def calls(self) -> tuple[Use, ...]:
        """The calls that the path's own app makes."""
        return tuple(use for use in self.uses if use.method and len(use.route) == 1)


NO_LINKS = Links()


def write_links(links: Links) -> list[Any]:
    """Return `[uses, spans]` as plain CBOR values."""
    uses = [
        [u.route, u.method, u.arguments, u.coins, write_accesses(u.accesses)] for u in links.uses
    ]
    return [uses, links.spans]


def read_links(value: Any, terms: Callable[[Any], Terms]) -> Links:
    """The reverse of `write_links`. `terms` reads a sum of wires. Raises `DecodeError`."""
    uses, spans = value
    if len(uses) > MAX_USES:
        raise DecodeError("got too many calls and reads of other apps")
    return Links(
        tuple(_use(each, terms) for each in uses), tuple((int(a), int(b)) for a, b in spans)
    )


def _use(value: Sequence[Any], terms: Callable[[Any], Terms]) -> Use:
    route, method, arguments, coins, accesses = value
    sums = (each for _, _, numbers in accesses for each in numbers)
    if not route or len(accesses) > MAX_ACCESSES or any(len(each) > MAX_TERMS for each in sums):
        raise DecodeError("got a use of no app, or too large a use of its maps")
    return Use(
        tuple(map(int, route)),
        str(method),
        tuple((str(name), terms(each)) for name, each in arguments),
        tuple(map(str, coins)),
        tuple(Access(int(at), w is True, tuple(map(terms, n))) for at, w, n in accesses),
    )
