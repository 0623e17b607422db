"""Signs messages for an app, and reads them as arguments. Both need only the app's description."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Mapping
from typing import Any, Protocol

from grail.client.arguments.amount_tokens import AmountTokens
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.composites import SignedMessageType
from grail.contract.datatypes.abi.flat_fields import flatten_value
from grail.contract.datatypes.abi.message_shape import MessageShape
from grail.contract.datatypes.abi.scalars import OWNER, TOKEN
from grail.contract.datatypes.abi.types import Leaf, Scalar, prefix_errors
from grail.contract.datatypes.maps.journal import Column
from grail.contract.datatypes.signed import text
from grail.contract.datatypes.signed.keys import derive_storable_key, hash_public_key
from grail.contract.datatypes.values import NOBODY
from grail.errors import InvalidInput, escaped
from grail.user_input.short_repr import format_input

SecretLookup = Callable[[str], bytes]
"""Returns a wallet's secret for the apps whose class has this name."""


class FieldReader(Protocol):
    """The reader of an app's arguments."""

    amounts: AmountTokens

    def part(self, name: str, column: Column, value: object) -> int:
        """Return the stored number of a value."""

    def script(self, owner: Any) -> bytes:
        """Return the script of an owner."""


def get_app_class_name(app: object) -> str | None:
    """Return the name of an app's class, or None for anything else, such as a deployed app."""
    return app.__name__ if isinstance(app, type) and issubclass(app, MainUtxo) else None


def derive_public_key(secret: bytes) -> str:
    """Return a secret's public key, formatted as in an app's state."""
    return f"{hash_public_key(derive_storable_key(secret).public):064x}"


def get_field_types(shape: MessageShape, names: Collection[str]) -> Mapping[str, Scalar]:
    """Return a message's single fields if a user has named those, or else its declared fields."""
    return shape.types if set(shape.names) == set(names) else shape.nested_types


def find_message_shape(
    description: Description, name: str, fields: Mapping[str, object]
) -> MessageShape:
    """Return the app's message with this name and these fields. Raises `InvalidInput`."""
    types = (type_ for method in description.methods.values() for type_ in method.types.values())
    shapes = dict.fromkeys(type_.shape for type_ in types if isinstance(type_, SignedMessageType))
    matches = [
        shape
        for shape in shapes
        if shape.name == name and get_field_types(shape, fields).keys() == fields.keys()
    ]
    if len(matches) == 1:
        return matches[0]
    requested = format_input(f"{name}({', '.join(fields)})", 200)
    if matches:
        raise InvalidInput(
            f"{description.name} takes several messages that look like {requested}",
            hint="give each NamedTuple of the app its own name",
        )
    raise InvalidInput(
        f"{description.name} accepts no message {requested}",
        hint=f"sign {' or '.join(map(str, shapes))}"
        if shapes
        else "it has no parameter of the type Signed[...]",
    )


def sign_message(
    get_secret: SecretLookup,
    app: tuple[Description, FieldReader, tuple[int, int]],
    message: Any,
    fields: Mapping[str, object],
) -> text.SignedMessage:
    """Sign a message off the chain, for an action that takes it as `Signed[..]`.

    `app` ends with the app and the network as field elements. See `AsyncWallet.sign`.
    """
    description, reader, scope = app
    if isinstance(message, tuple) and hasattr(message, "_asdict") and not fields:
        fields = message._asdict()
        message = type(message).__name__
    elif dataclasses.is_dataclass(type(message)) and not fields:
        fields = {field.name: getattr(message, field.name) for field in dataclasses.fields(message)}
        message = type(message).__name__
    if not isinstance(message, str):
        raise InvalidInput(
            f"sign: got {format_input(message, 60)}, expected a NamedTuple, "
            "or its name and its fields",
            hint='write sign(app, Voucher(total=5)), or sign(app, "Voucher", total=5); '
            "a frozen dataclass works too",
        )
    shape = find_message_shape(description, message, fields)
    with prefix_errors(shape.name):
        prices = reader.amounts.written_prices
        fields = prices.convert_fields(shape.name, get_field_types(shape, fields), fields)
    absent = object()
    leaves = []
    for name, type_ in get_field_types(shape, fields).items():
        with prefix_errors(shape.name, name):
            leaves += flatten_value(type_, fields[name], absent)
    values = list[int | bytes]()
    names = {}
    stored = list[Leaf]()
    for (name, type_), leaf in zip(shape.types.items(), leaves, strict=True):
        if leaf is absent:
            values.append(0)
            continue
        number = reader.part(shape.name, Column(name, type_.name, ""), leaf)
        values.append(reader.script(leaf) if type_ is OWNER and number else number)
        if type_ in (OWNER, TOKEN):
            names[name] = _get_display_name(leaf)
            stored += type_.iter_leaves(number, name)
    for name, type_ in get_field_types(shape, fields).items():
        with prefix_errors(shape.name, name):
            reader.amounts.check_value(f"{shape.name}.{name}", type_, fields[name], stored)
    return text.sign_message(
        derive_storable_key(get_secret(description.name)), shape, scope, values, names
    )


def _get_display_name(value: object) -> str:
    """Return the name or the address by which a user has given an owner or a token."""
    value = getattr(value, "token", value) if not hasattr(value, "name") else value
    return "nobody" if value is NOBODY else escaped(str(getattr(value, "name", value)))


def read_signed_message(shape: MessageShape, value: object) -> text.ParsedMessage:
    """Read an argument that is a message of this shape. Raises `InvalidInput`."""
    if not isinstance(value, str):
        raise InvalidInput(
            f"got {format_input(value, 60)}, expected a signed {shape.name}",
            hint=text.SIGN_HINT,
        )
    content = text.parse_message(value)
    if content.shape != shape:
        raise InvalidInput(
            f"got a {content.shape.type_name:.200}, expected a {shape.type_name}",
            hint="a signature is valid for one type of message",
        )
    return content
