"""An execution path's calls and reads of other apps, as data for wallets, and their encoding."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from grail.contract.datatypes.maps.journal_bytes import MAX_TERMS, write_accesses
from grail.contract.datatypes.maps.witness import MAX_ACCESSES, Access
from grail.errors import DecodeError
from grail.protocol.charms.app import fe

Terms = tuple[tuple[int, int], ...]

MAX_USES = 64
"""Maximum number of calls and reads on one execution path, at all depths."""

SALT = "@salt"
"""The private input that hides the arguments of a call through an interface."""


def hash_signature(text: str) -> int:
    """Return the first input of a call's hash, for a signature like `on_swap(Number)Number`."""
    return fe(b"signature" + text.encode())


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
        *callers, last = self.route
        return "".join(
            make_input_prefix(field, called=True) for field in callers
        ) + make_input_prefix(last, bool(self.method))


def make_input_prefix(field: int, called: bool) -> str:
    """Return what a caller puts before the name of a private input of another app."""
    return f"#{field}{'!' if called else '?'}"


@dataclass(frozen=True)
class Request:
    """A point of an execution path at which a wallet must run another app before it goes on.

    - `route`: the app fields whose calls lead to the app that makes the request.
    - `number`: its place among that app's requests of this class.
    - `first`: the first constraint that depends on the other app.
    - `arguments`: the other app's private inputs by name.
    """

    route: tuple[int, ...]
    number: int
    first: int
    arguments: tuple[tuple[str, Terms], ...]

    @property
    def prefix(self) -> str:
        """The start of the names of the private inputs that answer the request."""
        route_prefix = "".join(make_input_prefix(field, called=True) for field in self.route)
        return f"{route_prefix}@{type(self).__name__}{self.number} "


@dataclass(frozen=True)
class Invoke(Request):
    """A call through an interface. `tokens`, and sats if it `has_sats`, are those of its bounds."""

    what: str
    signature: str
    app: Terms
    tokens: tuple[Terms, ...]
    has_sats: bool


@dataclass(frozen=True)
class Child(Request):
    """A `tx.deploy`. `child` is an index in the bundle's children."""

    child: int = 0
    accesses: tuple[Access, ...] = ()


@dataclass(frozen=True)
class Links:
    """The `uses` and `requests` of an execution path at all depths.

    `offers` is the signature of an external action, which other apps call through an interface.

    `spans` has the range of the constraints of each call and each question. The first constraint
    of a range does nothing but record the caller's line.
    """

    uses: tuple[Use, ...] = ()
    spans: tuple[tuple[int, int], ...] = ()
    requests: tuple[Invoke | Child, ...] = ()
    offers: str = ""

    def __bool__(self) -> bool:
        return bool(self.uses or self.requests or self.offers)

    def __setstate__(self, state: Any) -> None:
        """Also read the state of 0.5: a list of the first two fields."""
        vars(self).update(
            zip(("uses", "spans"), state, strict=True) if type(state) is list else state
        )

    @property
    def calls(self) -> tuple[Use, ...]:
        """The calls that the path's own app makes."""
        return tuple(use for use in self.uses if use.method and len(use.route) == 1)


NO_LINKS = Links()


def write_links(links: Links) -> list[Any]:
    """Return `[uses, spans]` as plain CBOR values; then requests and offer, if there are any."""
    uses = [
        [use.route, use.method, use.arguments, use.coins, write_accesses(use.accesses)]
        for use in links.uses
    ]
    optional = [list(map(_encode_request, links.requests)), links.offers]
    return [uses, links.spans, *(optional if any(optional) else ())]


def _encode_request(request: Invoke | Child) -> list[Any]:
    head = [request.route, request.number, request.first, request.arguments]
    if isinstance(request, Child):
        return [*head, request.child, write_accesses(request.accesses)]
    return [*head, request.what, request.signature, request.app, request.tokens, request.has_sats]


def read_links(value: Any, read_terms: Callable[[Any], Terms]) -> Links:
    """Invert `write_links`. `read_terms` reads a sum of wires. Raises `DecodeError`."""
    uses, spans, requests, offers = [*value, [], ""] if len(value) == 2 else value
    if len(uses) + len(requests) > MAX_USES:
        raise DecodeError("got too many calls and reads of other apps")
    return Links(
        tuple(_read_app_use(use, read_terms) for use in uses),
        tuple((int(start), int(end)) for start, end in spans),
        tuple(_read_request(request, read_terms) for request in requests),
        str(offers),
    )


def _read_request(value: Sequence[Any], read_terms: Callable[[Any], Terms]) -> Invoke | Child:
    route, number, first, arguments, *rest = value
    accesses = rest[1] if len(rest) == 2 else []
    use = _read_app_use([[*route, 0], "", arguments, [], accesses], read_terms)
    head = use.route[:-1], int(number), int(first), use.arguments
    if len(rest) == 2:
        return Child(*head, int(rest[0]), use.accesses)
    label, signature, app, tokens, has_sats = rest
    token_terms = tuple(map(read_terms, tokens))
    return Invoke(*head, str(label), str(signature), read_terms(app), token_terms, has_sats is True)


def _read_app_use(value: Sequence[Any], read_terms: Callable[[Any], Terms]) -> Use:
    route, method, arguments, coins, accesses = value
    sums = (terms for _, _, numbers in accesses for terms in numbers)
    if not route or len(accesses) > MAX_ACCESSES or any(len(terms) > MAX_TERMS for terms in sums):
        raise DecodeError("a reference to another app is empty, or its map accesses are too large")
    return Use(
        tuple(map(int, route)),
        str(method),
        tuple((str(name), read_terms(terms)) for name, terms in arguments),
        tuple(map(str, coins)),
        tuple(
            Access(int(map_index), is_write is True, tuple(map(read_terms, numbers)))
            for map_index, is_write, numbers in accesses
        ),
    )
