"""The type of a method's result: one value, or a tuple of results.

Several results travel as one number, with 256 bits for each piece of a value, the first lowest.
Their type's text is JSON: `["Number",{"maker":"Owner"}]` is a number, and a `NamedTuple` of one
owner.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache, reduce
from itertools import islice
from typing import Any

from grail.contract.abi.names import NameOf, Names
from grail.contract.abi.record import Record as Record  # noqa: PLC0414 -- pickles name it here
from grail.contract.abi.record import in_line as in_line  # noqa: PLC0414
from grail.contract.abi.scalars import scalar
from grail.contract.abi.types import Scalar
from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS

MAX_RESULTS = 64
"""Maximum number of values that a method returns."""

_BITS = 256


def leaves(result: object) -> Iterator[Any]:
    """Yield the single values of a result, in order."""
    if isinstance(result, tuple):
        for each in result:
            yield from leaves(each)
    else:
        yield result


def mapped(result: Any, convert: Callable[[Any], Any]) -> Any:
    """Return a result of the same shape, with each single value converted."""
    if not isinstance(result, tuple):
        return convert(result)
    parts = [mapped(each, convert) for each in result]
    if isinstance(result, Record):
        return Record.of(dict(zip(vars(result), parts, strict=True)))
    return tuple.__new__(type(result), parts)


def type_text(result: object, name_of: Callable[[Any], str]) -> str:
    """Write the type of a result. `name_of` returns the name of a single value's type."""

    def shape(value: object) -> object:
        if not isinstance(value, tuple):
            return name_of(value)
        parts, names = [*map(shape, value)], getattr(value, "_fields", None)
        return parts if names is None else dict(zip(names, parts, strict=True))

    found = shape(result)
    return found if isinstance(found, str) else json.dumps(found, separators=(",", ":"))


def whole(pieces: Iterable[int]) -> int:
    """Return the number that has these pieces of 128 bits, the highest first."""
    return reduce(lambda high, low: (high << 128) + low, pieces, 0)


def packed(numbers: Iterable[int]) -> int:
    """Return the stored numbers of a result's values as one number."""
    return sum(number % MODULUS << _BITS * at for at, number in enumerate(numbers))


class Results(Scalar):
    """A tuple of results, or one of several pieces. `parts` has their types, in the same shape."""

    def __init__(self, text: str) -> None:
        """Raises `InvalidInput` or `ValueError` for a text that `type_text` cannot write."""
        self.name, self.parts = text, _parts(text if text.isidentifier() else json.loads(text))
        self.count = sum(type_.pieces for type_ in leaves(self.parts))

    def numbers(self, number: int) -> list[int]:
        """The reverse of `packed`."""
        return [number >> _BITS * at & (1 << _BITS) - 1 for at in range(self.count)]

    def _each(self, number: int, show: Callable[[Scalar, int], Any]) -> Any:
        numbers = iter(self.numbers(number))
        return mapped(self.parts, lambda type_: show(type_, whole(islice(numbers, type_.pieces))))

    def to_python(self, number: int, names: Names | None = None) -> Any:
        """Return a tuple, or a `Record` for a `NamedTuple`."""
        return self._each(number, lambda type_, n: type_.to_python(n, names))

    def brief(self, number: int, name_of: NameOf) -> str:
        """Return the values in parentheses."""
        return in_line(self._each(number, lambda type_, n: type_.brief(n, name_of)))


def _parts(shape: object) -> Any:
    if isinstance(shape, str) and shape.isidentifier():
        return scalar(shape)
    if isinstance(shape, list) and shape:
        return tuple(map(_parts, shape))
    if isinstance(shape, dict) and shape and all(map(_is_name, shape)):
        return Record.of({name: _parts(each) for name, each in shape.items()})
    raise InvalidInput(f"got {shape!r:.40}, expected the type of a result")


def _is_name(name: str) -> bool:
    return name.isidentifier() and not name.startswith("_")


@lru_cache(maxsize=1024)
def result_type(text: str) -> Scalar:
    """Return the type of a result."""
    is_several = text.startswith(("[", "{")) or scalar(text).pieces > 1
    return Results(text) if is_several else scalar(text)
