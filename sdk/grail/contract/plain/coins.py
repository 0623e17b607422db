"""An app's coins in a method that runs as plain Python: the pool, guarded coins and escrows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from operator import call
from typing import Any, ClassVar, NamedTuple, Self

from grail.contract.escrow import MARK_BITS, Escrow
from grail.contract.forms.fields import construct
from grail.contract.held import (
    SATS,
    Held,
    check_assignable,
    defaults_of,
    fields_of,
    maps_of,
    several_of,
    wrappers_of,
)
from grail.contract.list_fields import Item
from grail.contract.plain.field_types import FieldType, FieldTypes
from grail.contract.plain.ids import PlainOwner, PlainToken
from grail.contract.plain.lists import ListField
from grail.contract.plain.numbers import NO, YES, ZERO, Unsigned
from grail.contract.plain.refusal import Refusal
from grail.contract.reflection.class_lines import line_of
from grail.contract.values import Owner, Token, in_python, misused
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
    """The place of each of an app's tokens in `Coin.holds`."""

    def __init__(self, tokens: Sequence[PlainToken], own: int | None = None) -> None:
        """`own` is the app's own token, if the app can hold it."""
        self.own = own
        super().__init__({token: at for at, token in enumerate([*tokens, SATS], 1)})

    def find(self, token: object) -> int | None:
        """Return a token's place, or None. Another app has its own object for the same token."""
        if not isinstance(token, PlainToken):
            return self.get(token)
        if token.number == self.own:
            return 0
        same = (at for each, at in self.items() if getattr(each, "number", None) == token.number)
        return next(same, None)

    def __missing__(self, token: object) -> int:
        if (place := self.find(token)) is not None:
            return place
        if not isinstance(token, PlainToken):
            misused(
                f"{token!r:.40} is not a token that a field of the app names",
                "add a field of type Token to the app, and pass that field",
            )
        raise Refusal(f"{token} is none of the app's tokens")

    def units(self, coin: Coin | None) -> list[Any]:
        """Return the amounts of a coin, or of a new one, for a method to change."""
        return [ZERO] * (1 + len(self)) if coin is None else [*map(Unsigned, coin.holds)]


class Kind:
    """A class of coins: the author's class `held`, and its copy `plain` whose methods run."""

    def __init__(self, number: int, held: type[Held], plain: Any, types: FieldTypes) -> None:
        self.number, self.held, self.plain = number, held, plain
        self.classes = fields_of(held)
        for name in ("_kind", "_places", "_stored"):
            if name in self.classes or hasattr(held, name):
                at = f"{location.place(*line)}: " if (line := line_of(held, name)) else ""
                what = f"{at}{held.__name__}.{name}: a run as plain Python needs this name"
                raise InvalidInput(what, hint="choose another name")
        self.names = tuple(self.classes)
        self.fields = {n: (at, types[t]) for at, (n, t) in enumerate(self.classes.items())}
        self.lists = {
            name: ListField(several, *self.fields[several.names[0]][::-1])
            for name, several in several_of(held).items()
            if several.names
        }
        self.defaults = {
            name: value if isinstance(own := getattr(plain, name, value), Item) else own
            for name, value in defaults_of(held).items()
        }
        hidden = {item for each in self.lists.values() for item in each.of.names}
        hidden |= {name for each in maps_of(held).values() for name in each.fields}
        single = {name: field for name, field in self.fields.items() if name not in hidden}
        self._single = tuple(single)
        self._places = [at for at, _ in single.values()] if hidden else None
        self._read = [type_.read for _, type_ in single.values()]
        self.wrappers = wrappers_of(held)
        self.assignable = {
            n: f for n, f in single.items() if self._allows(n) and n not in self.wrappers
        }
        if self.wrappers:
            plain.__getattribute__ = _through_wrapper
        for name, each in self.lists.items():
            setattr(plain, name, each)
        plain._kind = self  # noqa: SLF001 -- a class that `PlainApp` has made

    def _allows(self, name: str) -> bool:
        try:
            check_assignable(self.held, name)
        except InvalidInput:
            return False
        return not issubclass(self.held, Escrow)

    def opened(self, coin: Coin, places: Places) -> Any:
        """Return a coin as its methods see it."""
        found, stored = _new(self.plain), coin.fields
        numbers = stored if self._places is None else map(stored.__getitem__, self._places)
        found.__dict__.update(zip(self._single, map(call, self._read, numbers)))  # noqa: B905 -- faster
        _set_stored(found, [*stored])
        set_units(found, places.units(coin))
        set_places(found, places)
        return found

    def closed(self, coin: Any) -> Coin:
        """Return what a method has left in a coin. This is the inverse of `opened`."""
        for each in self.lists.values():
            each.store(coin)
        return _tuple(Coin, (self.number, tuple(coin._stored), tuple(map(int, coin._units))))  # noqa: SLF001

    def set(self, coin: Any, name: str, value: object) -> None:
        """Set a field, even if methods may not assign it."""
        if name in self.lists:
            self.lists[name].bind(coin, value)
            return
        at, (_, assigned, stored) = self.fields[name]
        coin.__dict__[name] = value = assigned(value)
        coin._stored[at] = stored(value)  # noqa: SLF001


class _Height:
    """`self.height` is `tx.height`, unless the class has its own `height`."""

    def __get__(self, coin: object, _: object = None) -> Any:
        if coin is None or (running := in_python.get()) is None:
            raise AttributeError("height")
        return running.height


class _OwnToken:
    """`self.token` and `self.own_token`, unless the class has its own members of these names."""

    def __set_name__(self, _: type, name: str) -> None:
        self._name = name

    def __get__(self, pool: object, _: object = None) -> Any:
        running = in_python.get()
        if pool is None or running is None or self._name not in running.inputs[0].layout.own_names:
            said = f"{type(pool).__name__!r} object has no attribute {self._name!r}"
            raise AttributeError(said, name=self._name, obj=pool)
        return running.types[Token].read(running.own[0])


class PlainHeld:
    """Takes the place of `Held` in the copy of an app's class."""

    __slots__ = ("__dict__", "_places", "_stored", "_units")

    _kind: ClassVar[Kind]
    _places: Places
    _stored: list[int]
    _units: list[Any]

    height = _Height()

    def __new__(cls, /, *_given: object, **_named: object) -> Self:
        """Make a coin whose fields can be assigned, also by the author's own `__init__`."""
        kind: Kind | None = vars(cls).get("_kind")
        if kind is None:
            what = f"{cls.__name__} is not a coin of this app"
            misused(what, "define the coin's class inside the app's class")
        _set_stored(coin := _new(cls), [0] * len(kind.names))
        return coin

    def __init__(self, /, **given: object) -> None:
        construct(self, self._kind.wrappers, given, PlainHeld.__fill)

    def __fill(self, given: dict[str, object]) -> None:
        kind = self._kind
        whole = {name: given.pop(name) for name in kind.lists if name in given}
        items = {
            n: v for name in whole for n, v in kind.lists[name].of.by_name(whole[name]).items()
        }
        fields = kind.defaults | given | items
        if wrong := sorted(set(kind.names) ^ set(fields)):
            misused(
                f"{type(self).__name__}: {', '.join(wrong)} missing or unknown",
                f"give exactly these fields: {', '.join(kind.names)}",
            )
        for name, value in fields.items():
            kind.set(self, name, value)
        for name, each in kind.lists.items():
            first = [vars(self).pop(item) for item in each.of.names]
            each.bind(self, whole.get(name, first)).assigned_at = location.app_line()

    def __setattr__(self, name: str, value: object) -> None:
        if (field := self._kind.assignable.get(name)) is None:
            if wrapper := self._kind.wrappers.get(name):
                wrapper.set(self, value, partial(_assign_other, self, name))
            else:
                _assign_other(self, name, value)
            return
        at, (_, assigned, stored) = field
        try:
            self.__dict__[name] = value = assigned(value)
        except Refusal as exc:
            exc.field = name
            raise
        self._stored[at] = stored(value)

    def holds(self, token: object) -> Any:
        """Return how many units of a token, or how many sats, this coin holds now."""
        return self._units[self._places[token]]

    __copy__ = Held.__copy__

    def __repr__(self) -> str:
        kind = self._kind
        names = dict.fromkeys([*vars(self), *kind.lists])
        return f"{kind.held.__name__}({', '.join(f'{n}={getattr(self, n)!r}' for n in names)})"


def _through_wrapper(coin: PlainHeld, name: str) -> object:
    wrapper = type(coin)._kind.wrappers.get(name)  # noqa: SLF001 -- a class of this module
    if wrapper is None or in_python.get() is None:
        return object.__getattribute__(coin, name)
    return wrapper.get(coin)


def _assign_other(coin: PlainHeld, name: str, value: object) -> None:
    """Assign a list, one of its items or a record. Raises `InvalidInput` for all other names."""
    kind = coin._kind  # noqa: SLF001 -- a class of this module
    if issubclass(kind.held, Escrow):
        Escrow.__setattr__(coin, name, value)  # type: ignore[arg-type]  # raises
    if name in vars(coin) and value is vars(coin)[name] and name not in kind.fields:
        return  # `+=` has changed a list in place
    if name in kind.lists:
        kind.lists[name].of.check_changeable()
        kind.lists[name].bind(coin, value).assigned_at = location.app_line()
        return
    for of, each in kind.lists.items():
        if name in each.of.names:
            getattr(coin, of)[each.of.names.index(name)] = value
            return
    check_assignable(kind.held, name)
    kind.set(coin, name, value)


class PlainPool(PlainHeld):
    """Takes the place of `PooledApp`."""

    __slots__ = ()

    token = _OwnToken()
    own_token = _OwnToken()

    def _as_owner(self) -> object:
        running = in_python.get()
        return self if running is None else running.types[Owner].read(running.own[1])

    def start(self, tx: object) -> None:
        """A hook, as in `PooledApp`."""

    def before(self, tx: object) -> None:
        """A hook, as in `PooledApp`."""


class PlainEscrow(PlainHeld):
    """Takes the place of `Escrow`."""

    __slots__ = ()

    def belongs_to(self, owner: object) -> Any:
        """See `Escrow.belongs_to`."""
        return YES if mark_of(PlainOwner.assigned(owner).number) == self._stored[0] else NO


def mark_of(owner: int) -> int:
    """Return the first field of an escrow of this owner."""
    return owner % (1 << MARK_BITS)


def first_value(type_: FieldType, value: object) -> int:
    """Return the stored number for a default value."""
    return type_.stored(type_.assigned(value))


_Setter = Callable[[Any, Any], None]
_new, _tuple = object.__new__, tuple.__new__
_set_stored: _Setter = vars(PlainHeld)["_stored"].__set__
set_units: _Setter = vars(PlainHeld)["_units"].__set__
set_places: _Setter = vars(PlainHeld)["_places"].__set__
