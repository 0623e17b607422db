"""How a simulated app finds the apps in its fields, and which apps it may be given."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import replace
from hashlib import sha256
from typing import NamedTuple
from weakref import WeakKeyDictionary

from grail.contract.description import Description
from grail.contract.held import Pooled
from grail.contract.interfaces.signatures import app_fields_of, check_offers
from grail.contract.own_tokens.fields import MINTER, own_tokens_in
from grail.contract.plain.app import PlainApp
from grail.contract.plain.around import Around, Found
from grail.contract.plain.maps import Stored
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract
from grail.simulation.compiling import has_same_rules
from grail.simulation.world import NO_RULES, SATS_NUMBER, AppState, Deployed, Directory, World

_origins: WeakKeyDictionary[Directory, dict[int, bytes]] = WeakKeyDictionary()


def origins_in(world: World) -> dict[int, bytes]:
    """Return what gives each sender's next children their ids, as his coin does on a chain.

    So a preview and its call agree. The call removes the entry, and no undo brings it back.
    """
    return _origins.setdefault(world.directory, {})


def state_in(world: World, state: AppState, field: str) -> AppState:
    """Return the state of the app that a field names."""
    at, _ = state.app.plain.kinds[0].fields[field]
    return world.apps[world.directory.tokens[state.pool.fields[at]].identity]


def around_of(world: World, state: AppState, sender: int = 0) -> Around:
    """Return what a call of an app finds beside the app's own coins."""
    plain = state.app.plain
    apps = {field: _found(world, state_in(world, state, field), sender) for field in plain.apps}
    beyond = _Beyond(world, sender) if plain.layout.is_open else None
    return Around(state.tokens[0], state.app.owner, state.waiting, apps, beyond)


def _found(world: World, state: AppState, sender: int) -> Found:
    around = around_of(world, state, sender)
    return Found(state.app.plain, state.pool, state.maps, state.app.scope, around)


def state_with(world: World, token: int) -> AppState | None:
    """Return the app whose own token has this number, or None."""
    known = world.directory.tokens.get(token)
    return None if known is None else world.apps.get(known.identity)


class _Beyond(NamedTuple):
    """The apps of a simulation. A child joins it only when its transaction is carried out."""

    world: World
    sender: int

    def find(self, token: int, /) -> Found | None:
        state = state_with(self.world, token)
        return None if state is None else _found(self.world, state, self.sender)

    def child(self, app: PlainApp, /) -> Found:
        directory = self.world.directory
        origin = origins_in(self.world).setdefault(self.sender, secrets.token_bytes(32))
        identity = sha256(origin + id(app.layout.app).to_bytes(8)).digest()
        new = Deployed(app.rules, Contract(identity, NO_RULES), directory)
        token = directory.add_token(replace(new.contract.token, name=new.outline.name))
        directory.apps[new.owner], directory.owners[new.owner] = new.key, new.outline.name
        maps = [Stored(()) for _ in new.plain.maps]
        return Found(new.plain, None, maps, new.scope, Around(token, new.owner, {}, {}), new)


def state_of(world: World, found: Found) -> AppState:
    """Return the state of a callee. That of a child is as before its `start`."""
    if found.new is None:
        return world.apps[world.directory.tokens[found.around.token].identity]
    named = (found.pool.fields[at] for at in found.app.token_fields)
    return AppState(found.new, (found.around.token, *named, SATS_NUMBER), found.pool, found.maps)


def blocks_before(app: Description, world: World) -> int:
    """Return how many blocks `automine` adds before a deploy: for each own token, and one more."""
    own = len(own_tokens_in(app.apps))
    return own + 1 if own and world.automine else 0


def check_apps(world: World, app: Deployed, fields: Mapping[str, int]) -> None:
    """Raise `InvalidInput` unless each app field gets a deployed app of its class or interface."""
    for field, declared in app_fields_of(app.plain.layout.app).items():
        if fields.get(field):
            other = state_with(world, fields[field])
            offers = [o.text for o in other.app.plain.layout.offers.values()] if other else None
            check_offers(f"deploy: {field}", declared, world.shown(fields[field]), offers)
    for field, wanted in app.plain.apps.items():
        if app.outline.apps[field] == MINTER:  # the deploy makes it
            continue
        what, name = f"deploy: {field}", wanted.__name__
        other = world.apps.get(world.directory.tokens[fields[field]].identity)
        if other is None:
            raise InvalidInput(
                f"{what}: got the token {world.shown(fields[field])}, expected an app",
                hint=f"deploy a {name} first, and give the result",
            )
        theirs = other.app.outline.name
        if theirs != name or not _can_stand_for(other.app, PlainApp(wanted), caller=app):
            kind = theirs if theirs != name else f"{name} with other rules"
            raise InvalidInput(
                f"{what}: {world.app_name(other.app)} is a {kind}, expected exactly a {name}",
                hint=f"deploy a {name} as its class is now, or change the type of the field",
            )


def _can_stand_for(callee: Deployed, declared: PlainApp, *, caller: Deployed) -> bool:
    """Return whether a deployed app acts for its caller as the class of the app field would."""
    # An id omits properties and constants, but a simulated caller reads those of the deployed app.
    pool = declared.kinds[0]
    in_id = {*declared.methods, *pool.names, *pool.lists, *(each.name for each in declared.maps)}
    outside_id = set(dir(declared.layout.app)) - in_id - set(dir(Pooled))
    if caller.plain.layout.code.uses(*outside_id):
        return callee.plain.fingerprint == declared.fingerprint
    return has_same_rules(callee.plain, declared)
