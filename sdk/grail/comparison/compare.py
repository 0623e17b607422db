"""`grail.compare()`: checks its input, and plays each exchange in a copy of its simulation."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any

from grail.calls.user_warnings import warn
from grail.comparison.market import Traders, random_walk
from grail.comparison.play import MAX_ARBITRAGES, Play
from grail.comparison.prices import read_prices
from grail.comparison.results import Comparison
from grail.display.progress import showing
from grail.display.user_input import as_given
from grail.errors import InvalidInput
from grail.simulation.apps import SimulatedApp

SAME_PRICE = 0.01
"""The exchanges' first prices may differ by this share."""

SAMPLES = 50
"""Depth is measured, and progress is shown, about this often for each exchange."""


def compare(
    exchanges: Iterable[object] | Mapping[str, object],
    prices: object = None,
    *,
    traders: Traders | None = Traders(),  # noqa: B008 -- it is frozen
    column: str | None = None,
    token: object = None,
    progress: bool = True,
) -> Comparison:
    """Play the same prices and traders, and an arbitrageur, on exchanges of a simulation.

    `exchanges` are deployed apps, or a dict that gives them names. They trade the same two tokens
    at the same price. Each plays alone in a copy of its simulation, which stays as it is.

    `prices` is a list, a Series, a DataFrame or the path of a CSV file; by default, it is
    `random_walk()`. `column` chooses among several columns. The prices are those of `token`, by
    default the exchange's first, and are scaled to begin at the first exchange's price. With
    `traders=None`, only the arbitrageur trades. Raises `InvalidInput`.
    """
    if not isinstance(traders, Traders | None):
        raise InvalidInput(
            f"traders: got {as_given(traders)}, expected grail.Traders or None",
            hint="write traders=grail.Traders(per_step=5)",
        )
    found = read_prices(random_walk() if prices is None else prices, column)
    plays, names = _plays(_named(exchanges), token)
    first = next(iter(plays.values()))
    scale, unit = first.market / found.path[0], first.value(first.first)
    steps = len(found.path) - 1
    every, measured = math.ceil(steps / SAMPLES), {}
    with showing("compare", len(plays) * math.ceil(steps / every), shown=progress) as advance:
        for name, play in plays.items():
            orders = (traders or Traders(per_step=0)).orders()
            columns = {key: [n] for key, n in (play.measures() | {"depth": play.depth()}).items()}
            for step, price in enumerate(found.path[1:], 1):
                if (step - 1) % every == 0:
                    advance(name)
                play.step(price * scale, next(orders), unit)
                depth = play.depth() if step % every == 0 or step == steps else None
                for key, number in (play.measures() | {"depth": depth}).items():
                    columns[key].append(number)
            measured[name] = columns
            if play.cut_short:
                said = (
                    f"{name} limits its trades, and {MAX_ARBITRAGES} in a row did not bring it to "
                    "the market's price: its losses are too low. Use smaller steps of the price"
                )
                warn(UserWarning(said))
    return Comparison(measured, names, found.times)


def _named(exchanges: Any) -> dict[str, SimulatedApp]:
    is_many = isinstance(exchanges, Iterable) and not isinstance(exchanges, str)
    apps = exchanges.values() if isinstance(exchanges, Mapping) else exchanges
    apps = [*apps] if is_many else [exchanges]
    for app in apps or [exchanges]:
        if not isinstance(app, SimulatedApp):
            got = f"{type(app).__name__} {as_given(getattr(app, 'name', app), 60)}"
            raise InvalidInput(
                f"got {got}, expected exchanges that are deployed in a simulation",
                hint='give a list of what deploy() or sim.app("NAME") returns in grail.simulate()',
            )
    names = [*map(str, exchanges)] if isinstance(exchanges, Mapping) else [app.name for app in apps]
    if twice := [name for name in names if names.count(name) > 1]:
        raise InvalidInput(
            f"two exchanges are called {as_given(twice[0])}",
            hint='name them with a dict: {"low fee": one, "high fee": other}',
        )
    return dict(zip(names, apps, strict=True))


def _plays(apps: Mapping[str, Any], token: Any) -> tuple[dict[str, Play], tuple[str, str]]:
    """A play for each exchange, and the names of the priced token and of the other one."""
    plays: dict[str, Play] = {}
    names, market = None, None
    for name, app in apps.items():
        sim = app._simulation.copy()  # noqa: SLF001 -- an app's public names are its methods
        sim.world.automine = False  # a step is one block, however many trades it has
        pool = sim.pool(app.contract)
        if names is None:
            if token is not None and sim.token(token) not in pool.pair:
                raise InvalidInput(
                    f"token: got {as_given(token)}, expected {' or '.join(pool.names)}"
                )
            names = pool.names[:: 1 if token is None or sim.token(token) == pool.pair[0] else -1]
        if {*pool.names} != {*names}:
            raise InvalidInput(
                f"{name} trades {' and '.join(pool.names)}, expected {' and '.join(names)}",
                hint="deploy all exchanges with the same two tokens",
            )
        if not pool.price:
            raise InvalidInput(f"{name} trades nothing", hint="add liquidity to it first")
        if not any(pool.reserves.values()):
            raise InvalidInput(
                f"{name} holds neither {' nor '.join(names)}, so it has no value to measure",
                hint="compare the exchange that holds the reserves",
            )
        price = pool.price if pool.names == names else 1 / pool.price
        market = market or price
        if abs(price / market - 1) > SAME_PRICE:
            raise InvalidInput(
                f"{name} starts at the price {price:.6g}, and {next(iter(apps))} at {market:.6g}",
                hint="choose reserves that give all exchanges the same price: sim.pool(app).price",
            )
        tokens = [pool.pair[pool.names.index(each)] for each in names]
        plays[name] = Play(sim, sim.app(app.contract), tokens, market)
    assert names is not None
    return plays, names
