"""A record, a tuple or an `X | None` as one stored value, which `unpack_value` gives to methods.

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

from grail.contract.datatypes.abi.defined import (
    MAX_WORDS,
    Compound,
    OptionalType,
    count_words,
    list_item_names,
    make_record_type,
)
from grail.contract.datatypes.bytes32.halves import PIECE_BITS
from grail.contract.datatypes.bytes32.traced import Split
from grail.contract.datatypes.composites import runs
from grail.contract.datatypes.composites.enums import Choice, get_enum_class
from grail.contract.datatypes.declarations.app_values import is_app_type
from grail.contract.datatypes.declarations.positions import AnnotationPosition, resolve_traced_type
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.maps.hashes import to_checked_elements
from grail.contract.datatypes.maps.journal import ID_BITS
from grail.contract.datatypes.values import Condition, Id, Text
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import (
    current_flow,
    current_plain_call,
    current_traced_call,
    get_branch_guard,
    get_plain_call,
    mark_as_stored,
    raise_misuse,
    resolve_condition,
)
from grail.contract.reflection.instructions import summarize_bytecode
from grail.errors import InvalidInput
from grail.runtime.code_origin import Origin, find_origin
from grail.zk import location
from grail.zk.circuit import Circuit, Field, enforce_zero, find_circuit
from grail.zk.gadgets.bits import Bool, decompose_whole

NONE_FORKS = "unlike a value such as 0, NOBODY or a member EMPTY"
"""Ends the reason of a fork at an `X | None`."""


class Packed(Split):
    """A packed value in a circuit. Its pieces are valid even in a branch that is not taken.

    `RECORD` is the author's class, `tuple` for a `tuple[A, B]`, or None for `X | None`. `ROW` is a
    tuple of the stored parts.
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
        """Return the unconverted parts of a method's value. Raises `InvalidInput`."""
        if cls.RECORD is None:
            return None if value is None else [True, value]
        if cls.RECORD is tuple and isinstance(value, tuple):
            if len(value) != len(cls.PARTS):
                raise_misuse(f"got a tuple of {len(value)} items", f"give {cls.ABI.expected}")
            return list(value)
        if not runs.is_instance(value, cls.RECORD):
            raise_misuse(f"got {describe_app_value(value)}", f"give {cls.ABI.expected}")
        for name in sorted(getattr(value, "__dict__", {}).keys() - cls.PARTS.keys()):
            message = f"{cls.ABI.written}.{name} is not a field, so it would not be stored"
            raise_misuse(message, f"give it a type in the class: `{name}: U64 = 0`")
        return [object.__getattribute__(value, name) for name in cls.PARTS]

    @classmethod
    def record(cls, parts: Iterable[Any]) -> Any:
        """Return a record with these parts. Its constructor does not run, as for a pickle."""
        record_class = runs.get_class_for_run(cls.RECORD)
        if issubclass(record_class, tuple):
            return tuple.__new__(record_class, parts)
        record = object.__new__(record_class)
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
        return unpack_value(cls._from_inputs(name, private), name, is_argument=True)

    def _group_words_by_part(self) -> dict[str, list[Field]]:
        rest = iter(self.pieces)
        return {
            name: list(islice(rest, count_words(part))) for name, part in self.ABI.parts.items()
        }

    def read_parts(self, name: str = "") -> list[Any]:
        """Return the parts, as fields of their types have them. Errors show the `name`."""
        return [
            _read_part(self.PARTS[part], words, _format_part_name(self, name, part))
            for part, words in self._group_words_by_part().items()
        ]

    def with_part(self, name: str, value: object) -> Self:
        """Return a copy in which one part has another value, which has been converted."""
        groups = self._group_words_by_part() | {name: _words(value)}
        return self.proven(*(word for words in groups.values() for word in words))

    def is_none(self) -> bool:
        """Branch on whether an `X | None` is None; once on an execution path."""
        is_set = Condition(Bool(self.pieces[0]))
        known_result = resolve_condition(is_set.element)
        if known_result is not None:
            return not known_result  # not cached, since it may hold only under this guard
        flow = current_flow.get()
        if flow is None or is_set.element.is_constant:
            return not compute_once(is_set.element, "is set", lambda: bool(is_set))
        reason = f"a {self.ABI.written}, {NONE_FORKS}"
        return not compute_once(is_set.element, "is set", lambda: flow.decide(is_set, reason))

    def check(self) -> None:
        """Constrain each part of a value from the deployer to fit its type."""
        for part in self.read_parts():
            if isinstance(part, Packed):
                part.check()
            to_checked_elements([part])


@dataclasses.dataclass(frozen=True, slots=True, repr=False)
class PlainPacked:
    """A packed value in concrete execution; also an enum's member that leaves a run."""

    form: Any
    number: int

    def read_parts(self, _name: str = "") -> list[Any]:
        """Return the parts, as `Packed.read_parts` does."""
        types = get_plain_call().types
        numbers = self.form.ABI.numbers(self.number)
        return [types[t].read(n) for t, n in zip(self.form.PARTS.values(), numbers, strict=True)]

    def with_part(self, name: str, value: object) -> PlainPacked:
        """Return a copy in which one part has another value."""
        packed_class = self.form
        numbers = dict(zip(packed_class.PARTS, packed_class.ABI.numbers(self.number), strict=True))
        [numbers[name]] = runs.to_stored_elements([packed_class.PARTS[name]], [value])
        return PlainPacked(packed_class, packed_class.ABI.joined(numbers.values()))

    def is_none(self) -> bool:
        """Return whether an `X | None` is None."""
        return not self.form.ABI.numbers(self.number)[0]

    def __repr__(self) -> str:
        return str(self.form.ABI.format_briefly(self.number, lambda *_: ""))


def unpack_value(value: Any, name: str = "", *, is_argument: bool = False) -> Any:
    """Return a stored value as Python has it. An argument must pass its `__post_init__`."""
    if not isinstance(value, Packed | PlainPacked):
        return value
    packed_class = value.form
    if issubclass(packed_class, Choice):
        return get_plain_call().types[packed_class].read(cast(PlainPacked, value).number)
    if packed_class.RECORD is None and value.is_none():
        return None
    parts = []
    for part_name, part in zip(packed_class.PARTS, value.read_parts(name), strict=True):
        path = _format_part_name(packed_class, name, part_name)
        parts.append(unpack_value(part, path, is_argument=is_argument))
    if packed_class.RECORD is None:
        return _mark_present(parts[1])
    record = packed_class.record(parts)
    if is_argument and hasattr(record, "__post_init__"):
        _run_post_init(packed_class, record)
    return record if is_argument else mark_as_stored(record, value)


def unpack_as_present(optional: Packed, name: str) -> Any:
    """Return the X of an `X | None` without a branch. It has no meaning in calls with None."""
    _is_set, value = optional.read_parts(name)
    return _mark_present(unpack_value(value, name))


def _mark_present(value: Any) -> Any:
    """Return the X of an `X | None`. An id is then true, as in `if self.leader:`."""
    if isinstance(value, Id) and not isinstance(value, Text | Choice):
        vars(value)["_is_true"] = True
    return value


def list_leaf_classes(class_: Any) -> list[Any]:
    """Return the traced class of each of the `leaves` of a class's `ABI`."""
    return [type_ for type_ in iter_nested_types([class_]) if not issubclass(type_, Packed)]


def assemble_argument(class_: Any, leaves: Iterator[Any]) -> Any:
    """Build an argument from the values of its leaves. An `X | None` is a branch."""
    if not issubclass(class_, Packed):
        return next(leaves)
    if class_.RECORD is None:
        is_set, *inner = islice(leaves, len(list_leaf_classes(class_)))
        if not is_set:
            return None
        return _mark_present(assemble_argument(class_.PARTS["value"], iter(inner)))
    record = class_.record([assemble_argument(part, leaves) for part in class_.PARTS.values()])
    if dataclasses.is_dataclass(record) and hasattr(record, "__post_init__"):
        _run_post_init(class_, record)
    return record


def _run_post_init(packed_class: Any, record: Any) -> None:
    """Run `__post_init__`. It has also run for the caller, so it must change nothing."""
    before = packed_class.parts_of(record)
    post_init = record.__post_init__
    if current_plain_call.get() is None:
        current_traced_call.get().invoke(current_traced_call.get().plan, post_init)
    else:
        post_init()
    if not all(map(operator.is_, before, packed_class.parts_of(record))):
        position = location.format_location(
            post_init.__code__.co_filename, post_init.__code__.co_firstlineno
        )
        raise InvalidInput(
            f"{position}: __post_init__ of an argument sets a part", hint=_POST_INIT_HINT
        )


_POST_INIT_HINT = "only check the parts in __post_init__, and compute others in properties"


def validate_initial_value(value: Packed | PlainPacked) -> None:
    """Run each `__post_init__` of a field that the deployer gives, as for an argument."""
    if any(hasattr(record, "__post_init__") for record in iter_record_classes([value.form])):
        check_record_constructors([value.form])
        unpack_value(value, is_argument=True)


def _format_part_name(packed_class: Any, prefix: str, part: str) -> str:
    if packed_class.RECORD is tuple:
        return f"{prefix}[{list(packed_class.PARTS).index(part)}]"
    return prefix if packed_class.RECORD is None else f"{prefix}.{part}".removeprefix(".")


_circuit_cache: WeakKeyDictionary[Circuit, dict[object, Any]] = WeakKeyDictionary()


def compute_once(value: Field, tag: object, compute: Callable[[], Any]) -> Any:
    """Cache a result for a value, per circuit. The result must not refer to the circuit."""
    circuit = find_circuit(value)
    results = {} if circuit is None else _circuit_cache.setdefault(circuit, {})
    if (key := (tag, runs.make_wire_key(value))) not in results:
        results[key] = compute()
    return results[key]


def _words(value: Any) -> list[Field]:
    """Return the words of a part. They are the same each time, so that a map sees one key."""
    elements = to_checked_elements([value])
    if value.TYPE == "id":
        [identifier] = elements

        def split_id() -> list[Any]:
            bits = decompose_whole(identifier)
            spans = (ID_BITS, ID_BITS + 1), (PIECE_BITS, ID_BITS), (0, PIECE_BITS)
            return [_materialise_unguarded(bits.to_number(*span)).terms for span in spans]

        overflow, *words = (
            Field(terms, identifier.circuit)
            for terms in compute_once(identifier, "words", split_id)
        )
        enforce_zero(overflow, f"the value does not fit {ID_BITS} bits")
        return words
    condition = get_branch_guard()
    if condition is None or isinstance(value, Choice | Packed):
        return elements
    return [
        element if element.is_constant else _zero_unless(element, condition) for element in elements
    ]


def _materialise_unguarded(value: Field) -> Field:
    if (circuit := find_circuit(value)) is None:
        return value
    with circuit.use_guard(None):
        return circuit.materialise(value)


def _zero_unless(value: Field, condition: Field) -> Field:
    terms = compute_once(value, runs.make_wire_key(condition), lambda: (condition * value).terms)
    return Field(terms, value.circuit)


def _read_part(type_: Any, words: Sequence[Field], name: str) -> Any:
    if issubclass(type_, Split):
        return type_.of(*words)
    element = words[0] * (1 << PIECE_BITS) + words[1] if words[1:] else words[0]
    return type_.read(element.named(name))


# ---- reading types


def is_record(hint: object) -> bool:
    """Return whether a type is a dataclass or a `NamedTuple` of an author."""
    if not isinstance(hint, type):
        return False
    has_fields = dataclasses.is_dataclass(hint) or (
        issubclass(hint, tuple) and hasattr(hint, "_fields")
    )
    return has_fields and not any(
        find_origin(base.__module__) in (Origin.COMPILER, Origin.PROTOCOL) for base in hint.__mro__
    )


def is_structured_type(hint: object) -> bool:
    """Return whether a type is an enum, a record, a tuple or `X | None`, or the class for one."""
    if typing.get_origin(hint) is tuple:
        items = typing.get_args(hint)
        return bool(items) and Ellipsis not in items and not any(map(_is_coin_class, items))
    if isinstance(hint, type):
        return issubclass(hint, Enum | Choice | Packed) or is_record(hint)
    is_union = typing.get_origin(hint) in {typing.Union, UnionType}
    return is_union and len(members := typing.get_args(hint)) == 2 and NoneType in members


def _is_coin_class(hint: object) -> bool:
    return hasattr(hint, "holds") and not is_structured_type(hint) and not is_app_type(hint)


_records_in_progress: ContextVar[tuple[type, ...]] = ContextVar("records", default=())


def resolve_structured_type(hint: Any, classes: Mapping[object, Any]) -> Any:
    """Return the traced class for a type that `is_structured_type`. Raises `InvalidInput`."""
    if typing.get_origin(hint) is tuple:
        items = typing.get_args(hint)
        return make_tuple_class(
            [
                resolve_traced_type(item, AnnotationPosition.RECORD_FIELD, "a tuple", classes)
                for item in items
            ]
        )
    if not isinstance(hint, type):
        [inner] = set(typing.get_args(hint)) - {NoneType}
        value = resolve_traced_type(inner, AnnotationPosition.OPTIONAL, "X | None", classes)
        return _make_stored_class(None, {"is_set": Condition, "value": value})
    if issubclass(hint, Choice | Packed | Enum):
        return get_enum_class(hint) if issubclass(hint, Enum) else hint
    return _resolve_record_type(hint, classes)


def _resolve_record_type(hint: Any, classes: Mapping[object, Any]) -> type[Packed]:
    if hint in _records_in_progress.get():
        raise InvalidInput(f"a {hint.__name__} contains itself", hint="store a map key instead")
    annotations = read_record_annotations(hint)
    token = _records_in_progress.set((*_records_in_progress.get(), hint))
    try:
        parts = {
            name: resolve_traced_type(
                annotation, AnnotationPosition.RECORD_FIELD, f"{hint.__name__}.{name}", classes
            )
            for name, annotation in annotations.items()
        }
    finally:
        _records_in_progress.reset(token)
    return _make_stored_class(hint, parts)


def read_record_annotations(record: Any) -> dict[str, Any]:
    """Return the evaluated annotation of each field of a record, or None if it has none."""
    if dataclasses.is_dataclass(record):
        names = [field.name for field in dataclasses.fields(record)]
    else:
        names = record._fields
    hints = resolve_type_hints(record)
    return {name: hints.get(name) for name in names}


def make_tuple_class(items: Sequence[Any]) -> type[Packed]:
    """Return the class of the tuples whose items have these classes. Raises `InvalidInput`."""
    return _make_stored_class(tuple, dict(zip(list_item_names(len(items)), items, strict=True)))


def _make_stored_class(record: Any, parts: Mapping[str, Any]) -> type[Packed]:
    class_ = make_packed_class(record, tuple(parts.items()))
    if not 0 < class_.COUNT <= MAX_WORDS:
        raise InvalidInput(
            f"a {class_.ABI.written} takes {class_.COUNT} words, expected 1 to {MAX_WORDS}",
            hint="a number, a bool or an enum takes one word; an owner, a string or a hash "
            "takes two",
        )
    return class_


@cache
def make_packed_class(record: Any, parts: tuple[tuple[str, Any], ...]) -> type[Packed]:
    """Return the class with this `RECORD` and these `PARTS`, even if it is too large to store."""
    types = {name: part.ABI for name, part in parts}
    abi = OptionalType("", types) if record is None else make_record_type(record.__name__, types)
    options = getattr(record, "__dataclass_params__", None)
    is_mutable = options is not None and not options.frozen
    if options is not None:
        _check_dataclass(record, is_mutable=is_mutable)
    row = namedtuple("Row", [*types], rename=True)  # type: ignore[misc]  # noqa: PYI024
    namespace = {"ABI": abi, "PARTS": dict(parts), "RECORD": record, "ROW": row}
    namespace |= {"IS_MUTABLE": is_mutable, "COUNT": abi.pieces, "BITS": abi.bits}
    return type(abi.name, (Packed,), {"__module__": __name__, **namespace})


def _check_dataclass(record: Any, *, is_mutable: bool) -> None:
    """Raise `InvalidInput` if a dataclass behaves in a way that its stored fields cannot."""
    label = f"the record {record.__name__}"
    hooks = ["__getattribute__"]
    if is_mutable:  # a frozen dataclass has a generated `__setattr__`
        hooks.append("__setattr__")
    for name in hooks:
        if getattr(record, name) is not getattr(object, name):
            raise InvalidInput(f"{label} defines {name}", hint="use a property")
    if record.__eq__ is object.__eq__:
        message = f"{label} is compared by object identity, which is not stored on chain"
        raise InvalidInput(message, hint="remove eq=False")
    if any(isinstance(getattr(record, name, None), cached_property) for name in dir(record)):
        raise InvalidInput(f"{label} has a cached_property", hint="use a property")


def find_mutable_record(type_: Any) -> type[Packed] | None:
    """Return the type itself, or the X of an `X | None`, if that is a dataclass that can change."""
    if not issubclass(type_, Packed):
        return None
    if type_.RECORD is None:
        return find_mutable_record(type_.PARTS["value"])
    return type_ if type_.IS_MUTABLE else None


def iter_nested_types(types: Iterable[Any]) -> Iterator[Any]:
    """Yield these types, and those of their parts at any depth."""
    for type_ in types:
        yield type_
        if isinstance(type_, type) and issubclass(type_, Packed):
            yield from iter_nested_types(type_.PARTS.values())


def iter_record_classes(types: Iterable[Any]) -> Iterator[Any]:
    """Yield the author's class of each record among these types, at any depth."""
    for type_ in iter_nested_types(types):
        if record := getattr(type_, "RECORD", None):
            yield record


def check_record_constructors(types: Iterable[Any]) -> None:
    """Raise `InvalidInput` if a record's constructor has logic that a caller could skip."""

    def reject_constructor(label: str) -> NoReturn:
        raise InvalidInput(f"a caller can bypass {label}", hint=_POST_INIT_HINT)

    for record in iter_record_classes(types):
        class_names = tuple(base.__name__ for base in record.__mro__)
        for name in ("__new__", "__init__"):
            code = getattr(getattr(record, name), "__code__", None)
            # The code of a generated constructor is not named after its class.
            if code is not None and code.co_qualname.rpartition(".")[0].endswith(class_names):
                reject_constructor(f"{record.__name__}.{name}")
        if post_init := getattr(record, "__post_init__", None):
            bytecode = summarize_bytecode(post_init.__code__)
            calls_setattr = not {"setattr", "__setattr__"}.isdisjoint(bytecode.names)
            stores = "STORE_ATTR" in bytecode.opnames or calls_setattr
            if stores or post_init.__code__.co_argcount > 1:
                reject_constructor(f"{record.__name__}.__post_init__, which sets a part")
        fields = dataclasses.fields(record) if dataclasses.is_dataclass(record) else ()
        for field in (field for field in fields if not field.init):
            reject_constructor(f"the constructor, which sets {record.__name__}.{field.name}")
