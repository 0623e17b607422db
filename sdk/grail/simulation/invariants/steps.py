"""Builds the `Step` that an invariant gets for a simulated call, or for blocks that pass."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field
from typing import Any, cast

from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import (
    Guarded,
    find_app_field_for_coin,
    get_hinted_coin_classes,
)
from grail.contract.audit.invariant import Step
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import UNTRUSTED_KEY
from grail.contract.audit.steps import (
    AuditState,
    CoinRef,
    EscrowArgument,
    OtherCoinRef,
    PriceArgument,
    StepInput,
    StepResult,
)
from grail.contract.audit.vacuity.deploys import ExecutedDeploy
from grail.contract.audit.views import LeftView, View
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Owner
from grail.contract.execution.plain.brought import PlainPrice
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_reads
from grail.contract.execution.price import AgreedPrice, Price
from grail.crypto.poseidon import poseidon
from grail.simulation.engine.plans import Plan
from grail.simulation.invariants.chain import SimulatedChain, VisibleState
from grail.simulation.invariants.overlays import ConvertedValues, add_layer

Flows = Mapping[int, Mapping[int, int]]
"""The units that owners got, by owner and token; negative if they paid."""


@dataclass(frozen=True)
class FlowTotals:
    """An app's flows since its deploy, and those of its last sender's calls at `height`."""

    since_deploy: Flows = field(default_factory=dict)
    in_a_row: Flows = field(default_factory=dict)
    height: int = 0

    def add_call(self, call: Plan) -> FlowTotals:
        """Return the totals after a call."""
        flows = _compute_flows(call)
        continues = call.height == self.height and call.sender in self.in_a_row
        earlier = self.in_a_row if continues else {}
        in_a_row = _add_flows(earlier, {call.sender: flows[call.sender]})
        return FlowTotals(_add_flows(self.since_deploy, flows), in_a_row, call.height)


def _add_flows(totals: Flows, flows: Flows) -> Flows:
    sums: dict[int, Mapping[int, int]] = {}
    for owner, amounts in flows.items():
        total = Counter(totals.get(owner, {}))
        total.update(amounts)
        sums[owner] = total
    return add_layer(totals, sums)


def _compute_flows(call: Plan) -> Flows:
    """Return a call's flows as the audit counts them: without the sats that carry coins."""
    tx = call.tx
    flows = defaultdict[int, Counter[int]](Counter)
    for token, units in zip(
        (call.state.tokens[0], *tx.list_extra_tokens()), tx.compute_net_amounts(), strict=True
    ):
        flows[call.sender][token] += units
    for payer in (call, *call.called):
        for owner, token, units in payer.list_payments():
            flows[owner][token] += units
    for order, payout in zip(call.orders.values(), tx.payouts, strict=True):
        for index, token in enumerate(call.state.tokens):
            flows[order.owner][token] += payout.holds[index] - order.coin.holds[index]
    return flows


class SimulatedStep(Step):
    """A call of an app. Without a `call`, blocks have passed or another app has changed."""

    def __init__(
        self,
        chain: SimulatedChain,
        states: tuple[VisibleState, VisibleState],
        totals: FlowTotals,
        call: Plan | None = None,
    ) -> None:
        before, after = states
        after.net_flows = _order_flows(chain, totals.since_deploy)
        if call is None:
            step_input = StepInput(None, blocks=after.height - before.height)
            result = StepResult(after, {})
        else:
            after.in_a_row = _order_flows(chain, totals.in_a_row)
            sender = chain.decode_value(Owner, call.sender)
            step_input = StepInput(sender, call.name, _convert_arguments(chain, call))
            result = _build_result(chain, after, call)
        super().__init__(chain, step_input, before, after, result)
        self.chain = chain
        self.has_secrets = any(isinstance(each, Secret | Note) for each in step_input.args.values())
        if call is not None and chain.plain.methods[call.name].private:
            self.has_secrets = True
        self.totals_read: dict[int, int] = {}
        """The shares in each result of `has_got`, by owner."""

    def forget_reads(self) -> None:
        """Prepare for the next invariant, which must not see how another has changed a map."""
        self.totals_read.clear()
        for app_map in self._chain.plain.maps:
            vars(self.before).pop(app_map.name, None)
            vars(self.after).pop(app_map.name, None)

    def opened[AGuarded: Guarded](self, kind: type[AGuarded]) -> list[AGuarded]:
        """Return the coins of one class that this step opened.

        This reads only the call's own coins.
        """
        return self._view_coins(self._after, kind, self._result.left, self._result.taken)

    def closed[AGuarded: Guarded](self, kind: type[AGuarded]) -> list[AGuarded]:
        """Return the coins of one class that this step closed, as they were before the step.

        Only the order of several coins needs a search of all.
        """
        views = self._view_coins(self._before, kind, self._result.taken, self._result.left)
        return views if len(views) < 2 else super().closed(kind)

    def _view_coins[AGuarded: Guarded](
        self,
        state: AuditState,
        kind: type[AGuarded],
        coins: Sequence[Coin],
        excluded: Sequence[Coin],
    ) -> list[Any]:
        chain = self._chain
        excluded_refs = _refer_to_coins(excluded)
        return [
            View(chain, chain.get_coin(state, ref), state.height)
            for ref in _refer_to_coins(coins)
            if ref.kind == chain.layout.get_kind_number(kind) and ref not in excluded_refs
        ]

    def has_got(self, who: Owner) -> tuple[int, ...]:
        """Return the sum of an owner's `flows()` over all steps, and record it in `totals_read`."""
        totals = super().has_got(who)
        self.totals_read[cast(int, who)] = totals[0]
        return totals


def convert_deploy(after: VisibleState, call: Plan) -> ExecutedDeploy:
    """Return a simulated deploy in the form that the audit checks. It has led to `after`."""
    chain = after.chain
    undeployed = copy(after)
    undeployed.main_utxo = call.state.pool
    undeployed.maps = call.state.maps
    result = _build_result(chain, after, call)
    after.net_flows = result.gets
    after.in_a_row = result.gets
    return ExecutedDeploy(chain.decode_value(Owner, call.sender), undeployed, result)


def _build_result(chain: SimulatedChain, after: AuditState, call: Plan) -> StepResult:
    return StepResult(
        after,
        _order_flows(chain, _compute_flows(call)),
        events=call.tx.events,
        found_in_map=any(any(get_map_reads(each).values()) for each in call.tx.maps),
        taken=call.tx.guarded_before,
        left=call.tx.guarded_after,
    )


def _order_flows(chain: SimulatedChain, flows: Flows) -> Mapping[int, tuple[int, ...]]:
    return ConvertedValues(flows, chain.order_amounts)


def _convert_arguments(chain: SimulatedChain, call: Plan) -> dict[str, Any]:
    """Convert the arguments of `PlainApp.run` to those of a step."""
    arguments: dict[str, Any] = {}
    hints = chain.plain.methods[call.name].types
    for (name, hint), value in zip(hints.items(), call.tx.inputs[3], strict=True):
        if isinstance(hint, ListType):
            arguments[name] = hint.build_list(value.rows, chain.make_argument)
        elif isinstance(hint, MessageType):
            *numbers, x, y, _, _, _ = (value[part] for part in hint.shape.inputs)
            fields = tuple(map(chain.make_argument, hint.parts, numbers))
            arguments[name] = MessageArgument(hint.shape, fields, poseidon([x, y]))
        elif get_hinted_escrows(hint):
            escrows = _view_escrows(chain, call)
            arguments[name] = escrows[0] if isinstance(value, Coin) else escrows
        elif app_field := find_app_field_for_coin(chain.app, hint):
            arguments[name] = OtherCoinRef(app_field, _refer_to_coins(value))
        elif get_hinted_coin_classes(hint):
            arguments[name] = _refer_to_coins(value)
        elif hint in FIELD_CLASSES:
            arguments[name] = chain.make_argument(FIELD_CLASSES[hint], value)
        elif issubclass(hint, Price):
            arguments[name] = _convert_price(chain, call, call.tx.arguments[name])
        elif issubclass(hint, Note):
            arguments[name] = Note(value[NOTE_PART])
        else:
            arguments[name] = Secret(value["number"], value["salt"])
    return arguments


def _refer_to_coins(value: Any) -> Any:
    if isinstance(value, Coin):
        return CoinRef(value.kind, value.fields[0])
    return tuple(map(_refer_to_coins, value))


def _view_escrows(chain: SimulatedChain, call: Plan) -> tuple[LeftView, ...]:
    views = []
    for order, payout in zip(call.orders.values(), call.tx.payouts, strict=True):
        owner = chain.decode_value(Owner, order.owner)
        escrow = EscrowArgument(owner, chain.widen_coin(order.coin).holds, order.coin.fields)
        views.append(LeftView(chain, escrow, chain.widen_coin(payout).holds))
    return tuple(views)


def _convert_price(chain: SimulatedChain, call: Plan, price: PlainPrice) -> PriceArgument:
    """Return a price with its oracle's key, or with `UNTRUSTED_KEY` if the caller chose that."""
    key_parts = ["x", "y"]
    if isinstance(price, AgreedPrice):
        key_parts = ["x1", "y1", "x2", "y2", "x3", "y3", "salt"]
    key = poseidon([price.parts[name] for name in key_parts])
    tx = call.tx
    is_in_field = any(key in chain.flatten_fields(coin) for coin in (*tx.before, *tx.after))
    is_stored_elsewhere = price.signed_for is not None and key not in tx.inputs[3]
    if not (is_in_field or is_stored_elsewhere):
        key = UNTRUSTED_KEY
    return PriceArgument(int(price.value), call.height - int(price.at), key)
