"""The results of simulated calls. Each part is computed only when somebody reads it."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, cast

from grail.client.app_coins import CoinView, Positions, beside, coin_told, flow_rows, units_told
from grail.client.app_results import returned_rows
from grail.client.maps.views import Event, Published, entry_name, plain
from grail.client.trade_limits import Quoted, Written
from grail.contract.plain.maps import Content, reads_of, writes_of
from grail.display import Cell, Renderable
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.simulation.lacking import NoTransaction
from grail.simulation.plans import Plan
from grail.simulation.views import Views
from grail.simulation.world import World


@dataclass(frozen=True, repr=False)
class SimulatedPayment(NoTransaction, Renderable):
    """The receipt of a payment, a transfer, an issue or an order.

    `earlier` says that a call with the same `once=` key had paid already.
    """

    what: str
    told: str
    earlier: bool = field(default=False, kw_only=True)

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        return {"what": self.what, "simulated": True, "earlier": self.earlier}

    def _title(self) -> str:
        return f"{self.what}, simulated: {self.told}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return []


@dataclass(frozen=True, repr=False)
class SimulatedIssue(SimulatedPayment):
    """The receipt for a new token."""

    token: App


class _Result(NoTransaction, Renderable):
    """What a call does. The attributes are those of `AppReceipt`."""

    _PARTS: tuple[str, ...] = ("app", "action", "gets", "paid", "wrote", "events", "returned")

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        if plan.coins and plan.tx.maps:  # their questions read the maps, which later calls change
            _ = self.opened

    @cached_property
    def _views(self) -> Views:
        return Views(self.plan.world, self.plan.state)

    @cached_property
    def app(self) -> str:
        """The app's name."""
        return self._views.name

    @cached_property
    def action(self) -> str:
        """The action's name."""
        return self.plan.name

    @cached_property
    def gets(self) -> Mapping[str, int]:
        """What the sender gets, in units by token; negative for what the sender pays."""
        *units, sats = self.plan.gets
        return self._views.units([*units, sats - self.plan.carrier], self.plan.tokens, by_name=True)

    @cached_property
    def paid(self) -> Mapping[str, Mapping[str, int]]:
        """What other people get, by their names."""
        return self._views.paid(self.plan.others, self.plan.tokens)

    @cached_property
    def wrote(self) -> Mapping[str, Any]:
        """The new values of maps' entries by name, such as `{"balances[bob]": 20_000}`."""
        return self._views.wrote([*map(writes_of, self.plan.tx.maps)])

    @cached_property
    def events(self) -> Sequence[Event]:
        """The events, in order."""
        return self._views.events(self.plan.tx.events)

    @cached_property
    def returned(self) -> Any:
        """What the app's method returns. Owners and tokens come as their names."""
        return self._views.answer(self.plan.state.app.plain.answer_of(self.plan.tx))

    def _maps_after(self) -> list[Content]:
        both = zip(self.plan.tx.maps, self.plan.state.maps, strict=True)
        return [ChainMap(cast(Any, writes_of(entries)), stored) for entries, stored in both]

    def _positions(self, keys: Sequence[tuple[int, int]]) -> Positions:
        plan = self.plan
        coins = [plan.coins[key] for key in keys]
        pool, maps = plan.tx.after[0], self._maps_after()
        return self._views.positions(coins, pool, maps, plan.height, follow=True)

    @cached_property
    def opened(self) -> Any:
        """The guarded coins that the action creates."""
        return self._positions([key for key in self.plan.coins if key not in self.plan.taken])

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        told = {"what": self.what, "simulated": True, "gets": dict(self.gets)}
        told |= self._journal._published()  # noqa: SLF001 -- a part of every network's receipts
        if self.opened:
            told["opened"] = [beside({"what": coin.what}, coin.as_dict()) for coin in self.opened]
        return told if self.returned is None else {**told, "returned": plain(self.returned)}

    @property
    def _journal(self) -> Published:
        return Published(wrote=self.wrote, events=self.events)

    @property
    def details(self) -> list[Sequence[Cell]]:
        """Rows for what the action does apart from moving the sender's tokens."""
        rows: list[Sequence[Cell]] = [
            (f"{who} gets", units_told(n)) for who, n in self.paid.items()
        ]
        rows += [(f"{coin.what} {coin.serial}", coin_told(coin)) for coin in self.opened]
        return [*rows, *self._journal._published_rows(), *returned_rows(self.returned)]  # noqa: SLF001

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*flow_rows(self.gets), *self.details]

    def __getstate__(self) -> dict[str, Any]:
        """Pickle the results, and not the simulation."""
        parts = {name: getattr(self, name) for name in (*self._PARTS, "opened")}
        return parts | {"earlier": vars(self).get("earlier", False)}


class SimulatedReceipt(_Result):
    """The receipt of a simulated action. It has no fee, size, txid or proofs, and says so."""

    earlier = False

    @property
    def what(self) -> str:
        """The app and the action."""
        return f"{self.app} {self.action}"

    def _title(self) -> str:
        return f"{self.what}, simulated"


class SimulatedPreview(_Result):
    """What a simulated action would do now. `wallet.use(preview)` carries it out.

    - `state`: the app's pool after the action.
    - `coins`: the other guarded coins that the action would open or change.
    - `ended`: the guarded coins that it would close.
    """

    _PARTS = (*_Result._PARTS, "state", "coins", "ended")  # noqa: SLF001 -- its base class

    def __init__(self, plan: Plan) -> None:
        super().__init__(plan)
        if plan.tx.maps:  # later calls change the maps
            _ = self.state, self.coins

    @property
    def what(self) -> str:
        """The action's name."""
        return self.action

    def again(self, world: World, sender: int, *more: object, shows: bool = True) -> Plan:
        """Plan the previewed call for the present state. `more` has no further arguments."""
        if any(more):
            raise InvalidInput(
                "a preview has its arguments already", hint="give no others: alice.use(preview)"
            )
        plan, state = self.plan, world.state_of(self.plan.state.app)
        return Plan(world, state, plan.name, plan.arguments, sender, shows=shows)

    @cached_property
    def state(self) -> CoinView:
        """The app's pool after the action."""
        return self._views.pool(self.plan.tx.after[0], self._maps_after())

    @cached_property
    def coins(self) -> Positions:
        """The guarded coins that the action would open or change."""
        return self._positions([*self.plan.coins])

    @cached_property
    def ended(self) -> Positions:
        """The guarded coins that the action would close."""
        before = self.plan.tx.before[1:]
        gone = (coin for coin in before if (coin.kind, coin.fields[0]) not in self.plan.coins)
        return Positions(map(self._views.coin, gone))

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        return super().as_dict() | {
            "paid": {who: dict(gets) for who, gets in self.paid.items()},
            "coins": [coin.as_dict() for coin in self.coins],
            "ended": [coin.as_dict() for coin in self.ended],
            "state": self.state.as_dict(),
        }

    def _title(self) -> str:
        return f"{self.what}, if it were simulated now"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        changed = [each for each in self.coins if each not in self.opened]
        coins = [(f"{coin.what} {coin.serial}", coin_told(coin)) for coin in changed]
        coins += [(f"{coin.what} {coin.serial}", f"ends: {coin_told(coin)}") for coin in self.ended]
        then = ("", f"{self.state.what} is then:")
        return [*super()._rows(), *coins, then, *self.state._rows()]  # noqa: SLF001 -- both are `Renderable`


def quoted(plan: Plan) -> Quoted:
    """Return a call's result in the form that limits on slippage compare."""
    views, tx = Views(plan.world, plan.state), plan.tx
    own = {("", token): units for token, units in SimulatedReceipt(plan).gets.items()}
    for_orders = sum(order.owner != plan.sender for order in plan.orders.values())
    paid = views.paid(plan.others[for_orders:], plan.tokens)
    others = {(who, token): units for who, gets in paid.items() for token, units in gets.items()}
    if plan.called:  # a bad trade of the app is refused as one of the sender's would be
        had, has = (views.units(coins[0].holds) for coins in (tx.before, tx.after))
        others |= {("the app", t): has.get(t, 0) - had.get(t, 0) for t in {**had, **has}}
    before = {(coin.kind, coin.fields[0]): views.coin(coin).holds for coin in tx.before[1:]}
    fields, new = dict[tuple[str, str], Any](), 0
    for key, position in plan.coins.items():
        coin, held = views.coin(position.coin), before.get(key)
        new += held is None
        called = f"the new {coin.what}" + f" ({new})" * (new > 1)
        called = called if held is None else f"{coin.what} {coin.serial}"
        for token in {**(held or {}), **coin.holds}:
            more = coin.holds.get(token, 0) - (held.get(token, 0) if held else 0)
            (own if held is None else others)[called, token] = more
        fields |= {(called, name): n for name, n in coin.fields.items() if name != "serial"}
    written = {}
    for of, entries in zip(plan.state.app.plain.maps, tx.maps, strict=True):
        shape = of.shape
        for at, numbers in writes_of(entries).items():
            old, name = reads_of(entries)[at], entry_name(shape, at, views.part)
            is_own = ("Owner", plan.sender) in zip((c.means for c in shape.keys), at, strict=True)
            for column, was, now in zip(shape.values, old or shape.zeros, numbers, strict=True):
                change = now - was if column.type in ("u64", "u128") else None
                part = f"{name}.{column.name}" if len(numbers) > 1 else name
                written[part] = Written(views.part(column, now), change, is_own, old is not None)
    return Quoted(plan.height, own, others, fields, written)
