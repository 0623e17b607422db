"""Runs a call on a simulation's state, and says what it would change."""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from grail.contract.any_token.amounts import widened
from grail.contract.call import DEPLOY, STATE
from grail.contract.held import CARRIER
from grail.contract.maps.hashes import NOTE_PART
from grail.contract.plain.around import Found, callees, reached, with_payment, without_collected
from grail.contract.plain.brought import PlainPrice
from grail.contract.plain.call import PlainCall
from grail.contract.plain.maps import reads_of, writes_of
from grail.contract.plain.messages import PlainSigned
from grail.contract.plain.refusal import Refusal
from grail.draft.app_call import compute_carrier_sats
from grail.draft.escrow import SERVICE_MARGIN
from grail.errors import InvalidInput, Unsatisfied
from grail.simulation.arguments import Coins, position
from grail.simulation.changes import Balances, Effect, Flow, balances_after
from grail.simulation.log import Row
from grail.simulation.other_apps import around_of, origins_in, state_in, state_of
from grail.simulation.world import SATS_NUMBER, AppState, Order, Position, World
from grail.types import OutPoint

Payment = tuple[int, Sequence[int]]
"""An owner, and what he gets in the order of `Plan.tokens`, without the sats that carry it."""

_NUMBER = frozenset({int})


class Plan:
    """A call that its app accepts. Nothing has changed yet.

    - `tokens`: those of `Coin.holds`, and before the sats any others of the call or its callees.
    - `gets`: what the sender gets, in the order of `tokens`; negative for what he pays.
    - `carrier`: the sats in `gets` that only carry one coin, which a receipt leaves out.
    - `others`: the payments to other owners, those for their escrows first.
    - `orders`: the escrows that the call settles.
    - `coins`: the guarded coins that the call leaves, by kind and serial number.
    - `taken`: the keys of the guarded coins that it takes.
    - `called`: a plan for each app that it calls, at any depth.
    """

    carrier = 0
    others: Sequence[Payment] = ()
    orders: Mapping[OutPoint, Order] = {}
    coins: Mapping[tuple[int, int], Position] = {}
    taken: Sequence[tuple[int, int]] = ()
    called: Sequence[Plan] = ()

    def __init__(
        self,
        world: World,
        state: AppState,
        name: str,
        arguments: Sequence[Any],
        sender: int,
        *,
        shows: bool = True,
    ) -> None:
        """Run the call. Raises `Unsatisfied` if the app refuses, and `InvalidInput`.

        Without `shows`, an accepted call does not print until `show()`.
        """
        self.world, self.state, self.name, self.sender = world, state, name, sender
        self.arguments, self.height = arguments, world.height
        given = arguments
        self._are_numbers = _NUMBER.issuperset(map(type, arguments))
        if not self._are_numbers:
            given = [self._coins(each) if type(each) is Coins else each for each in arguments]
        app = state.app
        try:
            tx = app.plain.run(
                name,
                state.pool,
                given,
                state.maps,
                height=self.height,
                sender=sender,
                scope=app.scope,
                shows=shows,
                around=around_of(world, state, sender)
                if state.waiting or app.plain.uses_others
                else None,
            )
        except Refusal as refusal:
            __tracebackhide__ = True  # pytest would print `arguments`, which may be secret
            error = refusal.error()
            error.call.app = world, state
            if not shows and name != STATE:
                with suppress(Unsatisfied):
                    self.show()
            try:
                raise error from error.__cause__
            finally:
                del error  # its traceback has this frame, and a cycle would wait for the collector
        self.tx: PlainCall = tx
        self.gets = tx.gets()
        self.tokens = state.tokens if tx.moved is None else widened(state.tokens, tx.moved.tokens)
        if tx.paid or tx.escrows or len(tx.ever) > 1 or tx._deploys or tx.received or tx.called:  # noqa: SLF001
            self._add_other_coins()

    def show(self) -> None:
        """Run the call again with its prints and breakpoints, if it has any."""
        others = (each.app for each in reached(around_of(self.world, self.state)))
        apps = self.state.app.plain, *others
        if any(each.code.has_looks or each.layout.is_open for each in apps):
            Plan(self.world, self.state, self.name, self.arguments, self.sender)

    @property
    def app_name(self) -> str:
        """The name of the app in this simulation."""
        return self.world.app_name(self.state.app)

    def what(self) -> str:
        """Return the app's name and the action's."""
        return f"{self.app_name} {self.name}"

    def _coins(self, given: Coins) -> Any:
        state = self.state
        if given.field:
            other = state_in(self.world, state, given.field)
            name = self.world.app_name(other.app)
            return other.coins[position(other, given.handles[0], name)].coin
        if given.are_escrows:
            self.orders = self._open_orders(given.handles)
            found = [order.coin for order in self.orders.values()]
        else:
            keys = [position(state, handle, self.app_name) for handle in given.handles]
            self.taken = [*self.taken, *keys]
            found = [state.coins[key].coin for key in keys]
        return found[0] if given.is_one else found

    def _open_orders(self, handles: Sequence[OutPoint]) -> dict[OutPoint, Order]:
        orders, escrow = self.state.orders, self.state.app.outline.escrow
        assert escrow is not None
        found = {at: orders[at] for at in handles if at in orders}
        if not found:
            raise InvalidInput(
                f"{self.app_name}: this {escrow.name} is no longer open: it was settled, or taken "
                "back",
                hint="choose an open one from app.positions",
            )
        if any(self.height + 1 + SERVICE_MARGIN > each.take_back_at for each in found.values()):
            raise InvalidInput(
                f"{self.app_name}: one {escrow.name} is too old: its owner can soon take it back",
                hint="leave it out. Its owner can call wallet.take_back(app, escrow)",
            )
        return found

    def _add_other_coins(self) -> None:
        """Count the coins beside the pool. The sender pays the sats that carry each new one."""
        tx, gets, state = self.tx, self.gets, self.state
        self.called = [_Called(self.world, each.found, each.tx) for each in callees(tx)]
        plans = self, *self.called
        more = [*{t: 0 for plan in plans for t in plan.tokens if t not in self.tokens}]
        self.tokens, zeros = (*self.tokens[:-1], *more, SATS_NUMBER), [0] * len(more)
        gets[-1:-1] = zeros
        payments: list[Payment] = [
            (order.owner, (*left.holds[:-1], *zeros, left.holds[-1]))
            for order, left in zip(self.orders.values(), tx.payouts, strict=True)
        ]
        closed = sum(owner == self.sender for owner, _ in payments)
        for run in (plan.tx for plan in plans):
            closed += len(run.before) - len(run.after) + sum(run.collected.values())
            closed -= run._deploys  # noqa: SLF001
        gets[-1] += CARRIER * closed
        for plan, (owner, token, units) in [(p, each) for p in plans for each in p.payments()]:
            if not owner:
                raise InvalidInput(
                    f"{plan.app_name} would pay NOBODY, who has no address",
                    hint="the app's method must test the owner first: "
                    "if self.leader != grail.NOBODY",
                )
            payments.append((owner, [units * (each == token) for each in self.tokens]))
            if owner != self.sender:
                gets[-1] -= CARRIER
                closed -= any(payments[-1][1][:-1])
        for owner, holds in payments:
            if owner == self.sender:
                gets[:] = map(int.__add__, gets, holds)
        self.others = [each for each in payments if each[0] != self.sender]
        self.carrier = compute_carrier_sats(gets[-1], closed)
        keys = [(coin.kind, coin.fields[0]) for coin in tx.after[1:]]
        self.coins = {
            key: Position(
                coin, state.coins[key].birth if key in self.taken else secrets.randbits(62)
            )
            for key, coin in zip(keys, tx.after[1:], strict=True)
        }

    @property
    def children(self) -> dict[str, str]:
        """The ids of the apps that the call deploys, each with the name of its class."""
        new = (each.state.app for each in self.called if each.name == DEPLOY)
        return {str(each.contract.token): each.outline.name for each in new}

    def payments(self) -> list[tuple[int, int, int]]:
        """Return the owner, the token and the units of each payment `to=` somebody."""
        return self.tx.payments(self.state.tokens[0])

    def flows(self) -> list[Flow]:
        """Return what each owner gets and pays. Sats that carry tokens reach no balance."""
        tokens, sender, apps = self.tokens, self.sender, self.world.directory.apps
        flows = [(sender, token, n) for token, n in zip(tokens, self.gets, strict=True) if n]
        for owner, holds in (each for each in self.others if each[0] not in apps):
            flows += [(owner, token, n) for token, n in zip(tokens, holds, strict=True) if n]
            if not any(holds[:-1]):
                flows.append((owner, SATS_NUMBER, CARRIER))
        return flows

    def balances(self) -> Balances:
        """Return the balances after this call alone. Raises `InsufficientFunds`."""
        held, found = self.world.balances.get(self.sender), []
        if held is not None and not self.others:  # the commonest case, without sums
            for token, units in zip(self.tokens, self.gets):  # noqa: B905 -- faster
                if units:
                    if (after := held.get(token, 0) + units) < 0:
                        break
                    found.append((held, token, after))
            else:
                return found
        return balances_after(self.world, self.flows(), self.what)

    def effect(self) -> Effect:
        """Return the change of the app's state."""
        tx, state, arguments = self.tx, self.state, self.arguments
        pool, gets, others = tx.after[0], self.gets, {}
        journal: Row | None = None
        if tx.moved is not None or self.called:  # the log has columns only for the pool's tokens
            more = slice(len(state.tokens) - 1, -1)
            others = dict(zip(self.tokens[more], gets[more], strict=True))
            gets = [*gets[: more.start], gets[-1]]
        kept = state.app.plain.amounts.others(pool) if len(pool.holds) > len(gets) else {}
        if kept:
            pool = pool._replace(holds=(*pool.holds[: len(gets) - 1], pool.holds[-1]))
        if tx.maps or tx.events or tx.answer is not None or others or kept:
            answer = None if tx.answer is None else state.app.plain.answer_of(tx)
            journal = [*map(writes_of, tx.maps)], tx.events, answer, others
            is_hidden = not self._are_numbers and self.pays_own_fee and self.is_private
            if is_hidden or kept:
                journal = *journal, is_hidden, kept
        if not self._are_numbers:
            arguments = [*map(self._logged, arguments, tx.arguments.values())]
        first = self.height, self.name, self.sender, journal
        row = (*first, *pool.fields, *pool.holds, *gets, *arguments)
        return self._apply, (state.actions, row)

    @property
    def is_private(self) -> bool:
        """Whether the caller proves with a note that a map has some key, and stays unnamed."""
        has_note = any(isinstance(each, Mapping) and NOTE_PART in each for each in self.arguments)
        reads = (reads_of(each).keys() - writes_of(each).keys() for each in self.tx.maps)
        return has_note and not self.tx.reads_sender and any(reads)

    @property
    def pays_own_fee(self) -> bool:
        """Whether a chain needs no coin of the sender: the call only pays out, and sats too."""
        return min(self.gets) >= 0 and self.gets[-1] > 0 and not self.tx.paid

    def _logged(self, given: Any, seen: Any) -> Any:
        """Return an argument in a form that a replay can give to another network."""
        if isinstance(given, Coins):
            found = [*self.orders] if given.are_escrows else [each.serial for each in given.handles]
            return found[0] if given.is_one else found
        if isinstance(seen, PlainSigned):
            return tuple(given.values())
        if isinstance(seen, PlainPrice):
            return seen.values_signed, int(seen.at), seen.signed_for
        if isinstance(given, Mapping):
            self.world.secrets.append(given)
            return len(self.world.secrets) - 1
        return given

    def _apply(self, number: int, row: Row) -> None:
        state, tx = self.state, self.tx
        state.pool = tx.after[0]
        for stored, entries in zip(state.maps, tx.maps):  # noqa: B905 -- faster
            stored.write(writes_of(entries))
        if self.taken or self.coins or self.orders:
            for key in self.taken:
                state.coins.pop(key, None)
            state.coins.update(self.coins)
            for at in self.orders:
                state.orders.pop(at, None)
        state.log.put(number, row)
        state.actions = number + 1


class Trial(Plan):
    """A call that only serves a quote. It prints nothing, even if the app refuses it."""

    def show(self) -> None:
        """Do nothing."""


class _Called(Plan):
    """The part of a plan that an app has called. Its sender is that app."""

    def __init__(self, world: World, found: Found, tx: PlainCall) -> None:
        self.world, self.state, token = world, state_of(world, found), found.around.token
        self.name, self.sender, self.height = tx.inputs[1], tx.sender_number, world.height
        self.arguments, self._are_numbers = [0] * len(tx.arguments), True  # no replay needs them
        self.tx, self.tokens, self.gets = tx, (token, *tx.tokens()), tx.gets()
        self.taken = [(coin.kind, coin.fields[0]) for coin in tx.before[1:]]
        self._add_other_coins()


def effects_of(plans: Sequence[Plan]) -> list[Effect]:
    """Return what one transaction changes in its apps, in those that they call or pay too."""
    world, acting = plans[0].world, [each for plan in plans for each in (plan, *plan.called)]
    waiting = {
        each.state.app.key: without_collected(each.state.waiting, each.tx.collected)
        for each in acting
        if each.tx.collected
    }
    for each in acting:
        for owner, token, units in each.payments():
            if units and (key := world.directory.apps.get(owner)) in world.apps:
                before = waiting.get(key, world.apps[key].waiting)
                waiting[key] = with_payment(before, token, units)
    stored: list[Effect] = [(setattr, (world.apps[k], "waiting", w)) for k, w in waiting.items()]
    for child in (each.state for plan in plans for each in plan.called if each.name == DEPLOY):
        stored += (
            (world.apps.__setitem__, (child.app.key, child)),
            (world.tokens.add, child.tokens[:1]),
            (origins_in(world).pop, (plans[0].sender, None)),
        )
    return [*(each.effect() for each in acting), *stored]


def step_of(plans: Sequence[Plan]) -> Row:
    """Return a transaction's row in `World.steps`: its apps, then a tuple of those they call."""
    called = tuple(each.state.app.key for plan in plans for each in plan.called)
    return "use", *(plan.state.app.key for plan in plans), *[called] * bool(called)
