"""Evaluates the fee and the reserves that a class declares in `Trades`.

Neither is part of the deployed app, so this needs the class. The results are only reported: no
limit or check of a wallet depends on them.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Sequence
from fractions import Fraction
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from grail.contract.app_class.call import STATE
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes import values
from grail.contract.datatypes.composites.references import release_records
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.execution.plain.around import CallContext
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.numbers import NO, YES, Unsigned
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import Content
from grail.contract.language.liquidity_actions import LiquidityActions
from grail.contract.language.running import current_plain_call
from grail.contract.language.trades import RESERVES_HINT, Trades
from grail.errors import InvalidInput

if TYPE_CHECKING:  # a wallet without the class need not load plain Python's evaluator
    from grail.contract.execution.plain.app import PlainApp
    from grail.contract.execution.plain.call import PlainCall

FeeUnits = tuple[float, float]
"""A fee in units of the token that is paid, and of the token that is bought."""


class ExchangeState(NamedTuple):
    """The state on which a class's methods run. The members are arguments of `PlainApp.run`."""

    main_utxo: Coin
    maps: Sequence[Content]
    height: int
    sender: int
    scope: tuple[int, int]
    context: CallContext | None

    def run(self, app: PlainApp, method: str, arguments: Sequence[int] = ()) -> PlainCall:
        """Run an action. For the method `STATE`, run only the class's `before` hook.

        Raises as `PlainApp.run` does.
        """
        return app.run(
            method,
            self.main_utxo,
            arguments,
            self.maps,
            height=self.height,
            sender=self.sender,
            scope=self.scope,
            around=self.context,
        )


def fee_share_to_units(
    share: float, amount_in: int, amount_out: int, *, on_output: bool
) -> FeeUnits:
    """Return the fee of a trade that has paid this share of its input, or of its output."""
    return (0, amount_out * share / (1 - share)) if on_output else (amount_in * share, 0)


def find_fee_declaration(app: type) -> Trades | None:
    """Return the `Trades` declaration whose fee applies to a class, or None.

    A subclass that overrides a part of the declaring class may have another fee. So a constant or
    a field no longer applies once it overrides any member but `start` or the declaration of
    liquidity. A fee method no longer applies if it overrides a trading action, but not that method.
    """
    overridden: set[str] = set()
    for base in app.__mro__:
        trades = next(
            (member for member in vars(base).values() if isinstance(member, Trades)), None
        )
        if trades is None:
            overridden |= {name for name in vars(base) if not name.startswith("__")}
            continue
        if isinstance(trades.fee, str):
            is_void = trades.fee not in overridden and not overridden.isdisjoint(trades.actions)
        else:
            replaced_members = (  # `_grail_kind` is the SDK's own attribute
                name
                for name in overridden - {"start", "_grail_kind"}
                if hasattr(base, name) and not isinstance(getattr(base, name), LiquidityActions)
            )
            is_void = any(replaced_members)
        return None if trades.fee is None or is_void else trades
    return None


class StatedFee:
    """Asks the class for the fee of a trade that is about to be made."""

    def __init__(self, app: PlainApp, trades: Trades, name: str) -> None:
        """Raises `InvalidInput` if the class lacks the field or the method."""
        self._fee = trades.fee
        self.on_output = trades.fee_on == "output"
        self._app = app
        fee = trades.fee
        main_kind = app.main_kind
        self._name = name
        if isinstance(fee, str):
            method = getattr(main_kind.plain, fee, None)
            if not inspect.isfunction(method) or getattr(method, "is_action", False):
                raise InvalidInput(
                    f"{name} declares fee={fee!r:.40}, expected the name of one of its methods",
                    hint=f"for a field, pass its scale too: fee=({fee!r:.40}, 10_000)",
                )
            self._roles = self._infer_parameter_roles(
                getattr(app.layout.app, fee), fee, app.layout.app
            )
        elif isinstance(fee, tuple | list):
            if fee[0] not in main_kind.names:
                raise InvalidInput(
                    f"{name} declares its fee in {fee[0]!r:.40}, expected one of its fields: "
                    f"{', '.join(main_kind.names)}"
                )
            self._field_index = main_kind.names.index(fee[0])

    def _infer_parameter_roles(
        self, method: Callable[..., object], name: str, app: type
    ) -> dict[str, str]:
        """Return the role of each parameter without a default: which argument it gets."""
        hints = get_own_annotations(method)
        roles = dict[str, str]()
        is_static = isinstance(inspect.getattr_static(app, name), staticmethod)
        for parameter in [*inspect.signature(method).parameters.values()][not is_static :]:
            hint = hints.get(parameter.name)
            type_name = str(getattr(hint, "__name__", hint)).rpartition(".")[2]
            role = "Call" if parameter.name == "tx" else type_name
            if parameter.default is parameter.empty:
                role = role if role in {"Call", "Token", "bool"} else "amount"
                roles[parameter.name] = (
                    "bought" if role == "Token" and role in roles.values() else role
                )
        if [*roles.values()].count("amount") > 1:
            raise InvalidInput(
                f"{self._name} declares a fee with {name}({', '.join(roles)}), expected one amount",
                hint="annotate its other parameters, which may be tx, and the paid Token or a bool",
            )
        return roles

    @property
    def is_method(self) -> bool:
        """Whether a method computes the fee, so that its share may differ from trade to trade."""
        return isinstance(self._fee, str)

    def compute_fee(
        self, state: ExchangeState, pair: Sequence[int], side: int, paid: int, taken: int
    ) -> FeeUnits:
        """The fee of a trade that pays the token `pair[side]`. Raises `InvalidInput`."""
        if not self.is_method:
            share = float(self.read_share(state))
            return fee_share_to_units(share, paid, taken, on_output=self.on_output)
        units = self._call_fee_method(state, pair, side, paid)
        if isinstance(units, int | float) and (self.on_output or units <= paid):
            return (0, units) if self.on_output else (units, 0)
        raise InvalidInput(
            f"{self._name} reports a fee of {units!r:.40}, "
            f"expected at most the {paid:,} units that are paid"
        )

    def read_share(self, state: ExchangeState) -> Fraction:
        """The share of a fee that is a constant or a field. Raises `InvalidInput`."""
        if not isinstance(self._fee, tuple | list):
            assert self._fee is not None
            # Use the decimal that the author wrote: the float 0.003 is a little more.
            return Fraction(str(float(self._fee)))
        main_utxo = state.main_utxo
        if self._app.has_before:
            main_utxo = state.run(self._app, STATE).main_utxo_after
        share = Fraction(main_utxo.fields[self._field_index], self._fee[1])
        if share >= 1:
            raise InvalidInput(
                f"{self._name} reports a fee of {float(share):g}, expected a share below 1"
            )
        return share

    def _call_fee_method(
        self, state: ExchangeState, pair: Sequence[int], side: int, amount_in: int
    ) -> object:
        tx = state.run(self._app, STATE)
        values_by_role = {
            "Call": tx,
            "Token": tx.types[values.Token].read(pair[side]),
            "bought": tx.types[values.Token].read(pair[1 - side]),
            "bool": NO if side else YES,
            "amount": Unsigned(amount_in),
        }
        context_token = current_plain_call.set(tx)
        try:
            units = getattr(tx.main_utxo, str(self._fee))(
                **{n: values_by_role[role] for n, role in self._roles.items()}
            )
        except Refusal as rejection:
            reason = rejection.make_error().args[0]
            raise InvalidInput(
                f"{self._name} cannot compute the fee for {amount_in:,}: {reason}"
            ) from None
        finally:
            current_plain_call.reset(context_token)
            release_records(tx)
        return int(units) if isinstance(units, int) else units


class StatedReserves:
    """Asks the class which part of its holdings belongs to its liquidity providers."""

    def __init__(self, app: PlainApp, declared: str | tuple[str, ...], name: str) -> None:
        self._app = app
        self._declared = declared
        self._subject = f"{name} declares reserves={declared!r:.80}"

    def read_reserves(self, state: ExchangeState, tokens: Sequence[int]) -> dict[int, int]:
        """Return the reserve of each of the tokens that `Trades` names. Raises `InvalidInput`."""
        app = self._app
        try:
            tx = state.run(app, STATE)
            instance: Any = tx.main_utxo
        except Refusal:  # a paused exchange still has reserves
            slots = app.places(state.main_utxo, state.context[0] if state.context else 0)
            tx, instance = app.prepare_view_call(
                state.main_utxo, slots, state.maps, state.height, state.context
            )
        context_token = current_plain_call.set(tx)
        try:
            amounts = self._read_amounts(tx, instance, len(tokens))
            reserves = dict(zip(tokens, amounts, strict=True))
            # Other exchanges may keep a part of their reserves in a vault or in guarded coins.
            if not app.uses_others and len(app.kinds) == 1:
                self._check_holdings(tx, instance, reserves)
        except Refusal as rejection:
            reason = rejection.make_error().args[0]
            raise InvalidInput(f"{self._subject}, which fails: {reason}") from None
        finally:
            current_plain_call.reset(context_token)
            release_records(tx)
        return reserves

    def _read_amounts(self, tx: PlainCall, instance: Any, count: int) -> list[int]:
        if isinstance(self._declared, str):
            value = self._read_member(tx, instance, self._declared)
        else:
            value = [self._read_member(tx, instance, name) for name in self._declared]
        amounts = list(value) if isinstance(value, Iterable) else [value]
        if len(amounts) != count or not all(isinstance(n, int) and int(n) >= 0 for n in amounts):
            raise InvalidInput(
                f"{self._subject}: got {amounts!r:.80}, expected {count} amounts, one per token",
                hint=RESERVES_HINT,
            )
        return list(map(int, amounts))

    def _read_member(self, tx: PlainCall, instance: Any, name: str) -> Any:
        try:
            member = attrgetter(name)(instance)
        except AttributeError as exc:
            raise InvalidInput(f"{self._subject}: {exc}", hint=RESERVES_HINT) from exc
        if not inspect.ismethod(member):
            return member
        parameters = inspect.signature(member).parameters.values()
        required = [each.name for each in parameters if each.default is each.empty]
        if required not in ([], ["tx"]) or getattr(member, "is_action", False):
            raise InvalidInput(
                f"{self._subject}, expected a method that takes at most tx, and is not an action",
                hint=RESERVES_HINT,
            )
        return member(tx) if required else member()

    def _check_holdings(self, tx: PlainCall, instance: Any, reserves: dict[int, int]) -> None:
        for number, reserve in reserves.items():
            token = tx.types[values.Token].read(number)
            if reserve and reserve > (held := int(instance.holds(token))):
                raise InvalidInput(
                    f"{self._subject}: got {reserve:,} units of {token}, "
                    f"expected at most the {held:,} that it holds",
                    hint="declare real reserves, not virtual ones, in the order of the tokens",
                )


def find_stated_fee(app: PlainApp, name: str) -> StatedFee | None:
    """Return the fee that a class states, if any. Raises `InvalidInput` if it does not fit."""
    trades = find_fee_declaration(app.main_kind.plain)
    return None if trades is None else StatedFee(app, trades, name)


def find_stated_reserves(app: PlainApp, name: str) -> StatedReserves | None:
    """Return the reserves that a class declares, if any."""
    trades = find_declared_trades(app.main_kind.plain)
    if trades is None or trades.reserves is None:
        return None
    return StatedReserves(app, trades.reserves, name)


class ExchangeClass(NamedTuple):
    """An exchange's class, with functions that read its state and the price that it declares."""

    app: PlainApp
    read_state: Callable[[], ExchangeState]
    read_price: Callable[[ExchangeState], float | None] | None = None
