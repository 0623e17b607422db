"""The rules for calls through an interface and for `tx.deploy`, in circuits and in plain Python."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.app_class import swaps
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces.constructors import given_to
from grail.contract.app_class.interfaces.signatures import (
    ActionSignature,
    check_deployable_child,
    get_action_signature,
)
from grail.contract.app_class.other_apps.rules import Pending, bind_arguments, reject_unknown_child
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    get_app_fields,
    get_field_defaults,
    get_fields,
    get_list_fields,
)
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import raise_misuse
from grail.zk import location

TAKES_MORE = "{} takes more than pay= allows"
GIVES_LESS = "{} gives less than get= demands"
DUPLICATE_BOUND = "the bounds of {} name a token twice"
UNBOUNDED = "{} moves {}, which is in neither pay= nor get="
NO_APP = "{} is called on nobody, or on something that is no app"
NO_ACTION = "{} derives from no interface that declares {}"
REENTRY = "{} would be called in the middle of its own action"
"""The messages of a call's rules."""


@dataclass(eq=False)
class Invoking(Pending):
    """An action of an app value, until `tx.call` executes it. `field` is the declared type."""

    app: Any
    signature: ActionSignature
    hashed: int = 0
    """In a circuit, how many tokens had been dict keys before the call's bounds were written."""

    @property
    def written(self) -> str:
        """The action, for messages."""
        return f"{self.field}.{self.name}"

    @classmethod
    def of(cls, app: Any, name: str, args: Sequence[object], kwargs: Mapping[str, Any]) -> Invoking:
        """Bind the arguments of an action. Raises `InvalidInput`."""
        declared = type(app).OF
        signature = get_action_signature(declared, name)
        arguments = bind_arguments(declared, name, args, kwargs)
        values = {parameter: value for parameter, (_, value) in arguments.items()}
        return cls(declared.__name__, name, values, location.find_app_line(), app, signature)


class TransferBound(NamedTuple):
    """The maximum of a token that a callee may take, or the minimum that it must give."""

    token: Any
    amount: Any
    is_maximum: bool


class BoundMessages(NamedTuple):
    """The name of a call in messages, and the messages of its bounds."""

    label: str
    takes_more: str
    gives_less: str
    duplicate: str


def format_bound_messages(pending: Invoking, pay: object) -> BoundMessages:
    """Return the messages of a `tx.call`, or those of a `tx.swap`."""
    if isinstance(pay, swaps.SwapBounds):
        return BoundMessages(swaps.SWAP_LABEL, swaps.TAKES_MORE, swaps.GIVES_LESS, swaps.SAME_TOKEN)
    label = pending.written
    return BoundMessages(
        label, TAKES_MORE.format(label), GIVES_LESS.format(label), DUPLICATE_BOUND.format(label)
    )


def read_bounds(pay: object, get: object) -> list[TransferBound]:
    """Read the arguments `pay` and `get` of `tx.call`. Raises `InvalidInput`."""
    if isinstance(pay, swaps.SwapBounds):
        return [
            TransferBound(pay.give, pay.amount, is_maximum=True),
            TransferBound(pay.get, pay.min_out, is_maximum=False),
        ]
    limits = []
    for name, amounts in (("pay", pay), ("get", get)):
        if amounts is not None and not isinstance(amounts, Mapping):
            raise_misuse(
                f"{name}= got {describe_app_value(amounts)}, expected amounts by token",
                f"write {name}={{self.usd: amount}}",
            )
        for token, amount in (amounts or {}).items():
            limits.append(TransferBound(token, amount, is_maximum=name == "pay"))
    return limits


def resolve_child_class(child: object, allowed: Collection[type]) -> type[MainUtxo]:
    """Return the class of `tx.deploy`'s first argument. Raises `InvalidInput`."""
    app_class = child if isinstance(child, type) else type(child)
    if app_class not in allowed:
        reject_unknown_child(child)
    check_deployable_child(app_class)
    return app_class


def bind_deploy_arguments(
    app: type[MainUtxo], child: object, kwargs: Mapping[str, object]
) -> tuple[dict[str, tuple[Any, Any]], dict[str, tuple[Any, Any]]]:
    """Return the type and the value of each open field of a child, and of `start`'s parameters."""
    label = f"{DEPLOY} of {app.__name__}"
    arguments = dict(kwargs)
    initial_values = given_to(child) if isinstance(child, MainUtxo) else {}
    for name, value in initial_values.items():
        if arguments.setdefault(name, value) is not value:
            raise_misuse(f"{label}: {name} is given twice", "pass it once")
    for name, list_field in get_list_fields(app).items():
        if name in arguments:
            arguments |= list_field.map_to_field_names(arguments.pop(name))
    fields = {n: type_ for n, type_ in get_fields(app).items() if n not in get_field_defaults(app)}
    hints, defaults = _inspect_start(cast(type, app), app.start)
    start_types = {}
    for name, hint in hints:
        if hint not in FIELD_CLASSES:
            raise_misuse(
                f"{app.__name__}.start takes {name}, which a factory cannot pass",
                "let `start` take single values, such as U64, Owner or Token",
            )
        start_types[name] = FIELD_CLASSES[hint]
    required = fields | start_types
    arguments = defaults | arguments
    if fixed := sorted((arguments.keys() - required.keys()) & get_field_defaults(app).keys()):
        raise_misuse(
            f"{label}: {fixed[0]} already has an initial value in the class",
            f"omit it here, or declare {app.__name__}.{fixed[0]} without a value",
        )
    if mismatched := sorted(required.keys() ^ arguments.keys()):
        raise_misuse(
            f"{label}: {', '.join(mismatched)} missing or unknown",
            f"pass: {', '.join(required)}",
        )
    for name, other in get_app_fields(app).items():
        arguments[name] = _get_fixed_app_token(f"{label}: {name}", other, arguments[name])
    field_arguments = {name: (type_, arguments[name]) for name, type_ in fields.items()}
    start_arguments = {name: (type_, arguments[name]) for name, type_ in start_types.items()}
    return field_arguments, start_arguments


@lru_cache(maxsize=64)
def _inspect_start(app: Any, start: Any) -> tuple[Sequence[tuple[str, Any]], dict[str, object]]:
    """Return the parameters of a `start`, and their defaults. An audit asks this very often."""
    declared = inspect.signature(start).parameters.values()
    defaults = {
        parameter.name: parameter.default
        for parameter in declared
        if parameter.default is not parameter.empty
    }
    return list(iter_parameters(start, app)), defaults


def _get_fixed_app_token(label: str, expected_class: type, value: Any) -> object:
    """Return the token for a child's app field, from a factory's field of the same class."""
    if getattr(type(value), "OF", None) or not hasattr(type(value), "_as_app"):
        _reject_unfixed_app(label, expected_class)
    declared, token = value._as_app()  # noqa: SLF001 -- public names belong to the app's author
    return token if declared is expected_class else _reject_unfixed_app(label, expected_class)


def _reject_unfixed_app(label: str, expected_class: type) -> NoReturn:
    raise_misuse(
        f"{label} needs an app of exactly the class {expected_class.__name__}",
        f"give the factory a field of the type {expected_class.__name__}, and pass that field",
    )


def explain_duplicate_child(name: str) -> tuple[str, str]:
    """Return the message and the hint for two new apps of one class."""
    return (
        f"a second {name} is deployed, but in one transaction it would get the first one's id",
        "deploy it in another transaction",
    )
