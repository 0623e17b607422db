"""Reads the arguments of a simulated call, with the same errors as on a real network."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, NamedTuple

from grail.client.arguments.app_arguments import ArgumentReader, Arguments, CoinHandle
from grail.client.arguments.list_arguments import expand_signed_groups
from grail.client.guards.app_values import AppArgument, check_app_argument, iter_app_arguments
from grail.client.guards.held_apps import iter_held_apps
from grail.client.prices.feed import CalleeFeeds, PriceFeed
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.utxo_classes import (
    find_app_field_for_coin,
    get_hinted_coin_classes,
    list_coin_classes,
)
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi import scalars
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.abi.types import AbiType, prefix_errors
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.signed.parameter import MessageType
from grail.errors import InvalidInput
from grail.protocol.charms.app import App, Contract
from grail.simulation.engine.adapters import resolve_exchange
from grail.simulation.engine.other_apps import find_state_by_token, get_field_app_state
from grail.simulation.engine.prices import SimulatedPrices, StandingParts, find_forwarded
from grail.simulation.engine.world import (
    AppState,
    Deployed,
    Position,
    ToyNote,
    ToyParts,
    World,
    get_key,
)
from grail.simulation.engine.written_amounts import INTEGER_TYPES, WrittenAmountConverter


class Owned:
    """Base class of simulated wallets: the owner's number, the simulation, and its id."""

    number: int
    network_id: bytes
    simulation: Any
    _signed_balances: dict[int, int] | None = None
    """In a watch-only wallet's signed call: the balances that "max" stood for in its PSBT."""


class Coins(NamedTuple):
    """An argument that is one guarded coin or escrow, or several. It is looked up for each run."""

    handles: Sequence[Any]
    are_escrows: bool
    is_one: bool
    field: str = ""
    """The field that names the coin's app, if that is another app."""


class WrittenArguments(list[Any]):
    """A call's arguments, if one is "max", or if `check_moved_tokens` must check "1.5 USD"."""

    def __init__(self, arguments: Iterable[Any], parsed: Arguments) -> None:
        super().__init__(arguments)
        self.parsed = parsed

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)  # the inputs may be secret

    def replace_inputs(self, hints: Mapping[str, Any], inputs: Mapping[str, int]) -> list[Any]:
        """Return the arguments for other private inputs. `hints` has the parameters' types."""
        return [
            hint.items(name, inputs) if isinstance(hint, ListType) else inputs.get(name, argument)
            for (name, hint), argument in zip(hints.items(), self, strict=True)
        ]


def _read_stored_state(world: World, app: Deployed) -> tuple[Sequence[int], int]:
    fields = world.apps[app.key].pool.fields if app.key in world.apps else ()
    return fields, app.plain.own_token


def _list_amount_tokens(world: World, app: Deployed, numbers: Iterable[int]) -> list[App]:
    """Return the tokens that an amount may name: zkBTC, these, and the app's and its peers'."""
    tokens = world.directory.tokens
    candidates = {world.labels.zkbtc.fe, *numbers}
    states = [world.apps[app.key]] if app.key in world.apps else []
    for state in states:
        for number in world.tokens.intersection((*state.tokens, *state.pool.fields)) - candidates:
            candidates.add(number)
            if peer := world.apps.get(get_key(tokens[number])):
                states.append(peer)
    return sorted(tokens[number] for number in candidates & world.tokens)


def _iter_held_apps(world: World, app: Deployed) -> Iterator[int]:
    """Yield the apps in an app's state, and then those in the main UTXOs of its callees."""
    state = world.apps.get(app.key)
    if state is None:  # before its deploy
        return
    coins = [state.pool, *(position.coin for position in state.coins.values())]
    yield from iter_held_apps(app.outline, ((coin.kind, coin.fields) for coin in coins), state.maps)
    for field in app.plain.apps:
        callee = get_field_app_state(world, state, field)
        yield from iter_held_apps(callee.app.outline, [(0, callee.pool.fields)], ())


class SimulatedReader(ArgumentReader):
    """Reads arguments for an app of a simulation."""

    def __init__(self, world: World, app: Deployed) -> None:
        def is_only_token(token: App) -> bool:
            return token.fe in world.tokens and not world.is_app(token)

        def open_callee_feed(field_index: int) -> PriceFeed:
            token = world.directory.tokens[world.get_app_state(app).pool.fields[field_index]]
            return SimulatedReader(world, world.apps[get_key(token)].app).prices

        super().__init__(
            app.outline,
            world.labels,
            world.script,
            is_only_token=is_only_token,
            list_tokens=partial(_list_amount_tokens, world, app),
            read_state=partial(_read_stored_state, world, app),
            get_declarations=lambda: app.amount_declarations,
            price_backend=SimulatedPrices(world, app),
            callee_feeds=CalleeFeeds(partial(find_forwarded, app), open_callee_feed),
            resolve_exchange=partial(resolve_exchange, world, partial(_iter_held_apps, world, app)),
        )
        self._world = world
        self._app = app
        self._plain_app = app.plain

    def read(
        self,
        method: Method,
        given: Sequence[object],
        named: Mapping[str, object],
        *,
        allow_max: bool = False,
    ) -> Arguments:
        """Also raises `InvalidInput` if an action gets an app without the actions of its type."""
        arguments = super().read(method, given, named, allow_max=allow_max)
        if method.is_action:
            hints = self._plain_app.methods[method.name].types
            for argument in iter_app_arguments(method, arguments.private, hints):
                self._check_app_argument(method, argument)
        return arguments

    def _check_app_argument(self, method: Method, argument: AppArgument) -> None:
        world = self._world
        other = find_state_by_token(world, argument.number)
        if other is None:  # a fork lacks its class, or an earlier step is about to deploy it
            return
        offers = [offer.text for offer in other.app.plain.layout.offers.values()]
        try:
            check_app_argument(method.name, argument, world.format_token(argument.number), offers)
        except InvalidInput:
            # This search comes last, since it reads the whole state.
            if argument.number not in _iter_held_apps(world, self._app):
                raise

    def _get_plain_app(self) -> Any:
        return self._plain_app

    def token(self, given: Any) -> int:
        """Return the number of a token of this simulation."""
        super().token(given)  # raises for what is no token
        number = self._world.token(given)
        if type(given) is str:
            self._world.named[given] = number
        return number

    def oracle_key(self, given: object) -> object:
        """Return the key of an oracle, and keep the oracle for a replay."""
        self._world.directory.keep_oracle(given)
        return super().oracle_key(given)

    def script(self, value: Any) -> bytes:
        """Return the script of a wallet, an address or an app of this simulation."""
        world = self._world
        is_name = isinstance(value, str) and value not in world.wallets
        token = world.labels.get_by_exact_name(value) if is_name else None
        contract = getattr(token if token and world.is_app(token) else value, "contract", None)
        if not isinstance(contract, Contract):
            return super().script(value)
        state = world.find_app(contract)
        if state is None:
            message = "got an app of another network, or one whose deployment was undone"
            raise InvalidInput(message, hint="pass an app of this simulation")
        if not state.app.plain.layout.can_own:
            raise InvalidInput(
                f"{self._world.get_app_name(state.app)} cannot be an owner: "
                "it could never use what it owns",
                hint="pass a wallet, or an app that has a tx.call or a tx.collect",
            )
        return state.app.script


FastConverter = Callable[[Any, World], Any]
"""Converts the commonest forms of an argument to a number or to `Coins`, and others to None."""


def _make_integer_converter(allowed: range) -> FastConverter:
    low = allowed.start
    high = allowed.stop
    return lambda value, _: value - low if type(value) is int and low <= value < high else None


def _convert_token(value: Any, world: World) -> int | None:
    if type(value) is App and value.tag == "t":
        number = world.directory.numbers.get(get_key(value))
        return number if number in world.tokens else None
    return world.named.get(value) if type(value) is str else None


def _convert_owner(value: Any, world: World) -> int | None:
    is_here = isinstance(value, Owned) and value.network_id == world.directory.network_id
    return value.number if is_here else None


def _convert_position(kind: int, value: Any, _world: World) -> Coins | None:
    handle = getattr(value, "handle", None)
    if type(handle) is CoinHandle and handle.kind == kind:
        return Coins([handle], are_escrows=False, is_one=True)
    return None


def _convert_nothing(_value: Any, _world: World) -> None:
    return None


_FAST_CONVERTERS: Mapping[AbiType, FastConverter] = {
    **{abi_type: _make_integer_converter(abi_type.range) for abi_type in INTEGER_TYPES},
    scalars.BOOL: lambda value, _: int(value) if type(value) is bool else None,
    scalars.TOKEN: _convert_token,
    scalars.OWNER: _convert_owner,
}


class Parameters:
    """The parameters of one method."""

    def __init__(self, app: Deployed, name: str) -> None:
        self._app = app
        self._method = app.outline.get_method(name)
        self._types = app.plain.methods[name].types
        self._names = tuple(self._types)
        self._converters = [
            _FAST_CONVERTERS.get(self._method.types[name], _convert_nothing) for name in self._names
        ]
        # A keeper calls a view method whose only parameter is a coin for each position.
        for kind, coin_class in enumerate(app.plain.layout.classes):
            if self._method.is_about(kind) and [*self._types.values()] == [coin_class]:
                self._converters = [partial(_convert_position, kind)]
        defaults = self._method.defaults.items()
        self._defaults = {name: n for name, n in defaults if self._types.get(name) in FIELD_CLASSES}

    # Not set in `__init__`, because an older cloudpickle of a view method lacks these two.
    @cached_property
    def _written_amounts(self) -> WrittenAmountConverter:
        abi_types = {name: self._method.types[name] for name in self._names}
        return WrittenAmountConverter(self._app, abi_types)

    @cached_property
    def _accepted_token_keys(self) -> set[Hashable]:
        return set()

    def read(
        self,
        world: World,
        given: Sequence[Any],
        named: Mapping[str, Any],
        *,
        allow_max: bool = False,
    ) -> list[Any]:
        """Return an argument for each parameter: a number, `Items`, `Coins`, or numbers by name.

        With `allow_max`, the caller must pass the result through `resolve_max`.
        """
        converters = self._converters
        arguments = [convert(value, world) for convert, value in zip(converters, given)]  # noqa: B905 -- the rest follow
        used_count = len(arguments)
        for index in range(used_count, len(converters)):
            if (name := self._names[index]) in named:
                arguments.append(converters[index](named[name], world))
                used_count += 1
            else:
                arguments.append(self._defaults.get(name))
        unchecked = None
        if used_count == len(given) + len(named):
            if None not in arguments:
                return arguments
            values = dict(zip(self._names, given, strict=False), **named)
            unchecked = self._written_amounts.convert(world, arguments, values)
            if unchecked and unchecked.token_key in self._accepted_token_keys:
                return unchecked.numbers
        # The full reader accepts every other form of a value, and explains each mistake.
        reader = SimulatedReader(world, self._app)
        parsed = reader.read(self._method, given, named, allow_max=allow_max)
        if unchecked and not parsed.amounts:  # otherwise each call needs `check_moved_tokens`
            self._accepted_token_keys.add(unchecked.token_key)
        return self.convert(parsed, given, named)

    def convert(
        self, parsed: Arguments, given: Sequence[Any], named: Mapping[str, Any]
    ) -> list[Any]:
        """As `read`, for values that were already read as `parsed`."""
        given, named = expand_signed_groups(self._method, given, named)
        values = {**dict(zip(self._names, given, strict=False)), **named}
        coins = iter(parsed.coins)
        arguments = list[Any]()
        for name, hint in self._types.items():
            if isinstance(hint, ListType):
                arguments.append(hint.items(name, parsed.private))
            elif isinstance(hint, MessageType):
                arguments.append(
                    {part: parsed.private[f"{name}.{part}"] for part in hint.shape.inputs}
                )
            elif escrow_spec := get_hinted_escrows(hint):
                arguments.append(
                    Coins(parsed.escrows, are_escrows=True, is_one=hint is escrow_spec[0])
                )
            elif field := find_app_field_for_coin(self._app.plain.layout.app, hint):
                kind = list_coin_classes(self._app.plain.apps[field]).index(hint) + 1
                handle = replace(parsed.foreign[name][1], kind=kind)
                arguments.append(Coins([handle], are_escrows=False, is_one=True, field=field))
            elif coin_classes := get_hinted_coin_classes(hint):
                handles = [next(coins) for _ in coin_classes]
                arguments.append(Coins(handles, are_escrows=False, is_one=hint in coin_classes))
            elif hint in FIELD_CLASSES:
                arguments.append(parsed.private[name])
            elif price := parsed.standing_prices.get(name):
                arguments.append(StandingParts(_read_named_parts(hint, price)))
            else:
                with prefix_errors(self._method.name, name):
                    arguments.append(_read_named_parts(hint, values[name]))
        if (parsed.amounts or parsed.max_request) and self._method.is_action:
            arguments = WrittenArguments(arguments, parsed)
        return arguments


def renew_prices(
    world: World, app: Deployed, action: str, arguments: Sequence[Any]
) -> Sequence[Any]:
    """Return the arguments of an earlier plan, with the standing prices as they are now."""
    if StandingParts not in map(type, arguments):
        return arguments
    hints = app.plain.methods[action].types
    values = dict(zip(hints, arguments, strict=True))
    names = [name for name, value in values.items() if isinstance(value, StandingParts)]
    feed = SimulatedReader(world, app).prices
    for name, price in feed.sign_again(app.outline.get_method(action), names).items():
        values[name] = StandingParts(_read_named_parts(hints[name], price))
    if isinstance(arguments, WrittenArguments):
        return WrittenArguments(values.values(), arguments.parsed)
    return [*values.values()]


def _read_named_parts(hint: Any, value: Any) -> Mapping[str, int]:
    """Return the numbers of a price, a secret or a note by name."""
    if issubclass(hint, Note):
        note = value if isinstance(value, Note) else Note(value["secret"])
        return (ToyParts if isinstance(note, ToyNote) else dict)({NOTE_PART: note.secret})
    if not set(hint.PARTS) <= set(value):
        raise InvalidInput(
            f"got a {type(value).__name__}, expected a {hint.__name__}",
            hint="pass the result of oracle.sign(app, value), or the grail.Secret that was sealed",
        )
    return {part: scalars.parse_part_integer(part, value[part]) for part in hint.PARTS}


def find_coin_key(state: AppState, handle: CoinHandle, app_name: str) -> tuple[int, int]:
    """Return the key of a guarded coin in `state.coins`. Raises `InvalidInput` if it is gone.

    A simulation's handle has seen the coin's birth; and the coin itself, unless it follows it.
    """
    coin_name = state.app.outline.coins[handle.kind].name
    key = (handle.kind, handle.serial)
    if handle.contract not in (None, state.app.contract):
        raise InvalidInput(
            f"this {coin_name} belongs to another app, not to {app_name}",
            hint=f"choose from the positions of {app_name}",
        )
    seen: Any = handle.seen
    if seen is not None and not isinstance(seen, Position):
        raise InvalidInput(
            f"got a {coin_name} of the network, expected one of the fork",
            hint=f"choose from the fork's app.positions, or pass its number: {handle.serial}",
        )
    current = state.coins.get(key)
    if current is None or (seen is not None and seen.birth != current.birth):
        raise InvalidInput(
            f"{app_name} has no {coin_name} {handle.serial}: it was closed, undone, "
            "or never existed",
            hint="choose from app.positions",
        )
    if seen is not None and seen.coin not in (None, current.coin):
        raise InvalidInput(
            f"{app_name}: {coin_name} {handle.serial} has changed since you looked",
            hint=f"look at app.positions again; to use the {coin_name} as it is now, give its "
            f"number: {handle.serial}",
        )
    return key
