"""Decodes a simulation's numbers into the views of a real network: coins, maps, events, amounts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property, partial
from typing import Any, cast

from grail.client.adapters.naming import AdaptedExchange
from grail.client.app_coins import CoinView, Positions, merge_with_app_fields
from grail.client.app_results import Renamed
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.maps.views import Event, MapView, SetView, decode_writes, label_writes
from grail.contract.app_class.any_token.amounts import insert_before_sats
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.datatypes.abi.author_classes import AuthorClasses
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.datatypes.abi.scalars import get_scalar
from grail.contract.datatypes.declarations.stored_names import get_stored_type_name
from grail.contract.datatypes.maps.journal import Column, EventShape, MapShape, Numbers
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import Content
from grail.simulation.engine.adapters import read_adapted_exchange
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.other_apps import build_call_context, find_state_by_token
from grail.simulation.engine.world import AppState, Order, Position, World
from grail.types import OutPoint
from grail.wallet.amount_formatter import (
    UNDECLARED,
    AmountFormatter,
    collect_token_numbers,
)
from grail.wallet.named_tokens import iter_entry_tokens, iter_row_tokens
from grail.wallet.named_values import ByOwner, Gets, OwnerName, TokenName

Writes = Sequence[Content]
"""What a call has written to each of the app's maps."""

ViewRunner = Callable[..., PlainCall]
"""`PlainApp.run`, bound to the state of one moment. It takes a method's name and `arguments`."""


class Views:
    """Makes the views of one app."""

    def __init__(self, world: World, state: AppState) -> None:
        self._world = world
        self._state = state
        self._outline = state.app.outline
        self._plain = state.app.plain

    def __reduce__(self) -> tuple[Any, ...]:
        return Views, (self._world, self._state)

    @property
    def name(self) -> str:
        """The app's name."""
        return self._world.get_app_name(self._state.app)

    @property
    def classes(self) -> AuthorClasses:
        """The author's enums and record classes."""
        return self._state.app.author_classes

    @property
    def token_names(self) -> list[str]:
        """The names of the tokens that `Coin.holds` counts."""
        return [*map(self.format_token_name, self._state.tokens)]

    def format_token_name(self, token: int) -> str:
        """Return a token's name."""
        return self.name if token == self._state.tokens[0] else self._world.format_token(token)

    def make_formatter(self, main_utxo: Coin) -> AmountFormatter:
        """Return the formatter of the app's amounts, for a state of its main UTXO."""
        state = self._state
        numbers = collect_token_numbers(self._outline.main_utxo, main_utxo.fields, state.tokens[0])
        return AmountFormatter.from_state(
            state.app.amount_declarations, numbers, self.token, self._world.labels.denominations
        )

    def make_display_formatter(self, main_utxo: Coin) -> AmountFormatter:
        """As `make_formatter`, but at no cost to an app that declares nothing."""
        return self.make_formatter(main_utxo) if self._state.app.amount_declarations else UNDECLARED

    @cached_property
    def formatter(self) -> AmountFormatter:
        """The formatter of the app's amounts in its present state."""
        return self.make_display_formatter(self._state.pool)

    def with_cached_names(self) -> Views:
        """Return views that look up each owner and token only once, for many rows."""
        views = Views(self._world, self._state)
        vars(views).update(owner=cache(self.owner), token=cache(self.token))
        return views

    def owner(self, number: int) -> OwnerName:
        """Return an owner as users see it."""
        return get_owner_name(self._world, number)

    def token(self, number: int) -> TokenName | None:
        """Return a token as users see it, or None for an unknown one."""
        token = self._world.directory.tokens.get(number)
        return None if token is None else TokenName(self.format_token_name(number), token)

    def adapted_exchange(self, number: int) -> AdaptedExchange | None:
        """Return an adapter as users see it, or None for any other app."""
        world = self._world
        adapter = find_state_by_token(world, number)
        if adapter is None or (exchange := read_adapted_exchange(adapter)) is None:
            return None
        tokens = world.directory.tokens
        name = TokenName(world.format_token(exchange), tokens[exchange])
        return AdaptedExchange.from_exchange(name, tokens[number], is_verified=True)

    def value(self, type_: str, number: int) -> Any:
        """Return a stored number as users see it. `type_` is its name in a description."""
        return get_scalar(type_).to_python(number, self)

    def part(self, column: Column, number: int) -> Any:
        """Return a part of a key, of a value or of an event."""
        return column.abi.to_python(number, self)

    def decode_result(self, answer: tuple[str | type, int] | None) -> Any:
        """Return what a method has returned, given as by `PlainApp.encode_result`."""
        if answer is None:
            return None
        type_, number = answer  # an older pickle has a class
        type_name = type_ if isinstance(type_, str) else get_stored_type_name(type_)
        return parse_result_type(type_name).to_python(number, self)

    def make_gets(
        self, holds: Sequence[int], tokens: Sequence[int] = (), *, by_name: bool = False
    ) -> Gets:
        """As `label_amounts`, but the tokens themselves work as keys too."""
        return self.named(self.label_amounts(holds, tokens, by_name=by_name))

    def label_amounts(
        self, holds: Sequence[int], tokens: Sequence[int], *, by_name: bool
    ) -> dict[str, int]:
        """Return amounts by the names of their tokens, without zeros. Sats come last."""
        format_name = self.format_token_name
        tokens = tokens or self._state.tokens
        amounts = [
            (format_name(token), units) for token, units in zip(tokens, holds, strict=True) if units
        ]
        if by_name:
            amounts.sort(key=lambda item: (item[0] == "sats", item[0]))
        return dict(amounts)

    def get_holdings(self, coin: Coin) -> tuple[Sequence[int], Sequence[int]]:
        """Return what a coin holds, and the token of each amount."""
        if len(coin.holds) == len(self._state.tokens):
            return coin.holds, self._state.tokens
        moved = self._plain.amounts.build_token_order([coin])
        return moved.holds(coin), insert_before_sats(self._state.tokens, moved.tokens)

    def named(self, units: Mapping[str, int]) -> Gets:
        """Return amounts in which an unnamed app's own token can also be looked up by its id."""
        labels = self._world.labels
        own_token = self._world.format_token(self._state.tokens[0])
        return (
            Renamed(units, own_token, self.name, labels)
            if "/" in own_token
            else Gets(units, labels)
        )

    def paid(
        self, payments: Iterable[tuple[int, Sequence[int]]], tokens: Sequence[int]
    ) -> Mapping[str, Gets]:
        """Return what other owners get. Sats count in full where they carry no token."""
        total: dict[int, list[int]] = {}
        for owner, holds in payments:
            *units, sats = holds
            amounts = [*units, sats + CARRIER * (not any(units))]
            total[owner] = [
                *map(sum, zip(total.get(owner, [0] * len(amounts)), amounts, strict=True))
            ]
        return ByOwner(
            {self.owner(owner): self.make_gets(sums, tokens) for owner, sums in total.items()}
        )

    def fields(self, kind: int, numbers: Sequence[int]) -> dict[str, Any]:
        """Return a coin's fields by name. The items of a list are one list."""
        return self._outline.coins[kind].format_fields(
            numbers, lambda type_, n: type_.to_python(n, self)
        )

    def make_coin_view(self, coin: Coin, seen: Position | None = None) -> CoinView:
        """Return the view of the main UTXO, or of a guarded coin."""
        fields = self.fields(coin.kind, coin.fields)
        serial = coin.fields[0] if coin.kind else 0
        handle = CoinHandle(coin.kind, serial, self._state.app.contract, cast(Any, seen))
        name = self._outline.coins[coin.kind].name if coin.kind else self.name
        return CoinView(  # type: ignore[call-arg]  # mypy misses the InitVar
            name,
            fields,
            self.make_gets(*self.get_holdings(coin)),
            handle,
            _formatter=self.formatter,
        )

    def pool(self, main_utxo: Coin, maps: Sequence[Content]) -> CoinView:
        """Return the view of the main UTXO, with the app's maps as fields."""
        view = self.make_coin_view(main_utxo)
        if not maps:
            return view
        return replace(view, fields={**view.fields, **self.view_maps(maps)})

    def view_maps(self, maps: Sequence[Content]) -> dict[str, Any]:
        """Return the views of the app's maps by name."""
        read_key_part = SimulatedReader(self._world, self._state.app).part
        return {
            declared_map.name: (SetView if declared_map.shape.is_set else MapView)(
                declared_map.shape,
                entries,
                self.part,
                read_key_part,
                self.classes,
                has_decimals=self.has_decimals,
                get_formatter=lambda: self.formatter,
            )
            for declared_map, entries in zip(self._plain.maps, maps, strict=True)
        }

    def view_positions(
        self,
        coins: Iterable[Position],
        main_utxo: Coin,
        maps: Sequence[Content],
        height: int,
        *,
        follow: bool = False,
    ) -> Positions:
        """Return guarded coins, each with the results of the view methods that take only it.

        With `follow`, a view stands for its coin even after the coin has changed.
        """
        positions = Positions()
        context = build_call_context(self._world, self._state)
        run_view = partial(
            self._plain.run, main_utxo=main_utxo, maps=maps, height=height, around=context
        )
        for position in coins:
            view = self.make_coin_view(
                position.coin, Position(cast(Any, None), position.birth) if follow else position
            )
            fields = dict(view.fields)
            for name in self.list_position_methods(position.coin.kind):
                if name not in fields:
                    fields |= self.evaluate_view(run_view, name, position.coin)
            positions.append(replace(view, fields=fields))
        return positions

    def list_position_methods(self, kind: int) -> list[str]:
        """Return the names of the view methods that take only a guarded coin of this kind."""
        return [name for name, method in self._outline.methods.items() if method.is_about(kind)]

    def evaluate_view(self, run_view: ViewRunner, name: str, coin: Coin) -> dict[str, Any]:
        """Return the field that a view method adds to a position, unless it returns nothing.

        The field's value is None if the app rejects the call.
        """
        try:
            answer = self._plain.encode_result(run_view(name, arguments=[coin]))
        except Refusal:
            return {name: None}
        return {} if answer is None else {name: self.decode_result(answer)}

    def order(self, outpoint: OutPoint, order: Order) -> CoinView:
        """Return the view of an escrow that waits for the app."""
        escrow = self._outline.escrow
        assert escrow is not None
        terms = {
            name: n for (name, _), n in zip(escrow.fields[1:], order.coin.fields[1:], strict=True)
        }
        first = {"owner": self.owner(order.owner)}
        last = {"take_back_at": order.take_back_at}
        return CoinView(  # type: ignore[call-arg]  # mypy misses the InitVar
            escrow.name,
            merge_with_app_fields(first, terms, last),
            self.make_gets(order.coin.holds),
            outpoint,
            _formatter=self.formatter,
        )

    def wrote(self, writes: Writes) -> dict[str, Any]:
        """Return the new values of maps' entries by name, such as `balances[bob]`."""
        return decode_writes(self._list_writes(writes), self.part, self.classes)

    def label_writes(self, writes: Writes) -> dict[str, str]:
        """Return how to print these entries, where that differs from their names."""
        return label_writes(self._list_writes(writes), self.part)

    def _list_writes(self, writes: Writes) -> list[tuple[MapShape, Numbers, Numbers]]:
        return [
            (declared_map.shape, key, numbers)
            for declared_map, map_writes in zip(self._plain.maps, writes, strict=True)
            for key, numbers in map_writes.items()
        ]

    def has_decimals(self, numbers: Iterable[int]) -> bool:
        """Whether the main UTXO or one of these stored numbers names a token with decimals."""
        return self._world.has_decimals(self._state) or self._world.has_decimals_among(numbers)

    def has_call_decimals(
        self,
        writes: Writes,
        events: Iterable[tuple[EventShape, Numbers]],
        coins: Iterable[Coin] = (),
    ) -> bool:
        """Whether the app, or a call's writes, events or coins, name a token with decimals."""
        if not self._world.labels.decimals:
            return False
        numbers = [number for coin in coins for number in coin.fields]
        for declared_map, entries in zip(self._plain.maps, writes, strict=True):
            numbers += iter_entry_tokens(declared_map.shape, entries.items())
        for shape, row in events:
            numbers += iter_row_tokens(shape.columns, [row])
        return self.has_decimals(numbers)

    def events(
        self, events: Iterable[tuple[EventShape, Numbers]], *, has_decimals: bool = False
    ) -> tuple[Event, ...]:
        """Return the events of a call."""
        return tuple(
            Event(  # type: ignore[call-arg]  # mypy misses the InitVar
                shape.name,
                {c.name: self.part(c, n) for c, n in zip(shape.columns, row, strict=True)},
                _has_decimals=has_decimals,
            )
            for shape, row in events
        )


def get_owner_name(world: World, number: int) -> OwnerName:
    """Return an owner as users see it."""
    if state := world.apps.get(world.directory.apps.get(number, b"")):
        return OwnerName(world.get_app_name(state.app), number, "")
    name = world.directory.owners.get(number, f"{number:064x}") if number else "nobody"
    has_address = name in world.wallets or name in world.directory.scripts
    return OwnerName(name, number, world.directory.get_address(name) if has_address else "")
