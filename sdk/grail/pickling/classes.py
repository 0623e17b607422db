"""Creates the classes that a pickle stores by value. It never changes a class of the program.

An app's class is always a new one. An enum, a record or an exception is the program's own, if that
has the same definition: only then do `is`, `==` and `except` work as before the pickle.
"""

from __future__ import annotations

import dataclasses
import re
import sys
import types
from abc import ABCMeta, update_abstractmethods
from collections import namedtuple
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from types import SimpleNamespace
from typing import Any, NamedTuple, cast

from cloudpickle import cloudpickle

from grail.contract.app_class.swaps import PARTIAL_SWAPS_MARK
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.datatypes.abi.author_classes import is_same_member
from grail.contract.datatypes.composites.enums import is_user_method
from grail.contract.datatypes.list_fields import Several
from grail.contract.execution.plain.summary import ClassSummary, summarize_class
from grail.contract.reflection.source import unwrap_function
from grail.contract.reflection.source_text import SOURCE_ATTRIBUTE
from grail.contract.reflection.value_parts import is_reserved

_IS_UNFILLED = "__grail_unfilled__"

_HASHED_FIELDS = "__grail_hashed__"

_GENERATED_CODE = re.compile(r"(__create_fn__|_?recursive_repr|namedtuple)\.<locals>\.")
_TUPLE_MEMBERS = (
    *("__new__", "__repr__", "__getnewargs__", "__replace__", "__match_args__"),
    *("_make", "_replace", "_asdict", "_fields"),
)
_INTERPRETER_ATTRIBUTES = frozenset(
    {"__dict__", "__weakref__", "__annotate__", "__annotate_func__", "__abstractmethods__"}
)
_PICKLING_METHODS = "__getstate__", "__setstate__"
"""A frozen dataclass with slots needs them. It is restored without the option that adds them."""
FIELD_OPTIONS = "default", "default_factory", "init", "repr", "hash", "compare", "kw_only"
DATACLASS_OPTIONS = "init", "repr", "eq", "order", "unsafe_hash", "frozen"


class StoredField(SimpleNamespace):
    """The `FIELD_OPTIONS` of a dataclass's field. `Field` differs between versions of Python."""

    def restore(self) -> Any:
        """Return the field."""
        options = {name: getattr(self, name, NO_DEFAULT) for name in (*FIELD_OPTIONS, "metadata")}
        return dataclasses.field(
            **{name: value for name, value in options.items() if not isinstance(value, NoDefault)}
        )


class NoDefault:
    """Replaces `dataclasses.MISSING` in the files of cloudpickle."""


NO_DEFAULT = NoDefault()


class ClassIdentity(NamedTuple):
    """Finds the program's class for a stored one."""

    module: str
    qualname: str
    tracker_id: str | None = None
    """cloudpickle's number for the class. In a worker, the program's class has no other name."""
    summary: ClassSummary | None = None
    """None for an enum without methods, whose members say all."""

    def find_program_class(self) -> type | None:
        """Return the program's class with this name, or else the one with this number."""
        named: object = sys.modules.get(self.module)
        for name in self.qualname.split("."):
            named = getattr(named, name, None)
        if isinstance(named, type):
            return named
        tracked: Mapping[str | None, type] = cloudpickle._DYNAMIC_CLASS_TRACKER_BY_ID  # noqa: SLF001 -- it has no public API
        return tracked.get(self.tracker_id)

    def matches(self, class_: type) -> bool:
        """Return whether a class has the stored one's methods and constants."""
        if self.summary is None:
            return issubclass(class_, Enum) and not has_behavior(class_)
        return self.summary.matches(summarize_class(class_))


def identify_class(class_: type) -> ClassIdentity:
    """Return the identity of an enum, a record or an exception."""
    is_plain_enum = issubclass(class_, Enum) and not has_behavior(class_)
    return ClassIdentity(
        class_.__module__,
        class_.__qualname__,
        cloudpickle._get_or_create_tracker_id(class_),  # noqa: SLF001 -- it has no public API
        None if is_plain_enum else summarize_class(class_),
    )


def has_behavior(enum: type[Enum]) -> bool:
    """Return whether an enum has more than its members' names and values."""
    own_bases = (base for base in enum.__mro__ if base.__module__ not in ("enum", "builtins"))
    return any(
        _is_enum_addition(enum, name, value) and name != "__doc__"
        for base in own_bases
        for name, value in vars(base).items()
    ) or any(not is_reserved(name) for member in enum for name in vars(member))


def _is_enum_addition(enum: type[Enum], name: str, value: object) -> bool:
    if not is_reserved(name):
        return name not in enum.__members__
    return name == "__doc__" or (is_user_method(unwrap_function(value)) and "_new_" not in name)


def select_members(class_: type, members: Mapping[str, Any]) -> dict[str, Any]:
    """Omit the members that Python generates, which differ between its versions."""
    if issubclass(class_, Enum):
        return {n: value for n, value in members.items() if _is_enum_addition(class_, n, value)}
    fields = members.get("_fields", ()) if issubclass(class_, tuple) else ()
    return {
        # A list field holds functions of the SDK, which `get_fields` sets again.
        name: Several(value.name, value.start) if isinstance(value, Several) else value
        for name, value in members.items()
        if name not in _INTERPRETER_ATTRIBUTES
        and not isinstance(value, types.MemberDescriptorType)
        and (name in _PICKLING_METHODS or not _is_generated(value))
        and name not in fields
        and not (fields and name == "__new__")
    }


def list_early_members(dataclass: Any) -> dict[str, object]:
    """Return what the instances of a dataclass need before `restore_members`.

    Its methods may read an instance, also as a dict's key, which then loads before them.
    """
    members: dict[str, object] = {
        name: vars(dataclass)[name]
        for name in _PICKLING_METHODS
        if _is_generated(vars(dataclass).get(name))
    }
    if _is_generated(dataclass.__hash__):
        fields = dataclasses.fields(dataclass)
        hashed = (each for each in fields if (each.compare if each.hash is None else each.hash))
        members[_HASHED_FIELDS] = tuple(field.name for field in hashed)
    return members


def _hash_fields(instance: object) -> int:
    return hash(tuple(getattr(instance, name) for name in getattr(instance, _HASHED_FIELDS)))


def _is_generated(member: object) -> bool:
    function = unwrap_function(member)
    return function is not None and (
        function.__module__ in ("dataclasses", "typing")
        or _GENERATED_CODE.match(function.__code__.co_qualname) is not None
    )


def make_class(
    metaclass: type,
    name: str,
    bases: tuple[Any, ...],
    namespace: Mapping[str, Any],
    identity: ClassIdentity | None,
) -> type:
    """Create a loaded class. `restore_members` follows, since its members may refer to it."""
    if identity and (own := identity.find_program_class()) and identity.matches(own):
        return own
    if _HASHED_FIELDS in namespace:
        namespace = {**namespace, "__hash__": _hash_fields}
    with _skip_subclass_hooks(bases):
        options = {"metaclass": metaclass}
        class_ = types.new_class(name, bases, options, lambda ns: ns.update(namespace))
    if "_fields" in namespace:
        _restore_named_tuple(class_, namespace)
    type.__setattr__(class_, _IS_UNFILLED, True)
    return class_


@contextmanager
def _skip_subclass_hooks(bases: tuple[type, ...]) -> Iterator[None]:
    """Hide the `__init_subclass__` of loaded bases. The pickle already has what it did."""
    ancestors = {ancestor for base in bases for ancestor in getattr(base, "__mro__", ())}
    hooks = {
        ancestor: vars(ancestor)["__init_subclass__"]
        for ancestor in ancestors
        if "__init_subclass__" in vars(ancestor) and ancestor.__module__ == "__main__"
    }
    for ancestor in hooks:
        type.__delattr__(ancestor, "__init_subclass__")
    try:
        yield
    finally:
        for ancestor, hook in hooks.items():
            type.__setattr__(ancestor, "__init_subclass__", hook)


def make_enum(
    bases: tuple[Any, ...], values: Mapping[str, object], identity: ClassIdentity, may_share: bool
) -> type:
    """Create a loaded enum, as `make_class` does."""
    name = identity.qualname.rpartition(".")[2]

    def fill_namespace(namespace: dict[str, Any]) -> None:
        namespace["__module__"] = identity.module
        namespace["__qualname__"] = identity.qualname
        for member_name, value in values.items():
            namespace[member_name] = value

    enum: Any = types.new_class(name, bases, None, fill_namespace)
    own = identity.find_program_class() if may_share else None
    if own and _describe_members(own) == _describe_members(enum) and identity.matches(own):
        return own
    if not issubclass(enum, int | str):  # the program may define its enum after the load
        enum.__eq__ = is_same_member
    if identity.summary is None and own is None:
        # A worker may get the program's enum from cloudpickle later. It then gets this one.
        cloudpickle._lookup_class_or_track(identity.tracker_id, enum)  # noqa: SLF001 -- it has no public API
    type.__setattr__(enum, _IS_UNFILLED, True)
    return cast(type, enum)


def _describe_members(enum: type) -> object:
    if not issubclass(enum, Enum):
        return None
    shipped_bases = [base for base in enum.__mro__ if base.__module__ in ("enum", "builtins")]
    return shipped_bases, [(member._name_, member._value_) for member in enum]


def fill_class(class_: Any, members: dict[str, Any]) -> None:
    """Restore a class from a pickle of version 11: later ones name `restore_members` instead.

    Each `tx.swap` of 0.16.0 was partial, so an app's class gets the mark that keeps this rule.
    """
    if _IS_UNFILLED in vars(class_) and issubclass(class_, MainUtxo):
        type.__setattr__(class_, PARTIAL_SWAPS_MARK, True)
    restore_members(class_, members)


def restore_members(class_: Any, members: dict[str, Any]) -> None:
    """Give a new class its members. A class of the program stays as it is."""
    if _IS_UNFILLED not in vars(class_):
        return
    type.__delattr__(class_, _IS_UNFILLED)
    for name, attributes in members.pop("__member_attributes__", {}).items():
        vars(class_[name]).update(attributes)
        if "_value_" in attributes:
            class_._value2member_map_ = {member._value_: member for member in class_}
    if "_boundary_" in members:  # of a `Flag`
        class_._boundary_ = members.pop("_boundary_")
    for subclass in members.pop("_abc_impl", ()):
        ABCMeta.register(class_, subclass)
    if issubclass(class_, tuple) and "_fields" in members:
        _restore_named_tuple(class_, members)
    members = select_members(class_, members)
    if SOURCE_ATTRIBUTE in members and SOURCE_ATTRIBUTE in vars(class_):
        vars(class_)[SOURCE_ATTRIBUTE].adopt(members.pop(SOURCE_ATTRIBUTE))
    fields = members.pop("__dataclass_fields__", None)
    options = members.pop("__dataclass_params__", None)
    if fields is not None:
        _restore_dataclass(class_, fields, options, members)
    for name, value in members.items():
        setattr(class_, name, value.restore() if isinstance(value, StoredField) else value)
    update_abstractmethods(class_)


def _restore_named_tuple(class_: type, members: Mapping[str, Any]) -> None:
    fields = members["_fields"]
    defaults = members.get("_field_defaults", {}).values()
    template = namedtuple(class_.__name__, fields, rename=True, defaults=defaults)  # type: ignore[misc] # noqa: PYI024 -- its fields are data
    for name in vars(template).keys() & {*_TUPLE_MEMBERS, *fields}:
        setattr(class_, name, vars(template)[name])


def _restore_dataclass(
    class_: type, fields: Mapping[str, StoredField], options: object, members: Mapping[str, Any]
) -> None:
    """Run `@dataclass` again. The stored members replace what it has generated afterwards."""
    slots = {n: v for n, v in vars(class_).items() if isinstance(v, types.MemberDescriptorType)}
    annotations = members.get("__annotations__", {})
    # The stored fields know whether they are keyword-only, and the marker is none of them.
    class_.__annotations__ = {name: hint for name, hint in annotations.items() if name in fields}
    if vars(class_).get("__hash__") is _hash_fields:
        delattr(class_, "__hash__")
        delattr(class_, _HASHED_FIELDS)
    class_.__doc__ = class_.__name__  # else `dataclass` formats the signature
    if "__post_init__" in members:
        class_.__post_init__ = members["__post_init__"]  # type: ignore[attr-defined]
    for name in fields.keys() & annotations.keys():
        field = fields[name].restore()
        if fields[name]._field_type is dataclasses._FIELD:  # type: ignore[attr-defined] # noqa: SLF001 -- no `ClassVar` or `InitVar`
            setattr(class_, name, field)
        elif field.default is not dataclasses.MISSING:
            setattr(class_, name, field.default)
    dataclasses.dataclass(class_, **{name: getattr(options, name) for name in DATACLASS_OPTIONS})
    for name, slot in slots.items():
        setattr(class_, name, slot)
