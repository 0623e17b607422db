"""Ids and other objects of the model; the truth and the equality of all values."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from fractions import Fraction
from types import NoneType
from typing import Any, NoReturn

from grail.contract.app_class.utxo_classes import Sats
from grail.contract.audit.vacuity.names import ActionName
from grail.contract.datatypes.abi.scalars import Digest
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.maps.hashes import Hash, Note
from grail.contract.datatypes.values import NOBODY, Owner, Text
from grail.contract.language.texts import MAX_LONG_TEXT, encode_text_as_number
from grail.runtime.code_origin import (
    Origin,
    find_origin,
)
from grail.verification import numbers
from grail.verification.numbers import Cond, Num, check_ordinary, is_number
from grail.verification.paths import (
    PathRefused,
    Unreadable,
    check_not_copied,
    current,
    decide_branch,
    require_fact,
)
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term


@dataclass(eq=False)
class SymbolicId:
    """An owner, a token, an app, a key, a hash or a text. `type` is the compiler's class."""

    term: Term
    type: Any
    is_bytes: bool = False
    """Whether it is Python's own `bytes`."""


@dataclass(eq=False)
class Builtin:
    """A function of the model, which the interpreter calls as it is."""

    run: Callable[..., Any]


class Modelled:
    """An object of the model. Each operation that a subclass does not define is unreadable."""

    WHAT = "this object"

    def raise_unsupported(self, operation: str) -> NoReturn:
        """Raise `Unreadable` for an operation."""
        raise Unreadable(f"{operation} of {self.WHAT}")

    def attribute(self, name: str) -> Any:
        """`self.name`. The author's `self.get(..)` is the subclass's `do_get`."""
        method = getattr(self, f"do_{name}", None)
        if not method:
            self.raise_unsupported(f"`.{name}`")
        return Builtin(method)

    def item(self, _key: Any, /) -> Any:
        """`self[key]`."""
        self.raise_unsupported("an item")

    def set_item(self, _key: Any, _value: Any, /) -> None:
        """`self[key] = value`."""
        self.raise_unsupported("a change")

    def delete(self, _key: Any, /) -> None:
        """`del self[key]`."""
        self.raise_unsupported("a change")

    def stream(self) -> Iterator[Any]:
        """`iter(self)`. See `loops.stream`."""
        self.raise_unsupported("the items")

    def contains(self, _value: Any, /) -> Term:
        """`value in self`."""
        self.raise_unsupported("a search")

    def length(self) -> Num | int:
        """`len(self)`."""
        self.raise_unsupported("the length")

    def truth(self) -> Term:
        """`bool(self)`."""
        return truth(self.length())

    def compare(self, _op: str, _other: Any, /) -> Term:
        """`self == other` for "eq", and `self <= other` for "le"."""
        self.raise_unsupported("a comparison")

    def as_owner(self) -> Term:
        """Return the owner for which this object stands."""
        self.raise_unsupported("the address")


class Namespace(Modelled):
    """An object that only has attributes. `show` converts one when it is read."""

    def __init__(self, parts: Mapping[str, Any], show: Callable[[Any], Any] = lambda x: x) -> None:
        self.parts = parts
        self._show = show

    def attribute(self, name: str) -> Any:  # noqa: D102
        return self._show(self.parts[name]) if name in self.parts else super().attribute(name)


class StepArguments(Namespace):
    """`step.args`, which has no other attributes than its `parts`."""

    def attribute(self, name: str) -> Any:  # noqa: D102
        if name not in self.parts:
            raise PathRefused
        return super().attribute(name)


def is_constant(value: object) -> bool:
    """Return whether Python itself can compute with a value, and runs no code of the author."""
    if isinstance(value, Enum):
        check_ordinary(type(value))
        return True
    return type(value) in {
        int,
        bool,
        str,
        ActionName,
        bytes,
        float,
        Fraction,
        range,
        NoneType,
        Sats,
    }


def is_sequence(value: object) -> bool:
    """Return whether a value is a list, a tuple or a `NamedTuple`."""
    if isinstance(value, tuple) and hasattr(type(value), "_fields"):
        check_ordinary(type(value))
        return True
    return type(value) in {list, tuple}


def is_dataclass(value: object) -> bool:
    """Return whether a value is an object of an author's dataclass."""
    kind = type(value)
    if not dataclasses.is_dataclass(kind) or find_origin(kind.__module__) in _MODEL_ORIGINS:
        return False
    check_ordinary(kind)
    return True


_MODEL_ORIGINS = Origin.VERIFIER, Origin.COMPILER


def get_field_values(record: Any) -> dict[str, Any]:
    """Return the fields of a dataclass."""
    return {field.name: getattr(record, field.name) for field in dataclasses.fields(record)}


def make_id_term(type_: type, value: object) -> Term:
    """Return the number of an id of this type, or of a constant that stands for one."""
    if type_ is Note:
        raise Unreadable("a note outside of a hash")
    is_text = issubclass(type_, Text)
    if isinstance(value, SymbolicId) and (
        value.type is type_ or (is_text and issubclass(value.type, Text))
    ):
        return value.term
    if issubclass(type_, AppId):
        if isinstance(value, SymbolicId) and issubclass(value.type, AppId):
            return value.term
        if value is NOBODY:
            return t.ZERO
    if type_ is Owner and (value is NOBODY or isinstance(value, Modelled)):
        return value.as_owner() if isinstance(value, Modelled) else t.ZERO
    if is_text and (type(value) is str or type(value) is ActionName):
        return t.integer(encode_text_as_number(value, MAX_LONG_TEXT))
    if type_ is Bytes32 and type(value) is bytes and len(value) == 32:
        return t.integer(int.from_bytes(value))
    if type_ is Hash and (type(value) is Digest or (type(value) is int and not value)):
        return t.integer(value)
    raise Unreadable(f"this value as a {type_.__name__}")


def truth(value: Any) -> Term:
    """Return `bool(value)`."""
    if isinstance(value, Cond):
        return value.term
    if isinstance(value, Num):
        return numbers.apply_comparison("ne", value, 0).term
    if isinstance(value, Modelled):
        return value.truth()
    if isinstance(value, SymbolicId) and not issubclass(value.type, Text):
        if current().in_invariant:  # NOBODY is false there, but true in a method that it calls
            require_fact(t.not_(t.equal(value.term, t.ZERO)))
        return t.TRUE
    if is_constant(value) or is_sequence(value) or is_dataclass(value):
        return t.boolean(value)
    raise Unreadable("this value as a condition")


def is_true(value: object) -> bool:
    """Branch on a value, as `if` does."""
    return decide_branch(truth(value))


def build_equality(a: Any, b: Any) -> Term:
    """Return `a == b`, as a container compares its items."""
    if is_constant(a) and is_constant(b):
        if type(a) is float or type(b) is float:  # in a list, NaN equals itself
            raise Unreadable("a float")
        return t.boolean(a == b)
    if is_number(a) and is_number(b):
        return t.equal(numbers.peek_number(a).term, numbers.peek_number(b).term)
    for one, other in (a, b), (b, a):
        if one is None and (type(other) in {Num, Cond, SymbolicId} or other is NOBODY):
            return t.FALSE
        if one is None and (is_sequence(other) or is_dataclass(other)):
            return t.FALSE
        if (isinstance(one, SymbolicId) or one is NOBODY) and other is not None:
            type_ = one.type if isinstance(one, SymbolicId) else Owner
            return t.equal(make_id_term(type_, one), make_id_term(type_, other))
    if isinstance(a, Modelled):
        return a.compare("eq", b)
    if is_sequence(a) and is_sequence(b):
        is_alike = isinstance(a, list) == isinstance(b, list) and len(a) == len(b)
        return t.and_(*map(build_equality, a, b)) if is_alike else t.FALSE
    if is_dataclass(a) and type(a) is type(b) and "__eq__" in vars(type(a)):
        check_not_copied(type(a), "`==`")
        names = [field.name for field in dataclasses.fields(a) if field.compare]
        return t.and_(*(build_equality(getattr(a, name), getattr(b, name)) for name in names))
    raise Unreadable("a comparison of these two types")
