"""Finds who gave what to whom in a transaction, and draws it as arrows between the parties.

A transaction states only coins. The transfers follow from each party's net change of each token. A
route through several pools then appears as its hops.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, pairwise

from grail.display import Html, format_amount, tag
from grail.display.amounts import Denominations

SATS = ""
"""The key for sats in mappings by token name. No token has an empty name, so it cannot clash."""

MINER = "the miner"
CREATED, DESTROYED = "newly issued", "destroyed"
"""The parties that give and take the units of a token whose supply changes, if no app does."""

MAX_TRANSFERS = 8
"""Maximum number of transfers drawn. A batch may have hundreds."""

MAX_SHAFT_WIDTH, MIN_SHAFT_WIDTH = 14, 2
"""Width of an arrow's shaft in pixels: for a token's largest transfer, and at least."""

ARROWHEAD_EXTRA_WIDTH = 8
"""Number of pixels by which an arrow's head is wider than its shaft, as in the style sheet."""

COLOURS = 6
"""Number of colours in the style sheet for tokens other than sats and zkBTC."""

MAX_NAME_LENGTH = 32
"""A longer name is an address or an id, and is shown in a smaller font."""


@dataclass(frozen=True, slots=True)
class Transfer:
    """Units of a token that went from one party to another.

    `minor` marks the fee, and sats that only carry tokens or an app's state. They are drawn last,
    as thin grey lines.
    """

    giver: str
    taker: str
    token: str
    units: int
    note: str = ""
    minor: bool = False


def infer_transfers(token: str, net_changes: Mapping[str, int]) -> list[Transfer]:
    """Pair the parties that lost units of a token with those that gained some.

    `net_changes` has each party's change, and its sum is zero. Equal amounts are paired first, and
    then the largest ones.
    """
    givers = {party: -net for party, net in net_changes.items() if net < 0}
    takers = {party: net for party, net in net_changes.items() if net > 0}
    takers_by_amount: dict[int, list[str]] = {}
    for party, units in reversed(takers.items()):
        takers_by_amount.setdefault(units, []).append(party)
    transfers = []
    for party, units in list(givers.items()):
        if takers_by_amount.get(units):
            taker = takers_by_amount[units].pop()
            transfers.append(Transfer(party, taker, token, units))
            del givers[party], takers[taker]
    open_takers = sorted(takers, key=takers.__getitem__)
    for party in sorted(givers, key=givers.__getitem__, reverse=True):
        while givers[party] and open_takers:
            units = min(givers[party], takers[open_takers[-1]])
            transfers.append(Transfer(party, open_takers[-1], token, units))
            givers[party] -= units
            takers[open_takers[-1]] -= units
            if not takers[open_takers[-1]]:
                open_takers.pop()
    return transfers


def order_transfers(transfers: Sequence[Transfer], initiators: Sequence[str]) -> list[Transfer]:
    """Sort transfers so that each one starts where the last one ended.

    They begin and end at the parties `initiators`. If these only receive, as in an arbitrage, the
    transfers begin at the party that pays them.
    """
    major = sorted(
        (transfer for transfer in transfers if not transfer.minor),
        key=lambda t: t.taker in initiators,
    )
    by_giver: dict[str, list[Transfer]] = {}
    for transfer in reversed(major):
        by_giver.setdefault(transfer.giver, []).append(transfer)
    takers = {transfer.taker for transfer in major}
    sources = (party for party in by_giver if party not in takers)
    payers = (transfer.giver for transfer in major if transfer.taker in initiators)
    ordered = []
    for start in chain(initiators, sources, payers, by_giver):
        path = [start]
        while path:
            if by_giver.get(path[-1]):
                ordered.append(by_giver[path[-1]].pop())
                path.append(ordered[-1].taker)
            else:
                path.pop()
    return [*ordered, *(transfer for transfer in transfers if transfer.minor)]


def draw_transfers(
    transfers: Sequence[Transfer],
    denominations: Denominations,
    get_url: Callable[[str], str] = lambda _: "",
) -> Html:
    """Return the picture: a row for each pair of parties, with an arrow for each transfer.

    An arrow's width is proportional to its amount, and each token has its own scale. `get_url`
    returns the URL that a party's name links to.
    """
    denominations = denominations.select_for_display(transfer.token for transfer in transfers)
    major = [transfer for transfer in transfers if not transfer.minor]
    visible = [
        *major[:MAX_TRANSFERS],
        *[transfer for transfer in transfers if transfer.minor][-MAX_TRANSFERS:],
    ]
    largest = Counter[str]()
    for transfer in major:
        largest[transfer.token] = max(largest[transfer.token], transfer.units)
    colours = _assign_token_colours(transfer.token for transfer in major[:MAX_TRANSFERS])
    pairs: dict[tuple[frozenset[str], bool], list[Transfer]] = {}
    for transfer in visible:
        pairs.setdefault((frozenset((transfer.giver, transfer.taker)), transfer.minor), []).append(
            transfer
        )
    hops = (
        {transfer: position for position, transfer in enumerate(major, 1)}
        if _is_route(major)
        else {}
    )

    def draw_arrow(transfer: Transfer, left_party: str) -> Html:
        share = 0 if transfer.minor else transfer.units / largest[transfer.token]
        number = [tag("i", str(hops[transfer]), class_="hop"), " "] if transfer in hops else []
        text = (
            format_amount(transfer.units)
            if transfer.token == SATS
            else format_amount(transfer.units, denominations.get_denomination(transfer.token))
        )
        note = [" ", tag("span", transfer.note)] if transfer.note else []
        direction, sign = ("there", "→") if transfer.giver == left_party else ("back", "←")
        return tag(
            "div",
            tag("div", *number, tag("b", text), *note, tag("span", f" {sign}", class_="spoken")),
            tag(
                "svg",
                height=round(max(MIN_SHAFT_WIDTH, MAX_SHAFT_WIDTH * share)) + ARROWHEAD_EXTRA_WIDTH,
                aria_hidden="true",
            ),
            class_=f"arrow {direction} {'fee' if transfer.minor else colours[transfer.token]}",
        )

    def render_party(name: str) -> Html:
        address_class = " address" if len(name) > MAX_NAME_LENGTH else ""
        nobody_class = " nobody" if name in {CREATED, DESTROYED} else ""
        url = get_url(name)
        return tag(
            "td",
            tag("a", name, href=url) if url else name,
            class_=f"party{address_class}{nobody_class}",
        )

    rows = [
        tag(
            "tr",
            render_party(pair[0].giver),
            tag(
                "td",
                *(draw_arrow(transfer, pair[0].giver) for transfer in _sort_by_direction(pair)),
            ),
            render_party(pair[0].taker),
            class_="minor" if minor else "major",
        )
        for (_, minor), pair in pairs.items()
    ]
    hidden_count = len(transfers) - len(visible)
    overflow_note = tag("div", f"and {hidden_count:,} more transfers") if hidden_count else ""
    return Html(tag("table", *rows, class_="transfers") + overflow_note)


def _sort_by_direction(pair: Sequence[Transfer]) -> list[Transfer]:
    """Sort the transfers between two parties by their direction."""
    return sorted(pair, key=lambda transfer: transfer.giver != pair[0].giver)


def _is_route(transfers: Sequence[Transfer]) -> bool:
    """Whether three or more parties pass something on, each to the next."""
    is_chain = all(a.taker == b.giver for a, b in pairwise(transfers))
    pairs = {frozenset((transfer.giver, transfer.taker)) for transfer in transfers}
    return is_chain and len(pairs) == len(transfers) >= 3


def _assign_token_colours(tokens: Iterable[str]) -> dict[str, str]:
    """The style class of each token. The first one by name is green, as a token's avatar is."""
    colours = {SATS: "sats", "zkBTC": "zkbtc"}
    for index, token in enumerate(sorted(set(tokens) - colours.keys())):
        colours[token] = f"token{index % COLOURS}"
    return colours
