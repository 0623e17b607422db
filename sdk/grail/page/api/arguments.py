"""Describes the parameters of an app's method, and reads their values from JSON."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

from grail.client.async_app import AsyncDeployedApp
from grail.client.wallet import AsyncWallet
from grail.contract.description import Method
from grail.contract.language.list_parameters import described_list
from grail.contract.signed.shape import described_message
from grail.contract.values import Signed, loaded, text_of
from grail.display import user_input
from grail.errors import InvalidInput
from grail.page.api.units import own_tokens, takes_only_own_tokens, units
from grail.page.api.values import Value, number

Kind = Literal[
    "number", "boolean", "text", "token", "owner", "coin", "escrow", "note", "hash", "object"
]

KINDS: Mapping[str, Kind] = {
    **dict.fromkeys(("Number", "int", "U64", "U128", "I64"), "number"),
    **dict.fromkeys(("Condition", "bool"), "boolean"),
    **dict.fromkeys(("Text", "str"), "text"),
    **dict.fromkeys(("OracleKey", "Seal", "Hash", "PublicKey", "Bytes32"), "hash"),
    "Note": "note",
    "Token": "token",
    "Owner": "owner",
}


class Parameter(Struct):
    """A parameter of an action or a question.

    A `coin` is given by its serial number, an `escrow` by its outpoint, and an `owner` by a name
    or an address. An `object`, such as a signed price, has a decimal string for each part.
    A `note` is given by its number in the sending wallet, so its secret stays on this machine.
    A coin of the app that a field names has a `type` such as `box.Locker`.
    In a list of tuples, the `type` is such as `Owner:U64`, and each item is an array.
    """

    name: str
    kind: Kind
    type: Annotated[str, Meta(description="The type in the app's code; for a list, its items'.")]
    list: bool
    unit: Annotated[str, Meta(description="The token that a number counts, if that is known.")]
    default: Value = None
    choices: Annotated[
        tuple[str, ...], Meta(description="The only tokens that the app accepts here, if known.")
    ] = ()
    length: Annotated[str, Meta(description="The length of a list, such as `1 to 8 items`.")] = ""


def parameters(app: AsyncDeployedApp, method: Method) -> list[Parameter]:
    """The parameters of a method, in order."""
    description, counted, found = app.description, units(app, method), []
    for name, written in method.parameters.items():
        listed = re.fullmatch(r"list\[(\w+).*", written)
        type_ = listed[1] if listed else written.partition(",")[0]
        kind = KINDS.get(type_, "object")
        if of := described_list(written):
            type_, kind = ":".join(of.written), kind if len(of.parts) == 1 else "object"
        elif shape := described_message(written):
            type_, kind = f"Signed[{shape.name}]", "text"
        elif any(coin.name == type_ for coin in description.coins) or (
            "." in type_ and type_.partition(".")[0] in description.apps
        ):
            kind = "coin"
        elif description.escrow is not None and description.escrow.name == type_:
            kind = "escrow"
        default = _default(type_, method.defaults[name]) if name in method.defaults else None
        is_list, unit = bool(listed) or "," in written, counted.get(name, "")
        choices = own_tokens(app) if kind == "token" and takes_only_own_tokens(method, name) else ()
        length = of.expected if of else ""
        found.append(Parameter(name, kind, type_, is_list, unit, default, (*choices,), length))
    return found


def _default(type_: str, value: int) -> object:
    if type_ == "Owner":
        return ""  # NOBODY
    kind, value = KINDS.get(type_), loaded(Signed, value) if type_ == "I64" else value
    return bool(value) if kind == "boolean" else text_of(value) if kind == "text" else str(value)


def read(
    app: AsyncDeployedApp,
    method: Method,
    given: Mapping[str, Any],
    wallet: AsyncWallet | None = None,
) -> dict[str, object]:
    """The arguments as Python code would pass them. Raises `InvalidInput`.

    Unknown names are kept, so that the app's own check reports them with the missing ones.
    """
    found = dict[str, object](given)
    for each in parameters(app, method):
        if each.name not in given:
            continue
        value = given[each.name]
        if of := described_list(method.parameters[each.name]):
            found[each.name] = of.split(value) if isinstance(value, str) else value
            continue
        if each.list and isinstance(value, str):  # as typed into a form
            value = [part.strip() for part in value.split(",")] if value.strip() else []
        if each.type == "Owner" and value == each.default == "":
            del found[each.name]
        elif each.kind == "note":
            if wallet is None:
                raise InvalidInput(f"{each.name}: a note belongs to a wallet", hint="name a wallet")
            found[each.name] = wallet.note(app, number(value, each.name))
        elif each.list and isinstance(value, list):
            found[each.name] = [_value(each, part) for part in value]
        else:
            found[each.name] = _value(each, value)
    return found


def _value(parameter: Parameter, value: object) -> object:
    name, kind = parameter.name, parameter.kind
    if kind in ("number", "coin"):
        return number(value, name, signed=True)
    if kind == "boolean" and isinstance(value, str) and parameter.list:
        return {"true": True, "yes": True, "false": False, "no": False}.get(value.lower(), value)
    if kind == "escrow" and isinstance(value, str):
        return user_input.outpoint(value)
    if parameter.type == "Bytes32":  # the app's reader takes its digits
        return user_input.joined(value) if isinstance(value, str) else value
    if kind == "hash" and isinstance(value, str) and not value.lstrip().startswith("{"):
        text = user_input.joined(value)
        digits = re.fullmatch(r"(?:0x)?([0-9a-fA-F]{64})", text)
        return int(digits[1], 16) if digits else number(text, name)
    return _parts(name, value) if kind in ("hash", "object") else value


def _parts(name: str, value: object) -> dict[str, int]:
    """An object of numbers. It may be given as text, as JSON or Python prints it.

    The errors do not repeat the value, since it may be a secret.
    """
    try:
        if isinstance(value, str):
            value = json.loads(value.replace("'", '"'), parse_int=str)
        if isinstance(value, dict):
            return {part: number(each, name, signed=True) for part, each in value.items()}
    except (ValueError, RecursionError):
        pass
    raise InvalidInput(
        f"{name}: expected an object with a whole number for each part",
        hint="paste what Python prints for dict(secret), or for dict(oracle.sign(app, value))",
    )
