"""The API's endpoints that read apps: their descriptions, states and histories."""

from __future__ import annotations

import dataclasses
from collections.abc import Container, Iterator
from contextlib import suppress
from itertools import islice
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from grail.client.app_coins import CoinView
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.deployed_list import format_app_name
from grail.client.chain.exchanges.markets import list_markets
from grail.client.chain.find_app import find_app
from grail.client.chain.history_reader import read_app_history
from grail.client.maps.views import MapView, shown_key
from grail.client.results.app_history import AppEvent
from grail.client.results.app_table import format_app_id
from grail.contract.app_class.call import DEPLOY, STATE
from grail.errors import InvalidInput
from grail.page.api import formatting
from grail.page.api.arguments import Parameter, describe_parameters, parse_json_arguments
from grail.page.api.rejections import explain_rejections
from grail.page.api.units import check_typed_arguments
from grail.page.api.values import (
    Amount,
    Decimals,
    Event,
    Input,
    RequireUnits,
    Value,
    WalletName,
    open_local_wallet,
    reject_bare_numbers,
    resolve_contract,
    to_api_events,
    to_json_value,
)
from grail.page.public.session import is_visitor
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.types import OutPoint
from grail.web.api import ApiCall, NotFound

MAX_HISTORY_ACTIONS = 1_000
"""Maximum number of an app's newest actions that one request reads."""

ContractKind = Literal["zkBTC", "token", "pool", "app"]


class Listed(Struct):
    """An app or a token. `name` is its name on this machine, or else its `id`.

    Both can stand for `{app}` in a path. A `pool` is any exchange; `trades` has its tokens.
    """

    name: str
    id: str
    kind: ContractKind
    trades: list[str]
    decimals: int


class Method(Struct):
    """An action or a view method of an app."""

    name: str
    about: str
    parameters: list[Parameter]


class App(Struct):
    """What an app offers. The app's author wrote `class_name` and all texts."""

    name: str
    id: str
    class_name: str
    about: str
    actions: list[Method]
    questions: list[Method]


class Coin(Struct):
    """A guarded coin of an app, with its serial number as `id`; or an escrow, with its outpoint."""

    kind: str
    id: str
    fields: dict[str, Value]
    holds: dict[str, Amount]
    decimals: Decimals = {}


class State(Struct):
    """An app's fields, the tokens that it holds, and its other coins, such as loans and orders.

    `maps` has the number of entries of each map and set. `waiting` has the payments to the app that
    no action has collected yet.
    """

    fields: dict[str, Value]
    holds: dict[str, Amount]
    coins: list[Coin]
    maps: dict[str, int]
    waiting: dict[str, Amount]
    decimals: Decimals


class Part(Input):
    """Which entries of a map to return: a range, or the one with this `key`."""

    offset: Annotated[int, Meta(ge=0, le=1 << 32)] = 0
    limit: Annotated[int, Meta(ge=1, le=1_000)] = 100
    key: Annotated[str, Meta(description="The parts of a key are separated by commas.")] = ""


class Entry(Struct):
    """An entry of a map. In a set, each `value` is true."""

    key: Value
    value: Value


class Entries(Struct):
    """Entries of a map, in the order in which their keys were first written. `size` counts all."""

    size: int
    entries: list[Entry]


class Emitted(Event):
    """An event, with the transaction that emitted it. `height` is null if unconfirmed."""

    txid: str
    stage: int
    height: int | None


class Changed(Struct):
    """A field that an action changed. `holds TOK` stands for the app's units of TOK."""

    name: str
    before: Value
    after: Value


class Step(Struct):
    """An action in an app's history, and the state after it. `height` is null if unconfirmed."""

    txid: str
    stage: int
    height: int | None
    action: str
    sender: str | None
    changes: list[Changed]
    wrote: dict[str, Value]
    events: list[Event]
    fields: dict[str, Value]
    holds: dict[str, Amount]


class Newest(Input):
    """How many of the newest entries to return."""

    limit: Annotated[int, Meta(ge=1, le=MAX_HISTORY_ACTIONS)] = 100


class NewestEvents(Newest):
    """How many of the newest events to return, and optionally of which name."""

    name: str = ""


class Question(Input):
    """The arguments of a view method, by name. Only one that takes a note needs a wallet."""

    arguments: dict[str, Any] = {}  # noqa: RUF012 -- msgspec copies it
    wallet: WalletName | None = None
    require_units: RequireUnits = False


class Answer(Struct):
    """The result of a view method, also formatted as `text`."""

    answer: Value
    text: str


async def fetch_exchange_tokens(session: Session) -> dict[Contract, tuple[str, ...]]:
    """The names of the tokens of each exchange."""
    return {market.contract: (*market.tokens.values(),) for market in await list_markets(session)}


def classify_contract(
    session: Session, contract: Contract, pools: Container[Contract] = ()
) -> ContractKind:
    """What a contract is. An exchange that is not among `pools` counts as an app."""
    if contract == session.zkbtc:
        return "zkBTC"
    if contract.vk == session.apps.token.vk:
        return "token"
    return "pool" if contract in pools or contract.vk == session.apps.first_pool.vk else "app"


async def open_requested_app(call: ApiCall) -> AsyncDeployedApp:
    """The app that the request's path names. Raises `NotFound` and `Unavailable`."""
    session = call.session
    contract = resolve_contract(session, call.path_params["app"])
    if classify_contract(session, contract) in ("zkBTC", "token"):
        message = f"{format_app_name(session, contract)} is a token, and has no state or actions"
        raise NotFound(message, hint="choose an app or a pool")
    return await find_app(session, contract)


async def open_app_for_call(call: ApiCall) -> AsyncDeployedApp:
    """As `open_requested_app`, with the class if this program has it, so that a trace has lines.

    Visitors see no traces, and their rejections must not show the author's source.
    """
    app = await open_requested_app(call)
    plain = call.session.known_apps.classes.get(app.contract)
    if plain is None or is_visitor(call.session):
        return app
    description = dataclasses.replace(app.description, python=plain)
    return AsyncDeployedApp(call.session, description, app.contract)


def to_api_coin(view: CoinView) -> Coin:
    """A coin as the API reports it."""
    handle = view.handle if isinstance(view.handle, OutPoint) else view.handle.serial
    decimals = dict(view.holds.denominations.select(view.holds).decimals)
    return Coin(
        view.what, str(handle), to_json_value(view.fields), to_json_value(view.holds), decimals
    )


def serialize_state_fields(state: CoinView) -> dict[str, Any]:
    """A state's fields for JSON, without its maps."""
    return {
        name: to_json_value(value)
        for name, value in state.fields.items()
        if not formatting.is_map(value)
    }


def diff_states(before: CoinView | None, after: CoinView) -> list[Changed]:
    """The fields that differ between two states."""
    return [
        Changed(name, to_json_value(old), to_json_value(new))
        for name, old, new in formatting.iter_field_changes(before, after)
    ]


def to_api_app(app: AsyncDeployedApp) -> App:
    """An app's description as the API reports it."""
    description = app.description
    session = app.session
    methods = [
        method for name, method in description.methods.items() if name not in (DEPLOY, STATE)
    ]
    actions, questions = (
        [
            Method(m.name, m.about, describe_parameters(app, m))
            for m in methods
            if m.is_action == is_action
        ]
        for is_action in (True, False)
    )
    about = session.known_apps.get_docstring(app.contract.vk)
    name = format_app_name(session, app.contract)
    return App(name, format_app_id(app.contract), description.name, about, actions, questions)


async def fetch_recent_steps(
    app: AsyncDeployedApp, limit: int
) -> list[tuple[CoinView | None, AppEvent]]:
    """The newest actions of an app, the oldest first, each with the state before it."""
    events = await read_app_history(app, limit + 1)
    return [*zip([None, *(event.state for event in events)], events, strict=False)][-limit:]


async def list_apps(call: ApiCall) -> list[Listed]:
    """All apps, pools and tokens of the network."""
    session = call.session
    pools = await fetch_exchange_tokens(call.session)
    listings = (
        Listed(
            format_app_name(session, contract),
            format_app_id(contract),
            classify_contract(session, contract, pools),
            [*pools.get(contract, ())],
            session.labels.decimals.get(contract.token, 0),
        )
        for contract in session.ledger.list_contracts()
    )
    return sorted(listings, key=lambda listing: (listing.name == listing.id, listing.name))


async def get_app(call: ApiCall) -> App:
    """An app's actions and view methods (`questions`), with their parameters."""
    return to_api_app(await open_requested_app(call))


async def get_state(call: ApiCall) -> State:
    """An app's present state, including unconfirmed actions."""
    app = await open_requested_app(call)
    state = await app.state()
    coins = await app.positions()
    maps = {name: len(value) for name, value in state.fields.items() if formatting.is_map(value)}
    waiting = to_json_value(await app.waiting())
    tokens = [*waiting, *(token for coin in (state, *coins) for token in coin.holds)]
    return State(
        serialize_state_fields(state),
        to_json_value(state.holds),
        [*map(to_api_coin, coins)],
        maps,
        waiting,
        dict(app.labels.denominations.select(tokens).decimals),
    )


def iter_map_entries(view: Any) -> Iterator[tuple[Any, Any]]:
    """The keys and values of a map. For a set, each value is True."""
    return iter(view.items()) if isinstance(view, MapView) else ((key, True) for key in view)


async def get_map(call: ApiCall, query: Part) -> Entries:
    """The entries of one of an app's maps or sets."""
    app = await open_requested_app(call)
    name = call.path_params["map"]
    maps = {
        key: view for key, view in (await app.state()).fields.items() if formatting.is_map(view)
    }
    if name not in maps:
        hint = f"available: {', '.join(maps) or 'none'}"
        raise NotFound(f"{app.name} has no map {name[:80]!r}", hint=hint)
    matches = (
        _look_up_entry(app, maps[name], name, query.key)
        if query.key
        else iter_map_entries(maps[name])
    )
    page = islice(matches, query.offset, query.offset + query.limit)
    return Entries(
        len(maps[name]), [Entry(to_json_value(key), to_json_value(value)) for key, value in page]
    )


def _look_up_entry(
    app: AsyncDeployedApp, view: Any, name: str, text: str
) -> Iterator[tuple[Any, Any]]:
    """Yield the entry whose key is written as `text`, if the map has one."""
    [shape] = (candidate for candidate in app.description.maps if candidate.name == name)
    parts = [part.strip() for part in text.split(",")] if len(shape.keys) > 1 else [text]
    if len(parts) != len(shape.keys):
        return
    with suppress(InvalidInput):  # no key is written like this
        key = tuple(
            column.abi.from_text(part) for column, part in zip(shape.keys, parts, strict=True)
        )
        if key in view:
            numbers = view._encode_key(key)  # noqa: SLF001 -- private so that a view has only a mapping's names
            value = view[key] if isinstance(view, MapView) else True
            yield shown_key(shape, numbers, app.make_decoder(app.get_chain_state()).part), value


async def get_events(call: ApiCall, query: NewestEvents) -> list[Emitted]:
    """The newest events of an app's last thousand actions. The oldest event comes first."""
    events = [
        Emitted(event.name, event.values, str(step.txid), step.stage, step.height)
        for step in await read_app_history(await open_requested_app(call), MAX_HISTORY_ACTIONS)
        for event in to_api_events(step)
        if query.name in ("", event.name)
    ]
    return events[-query.limit :]


async def get_history(call: ApiCall, query: Newest) -> list[Step]:
    """Who used an app, and which fields changed. The oldest action comes first."""
    return [
        Step(
            str(step.txid),
            step.stage,
            step.height,
            step.action,
            step.sender,
            diff_states(before, step.state),
            to_json_value(step.wrote),
            to_api_events(step),
            serialize_state_fields(step.state),
            to_json_value(step.state.holds),
        )
        for before, step in await fetch_recent_steps(await open_requested_app(call), query.limit)
    ]


async def ask(call: ApiCall, body: Question) -> Answer:
    """Call a view method. Nothing is sent or changed."""
    app = await open_requested_app(call)
    name = call.path_params["question"]
    view_names = [method.name for method in to_api_app(app).questions]
    if name not in view_names:
        hint = f"available: {', '.join(view_names) or 'none'}"
        raise NotFound(f"{app.name} has no view method {name[:80]!r}", hint=hint)
    wallet = None if body.wallet is None else open_local_wallet(call.session, body.wallet)
    method = app.description.get_method(name)
    arguments = parse_json_arguments(app, method, body.arguments, wallet)
    notes = check_typed_arguments(app, method, arguments)
    if body.require_units:
        reject_bare_numbers(notes)
    with explain_rejections(app):
        answer = await app.ask(name, (), arguments)
    displayed = app.make_decoder(app.get_chain_state()).formatter.format_result(name, answer)
    return Answer(to_json_value(answer), formatting.format_app_value(displayed))
