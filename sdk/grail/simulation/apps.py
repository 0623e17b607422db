"""An app in a simulation: its state, its coins, its actions and its questions."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

from grail.calls.block_hooks import BlockHooks
from grail.client import action_help
from grail.client.app_coins import CoinView, Positions
from grail.client.app_history import History, history
from grail.client.async_app import HOW_TO_USE, ActionCall, AppAction
from grail.client.deployed_app import DeployedApp
from grail.contract.call import DEPLOY, STATE
from grail.contract.plain.app import NO_SENDER
from grail.contract.plain.maps import writes_of
from grail.contract.plain.stored import Snapshot
from grail.display import Cell, Renderable
from grail.display.user_input import as_given
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.app import App, Contract
from grail.simulation import old_handles
from grail.simulation.arguments import Owned, Parameters
from grail.simulation.call_warnings import may_leak, warn_of_leaks
from grail.simulation.history import history_of
from grail.simulation.lacking import lacks
from grail.simulation.options import split
from grail.simulation.other_apps import around_of
from grail.simulation.payees import check_collected
from grail.simulation.plans import Plan
from grail.simulation.receipts import SimulatedPreview, size_warning
from grail.simulation.views import Views
from grail.simulation.world import Deployed, World


class Running(Protocol):
    """A simulation, as its wallets and apps see it. An undo replaces its world."""

    world: World
    hooks: BlockHooks


class SimulatedAction:
    """An action of a simulated app. Calling it adds its arguments: `alice.use(app.lock(5))`."""

    def __init__(self, app: SimulatedApp, deployed: Deployed, name: str) -> None:
        self.app, self.deployed, self.name = app, deployed, name
        self.simulation = app._simulation  # noqa: SLF001 -- a class of this module
        self.method, self.parameters = deployed.outline.method(name), Parameters(deployed, name)
        self.may_leak = may_leak(deployed, name)
        example = f"alice.use(app.{name}({', '.join(self.method.parameters)}))"
        vars(self).update(action_help.make_help_attributes(self.method, example))

    def __call__(self, /, *given: object, **named: object) -> SimulatedCall:
        """The action with these arguments, for `wallet.use` or `app.preview`. Nothing happens."""
        caller = sys._getframe(1)  # noqa: SLF001 -- `inspect.stack()` reads source files
        made = SimulatedCall()
        made.action, made.given, made.named = self, given, named
        made.unused_at = caller.f_code, caller.f_lasti
        return made

    __repr__ = AppAction.__repr__

    def __reduce__(self) -> tuple[Any, ...]:
        return getattr, (self.app, self.name)


class SimulatedCall:
    """An action with its arguments. It warns if it is dropped without being used or shown."""

    __slots__ = ("action", "given", "named", "unused_at")

    action: SimulatedAction
    given: Sequence[object]
    named: Mapping[str, object]
    unused_at: Any

    def __repr__(self) -> str:
        self.unused_at, told = None, f"{self.action.app.name}.{self.action.name}(..)"
        return f"{told} does nothing until a wallet sends it: alice.use({told})"

    def __getstate__(self) -> tuple[None, dict[str, object]]:
        self.unused_at = None
        return None, {name: getattr(self, name) for name in self.__slots__}

    def __del__(self) -> None:
        if self.unused_at is not None:
            code, at = self.unused_at
            line = next(line for start, end, line in code.co_lines() if start <= at < end)
            said = f"{self.action.app.name}.{self.action.name}(..) was never sent; {HOW_TO_USE}"
            warnings.warn_explicit(said, RuntimeWarning, code.co_filename, line)


def call_of(
    wallet: Owned, action: Any, given: Sequence[object], named: Mapping[str, object]
) -> tuple[SimulatedAction, Sequence[object], Mapping[str, object]]:
    """Read both `app.lock(5)` and `app.lock, 5`. Raises `InvalidInput` for anything else."""
    if isinstance(action, SimulatedAction):
        deployed_of(wallet, action.app)
        return action, given, named
    if isinstance(action, SimulatedCall):
        action.unused_at = None
        deployed_of(wallet, action.action.app)
        if given or named:
            raise InvalidInput(
                f"{action.action.name} has its arguments already, and "
                f"{', '.join(named) or 'further values'} is no option",
                hint="put all of the app's arguments between the action's parentheses",
            )
        return action.action, action.given, action.named
    real = ActionCall.of(action, given, named).action  # raises for all but another network's
    raise InvalidInput(
        f"{real.app.name} is an app of another network", hint="deploy its class in this simulation"
    )


class SimulatedApp(Renderable):
    """An app in a simulation. It has the attributes of an app on any other network."""

    _is_checked = False

    def __init__(self, simulation: Running, deployed: Deployed) -> None:
        self._simulation, self._deployed = simulation, deployed

    def __reduce__(self) -> tuple[Any, ...]:
        return SimulatedApp, (self._simulation, self._deployed)

    @property
    def name(self) -> str:
        """The name that the deploy gave the app, or else the name of its class."""
        return self._simulation.world.app_name(self._deployed)

    @property
    def contract(self) -> Contract:
        """The app's id in this simulation."""
        return self._deployed.contract

    @property
    def token(self) -> App:
        """The app's own token, such as the shares of an exchange's pool."""
        return self._deployed.directory.tokens[self.contract.token.fe]

    @property
    def guarded_script(self) -> bytes:
        """Stands for the app as a sender and as an owner."""
        return self._deployed.script

    @property
    def height(self) -> int:
        """The height of the newest block."""
        return self._simulation.world.height

    @property
    def network(self) -> int:
        """The simulation's id as a number. An oracle signs it together with each price."""
        return self._deployed.scope[1]

    @property
    def state(self) -> CoinView:
        """The fields and tokens of the app's pool, after the app's `before` has run."""
        self._tell_if_old()
        world = self._simulation.world
        state = world.state_of(self._deployed)
        try:
            tx = Plan(world, state, STATE, (), NO_SENDER, shows=False).tx
            maps = [*map(Snapshot, state.maps, map(writes_of, tx.maps))]
            return Views(world, state).pool(tx.after[0], maps)
        except Unsatisfied as exc:
            said = f"`before` fails; this is the state that the last action left: {exc}"
        warnings.warn(f"{self.name}: {said}", stacklevel=2)
        return replace(
            Views(world, state).pool(state.pool, [*map(Snapshot, state.maps)]), _warning=said
        )

    @property
    def positions(self) -> Positions:
        """The users' guarded coins, such as loans, followed by open escrows, such as orders."""
        self._tell_if_old()
        world = self._simulation.world
        state = world.state_of(self._deployed)
        views, coins = Views(world, state), [state.coins[key] for key in sorted(state.coins)]
        found = views.positions(coins, state.pool, state.maps, world.height)
        return Positions([*found, *(views.order(*each) for each in state.orders.items())])

    @property
    def actions(self) -> list[str]:
        """The app's actions, each with its parameters."""
        return [repr(self.action(name)) for name in self._action_names()]

    def _action_names(self) -> list[str]:
        methods = self._deployed.outline.methods.values()
        return [each.name for each in methods if each.is_action and each.name != DEPLOY]

    def action(self, name: str) -> SimulatedAction:
        """The action with this name. Raises `InvalidInput`."""
        self._tell_if_old()
        if not self._deployed.outline.method(name).is_action:
            raise InvalidInput(f"{name} is a query, not an action", hint=f"call it: app.{name}(..)")
        return SimulatedAction(self, self._deployed, name)

    def preview(
        self, wallet: Any, action: Any, *given: object, **named: object
    ) -> SimulatedPreview:
        """What an action of this wallet would do now. Nothing changes."""
        if not isinstance(wallet, Owned):
            got = "an action" if isinstance(wallet, SimulatedCall) else as_given(wallet, 60)
            raise InvalidInput(
                f"got {got}, expected a wallet of the simulation",
                hint="give the wallet first: market.preview(alice, market.buy(5))",
            )
        own = action.method.parameters if isinstance(action, SimulatedAction) else ()
        _, named = split(named, {"fee_rate"}, own)
        wanted, arguments, keywords = call_of(wallet, action, given, named)
        deployed_of(wallet, self)
        if wanted.deployed.key != self._deployed.key:
            raise InvalidInput(
                f"{wanted.name} is an action of another app: {wanted.app.name}",
                hint="call preview on the action's own app: app.preview(alice, app.buy(5))",
            )
        world = wallet.simulation.world
        state, read = (
            world.state_of(self._deployed),
            wanted.parameters.read(world, arguments, keywords),
        )
        plan = Plan(world, state, wanted.name, read, wallet.number)
        plan.balances()
        check_collected(plan)
        warn_of_leaks(plan, *arguments, *keywords.values())
        return SimulatedPreview(plan, size_warning(plan))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        self._tell_if_old()
        outline = self._deployed.outline
        if name in outline.methods:
            is_action = outline.methods[name].is_action
            vars(self)[name] = self.action(name) if is_action else self._question(name)
            return vars(self)[name]
        if name == "history":
            return self._history
        if name == "waiting":
            return self._waiting()
        if name in dict(outline.coins[0].fields):
            raise AttributeError(f"{name} is a field of the app's pool: read app.state.{name}")
        if name in ("proving_keys", "send_keys"):
            lacks(f"app.{name}")
        if name in self._deployed.plain.properties:
            return self._property(name)
        known = ", ".join(self._action_names())
        raise AttributeError(
            f"{outline.name} has no {name!r}: it has {known}. Its fields and holdings are in "
            "app.state"
        )

    def _property(self, name: str) -> Any:
        world, plain = self._simulation.world, self._deployed.plain
        state = world.state_of(self._deployed)
        around = around_of(world, state)
        answer = plain.property_of(name, state.pool, state.maps, world.height, around)
        return Views(world, state).answer(answer)

    def _tell_if_old(self) -> None:
        if not self._is_checked:
            self._is_checked = True
            old_handles.tell(self, self._simulation.world, self._deployed)

    def _forget(self) -> None:
        """Drop the cached actions, so that the next use checks whether the handle is old."""
        for name in (*self._deployed.outline.methods, "_is_checked"):
            vars(self).pop(name, None)

    def _history(
        self, most: int | None = None, *, since: History | int | None = None, confirmations: int = 0
    ) -> History:
        world = self._simulation.world
        return history_of(world, world.state_of(self._deployed), most, since, confirmations)

    _history.__doc__ = history.__doc__

    def _waiting(self) -> Mapping[str, int]:
        """The payments to the app that it has not collected, in units by token."""
        world = self._simulation.world
        state = world.state_of(self._deployed)
        sums = [*map(sum, state.waiting.values())]
        return Views(world, state).units(sums, [*state.waiting], by_name=True) if sums else {}

    def _question(self, name: str) -> Any:
        deployed, parameters = self._deployed, Parameters(self._deployed, name)

        def asked(*given: object, **named: object) -> Any:
            world = self._simulation.world
            state = world.state_of(deployed)
            plan = Plan(world, state, name, parameters.read(world, given, named), NO_SENDER)
            return Views(world, state).answer(deployed.plain.answer_of(plan.tx))

        method = deployed.outline.method(name)
        asked.__name__, example = name, f"app.{name}({', '.join(method.parameters)})"
        for attribute, value in action_help.make_help_attributes(method, example).items():
            setattr(asked, attribute, value)
        return asked

    def __dir__(self) -> list[str]:
        return sorted(
            {*super().__dir__(), "history", "waiting", *self._deployed.outline.methods} - {DEPLOY}
        )

    def _title(self) -> str:
        why = old_handles.why_old(self._simulation.world, self._deployed)
        return f"app {self.name}, simulated" + f"\nit is old: {why}" * bool(why)

    _head = DeployedApp._head  # noqa: SLF001 -- the same table

    def _rows(self) -> Sequence[Sequence[Cell]]:
        methods = map(self._deployed.outline.method, self._action_names())
        return [
            (f"{m.name}({', '.join(m.parameters)})", " ".join(m.about.split())) for m in methods
        ]


def deployed_of(wallet: Owned, app: object) -> Deployed:
    """Return the rules of an app in a wallet's simulation. Raises `InvalidInput` for all else."""
    if not isinstance(app, SimulatedApp):
        raise InvalidInput(
            f"got {as_given(app)}, expected an app of this simulation",
            hint="give the result of deploy() or net.app()",
        )
    if app._simulation is not wallet.simulation:  # noqa: SLF001 -- a class of this module
        raise InvalidInput(
            f"{app.name} and the wallet belong to different simulations, or copies of one",
            hint="take both from the same simulation, by name: sim.app(..) and sim.wallet(..)",
        )
    return app._deployed  # noqa: SLF001 -- public names belong to the app's methods
