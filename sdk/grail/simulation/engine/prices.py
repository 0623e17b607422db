"""The standing prices of a simulated app."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any

from grail.client.prices.forwarding import CalleeParameter, find_forwarded_prices
from grail.client.prices.records import PriceChange, StandingPrice, find_prices_at
from grail.client.prices.signing import KEY_PURPOSE, derive_signer, sign_standing_price
from grail.client.prices.trades import SignedPrices
from grail.contract.compiled.description import Description, Method
from grail.contract.execution.price import Signer
from grail.errors import InvalidInput
from grail.simulation.engine.log import Log
from grail.simulation.engine.signers import derive_signing_secret
from grail.simulation.engine.world import Deployed, World


class StandingParts(dict[str, int]):
    """The numbers of a signed price that the caller has omitted, as a call's argument."""


def mark_as_standing(prices: SignedPrices) -> dict[str, StandingParts]:
    """Return a trade's prices as the arguments of a simulated call."""
    return {name: StandingParts(parts) for name, parts in prices.items()}


def rewind_prices(world: World, app: Deployed, state_number: int, height: int) -> World:
    """Return the world after an action's block, with the prices that stood at the action."""
    past = world.view_at_height(height + 1)
    if changes := SimulatedPrices(world, app).list_changes():
        past.prices = {}
        SimulatedPrices(past, app).append(0, find_prices_at(changes, state_number, height))
    return past


def find_forwarded(app: Deployed, method: Method) -> Mapping[str, Sequence[CalleeParameter]]:
    """Run `find_forwarded_prices` for a method of an outline, which has no execution paths."""
    if not app.plain.layout.code.uses("call"):  # its app fields are minters, or only read
        return {}
    version = app.as_deployed.summary.code
    app_class: Any = app.plain.rules.app
    return _trace_forwarded_prices(app_class, version).get(method.name, {})


@lru_cache(maxsize=64)
def _trace_forwarded_prices(
    app: Any, _version: object
) -> dict[str, dict[str, list[CalleeParameter]]]:
    # These load the tracer, which most simulations need only at a deploy.
    from grail.contract.pipeline.callees import describe_sketch
    from grail.contract.pipeline.pooled_compiler import trace_quietly

    traced = trace_quietly(app)
    methods = {} if traced is None else describe_sketch(traced).methods
    return {name: find_forwarded_prices(method) for name, method in methods.items()}


class _LoggedChanges(Sequence[PriceChange]):
    """The changes in a log, which has only plain values."""

    def __init__(self, log: Log) -> None:
        self._log = log

    def __len__(self) -> int:
        return len(self._log)

    def __getitem__(self, index: Any) -> Any:
        selection = range(len(self))[index]
        if isinstance(selection, range):
            return [self[position] for position in selection]
        actions, height, prices = self._log[selection]
        return PriceChange(actions, height, tuple(map(StandingPrice._make, prices)))


class SimulatedPrices:
    """The `FeedBackend` of a simulated app."""

    def __init__(self, world: World, app: Deployed) -> None:
        self._world = world
        self._app = app

    def list_changes(self) -> Sequence[PriceChange]:
        """Return the app's price changes in the simulation, the oldest first."""
        log = self._world.prices.get(self._app.key)
        return () if log is None else _LoggedChanges(log)

    def read_standing(self) -> Sequence[StandingPrice]:
        """Return the prices that were set last in the simulation."""
        changes = self.list_changes()
        return changes[-1].prices if changes else ()

    def append(self, actions: int, prices: Sequence[StandingPrice]) -> None:
        """Replace the app's prices, after this number of its actions."""
        world = self._world
        log = world.prices.get(self._app.key, Log())
        log.put(len(log), (actions, world.height, tuple(map(tuple, prices))))
        world.prices = {**world.prices, self._app.key: log}

    def derive_signer(self, wallet: str, app: Description) -> Signer:
        """Return a simulated wallet's oracle signer for an app."""
        return derive_signer(self._world.directory.oracle_cache, self._derive_secret(wallet), app)

    def _derive_secret(self, wallet: str) -> bytes:
        world = self._world
        if wallet in world.wallets or wallet in world.directory.scripts:
            with suppress(InvalidInput):
                return derive_signing_secret(world, wallet, KEY_PURPOSE)
        raise InvalidInput(
            f"signing a price needs the key of {wallet}, which this simulation does not have",
            hint="make a new wallet the oracle, with sim.set(app, oracle=sim.wallet(name)), "
            "and set the prices with it",
        )

    def sign(self, price: StandingPrice, *, names_token: bool) -> Mapping[str, int]:
        """Return a price with a signature for the simulation's newest block."""
        secret = self._derive_secret(price.wallet)
        height = self._world.height
        cache = self._world.directory.oracle_cache
        return sign_standing_price(
            cache, secret, price, height, self._app.scope, names_token=names_token
        )
