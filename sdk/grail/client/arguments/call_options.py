"""Separates a wallet's options from an action's arguments, on chains and in simulations."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from numbers import Real
from typing import Any, NamedTuple

from grail.contract.app_class.utxo_classes import LIMITS
from grail.contract.compiled.description import Method
from grail.errors import InvalidInput, WrongArguments
from grail.payments.operation import parse_idempotency_key
from grail.user_input.basis_points import read_basis_points
from grail.user_input.quantities import SLIPPAGE, read_integer, read_optional_limit
from grail.user_input.short_repr import format_input

USE_OPTIONS = frozenset({"fee_rate", "fee_limit", "slippage", "once", "patience"})


class SendOptions(NamedTuple):
    """How to send a paying call. `fee_rate` is in sat/vB, and `patience` in seconds."""

    once: str | None
    fee_rate: int | None
    fee_limit: int | None
    patience: float

    @classmethod
    def read(
        cls,
        once: str | None = None,
        fee_rate: object = None,
        fee_limit: object = None,
        patience: object = None,
    ) -> SendOptions:
        """Read a user's keywords. Raises `InvalidInput`."""
        if once is not None:
            parse_idempotency_key(once)
        return cls(
            once,
            read_optional_limit(fee_rate, "sat/vB"),
            read_optional_limit(fee_limit),
            _read_patience(patience),
        )


def _read_patience(patience: Any) -> float:
    if patience and not isinstance(patience, Real):
        raise WrongArguments(
            f"patience: got {format_input(patience)}, expected seconds", hint="write patience=60"
        )
    return float(patience or 0)


def split_options(
    keywords: Mapping[str, Any], option_names: Collection[str], parameters: Collection[str]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the options among keywords, and the rest. An app's own parameter wins."""
    options = {
        k: value for k, value in keywords.items() if k in option_names and k not in parameters
    }
    return options, {key: value for key, value in keywords.items() if key not in options}


def list_keyword_parameters(method: Method, positional_count: int) -> set[str]:
    """Return the keywords of `use(app.action, ..)` that go to the action."""
    return method.parameters.keys() - LIMITS.intersection([*method.parameters][:positional_count])


def check_options_unambiguous(method: Method, positional_count: int) -> None:
    """Raise `InvalidInput` if a keyword could mean both a limit of the wallet and a parameter."""
    for name in [*method.parameters][positional_count:]:
        if name in LIMITS & USE_OPTIONS:
            raise InvalidInput(
                f"{method.name}: {name} is both a parameter of the app and an option of the wallet",
                hint=f"pass the app's arguments to the action: alice.use(app.{method.name}(...))",
            )


def read_slippage(slippage: object) -> int:
    """Return a slippage in basis points; the default for None. Raises `InvalidInput`."""
    points = SLIPPAGE if slippage is None else read_basis_points(slippage, "slippage")
    if not 0 <= points <= 10_000:
        raise InvalidInput(f"slippage: got {points}, expected 0 to 10000", hint="write 100 for 1 %")
    return points


def read_note_number(number: object) -> int:
    """Return the number of a wallet's note. Raises `InvalidInput`."""
    index = read_integer(number, "")
    if not 0 <= index < 1 << 32:
        raise InvalidInput(
            f"note: got {index}, expected 0 to 2^32 - 1", hint="write wallet.note(app, 0)"
        )
    return index


def check_call_alone(action: str, args: Sequence[object], kwargs: Mapping[str, object]) -> None:
    """Raise `InvalidInput` if further arguments follow an action that has its own."""
    if args or kwargs:
        extra = ", ".join(kwargs) or "further values"
        raise InvalidInput(
            f"unexpected argument: {action} has its arguments already, and {extra} is no option",
            hint="put all of the app's arguments between the action's parentheses",
        )


def check_preview_alone(args: Sequence[object], kwargs: Mapping[str, object]) -> None:
    """Raise `InvalidInput` if arguments follow a preview."""
    if args or kwargs:
        raise InvalidInput(
            "unexpected argument: a preview has its arguments already",
            hint="pass only the preview: use(preview)",
        )


def check_is_action(method: Method) -> None:
    """Raise `InvalidInput` for a view method."""
    if not method.is_action:
        raise InvalidInput(
            f"{method.name} is a view method, not an action", hint=f"call it: app.{method.name}(..)"
        )
