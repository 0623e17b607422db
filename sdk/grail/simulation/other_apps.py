"""How a simulated app finds the apps in its fields, and which apps it may be given."""

from __future__ import annotations

from collections.abc import Mapping

from grail.contract.description import Description
from grail.contract.own_tokens.fields import MINTER, own_tokens_in
from grail.contract.plain.around import Around, Found
from grail.errors import InvalidInput
from grail.simulation.compiling import is_edited
from grail.simulation.world import AppState, Deployed, World


def state_in(world: World, state: AppState, field: str) -> AppState:
    """Return the state of the app that a field names."""
    at, _ = state.app.plain.kinds[0].fields[field]
    return world.apps[world.directory.tokens[state.pool.fields[at]].identity]


def around_of(world: World, state: AppState) -> Around:
    """Return what a call of an app finds beside the app's own coins."""
    apps = {}
    for field in state.app.plain.apps:
        other = state_in(world, state, field)
        app, around = other.app, around_of(world, other)
        apps[field] = Found(app.plain, other.pool, other.maps, app.scope, around)
    return Around(state.tokens[0], state.app.owner, state.waiting, apps)


def blocks_before(app: Description, world: World) -> int:
    """Return how many blocks `automine` adds before a deploy: for each own token, and one more."""
    own = len(own_tokens_in(app.apps))
    return own + 1 if own and world.automine else 0


def check_apps(world: World, app: Deployed, fields: Mapping[str, int]) -> None:
    """Raise `InvalidInput` unless each app field gets a deployed app of exactly its class."""
    for field, wanted in app.plain.apps.items():
        if app.outline.apps[field] == MINTER:  # the deploy makes it
            continue
        what, name = f"deploy: {field}", wanted.__name__
        if field not in fields:
            raise InvalidInput(
                f"{what}: an app field can have no default",
                hint=f"write `{field}: {name}`, and give a deployed {name} to the deploy",
            )
        other = world.apps.get(world.directory.tokens[fields[field]].identity)
        if other is None:
            raise InvalidInput(
                f"{what}: got the token {world.shown(fields[field])}, expected an app",
                hint=f"deploy a {name} first, and give the result",
            )
        theirs = other.app.outline.name
        if theirs != name or is_edited(other.app, wanted):
            kind = theirs if theirs != name else f"{name} with other rules"
            raise InvalidInput(
                f"{what}: {world.app_name(other.app)} is a {kind}, expected exactly a {name}",
                hint=f"deploy a {name} as its class is now, or change the type of the field",
            )
