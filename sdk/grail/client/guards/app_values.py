"""Finds the arguments of a call that must be apps with certain actions.

Nothing on chain proves that an app value has the actions of its type. An app that stores a wrong
one fails at each later call of it, which may lock its funds. So the wallet checks the argument.
A `grail.Exchange` needs no check here: the reader of arguments replaces it with its adapter.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.interfaces.signatures import check_app_offers
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.composites import ListOf
from grail.contract.datatypes.abi.scalars import APP
from grail.contract.datatypes.abi.types import AbiType
from grail.errors import InvalidInput


class AppArgument(NamedTuple):
    """An app that a call passes. `name` is that of its input, such as `hook` or `hooks[2]`.

    `declared` is the parameter's interface or class. It is None if the wallet lacks the class.
    """

    name: str
    number: int
    declared: type | None


def iter_app_arguments(
    method: Method, inputs: Mapping[str, int], hints: Mapping[str, Any]
) -> Iterator[AppArgument]:
    """Yield the apps among a call's private inputs, except `NOBODY`.

    `hints` has the compiler's class for each parameter, or is empty without the app's class.
    """
    for parameter, type_ in method.types.items():
        hint = hints.get(parameter)

        # An app is a parameter itself, a list's item, or a part of such an item: never in a record.
        if isinstance(type_, ListOf):
            rows = type_.list_input_names(parameter, type_.most)
            types: Sequence[AbiType] = type_.types
            classes = hint.parts if hint else [None] * len(types)
        else:
            rows = [[parameter]]
            types = (type_,)
            classes = [hint]

        for row in rows if APP in types else ():
            for name, part_type, class_ in zip(row, types, classes, strict=True):
                if part_type is APP and inputs.get(name):
                    yield AppArgument(name, inputs[name], class_ and class_.OF)


def check_app_argument(
    action: str,
    argument: AppArgument,
    name: str,
    offers: Collection[str] | None,
    called: Collection[str] = (),
) -> None:
    """Raise `InvalidInput` unless the app `name` offers the actions that an argument needs.

    `offers` is None for a plain token. `called` stands in for an unknown declared type: it has the
    signatures that the app will call on the argument.
    """
    label = f"{action}: {argument.name}"
    if argument.declared is not None:
        check_app_offers(label, argument.declared, name, offers)
    elif missing := sorted(set(called) - set(offers or ())):
        raise InvalidInput(
            f"{label}: {name} derives from no interface that declares {', '.join(missing)}, "
            "which the app would later call on it",
            hint="pass an app whose class derives from the parameter's interface. For an exchange, "
            "that may be its adapter: the result of wallet.adapt(), or of `grail app adapt`",
        )
