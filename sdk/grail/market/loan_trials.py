"""`LoanTrials`: runs the liquidator's calls without sending them, to see which an app accepts.

Each step tries every loan, and most are healthy. So a trial does not explain a rejection. Reading
a call's arguments would also take longer than running it, since that signs the standing prices.
The calls of one search therefore share a reading, in which only the loan and integers change.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from grail.client.app_coins import CoinView
from grail.contract.execution.plain.refusal import Refusal
from grail.market.listing import normalize_rejection
from grail.protocol.charms.app import App
from grail.simulation.apps import SimulatedAction, SimulatedCall, unpack_call
from grail.simulation.engine.arguments import Coins
from grail.simulation.engine.plans import Plan, TrialPlan
from grail.simulation.engine.written_amounts import INTEGER_TYPES
from grail.simulation.wallet import SimulatedWallet


class _Parameter(NamedTuple):
    """A parameter's position. `integers` has its values if it is an integer, and is else empty."""

    position: int
    integers: range


class LoanTrials:
    """The trials of one wallet. Create a new object whenever prices or apps may have changed.

    `rejections` counts the apps' reasons. It belongs to the caller.
    """

    def __init__(self, wallet: SimulatedWallet, rejections: Counter[str]) -> None:
        self._wallet = wallet
        self._world = wallet.simulation.world
        self._rejections = rejections
        self._parameters = dict[tuple[bytes, str], dict[str, _Parameter]]()
        self._readings = dict[Hashable, Sequence[Any]]()

    def try_call(self, call: SimulatedCall, loan: CoinView | None = None) -> Plan | None:
        """Return a call's plan, or None if its app rejects it. Raises `InvalidInput`.

        With its `loan`, the call may share a reading. Without, it is read afresh, to be sent.
        """
        action = call.action
        arguments = self._read_afresh(call) if loan is None else self._read_shared(call, loan)
        state = self._world.get_app_state(action.deployed)
        sender = self._wallet.number
        try:
            return TrialPlan(self._world, state, action.name, arguments, sender, show_prints=False)
        except Refusal as rejection:
            self._rejections[rejection.words] += 1
            return None

    def _read_afresh(self, call: SimulatedCall) -> list[Any]:
        action, given, named = unpack_call(self._wallet, call, (), {})
        return action.parameters.read(self._world, given, named)

    def _read_shared(self, call: SimulatedCall, loan: CoinView) -> Sequence[Any]:
        action = call.action
        parameters = self._get_parameters(action)
        values = dict(zip(parameters, call.given, strict=False), **call.named)
        if len(values) != len(call.given) + len(call.named):  # the reader explains the mistake
            return self._read_afresh(call)

        # `key` identifies what stays the same, and `changes` has the other arguments by position.
        handle: Any = loan.handle
        key: list[Any] = [action.deployed.key, action.name]
        changes = dict[int, Any]()
        for name, value in values.items():
            if name not in parameters:
                return self._read_afresh(call)
            index, integers = parameters[name]
            if value is loan:
                changes[index] = Coins([handle], are_escrows=False, is_one=True)
                key.append((name, handle.kind))
            elif type(value) is int and value in integers:
                changes[index] = value - integers.start  # as it is stored
                key.append(name)
            elif isinstance(value, int | str | App):
                key.append((name, type(value), value))
            else:
                return self._read_afresh(call)

        if (reading := self._readings.get(tuple(key))) is not None:
            return [changes.get(index, argument) for index, argument in enumerate(reading)]

        # A subclass of list has amounts such as "5 USD", which each call must check.
        arguments = self._read_afresh(call)
        agrees = all(arguments[index] == argument for index, argument in changes.items())
        if type(arguments) is list and agrees:
            self._readings[tuple(key)] = arguments
        return arguments

    def _get_parameters(self, action: SimulatedAction) -> Mapping[str, _Parameter]:
        key = action.deployed.key, action.name
        if key not in self._parameters:
            parameters = self._parameters[key] = {}
            for index, name in enumerate(action.deployed.plain.methods[action.name].types):
                abi_type: Any = action.method.types[name]
                integers = abi_type.range if abi_type in INTEGER_TYPES else range(0)
                parameters[name] = _Parameter(index, integers)
        return self._parameters[key]


def merge_rejections(rejections: Counter[str]) -> Counter[str]:
    """Count the reasons that differ only in numbers as the first of them."""
    first_reasons = dict[str, str]()
    merged = Counter[str]()
    for reason, count in rejections.items():
        merged[first_reasons.setdefault(normalize_rejection(reason), reason)] += count
    return merged
