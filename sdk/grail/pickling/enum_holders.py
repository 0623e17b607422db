"""Keeps a worker's result from replacing the methods of an enum whose members it holds."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from enum import Enum
from pickle import PicklingError
from typing import Any, SupportsIndex

_COPY_PROTOCOL = 4
"""`copy` asks for this protocol. cloudpickle asks for a later one."""


class EnumHolder:
    """The first base of a result that may hold a member of a notebook's enum. See `Isolated`."""

    __slots__ = ()

    def _reduce_in_place(self) -> Any:
        """Reduce for our own pickler, which needs no nested pickle."""
        return super().__reduce_ex__(5)

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        reduced = super().__reduce_ex__(protocol)
        if int(protocol) <= _COPY_PROTOCOL or not (enums := set(_iter_enums(reduced[1:]))):
            return reduced
        from grail.pickling import classes, pickler, unpickler  # loads the compiler

        if any(not pickler.is_importable(enum) and classes.has_behavior(enum) for enum in enums):
            with suppress(TypeError, PicklingError):  # plain `pickle` can still name the enum
                return unpickler.load_pickle, (pickler.make_pickle(self),)
        return reduced


def _iter_enums(value: object) -> Iterator[type[Enum]]:
    if isinstance(value, Enum):
        yield type(value)
    elif isinstance(value, dict | list | tuple | set):
        for item in value.items() if isinstance(value, dict) else value:
            yield from _iter_enums(item)
