"""An app's coins in a method that runs as plain Python: main UTXO, guarded coins and escrows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from operator import call
from typing import Any, ClassVar, NamedTuple, Self

from grail.contract.app_class.escrow import MARK_BITS, Escrow
from grail.contract.app_class.utxo_classes import (
    SATS,
    Held,
    check_assignable,
    get_field_defaults,
    get_field_wrappers,
    get_fields,
    get_list_fields,
    get_maps,
)
from grail.contract.datatypes.composites.fields import construct_coin
from grail.contract.datatypes.list_fields import Item
from grail.contract.datatypes.values import Owner, Token
from grail.contract.execution.plain.field_types import FieldType, FieldTypes
from grail.contract.execution.plain.ids import PlainOwner, PlainToken
from grail.contract.execution.plain.lists import PlainListField
from grail.contract.execution.plain.numbers import NO, YES, ZERO, Unsigned
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.running import current_plain_call, raise_misuse
from grail.errors import InvalidInput
from grail.zk import location

ESCROW = -1
"""The kind of an escrow. The pool has kind 0, and the classes of guarded coins follow it."""


class Coin(NamedTuple):
    """A coin between two calls, in the numbers that a chain stores.

    `holds` has shares, the units of each token that the pool names, and sats. It leaves out the
    1,000 sats that carry every coin. `any_token.amounts` says where other tokens stand.
    """

    kind: int
    fields: tuple[int, ...]
    holds: tuple[int, ...]


class Places(dict[object, int]):
    """Maps each of an app's tokens to its slot: its index in `Coin.holds`."""

    def __init__(self, tokens: Sequence[PlainToken], own_token: int | None = None) -> None:
        """`own_token` is the app's own token, if the app can hold it."""
        self.own = own_token
        super().__init__({token: slot for slot, token in enumerate([*tokens, SATS], 1)})

    def find(self, token: object) -> int | None:
        """Return a token's slot, or None. Another app has its own object for the same token."""
        if not isinstance(token, PlainToken):
            return self.get(token)
        if token.number == self.own:
            return 0
        matching_slots = (
            slot
            for candidate, slot in self.items()
            if getattr(candidate, "number", None) == token.number
        )
        return next(matching_slots, None)

    def __missing__(self, token: object) -> int:
        if (slot := self.find(token)) is not None:
            return slot
        if not isinstance(token, PlainToken):
            raise_misuse(
                f"{token!r:.40} is not a token from one of the app's fields",
                "add a field of type Token to the app, and pass that field",
            )
        raise Refusal(f"{token} is none of the app's tokens")

    def units(self, coin: Coin | None) -> list[Any]:
        """Return the amounts of a coin, or of a new one, for a method to change."""
        return [ZERO] * (1 + len(self)) if coin is None else [*map(Unsigned, coin.holds)]


class Kind:
    """A class of coins: the author's `user_class`, and its copy `plain_class`, which runs."""

    def __init__(
        self, number: int, user_class: type[Held], plain_class: Any, types: FieldTypes
    ) -> None:
        self.number = number
        self.held = user_class
        self.plain = plain_class
        self.classes = get_fields(user_class)
        self.names = tuple(self.classes)
        self.fields = {n: (index, types[t]) for index, (n, t) in enumerate(self.classes.items())}
        self.lists: dict[str, PlainListField] = {}
        for name, list_field in get_list_fields(user_class).items():
            if list_field.names:
                offset, item_type = self.fields[list_field.names[0]]
                self.lists[name] = PlainListField(list_field, item_type, offset)
        self.defaults: dict[str, Any] = {}
        for name, default in get_field_defaults(user_class).items():
            copied_default = getattr(plain_class, name, default)
            # For an item of a list, the class has a descriptor in place of the default.
            self.defaults[name] = default if isinstance(copied_default, Item) else copied_default
        container_fields = {
            item for container in self.lists.values() for item in container.of.names
        }
        container_fields |= {
            name for container in get_maps(user_class).values() for name in container.fields
        }
        scalar_fields = {
            name: field for name, field in self.fields.items() if name not in container_fields
        }
        self._single = tuple(scalar_fields)
        self._places = [index for index, _ in scalar_fields.values()] if container_fields else None
        self._read = [type_.read for _, type_ in scalar_fields.values()]
        self.wrappers = get_field_wrappers(user_class)
        self.assignable = {
            n: f
            for n, f in scalar_fields.items()
            if self._is_assignable(n) and n not in self.wrappers
        }
        if self.wrappers:
            plain_class.__getattribute__ = _get_wrapped_attribute
        for name, container in self.lists.items():
            setattr(plain_class, name, container)
        plain_class._grail_kind = self  # noqa: SLF001 -- a class that `PlainApp` has made

    def _is_assignable(self, name: str) -> bool:
        try:
            check_assignable(self.held, name)
        except InvalidInput:
            return False
        return not issubclass(self.held, Escrow)

    def opened(self, coin: Coin, slots: Places) -> Any:
        """Decode a stored coin into the instance that methods work on."""
        instance = _new_object(self.plain)
        stored_fields = coin.fields
        numbers = (
            stored_fields if self._places is None else map(stored_fields.__getitem__, self._places)
        )
        instance.__dict__.update(zip(self._single, map(call, self._read, numbers)))  # noqa: B905 -- faster
        _set_stored(instance, [*stored_fields])
        set_units(instance, slots.units(coin))
        set_token_slots(instance, slots)
        return instance

    def closed(self, coin: Any) -> Coin:
        """Return what a method has left in a coin. This is the inverse of `opened`."""
        for list_field in self.lists.values():
            list_field.store(coin)
        holdings = tuple(map(int, coin._grail_units))  # noqa: SLF001
        return _new_tuple(Coin, (self.number, tuple(coin._grail_stored), holdings))  # noqa: SLF001

    def set(self, coin: Any, name: str, value: object) -> None:
        """Set a field, even if methods may not assign it."""
        if name in self.lists:
            self.lists[name].bind(coin, value)
            return
        index, (_, coerce, encode) = self.fields[name]
        coin.__dict__[name] = value = coerce(value)
        coin._grail_stored[index] = encode(value)  # noqa: SLF001


class _HeightDescriptor:
    """`self.height` is `tx.height`, unless the class has its own `height`."""

    def __get__(self, coin: object, _: object = None) -> Any:
        if coin is None or (tx := current_plain_call.get()) is None:
            raise AttributeError("height")
        return tx.height


class _OwnTokenDescriptor:
    """`self.token` and `self.own_token`, unless the class has its own members of these names."""

    def __set_name__(self, _: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, _: object = None) -> Any:
        tx = current_plain_call.get()
        if instance is None or tx is None or self._name not in tx.inputs[0].layout.own_names:
            message = f"{type(instance).__name__!r} object has no attribute {self._name!r}"
            raise AttributeError(message, name=self._name, obj=instance)
        return tx.types[Token].read(tx.own[0])


class PlainHeld:
    """Replaces `Held`, the base class of app UTXOs, in the copy of an app's class."""

    __slots__ = ("__dict__", "_grail_places", "_grail_stored", "_grail_units")

    _grail_kind: ClassVar[Kind]
    _grail_places: Places
    _grail_stored: list[int]
    _grail_units: list[Any]

    height = _HeightDescriptor()

    def __new__(cls, /, *_args: object, **_kwargs: object) -> Self:
        """Make a coin whose fields can be assigned, also by the author's own `__init__`."""
        kind: Kind | None = vars(cls).get("_grail_kind")
        if kind is None:
            message = f"{cls.__name__} is not a coin of this app"
            raise_misuse(message, "define the coin's class inside the app's class")
        _set_stored(coin := _new_object(cls), [0] * len(kind.names))
        return coin

    def __init__(self, /, **field_values: object) -> None:
        construct_coin(self, self._grail_kind.wrappers, field_values, PlainHeld.__fill)

    def __fill(self, field_values: dict[str, object]) -> None:
        kind = self._grail_kind
        list_values = {name: field_values.pop(name) for name in kind.lists if name in field_values}
        items = {
            n: v
            for name in list_values
            for n, v in kind.lists[name].of.map_to_field_names(list_values[name]).items()
        }
        fields = kind.defaults | field_values | items
        if mismatched_names := sorted(set(kind.names) ^ set(fields)):
            raise_misuse(
                f"{type(self).__name__}: {', '.join(mismatched_names)} missing or unknown",
                f"pass exactly these fields: {', '.join(kind.names)}",
            )
        for name, value in fields.items():
            kind.set(self, name, value)
        for name, list_field in kind.lists.items():
            initial_items = [vars(self).pop(item) for item in list_field.of.names]
            list_field.bind(
                self, list_values.get(name, initial_items)
            ).assigned_at = location.find_app_line()

    def __setattr__(self, name: str, value: object) -> None:
        if (field := self._grail_kind.assignable.get(name)) is None:
            if wrapper := self._grail_kind.wrappers.get(name):
                wrapper.set(self, value, partial(_assign_compound_field, self, name))
            else:
                _assign_compound_field(self, name, value)
            return
        index, (_, coerce, encode) = field
        try:
            self.__dict__[name] = value = coerce(value)
        except Refusal as exc:
            exc.field = name
            raise
        self._grail_stored[index] = encode(value)

    def holds(self, token: object) -> Any:
        """Return how many units of a token, or how many sats, this coin holds now."""
        return self._grail_units[self._grail_places[token]]

    __copy__ = Held.__copy__

    def __deepcopy__(self, _memo: object) -> None:
        self.__copy__()  # type: ignore[misc]  # raises

    def __repr__(self) -> str:
        kind = self._grail_kind
        names = dict.fromkeys([*vars(self), *kind.lists])
        return f"{kind.held.__name__}({', '.join(f'{n}={getattr(self, n)!r}' for n in names)})"


def _get_wrapped_attribute(coin: PlainHeld, name: str) -> object:
    wrapper = type(coin)._grail_kind.wrappers.get(name)  # noqa: SLF001 -- a class of this module
    if wrapper is None or current_plain_call.get() is None:
        return object.__getattribute__(coin, name)
    return wrapper.get(coin)


def _assign_compound_field(coin: PlainHeld, name: str, value: object) -> None:
    """Assign a list, one of its items or a record. Raises `InvalidInput` for all other names."""
    kind = coin._grail_kind  # noqa: SLF001 -- a class of this module
    if issubclass(kind.held, Escrow):
        Escrow.__setattr__(coin, name, value)  # type: ignore[arg-type]  # raises
    if name in vars(coin) and value is vars(coin)[name] and name not in kind.fields:
        return  # `+=` has changed a list in place
    if name in kind.lists:
        kind.lists[name].of.check_changeable()
        kind.lists[name].bind(coin, value).assigned_at = location.find_app_line()
        return
    for list_name, list_field in kind.lists.items():
        if name in list_field.of.names:
            getattr(coin, list_name)[list_field.of.names.index(name)] = value
            return
    check_assignable(kind.held, name)
    kind.set(coin, name, value)


class PlainPool(PlainHeld):
    """Replaces `PooledApp`, the class of the main UTXO, in the copy of an app's class."""

    __slots__ = ()

    token = _OwnTokenDescriptor()
    own_token = _OwnTokenDescriptor()

    def _grail_as_owner(self) -> object:
        tx = current_plain_call.get()
        return self if tx is None else tx.types[Owner].read(tx.own[1])

    def start(self, tx: object) -> None:
        """A hook, as in `PooledApp`."""

    def before(self, tx: object) -> None:
        """A hook, as in `PooledApp`."""


class PlainEscrow(PlainHeld):
    """Takes the place of `Escrow`."""

    __slots__ = ()

    def belongs_to(self, owner: object) -> Any:
        """Return whether the escrow pays this owner, by comparing their 64-bit marks.

        That does not show who has placed it. See `Escrow.belongs_to`.
        """
        mark = compute_escrow_mark(PlainOwner.assigned(owner).number)
        return YES if mark == self._grail_stored[0] else NO


def compute_escrow_mark(owner: int) -> int:
    """Return the first field of an escrow of this owner."""
    return owner % (1 << MARK_BITS)


def encode_field_value(type_: FieldType, value: object) -> int:
    """Return the stored number for a default value."""
    return type_.stored(type_.assigned(value))


_Setter = Callable[[Any, Any], None]
_new_object = object.__new__
_new_tuple = tuple.__new__
_set_stored: _Setter = vars(PlainHeld)["_grail_stored"].__set__
set_units: _Setter = vars(PlainHeld)["_grail_units"].__set__
set_token_slots: _Setter = vars(PlainHeld)["_grail_places"].__set__
