"""Shows a simulation's numbers as every network shows them: coins, maps, events and amounts."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any, cast

from grail.client.app_arguments import CoinHandle
from grail.client.app_coins import CoinView, Positions, beside
from grail.client.app_results import Renamed
from grail.client.maps.views import Event, MapView, SetView, decode_writes
from grail.contract.abi.results import result_type
from grail.contract.abi.scalars import scalar
from grail.contract.any_token.amounts import widened
from grail.contract.declarations.stored_names import stored_name
from grail.contract.held import CARRIER
from grail.contract.maps.journal import Column, EventShape, Numbers
from grail.contract.plain.coins import Coin
from grail.contract.plain.maps import Content
from grail.contract.plain.refusal import Refusal
from grail.simulation.arguments import SimulatedReader
from grail.simulation.other_apps import around_of
from grail.simulation.world import ADDRESS, AppState, Order, Position, World
from grail.types import OutPoint
from grail.wallet.named_values import ByOwner, Gets, OwnerName, TokenName

Writes = Sequence[Content]
"""What a call has written to each of the app's maps."""


class Views:
    """Makes the views of one app."""

    def __init__(self, world: World, state: AppState) -> None:
        self._world, self._state, self._outline = world, state, state.app.outline
        self._plain = state.app.plain

    def __reduce__(self) -> tuple[Any, ...]:
        return Views, (self._world, self._state)

    @property
    def name(self) -> str:
        """The app's name."""
        return self._world.app_name(self._state.app)

    @property
    def token_names(self) -> list[str]:
        """The names of the tokens that `Coin.holds` counts."""
        return [*map(self.shown, self._state.tokens)]

    def shown(self, token: int) -> str:
        """Return a token's name."""
        return self.name if token == self._state.tokens[0] else self._world.shown(token)

    def remembering(self) -> Views:
        """Return views that look up each owner and token only once, for many rows."""
        made = Views(self._world, self._state)
        vars(made).update(owner=cache(self.owner), token=cache(self.token))
        return made

    def owner(self, number: int) -> OwnerName:
        """Return an owner as users see it."""
        return owner_name(self._world, number)

    def token(self, number: int) -> TokenName | None:
        """Return a token as users see it, or None for an unknown one."""
        token = self._world.directory.tokens.get(number)
        return None if token is None else TokenName(self.shown(number), token)

    def value(self, type_: str, number: int) -> Any:
        """Return a stored number as users see it. `type_` is its name in a description."""
        return scalar(type_).to_python(number, self)

    def part(self, column: Column, number: int) -> Any:
        """Return a part of a key, of a value or of an event."""
        return column.abi.to_python(number, self)

    def answer(self, answer: tuple[str | type, int] | None) -> Any:
        """Return what a method has returned, given as by `PlainApp.answer_of`."""
        if answer is None:
            return None
        type_, number = answer  # an older pickle has a class
        text = type_ if isinstance(type_, str) else stored_name(type_)
        return result_type(text).to_python(number, self)

    def units(
        self, holds: Sequence[int], tokens: Sequence[int] = (), *, by_name: bool = False
    ) -> Gets:
        """Return amounts by the names of their tokens, without zeros. Sats come last."""
        shown, tokens = self.shown, tokens or self._state.tokens
        found = [(shown(token), n) for token, n in zip(tokens, holds, strict=True) if n]
        if by_name:
            found.sort(key=lambda each: (each[0] == "sats", each[0]))
        return self.named(dict(found))

    def held(self, coin: Coin) -> tuple[Sequence[int], Sequence[int]]:
        """Return what a coin holds, and the token of each amount."""
        if len(coin.holds) == len(self._state.tokens):
            return coin.holds, self._state.tokens
        moved = self._plain.amounts.moved([coin])
        return moved.holds(coin), widened(self._state.tokens, moved.tokens)

    def named(self, units: Mapping[str, int]) -> Gets:
        """Return amounts in which the app's own token is found by its id too, if it has no name."""
        labels, own = self._world.labels, self._world.shown(self._state.tokens[0])
        return Renamed(units, own, self.name, labels) if "/" in own else Gets(units, labels)

    def paid(
        self, payments: Iterable[tuple[int, Sequence[int]]], tokens: Sequence[int]
    ) -> Mapping[str, Gets]:
        """Return what other owners get. Sats count in full where they carry no token."""
        total: dict[int, list[int]] = {}
        for owner, holds in payments:
            *units, sats = holds
            more = [*units, sats + CARRIER * (not any(units))]
            total[owner] = [*map(sum, zip(total.get(owner, [0] * len(more)), more, strict=True))]
        return ByOwner({self.owner(o): self.units(n, tokens) for o, n in total.items()})

    def fields(self, kind: int, numbers: Sequence[int]) -> dict[str, Any]:
        """Return a coin's fields by name. The items of a list are one list."""
        return self._outline.coins[kind].shown(numbers, lambda type_, n: type_.to_python(n, self))

    def coin(self, coin: Coin, seen: Position | None = None) -> CoinView:
        """Return the view of the pool, or of a guarded coin."""
        fields = self.fields(coin.kind, coin.fields)
        serial = coin.fields[0] if coin.kind else 0
        handle = CoinHandle(coin.kind, serial, self._state.app.contract, cast(Any, seen))
        what = self._outline.coins[coin.kind].name if coin.kind else self.name
        return CoinView(what, fields, self.units(*self.held(coin)), handle)

    def pool(self, pool: Coin, maps: Sequence[Content]) -> CoinView:
        """Return the view of the pool, with the app's maps as fields."""
        view = self.coin(pool)
        if not maps:
            return view
        read = SimulatedReader(self._world, self._state.app).part
        shown = {
            each.name: (SetView if each.shape.is_set else MapView)(
                each.shape, entries, self.part, read
            )
            for each, entries in zip(self._plain.maps, maps, strict=True)
        }
        return replace(view, fields={**view.fields, **shown})

    def positions(
        self,
        coins: Iterable[Position],
        pool: Coin,
        maps: Sequence[Content],
        height: int,
        *,
        follow: bool = False,
    ) -> Positions:
        """Return guarded coins, each with the answers of the questions that take only this coin.

        With `follow`, a view stands for its coin even after the coin has changed.
        """
        found, around = Positions(), around_of(self._world, self._state)
        for each in coins:
            view = self.coin(each.coin, Position(cast(Any, None), each.birth) if follow else each)
            answers: dict[str, Any] = {}
            for name, method in self._outline.methods.items():
                if method.is_about(each.coin.kind) and name not in view.fields:
                    answers[name] = None
                    with suppress(Refusal):
                        tx = self._plain.run(
                            name, pool, [each.coin], maps, height=height, around=around
                        )
                        answers[name] = self.answer(self._plain.answer_of(tx))
                        if tx.answer is None:
                            del answers[name]
            found.append(replace(view, fields={**view.fields, **answers}))
        return found

    def order(self, at: OutPoint, order: Order) -> CoinView:
        """Return the view of an escrow that waits for the app."""
        left = self._outline.escrow
        assert left is not None
        own = {name: n for (name, _), n in zip(left.fields[1:], order.coin.fields[1:], strict=True)}
        first, last = (
            {"owner": self.owner(order.owner)},
            {"take_back_at": order.take_back_at},
        )
        return CoinView(left.name, beside(first, own, last), self.units(order.coin.holds), at)

    def wrote(self, writes: Writes) -> dict[str, Any]:
        """Return the new values of maps' entries by name, such as `balances[bob]`."""
        rows = [
            (each.shape, key, numbers)
            for each, written in zip(self._plain.maps, writes, strict=True)
            for key, numbers in written.items()
        ]
        return decode_writes(rows, self.part)

    def events(self, events: Iterable[tuple[EventShape, Numbers]]) -> tuple[Event, ...]:
        """Return the events of a call."""
        return tuple(
            Event(
                shape.name,
                {c.name: self.part(c, n) for c, n in zip(shape.columns, row, strict=True)},
            )
            for shape, row in events
        )


def owner_name(world: World, number: int) -> OwnerName:
    """Return an owner as users see it."""
    if state := world.apps.get(world.directory.apps.get(number, b"")):
        return OwnerName(world.app_name(state.app), number, "")
    name = world.directory.owners.get(number, f"{number:064x}") if number else "nobody"
    return OwnerName(name, number, ADDRESS + name if name in world.wallets else "")
