"""A record or an `X | None` as one stored value. A method sees only what `unpacked` returns.

`is None` cannot be overloaded. So reading an `X | None` is a branch, whose sides get the real None
and the X.
"""

from __future__ import annotations

import dataclasses
import operator
import typing
from collections import namedtuple
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from enum import Enum
from functools import cache, cached_property
from itertools import islice
from types import NoneType, UnionType
from typing import Any, ClassVar, NoReturn, Self, cast
from weakref import WeakKeyDictionary

from grail.contract.abi.defined import MAX_WORDS, Compound, OptionalType, RecordType, words_of
from grail.contract.abi.scalars import scalar
from grail.contract.bytes32.halves import PIECE_BITS
from grail.contract.bytes32.traced import Split
from grail.contract.declarations.app_values import AppId
from grail.contract.declarations.stored_names import stored_name
from grail.contract.declarations.type_hints import type_hints
from grail.contract.forms import runs
from grail.contract.forms.enums import Choice, choice_of
from grail.contract.language.public_names import described
from grail.contract.language.running import guard, in_python, merging, running
from grail.contract.maps.hashes import checked_elements
from grail.contract.maps.journal import ID_BITS
from grail.contract.reflection.instructions import summary
from grail.contract.values import Condition, Id, Text, misused
from grail.errors import InvalidInput
from grail.zk import location
from grail.zk.circuit import Circuit, Field, circuit_of, enforce_zero
from grail.zk.gadgets.bits import Bool, decompose_whole


class Packed(Split):
    """Such a value in a circuit. Its pieces are valid also on a side that the call does not take.

    `RECORD` is the author's class, or None for `X | None`. `ROW` is a tuple of the stored parts.
    """

    ABI: ClassVar[Compound]
    PARTS: ClassVar[Mapping[str, Any]]
    RECORD: ClassVar[Any]
    ROW: ClassVar[Any]
    IS_MUTABLE: ClassVar[bool]

    @property
    def form(self) -> type[Packed]:
        """The value's type."""
        return type(self)

    @classmethod
    def parts_of(cls, value: object) -> list[Any] | None:
        """Return the parts of what a method gives, unconverted. Raises `InvalidInput`."""
        if cls.RECORD is None:
            return None if value is None else [True, value]
        if not runs.is_instance(value, cls.RECORD):
            misused(f"got {described(value)}", f"give {cls.ABI.expected}")
        for name in sorted(getattr(value, "__dict__", {}).keys() - cls.PARTS.keys()):
            what = f"{cls.ABI.written}.{name} is not a field, so it would not be stored"
            misused(what, f"give it a type in the class: `{name}: U64 = 0`")
        return [object.__getattribute__(value, name) for name in cls.PARTS]

    @classmethod
    def record(cls, parts: Iterable[Any]) -> Any:
        """Return a record with these parts. Its constructor does not run, as for a pickle."""
        kind = runs.in_this_run(cls.RECORD)
        if issubclass(kind, tuple):
            return tuple.__new__(kind, parts)
        record = object.__new__(kind)
        for name, part in zip(cls.PARTS, parts, strict=True):
            object.__setattr__(record, name, part)
        return record

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert a value that a method assigns."""
        if isinstance(value, Packed) and value.ABI == cls.ABI:
            return cast(Self, value)
        if (parts := cls.parts_of(value)) is None:
            return cls.proven(*[Field.constant(0)] * cls.COUNT)
        pairs = zip(cls.PARTS.values(), parts, strict=True)
        return cls.proven(*(word for t, part in pairs for word in _words(t.assigned(part))))

    @classmethod
    def argument(cls, name: str, private: Callable[[str], Field]) -> Any:
        """Read a parameter."""
        return unpacked(cls._from_inputs(name, private), name, is_argument=True)

    def _groups(self) -> dict[str, list[Field]]:
        rest = iter(self.pieces)
        return {name: [*islice(rest, words_of(part))] for name, part in self.ABI.parts.items()}

    def read_parts(self, name: str = "") -> list[Any]:
        """Return the parts, as fields of their types have them. Errors show the `name`."""
        return [
            _part(self.PARTS[part], words, _name(self, name, part))
            for part, words in self._groups().items()
        ]

    def with_part(self, name: str, value: object) -> Self:
        """Return a copy in which one part has another value, which has been converted."""
        groups = self._groups() | {name: _words(value)}
        return self.proven(*(word for words in groups.values() for word in words))

    def is_none(self) -> bool:
        """Branch on whether an `X | None` is None; once on an execution path."""
        is_set, flow = Condition(Bool(self.pieces[0])), merging.get()
        if flow is None or is_set.element.is_constant:
            return not _once(is_set.element, "is set", lambda: bool(is_set))
        why = f"a {self.ABI.written}, unlike a value such as 0, NOBODY or a member EMPTY"
        return not _once(is_set.element, "is set", lambda: flow.decide(is_set, why))

    def check(self) -> None:
        """Prove that each part of a value that a deployer gives fits its type."""
        for part in self.read_parts():
            if isinstance(part, Packed):
                part.check()
            checked_elements([part])


@dataclasses.dataclass(frozen=True, slots=True, repr=False)
class PlainPacked:
    """Such a value in a plain run. A member of an enum has this form too when it leaves a run."""

    form: Any
    number: int

    def read_parts(self, _name: str = "") -> list[Any]:
        """As for `Packed`."""
        types, numbers = in_python.get().types, self.form.ABI.numbers(self.number)
        return [types[t].read(n) for t, n in zip(self.form.PARTS.values(), numbers, strict=True)]

    def with_part(self, name: str, value: object) -> PlainPacked:
        """As for `Packed`."""
        form = self.form
        numbers = dict(zip(form.PARTS, form.ABI.numbers(self.number), strict=True))
        [numbers[name]] = runs.elements([form.PARTS[name]], [value])
        return PlainPacked(form, form.ABI.joined(numbers.values()))

    def is_none(self) -> bool:
        """As for `Packed`."""
        return not self.form.ABI.numbers(self.number)[0]

    def __repr__(self) -> str:
        return str(self.form.ABI.brief(self.number, lambda *_: ""))


def unpacked(value: Any, name: str = "", *, is_argument: bool = False) -> Any:
    """Return a stored value as Python has it. An argument must pass its `__post_init__`."""
    if not isinstance(value, Packed | PlainPacked):
        return value
    form = value.form
    if issubclass(form, Choice):
        return in_python.get().types[form].read(cast(PlainPacked, value).number)
    if form.RECORD is None and value.is_none():
        return None
    pairs = zip(form.PARTS, value.read_parts(name), strict=True)
    parts = [unpacked(each, _name(form, name, n), is_argument=is_argument) for n, each in pairs]
    if form.RECORD is None:
        if isinstance(inner := parts[1], Id) and not isinstance(inner, Text | Choice):
            vars(inner)["_is_true"] = True  # for `if self.leader:`
        return inner
    record = form.record(parts)
    if is_argument and hasattr(record, "__post_init__"):
        _validate(form, record)
    return record


def _validate(form: Any, record: Any) -> None:
    """Run `__post_init__`. It has also run for the caller, so it must change nothing."""
    before, check = form.parts_of(record), record.__post_init__
    if in_python.get() is None:
        running.get().invoke(running.get().plan, check)
    else:
        check()
    if not all(map(operator.is_, before, form.parts_of(record))):
        at = location.place(check.__code__.co_filename, check.__code__.co_firstlineno)
        raise InvalidInput(f"{at}: __post_init__ of an argument sets a part", hint=_ONLY_CHECK)


_ONLY_CHECK = "only check the parts in __post_init__, and compute others in properties"


def validate_given(value: Packed | PlainPacked) -> None:
    """Run each `__post_init__` of a field that the deployer gives, as for an argument."""
    if any(hasattr(getattr(n, "RECORD", None), "__post_init__") for n in with_parts([value.form])):
        check_parameter([value.form])
        unpacked(value, is_argument=True)


def _name(form: Any, whole: str, part: str) -> str:
    return whole if form.RECORD is None else f"{whole}.{part}".removeprefix(".")


_computed: WeakKeyDictionary[Circuit, dict[object, Any]] = WeakKeyDictionary()


def _once(value: Field, what: object, compute: Callable[[], Any]) -> Any:
    """Compute something of a value once in a circuit. The result must not refer to the circuit."""
    circuit = circuit_of(value)
    known = {} if circuit is None else _computed.setdefault(circuit, {})
    if (key := (what, runs.wires(value))) not in known:
        known[key] = compute()
    return known[key]


def _words(value: Any) -> list[Field]:
    """Return the words of a part. They are the same each time, so that a map sees one key."""
    elements = checked_elements([value])
    if value.TYPE == "id":
        [whole] = elements

        def split() -> list[Any]:
            bits = decompose_whole(whole)
            spans = (ID_BITS, ID_BITS + 1), (PIECE_BITS, ID_BITS), (0, PIECE_BITS)
            return [_one_wire(bits.number(*span)).terms for span in spans]

        above, *words = (Field(each, whole.circuit) for each in _once(whole, "words", split))
        enforce_zero(above, f"the value does not fit {ID_BITS} bits")
        return words
    when = guard()
    if when is None or isinstance(value, Choice | Packed):
        return elements
    return [each if each.is_constant else _masked(each, when) for each in elements]


def _one_wire(value: Field) -> Field:
    if (circuit := circuit_of(value)) is None:
        return value
    with circuit.guarded(None):
        return circuit.materialise(value)


def _masked(value: Field, when: Field) -> Field:
    return Field(_once(value, runs.wires(when), lambda: (when * value).terms), value.circuit)


def _part(type_: Any, words: Sequence[Field], name: str) -> Any:
    if issubclass(type_, Split):
        return type_.of(*words)
    whole = words[0] * (1 << PIECE_BITS) + words[1] if words[1:] else words[0]
    return type_.read(whole.named(name))


# ---- reading types


def is_record(hint: object) -> bool:
    """Return whether a type is a dataclass or a `NamedTuple` of an author."""
    if not isinstance(hint, type):
        return False
    is_one = dataclasses.is_dataclass(hint) or (
        issubclass(hint, tuple) and hasattr(hint, "_fields")
    )
    return is_one and not any(each.__module__.startswith(_OURS) for each in hint.__mro__)


_OURS = "grail.contract.", "grail.protocol."


def is_form(hint: object) -> bool:
    """Return whether a type is an enum, a record or an `X | None`, or the class for one."""
    if isinstance(hint, type):
        return issubclass(hint, Enum | Choice | Packed) or is_record(hint)
    is_union = typing.get_origin(hint) in {typing.Union, UnionType}
    return is_union and len(sides := typing.get_args(hint)) == 2 and NoneType in sides


_reading: ContextVar[tuple[type, ...]] = ContextVar("records", default=())


def form_of(hint: Any, classes: Mapping[object, Any]) -> Any:
    """Return the class for a type that `is_form`. Raises `InvalidInput`."""
    if not isinstance(hint, type):
        [inner] = {*typing.get_args(hint)} - {NoneType}
        return _packed(None, (("is_set", Condition), ("value", _inner("X | None", inner, classes))))
    if issubclass(hint, Choice | Packed | Enum):
        return choice_of(hint) if issubclass(hint, Enum) else hint
    return _record(hint, classes)


def _record(hint: Any, classes: Mapping[object, Any]) -> type[Packed]:
    if hint in _reading.get():
        raise InvalidInput(f"a {hint.__name__} contains itself", hint="keep a key of a map instead")
    names = getattr(hint, "_fields", None) or [each.name for each in dataclasses.fields(hint)]
    hints, token = type_hints(hint), _reading.set((*_reading.get(), hint))
    try:
        parts = {n: _inner(f"{hint.__name__}.{n}", hints.get(n), classes) for n in names}
    finally:
        _reading.reset(token)
    for name in (name for name, part in parts.items() if mutable_in(part)):
        raise InvalidInput(
            f"{hint.__name__}.{name}: a record inside a record cannot be changed in place",
            hint="declare the inner one with @dataclass(frozen=True), or as a NamedTuple",
        )
    return _packed(hint, tuple(parts.items()))


def _inner(what: str, hint: object, classes: Mapping[object, Any]) -> Any:
    if hint not in classes or issubclass(part := classes[hint], AppId):
        got = "value without a type" if hint is None else getattr(hint, "__name__", hint)
        raise InvalidInput(
            f"{what} cannot hold a {got}",
            hint="use numbers, bool, str, Owner, Token, Hash, Bytes32, enums and frozen records; "
            "keep a list, a map or an app in a field of its own, and write grail.NOBODY for no app",
        )
    return part


@cache
def _packed(record: Any, parts: tuple[tuple[str, Any], ...]) -> type[Packed]:
    types = {name: scalar(stored_name(part)) for name, part in parts}
    abi = OptionalType("", types) if record is None else RecordType(record.__name__, types)
    if not 0 < abi.pieces <= MAX_WORDS:
        raise InvalidInput(
            f"a {abi.written} takes {abi.pieces} words, expected 1 to {MAX_WORDS}",
            hint="a number, a bool or an enum takes one word; an owner, a text or a hash two",
        )
    options = getattr(record, "__dataclass_params__", None)
    is_mutable = options is not None and not options.frozen
    for name in ("__getattribute__", *["__setattr__"] * is_mutable) if options else ():
        if getattr(record, name) is not getattr(object, name):
            raise InvalidInput(f"the record {abi.written} defines {name}", hint="use a property")
    if options and record.__eq__ is object.__eq__:
        what = f"the record {abi.written} compares identity, which a chain does not store"
        raise InvalidInput(what, hint="leave out eq=False")
    if options and any(isinstance(getattr(record, n, None), cached_property) for n in dir(record)):
        raise InvalidInput(f"the record {abi.written} has a cached_property", hint="use a property")
    row = namedtuple("Row", [*types], rename=True)  # type: ignore[misc]  # noqa: PYI024
    about = {"ABI": abi, "PARTS": dict(parts), "RECORD": record, "ROW": row}
    about |= {"IS_MUTABLE": is_mutable, "COUNT": abi.pieces, "BITS": abi.bits}
    return type(abi.name, (Packed,), {"__module__": __name__, **about})


def mutable_in(type_: Any) -> type[Packed] | None:
    """Return the type itself, or the X of an `X | None`, if that is a dataclass that can change."""
    if not issubclass(type_, Packed):
        return None
    if type_.RECORD is None:
        return mutable_in(type_.PARTS["value"])
    return type_ if type_.IS_MUTABLE else None


def with_parts(types: Iterable[Any]) -> Iterator[Any]:
    """Yield these types, and those of their parts at any depth."""
    for each in types:
        yield each
        if isinstance(each, type) and issubclass(each, Packed):
            yield from with_parts(each.PARTS.values())


def check_parameter(types: Iterable[Any]) -> None:
    """Raise `InvalidInput` for a record whose constructor does what a caller could leave out."""

    def refuse(what: str) -> NoReturn:
        raise InvalidInput(f"a caller need not run {what}", hint=_ONLY_CHECK)

    for record in filter(None, (getattr(each, "RECORD", None) for each in with_parts(types))):
        for name in ("__new__", "__init__"):
            code = getattr(getattr(record, name), "__code__", None)
            if code is not None and code.co_qualname.rpartition(".")[0].endswith(
                tuple(each.__name__ for each in record.__mro__)
            ):
                refuse(f"{record.__name__}.{name}")
        if check := getattr(record, "__post_init__", None):
            used = summary(check.__code__)
            stores = "STORE_ATTR" in used.opnames or {"setattr", "__setattr__"} & {*used.names}
            if stores or check.__code__.co_argcount > 1:
                refuse(f"{record.__name__}.__post_init__, which sets a part")
        fields = dataclasses.fields(record) if dataclasses.is_dataclass(record) else ()
        for each in (each for each in fields if not each.init):
            refuse(f"the constructor, which sets {record.__name__}.{each.name}")
