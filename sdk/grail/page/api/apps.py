"""The API's endpoints that read apps: their descriptions, states and histories."""

from __future__ import annotations

from collections.abc import Container, Iterator
from contextlib import suppress
from itertools import islice
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from grail.client.app_coins import CoinView
from grail.client.app_history import AppEvent, history
from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.on_chain import list_markets
from grail.client.find_app import find_app
from grail.client.maps.views import MapView, shown_key
from grail.contract.call import DEPLOY, STATE
from grail.errors import InvalidInput
from grail.page.api import words
from grail.page.api.arguments import Parameter, parameters, read
from grail.page.api.refusals import explained
from grail.page.api.values import (
    Amount,
    Event,
    Input,
    Value,
    WalletName,
    app_id,
    contract_of,
    events_of,
    name_of,
    own_wallet,
    plain,
)
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.types import OutPoint
from grail.web.api import Call, NotFound

SEARCHED = 1_000
"""Maximum number of an app's newest actions that one request reads."""

Kind = Literal["zkBTC", "token", "pool", "app"]


class Listed(Struct):
    """An app or a token. `name` is its name on this machine, or else its `id`.

    Both can stand for `{app}` in a path. A `pool` is any exchange; `trades` has its tokens.
    """

    name: str
    id: str
    kind: Kind
    trades: list[str]


class Method(Struct):
    """An action or a question of an app."""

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
    height: int | None


class Changed(Struct):
    """A field that an action changed. `holds TOK` stands for the app's units of TOK."""

    name: str
    before: Value
    after: Value


class Step(Struct):
    """An action in an app's history, and the state after it. `height` is null if unconfirmed."""

    txid: str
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

    limit: Annotated[int, Meta(ge=1, le=SEARCHED)] = 100


class NewestEvents(Newest):
    """How many of the newest events to return, and optionally of which name."""

    name: str = ""


class Question(Input):
    """The arguments of a question, by name. Only a question that takes a note needs a wallet."""

    arguments: dict[str, Any] = {}  # noqa: RUF012 -- msgspec copies it
    wallet: WalletName | None = None


class Answer(Struct):
    """The answer to a question, and the same in words."""

    answer: Value
    text: str


async def trades(session: Session) -> dict[Contract, tuple[str, ...]]:
    """The names of the tokens of each exchange."""
    return {market.contract: (*market.tokens.values(),) for market in await list_markets(session)}


def kind_of(session: Session, contract: Contract, pools: Container[Contract] = ()) -> Kind:
    """What a contract is. An exchange that is not among `pools` counts as an app."""
    if contract == session.zkbtc:
        return "zkBTC"
    if contract.vk == session.apps.token.vk:
        return "token"
    return "pool" if contract in pools or contract.vk == session.apps.first_pool.vk else "app"


async def opened(call: Call) -> AsyncDeployedApp:
    """The app that the request's path names. Raises `NotFound` and `Unavailable`."""
    session = call.session
    contract = contract_of(session, call.named["app"])
    if kind_of(session, contract) in ("zkBTC", "token"):
        said = f"{name_of(session, contract)} is a token, and has no state or actions"
        raise NotFound(said, hint="choose an app or a pool")
    return await find_app(session, contract)


def coin_of(view: CoinView) -> Coin:
    """A coin as the API reports it."""
    handle = view.handle if isinstance(view.handle, OutPoint) else view.handle.serial
    return Coin(view.what, str(handle), plain(view.fields), plain(view.holds))


def fields_of(state: CoinView) -> dict[str, Any]:
    """A state's fields for JSON, without its maps."""
    return {name: plain(value) for name, value in state.fields.items() if not words.is_map(value)}


def changes(before: CoinView | None, after: CoinView) -> list[Changed]:
    """The fields that differ between two states."""
    return [
        Changed(name, plain(old), plain(new)) for name, old, new in words.changes(before, after)
    ]


def described(app: AsyncDeployedApp) -> App:
    """An app's description as the API reports it."""
    description, session = app.description, app.session
    offered = [each for name, each in description.methods.items() if name not in (DEPLOY, STATE)]
    actions, questions = (
        [Method(m.name, m.about, parameters(app, m)) for m in offered if m.is_action == wanted]
        for wanted in (True, False)
    )
    about = session.known_apps.get_docstring(app.contract.vk)
    name = name_of(session, app.contract)
    return App(name, app_id(app.contract), description.name, about, actions, questions)


async def steps(app: AsyncDeployedApp, most: int) -> list[tuple[CoinView | None, AppEvent]]:
    """The newest actions of an app, the oldest first, each with the state before it."""
    found = await history(app, most + 1)
    return [*zip([None, *(each.state for each in found)], found, strict=False)][-most:]


async def list_apps(call: Call) -> list[Listed]:
    """All apps, pools and tokens of the network."""
    session, pools = call.session, await trades(call.session)
    found = (
        Listed(
            name_of(session, each),
            app_id(each),
            kind_of(session, each, pools),
            [*pools.get(each, ())],
        )
        for each in session.ledger.contracts()
    )
    return sorted(found, key=lambda each: (each.name == each.id, each.name))


async def get_app(call: Call) -> App:
    """An app's actions and questions, with their parameters."""
    return described(await opened(call))


async def get_state(call: Call) -> State:
    """An app's present state, including unconfirmed actions."""
    app = await opened(call)
    state, coins = await app.state(), await app.positions()
    maps = {name: len(value) for name, value in state.fields.items() if words.is_map(value)}
    waiting = plain(await app.waiting())
    return State(fields_of(state), plain(state.holds), [*map(coin_of, coins)], maps, waiting)


def entries(view: Any) -> Iterator[tuple[Any, Any]]:
    """The keys and values of a map. For a set, each value is True."""
    return iter(view.items()) if isinstance(view, MapView) else ((key, True) for key in view)


async def get_map(call: Call, given: Part) -> Entries:
    """The entries of one of an app's maps or sets."""
    app, name = await opened(call), call.named["map"]
    maps = {key: each for key, each in (await app.state()).fields.items() if words.is_map(each)}
    if name not in maps:
        hint = f"it has: {', '.join(maps) or 'none'}"
        raise NotFound(f"{app.name} has no map {name[:80]!r}", hint=hint)
    found = _entry(app, maps[name], name, given.key) if given.key else entries(maps[name])
    some = islice(found, given.offset, given.offset + given.limit)
    return Entries(len(maps[name]), [Entry(plain(key), plain(value)) for key, value in some])


def _entry(app: AsyncDeployedApp, view: Any, name: str, text: str) -> Iterator[tuple[Any, Any]]:
    """The entry whose key a text stands for, if there is one. It is looked up as Python does."""
    [shape] = (each for each in app.description.maps if each.name == name)
    parts = [part.strip() for part in text.split(",")] if len(shape.keys) > 1 else [text]
    if len(parts) != len(shape.keys):
        return
    with suppress(InvalidInput):  # no key is written like this
        key = tuple(c.abi.from_text(part) for c, part in zip(shape.keys, parts, strict=True))
        if key in view:
            numbers = view._key(key)  # noqa: SLF001 -- private so that a view has only a mapping's names
            value = view[key] if isinstance(view, MapView) else True
            yield shown_key(shape, numbers, app.views(app.now()).part), value


async def get_events(call: Call, given: NewestEvents) -> list[Emitted]:
    """The newest events of an app's last thousand actions. The oldest event comes first."""
    found = [
        Emitted(event.name, event.values, str(step.txid), step.height)
        for step in await history(await opened(call), SEARCHED)
        for event in events_of(step)
        if given.name in ("", event.name)
    ]
    return found[-given.limit :]


async def get_history(call: Call, given: Newest) -> list[Step]:
    """Who used an app, and which fields changed. The oldest action comes first."""
    return [
        Step(
            str(step.txid),
            step.height,
            step.action,
            step.sender,
            changes(before, step.state),
            plain(step.wrote),
            events_of(step),
            fields_of(step.state),
            plain(step.state.holds),
        )
        for before, step in await steps(await opened(call), given.limit)
    ]


async def ask(call: Call, given: Question) -> Answer:
    """Ask an app a question. Nothing is sent or changed."""
    app, name = await opened(call), call.named["question"]
    known = [each.name for each in described(app).questions]
    if name not in known:
        hint = f"it has: {', '.join(known) or 'none'}"
        raise NotFound(f"{app.name} has no question {name[:80]!r}", hint=hint)
    wallet = None if given.wallet is None else own_wallet(call.session, given.wallet)
    arguments = read(app, app.description.method(name), given.arguments, wallet)
    with explained(app):
        answer = await app.ask(name, (), arguments)
    return Answer(plain(answer), words.shown(answer))
