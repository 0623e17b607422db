"""Presents a simulated app to the audit's views, with the simulation's own owners and tokens."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from itertools import islice
from types import FunctionType
from typing import Any

from grail.contract.app_class.call import STATE
from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.audit.deployed import DeployedChain
from grail.contract.audit.steps import (
    AuditState,
    CoinRef,
    OtherState,
    StepInput,
    StepRejected,
    StepResult,
    iter_coin_refs,
)
from grail.contract.audit.vacuity.monitor import InvariantMonitor
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Owner, Token
from grail.contract.execution.plain.around import CallContext
from grail.contract.execution.plain.call import PlainCall
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import Content
from grail.contract.execution.price import Price
from grail.contract.reflection.instructions import find_first_strings
from grail.errors import InvalidInput
from grail.simulation.engine.other_apps import build_call_context, get_field_app_state
from grail.simulation.engine.world import AppState, World
from grail.simulation.invariants.errors import NotCheckable
from grail.simulation.invariants.overlays import PendingMap


class VisibleState(AuditState):
    """An app after its `before` has run, with the world and the stored state that it comes from."""

    world: World
    stored: AppState
    chain: SimulatedChain

    @cached_property
    def coins(self) -> tuple[Coin, ...]:  # type: ignore[override]
        """The guarded coins. Only an invariant that reads all of them pays for this."""
        return tuple(self.chain.widen_coin(each.coin) for each in self.stored.coins.values())


class SimulatedChain(DeployedChain):
    """Decodes the states of one deployed app, and runs its view methods."""

    def __init__(self, state: AppState) -> None:
        deployed = state.app
        super().__init__(deployed.plain, state.tokens[0], deployed.owner, state.tokens[1:-1])
        self._directory = deployed.directory
        self._known_owners = 0
        self._known_tokens = 0
        self._monitor: InvariantMonitor | None = None

    def get_monitor(self, invariants: Mapping[str, FunctionType]) -> InvariantMonitor:
        """Return the monitor of the app's invariants. The first call creates it."""
        if self._monitor is None:
            self._monitor = InvariantMonitor(self, invariants)
            # A new app has emitted nothing yet, and tracing it to list its events is slow.
            for function in self.layout.code.find_called_functions(*get_actions(self.app)):
                self._monitor.emitted.update(find_first_strings(function.__code__, "emit"))
        return self._monitor

    def learn_new_ids(self) -> None:
        """Name the owners and tokens that the simulation has seen since the last call."""
        directory = self._directory
        new_owners = len(directory.owners) - self._known_owners
        for number, name in islice(reversed(directory.owners.items()), new_owners):
            self._name_id(Owner, number, name)
        self._known_owners = len(directory.owners)
        if len(directory.tokens) == self._known_tokens:
            return
        for number, token in directory.tokens.items():
            self._name_id(Token, number, token.name or str(token))
        self.set_other_tokens(directory.tokens)
        self._known_tokens = len(directory.tokens)

    def get_coin(self, state: AuditState, ref: CoinRef) -> Coin:
        """Find a coin by its key, without a search."""
        if isinstance(state, VisibleState) and (ref.kind, ref.serial) in state.stored.coins:
            return self.widen_coin(state.stored.coins[ref.kind, ref.serial].coin)
        return super().get_coin(state, ref)

    def build_context(self, state: AuditState, _replies: object = (), /) -> CallContext:
        """Return the app's waiting payments and the other apps."""
        assert isinstance(state, VisibleState)
        return build_call_context(state.world, state.stored)

    def run_before_hook(self, world: World, state: AppState) -> tuple[Coin, list[Content]]:
        """Return the main UTXO and the maps after `before`; if that fails, the stored ones."""
        if self._has_before:
            with suppress(Refusal, InvalidInput):
                context = build_call_context(world, state)
                tx = self.plain.run(
                    STATE, state.pool, (), state.maps, height=world.height, around=context
                )
                return tx.main_utxo_after, compute_maps_after(state, tx)
        return state.pool, [PendingMap(entries, {}) for entries in state.maps]

    def execute(self, step: StepInput, state: AuditState | None) -> StepResult:
        """Try a call for `Step.allows`, and discard its changes. Raises `StepRejected`."""
        assert isinstance(state, VisibleState)
        if step.sender is None:
            return StepResult(state, {})
        self._check_can_try(step)
        stored = state.stored
        coins = _select_coins(stored, step)
        arguments = self.encode_arguments(step, AuditState(state.height, stored.pool, coins))
        sender = int(step.sender)
        try:
            tx = self.plain.run(
                step.action,
                stored.pool,
                arguments,
                stored.maps,
                height=state.height,
                sender=sender,
                scope=stored.app.scope,
                around=self.build_context(state),
            )
        except (Refusal, InvalidInput) as exc:
            raise StepRejected("the app rejects the call") from exc
        if not all(owner for owner, _, _ in tx.paid):
            raise StepRejected("the action would pay NOBODY, who has no address")
        # As in the audit, a user has any amount of every token but the app's shares.
        received_shares = state.net_flows.get(sender, self.zero_amounts)[0]
        held_shares = state.world.balances.get(sender, {}).get(self.token, 0)
        if (
            -tx.compute_net_amounts()[0] > max(received_shares, held_shares)
            and sender not in self._directory.apps
        ):
            raise StepRejected(f"{step.sender} has too few shares")
        return StepResult(state, {})

    def _check_can_try(self, step: StepInput) -> None:
        if "." in step.action:
            raise NotCheckable(f"step.allows cannot call {step.action} of another app")
        for name, hint in self.get_parameter_types(step.action).items():
            if isinstance(hint, MessageType) or (
                isinstance(hint, type) and issubclass(hint, Price)
            ):
                raise NotCheckable(f"step.allows has no key to sign `{name}` of {step.action}")


def _select_coins(state: AppState, step: StepInput) -> tuple[Coin, ...]:
    """Return the stored coins that a step may take."""
    if any(isinstance(value, list) for value in step.args.values()):  # it may hold references
        return tuple(position.coin for position in state.coins.values())
    keys = [(ref.kind, ref.serial) for ref in iter_coin_refs(step)]
    return tuple(state.coins[key].coin for key in keys if key in state.coins)


def compute_maps_after(state: AppState, tx: PlainCall) -> list[Any]:
    """Return an app's maps after a call, without changing the stored ones."""
    pairs = zip(state.maps, map(get_map_writes, tx.maps), strict=True)
    return [PendingMap(stored, writes) for stored, writes in pairs]


class Chains:
    """A cache with the chain of each app. A simulation's copies share it, and a pickle omits it."""

    def __init__(self) -> None:
        self._chains: dict[tuple[int, ...], SimulatedChain] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return Chains, ()

    def build_state(self, world: World, stored: AppState) -> tuple[SimulatedChain, VisibleState]:
        """Return an app's chain, and the app as its invariants see it at the world's height."""
        # A child whose deploy was rolled back may get its id again, with other tokens.
        if stored.tokens not in self._chains:
            self._chains[stored.tokens] = SimulatedChain(stored)
        chain = self._chains[stored.tokens]
        chain.learn_new_ids()
        main_utxo, maps = chain.run_before_hook(world, stored)
        others = {}
        for field in chain.others:
            other = get_field_app_state(world, stored, field)
            others[field] = OtherState(*self.build_state(world, other))
        state = VisibleState(world.height, chain.widen_coin(main_utxo), maps=maps, others=others)
        del state.coins  # the constructor's default would hide the property
        state.chain = chain
        state.world = world
        state.stored = stored
        return chain, state
